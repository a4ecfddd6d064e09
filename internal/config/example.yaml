# This file configures the whole monitor. Each secret is a file in secrets/, named after its account or
# destination: secrets/inside holds a password, secrets/on-call a PagerDuty key, secrets/room a URL.
# A host can also take one from a variable, such as MAILQUORUM_SECRET_ON_CALL. With regions, list those
# secrets, as in `host_secrets: [on-call]`.
# Check it with `mailquorum config check`. /usr/share/doc/mailquorum/configuration.md explains every field.

accounts:
  inside: {username: canary@example.com, smtp: mail.example.com, imap: mail.example.com}
  relay: {username: AKIAEXAMPLE, address: canary@example.net, smtp: email-smtp.eu-west-1.amazonaws.com}  # only sends

# Each domain is monitored as DOMAIN-inbound, DOMAIN-outbound and DOMAIN-internal. The relay sends the inbound
# test messages. With `regions`, the monitor's own hosts receive the outbound ones on port 25.
domains:
  example.com: {account: inside, outside: [relay, regions], gateway: mimecast}

# A route tests any other path from one account to another.
routes:
  alias: {from: relay, to: inside, recipient: canary-alias@example.com}

providers:
  mimecast:
    support: "+44 20 7946 0142, contract AC-5501"
    sla: {like: mimecast}
    maintenance:
      - {from: "2027-03-06 22:00", until: "2027-03-07 02:00", text: new firewalls}

destinations:
  on-call: {type: pagerduty}
  room: {type: slack}  # or teams, or google-chat
  tickets: {type: mail, to: ops@example.net}  # outside the monitored domains

# The destinations under `page` get an alert once mail has been blocked for two minutes, or immediately with `for: 0s`.
# Those under `ticket` get the problems that can wait. A domain or route can have its own alerts.
alerts: {page: [on-call, room], ticket: [room, tickets], for: 2m}

# Each region queries these public resolvers to check that its own network works.
controls: [dns://1.1.1.1, dns://9.9.9.9, dns://208.67.222.222]

# Without regions, this host runs alone, and gets its public name from `receiver: {name: mon1.example.net}`.
# With regions, run `mailquorum region add`, and then `mailquorum apply`.
regions:
  eu-west: {address: mon1.example.net}
  us-east: {address: mon2.example.net}
  ap-south: {address: mon3.example.net}
