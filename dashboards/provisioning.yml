# Has Grafana load the dashboards of mailquorum. Copy this file to /etc/grafana/provisioning/dashboards/mailquorum.yml,
# and restart Grafana. If that runs on another host, copy the three JSON files there too, and change the path to match.
apiVersion: 1
providers:
  - name: mailquorum
    folder: mailquorum
    type: file
    options:
      path: /usr/share/mailquorum
