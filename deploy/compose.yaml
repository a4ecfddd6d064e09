# mailquorum in containers on one Linux host. Load the image with `docker load -i mailquorum_0.10.0_amd64.oci.tar`.
# Put mailquorum.yaml and secrets/ into ./config. The containers mount it read-only, as the user 65532:
#
#   sudo chown -R 65532 config
#
# A file without regions needs one container. Its status page is at http://127.0.0.1:9310.
#
#   docker compose up -d alone
#   docker compose exec alone mailquorum apply    # after an edit
#
# To try a quorum out instead, add these lines to the file. The regions share one network, so it proves nothing.
#
#   regions:
#     eu-west:  {address: "127.0.0.1:7946", listen: "127.0.0.1:9310"}
#     us-east:  {address: "127.0.0.1:7947", listen: "127.0.0.1:9320"}
#     ap-south: {address: "127.0.0.1:7948", listen: "127.0.0.1:9330"}
#
#   docker compose run --rm admin region add --key /var/lib/mailquorum/signing.key
#   docker compose up -d eu-west us-east ap-south
#   docker compose run --rm admin apply --key /var/lib/mailquorum/signing.key
#
# Repeat the last command after each edit. `docker compose --profile '*' down --volumes` removes everything but ./config.
#
# With `regions` among a domain's outside accounts, the container must open port 25, which its user may not do. Either set
# net.ipv4.ip_unprivileged_port_start to 25 on the host, or forward port 25 to a higher one and name that in receiver.listen.
name: mailquorum

x-node: &node
  image: localhost/mailquorum:0.10.0
  network_mode: host
  read_only: true
  cap_drop: [ALL]
  restart: unless-stopped
  profiles: [by-name] # `docker compose up` starts only the services that it names

services:
  alone:
    <<: *node
    command: [run, --region, eu-west]
    volumes: ["./config:/etc/mailquorum:ro", "alone:/var/lib/mailquorum"]

  # Only this one sees the file and the signing key. It writes the invitations to /tmp, its working directory.
  admin:
    <<: *node
    volumes: ["./config:/etc/mailquorum:ro", "admin:/var/lib/mailquorum", "invitations:/tmp"]
  eu-west:
    <<: *node
    command: [run, --join, eu-west.join]
    volumes: ["invitations:/tmp:ro", "eu-west:/var/lib/mailquorum"]
  us-east:
    <<: *node
    command: [run, --join, us-east.join]
    volumes: ["invitations:/tmp:ro", "us-east:/var/lib/mailquorum"]
  ap-south:
    <<: *node
    command: [run, --join, ap-south.join]
    volumes: ["invitations:/tmp:ro", "ap-south:/var/lib/mailquorum"]

volumes:
  alone:
  admin:
  invitations:
  eu-west:
  us-east:
  ap-south:
