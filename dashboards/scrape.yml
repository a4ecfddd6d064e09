# A complete Prometheus configuration for mailquorum. Copy its two entries into yours.
rule_files: [alerts.yml]

scrape_configs:
  # Give each further monitor its own job, such as mailquorum-eu.
  - job_name: mailquorum # the alert MailquorumNodeDown looks for this word in the name
    scrape_interval: 15s
    # mailquorum has its own labels service, region and node. Without honor_labels, labels of
    # the same name from service discovery would replace them.
    honor_labels: true
    static_configs:
      # List each region once, whatever its jobs.
      # Set http.metrics_listen to ":9313", and let only your own network reach that port.
      - targets: [eu.example.net:9313, us.example.net:9313, ap.example.net:9313]
