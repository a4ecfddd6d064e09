# promtool test rules dashboards/testdata/alerts.yml
# The first test has recorded data; the others are written by hand. "1+0x5" is six samples of 1, and "_x5" is five without one.
rule_files: [../alerts.yml]
evaluation_interval: 15s
tests:
  # Three nodes with the default timing. From 1m to 8m, Postfix held or refused their mail.
  - name: a real outage fires one alert
    interval: 15s
    input_series:
      - {series: 'mailquorum_service_state{instance="ap-south",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="degraded"}', values: _x33 1+0x6 stale _x16}
      - {series: 'mailquorum_service_state{instance="ap-south",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="down"}', values: _x9 1+0x23 stale _x23}
      - {series: 'mailquorum_service_state{instance="ap-south",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="recovering"}', values: _x40 1+0x4 stale _x11}
      - {series: 'mailquorum_service_state{instance="ap-south",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="suspected"}', values: _x8 1 stale _x47}
      - {series: 'mailquorum_service_state{instance="ap-south",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="up"}', values: 1+0x7 stale _x36 1+0x11}
      - {series: 'mailquorum_service_state{instance="eu-west",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="degraded"}', values: _x33 1+0x6 stale _x16}
      - {series: 'mailquorum_service_state{instance="eu-west",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="down"}', values: _x9 1+0x23 stale _x23}
      - {series: 'mailquorum_service_state{instance="eu-west",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="recovering"}', values: _x40 1+0x4 stale _x11}
      - {series: 'mailquorum_service_state{instance="eu-west",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="suspected"}', values: _x8 1 stale _x47}
      - {series: 'mailquorum_service_state{instance="eu-west",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="up"}', values: 1+0x7 stale _x36 1+0x11}
      - {series: 'mailquorum_service_state{instance="us-east",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="degraded"}', values: _x33 1+0x6 stale _x16}
      - {series: 'mailquorum_service_state{instance="us-east",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="down"}', values: _x9 1+0x23 stale _x23}
      - {series: 'mailquorum_service_state{instance="us-east",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="recovering"}', values: _x40 1+0x4 stale _x11}
      - {series: 'mailquorum_service_state{instance="us-east",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="suspected"}', values: _x8 1 stale _x47}
      - {series: 'mailquorum_service_state{instance="us-east",job="mailquorum",domain="example.com",direction="inbound",service="inbound",state="up"}', values: 1+0x7 stale _x36 1+0x11}
      - {series: 'mailquorum_notifications_waiting{instance="us-east",job="mailquorum"}', values: 0+0x56}
    alert_rule_test:
      - {eval_time: 4m, alertname: MailquorumOutage, exp_alerts: []}
      - eval_time: 4m15s
        alertname: MailquorumOutage
        exp_alerts: &outage
          - exp_labels: {severity: critical, job: mailquorum, domain: example.com, direction: inbound, service: inbound}
            exp_annotations:
              summary: "inbound is down"
              description: A quorum of regions sees that mail does not get through.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#outage
      - {eval_time: 10m, alertname: MailquorumOutage, exp_alerts: *outage}
      - {eval_time: 10m30s, alertname: MailquorumOutage, exp_alerts: []}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[14m]))
        eval_time: 14m
        exp_samples: [{labels: '{alertname="MailquorumOutage"}', value: 1}]

  - name: lesser trouble must last
    interval: 1m
    input_series:
      - {series: 'mailquorum_service_state{instance="eu",service="mx",state="degraded"}', values: 1+0x11 stale _x5}
      - {series: 'mailquorum_service_state{instance="eu",service="relay",state="regional"}', values: 1+0x6 stale _x5}
    alert_rule_test:
      - {eval_time: 9m, alertname: MailquorumDegraded, exp_alerts: []}
      - eval_time: 10m
        alertname: MailquorumDegraded
        exp_alerts:
          - exp_labels: {severity: warning, service: mx}
            exp_annotations:
              summary: "mx is degraded"
              description: A quorum of regions sees that mail is late, or that only a part arrives.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#degraded
      - {eval_time: 15m, alertname: MailquorumDegraded, exp_alerts: []}
      - {eval_time: 4m, alertname: MailquorumRegional, exp_alerts: []}
      - eval_time: 5m
        alertname: MailquorumRegional
        exp_alerts:
          - exp_labels: {severity: info, service: relay}
            exp_annotations:
              summary: "relay fails in a minority of regions"
              description: The usual causes are a blocklisted address and bad peering.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#regional
      - {eval_time: 10m, alertname: MailquorumRegional, exp_alerts: []}

  - name: our account is refused, and the state goes from unknown to blind
    interval: 1m
    input_series:
      - {series: 'mailquorum_service_state{instance="eu",service="mx",state="unknown"}', values: 1+0x5 stale _x10}
      - {series: 'mailquorum_service_state{instance="eu",service="mx",state="blind"}', values: _x6 1+0x5 stale _x4}
      - {series: 'mailquorum_account_refused{instance="eu",service="mx",region="us"}', values: 1+0x11 stale _x4}
    alert_rule_test:
      - {eval_time: 4m, alertname: MailquorumAccount, exp_alerts: []}
      - eval_time: 5m
        alertname: MailquorumAccount
        exp_alerts:
          - exp_labels: {severity: warning, service: mx, region: us}
            exp_annotations:
              summary: "mx refuses our account in us"
              description: The region cannot tell whether mail works.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#account
      - {eval_time: 15m, alertname: MailquorumAccount, exp_alerts: []}
      - {eval_time: 9m, alertname: MailquorumBlind, exp_alerts: []}
      - eval_time: 10m
        alertname: MailquorumBlind
        exp_alerts:
          - exp_labels: {severity: critical, service: mx}
            exp_annotations:
              summary: "The monitor cannot test mx"
              description: Too few regions can vote. An outage would go unnoticed.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#the-monitor-cannot-test
      - {eval_time: 15m, alertname: MailquorumBlind, exp_alerts: []}

  - name: a node that is cut off blinds nobody else
    interval: 1m
    input_series:
      - {series: 'mailquorum_service_state{instance="ap",service="mx",state="blind"}', values: 1+0x15}
      - {series: 'mailquorum_service_state{instance="eu",service="mx",state="up"}', values: 1+0x15}
      - {series: 'mailquorum_node_reporting{instance="eu",node="ap"}', values: 0+0x15}
      - {series: 'mailquorum_node_reporting{instance="eu",node="us"}', values: 1+0x15}
      - {series: 'mailquorum_node_reporting{instance="ap",node="us"}', values: 0+0x15}
    alert_rule_test:
      - {eval_time: 15m, alertname: MailquorumBlind, exp_alerts: []}
      - {eval_time: 4m, alertname: MailquorumNodeSilent, exp_alerts: []}
      - eval_time: 5m
        alertname: MailquorumNodeSilent
        exp_alerts:
          - exp_labels: {severity: warning, node: ap}
            exp_annotations:
              summary: "ap is silent"
              description: No other coordinator has a fresh report of this node.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#node-silent

  - name: all nodes die and return
    interval: 1m
    input_series:
      - {series: 'mailquorum_notifications_waiting{job="mailquorum",instance="eu"}', values: 0 stale _x6 0+0x4}
      - {series: 'mailquorum_notifications_waiting{job="mailquorum-2",instance="us"}', values: 0+0x12} # another monitor stays
      - {series: 'up{job="mailquorum",instance="eu"}', values: 1 0+0x6 1+0x4}
      - {series: 'up{job="other",instance="db"}', values: 0+0x12}
    alert_rule_test:
      - {eval_time: 2m, alertname: MailquorumAbsent, exp_alerts: []}
      - eval_time: 3m
        alertname: MailquorumAbsent
        exp_alerts:
          - exp_labels: {severity: critical, job: mailquorum}
            exp_annotations: &absent
              summary: "No mailquorum coordinator answers"
              description: Prometheus cannot scrape any coordinator. If they are down, nobody is alerted of an outage.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#node-down
      - {eval_time: 11m, alertname: MailquorumAbsent, exp_alerts: []}
      - {eval_time: 5m, alertname: MailquorumNodeDown, exp_alerts: []}
      - eval_time: 6m
        alertname: MailquorumNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: mailquorum, instance: eu}
            exp_annotations:
              summary: "eu does not answer"
              description: Prometheus cannot scrape this node.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#node-down
      - {eval_time: 11m, alertname: MailquorumNodeDown, exp_alerts: []}

  - name: no coordinator was ever scraped
    alert_rule_test:
      - {eval_time: 3m, alertname: MailquorumAbsent, exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: *absent}]}

  - name: an alert cannot be delivered
    interval: 1m
    input_series:
      - {series: 'mailquorum_notifications_waiting{instance="eu"}', values: 1+0x6 0+0x5}
      - {series: 'mailquorum_notifications_waiting{instance="us"}', values: 0+0x12}
    alert_rule_test:
      - {eval_time: 4m, alertname: MailquorumNotificationWaits, exp_alerts: []}
      - eval_time: 5m
        alertname: MailquorumNotificationWaits
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "A notification cannot be delivered"
              description: A destination has not accepted it for five minutes. Call the on-call person yourself.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#an-alert-was-not-delivered
      - {eval_time: 10m, alertname: MailquorumNotificationWaits, exp_alerts: []}

  - name: a disk is full, then refuses one write, and another is damaged
    interval: 1m
    input_series:
      - {series: 'mailquorum_database_unwritable{instance="eu"}', values: 0 1 1 0+0x20}
      - {series: 'mailquorum_database_write_errors_total{instance="eu"}', values: 0+0x9 1+0x12}
      - {series: 'mailquorum_database_damaged{instance="us"}', values: 0 1 1 0+0x5}
    alert_rule_test:
      - {eval_time: 1m, alertname: MailquorumDatabaseUnwritable, exp_alerts: []}
      - eval_time: 2m
        alertname: MailquorumDatabaseUnwritable
        exp_alerts: &unjournaled
          - exp_labels: {severity: warning, instance: eu}
            exp_annotations:
              summary: "eu cannot write its database"
              description: The node works from memory. Repair the disk before you restart it.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#trouble-with-a-database
      - {eval_time: 6m, alertname: MailquorumDatabaseUnwritable, exp_alerts: []}
      - {eval_time: 12m, alertname: MailquorumDatabaseUnwritable, exp_alerts: *unjournaled}
      - {eval_time: 0m, alertname: MailquorumDatabaseDamaged, exp_alerts: []}
      - eval_time: 1m
        alertname: MailquorumDatabaseDamaged
        exp_alerts:
          - exp_labels: {severity: warning, instance: us}
            exp_annotations:
              summary: "us has replaced a damaged database"
              description: Its disk may be failing.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#trouble-with-a-database
      - {eval_time: 6m, alertname: MailquorumDatabaseDamaged, exp_alerts: []}

  - name: one host refuses a version for ten minutes, another for two
    interval: 1m
    input_series:
      - {series: 'mailquorum_config_reload_failed{instance="eu"}', values: 0 1+0x9 0+0x5}
      - {series: 'mailquorum_config_reload_failed{instance="us"}', values: 0 1+0x1 0+0x13}
    alert_rule_test:
      - {eval_time: 5m, alertname: MailquorumReloadFailed, exp_alerts: []}
      - eval_time: 6m
        alertname: MailquorumReloadFailed
        exp_alerts:
          - exp_labels: {severity: warning, instance: eu}
            exp_annotations:
              summary: "eu cannot run the newest configuration"
              description: It keeps an earlier version, and has no vote on the services that have changed.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#reload-failed
      - {eval_time: 14m, alertname: MailquorumReloadFailed, exp_alerts: []}

  - name: a certificate has 7 days and an hour left, a secret 30 days and an hour; both are renewed
    interval: 1m
    input_series:
      - {series: 'mailquorum_submission_certificate_expiry_timestamp_seconds{instance="eu",service="mx",route="in"}', values: 608400+0x130 9000000+0x20}
      - {series: 'mailquorum_credential_expiry_timestamp_seconds{instance="eu",account="inside"}', values: 2595600+0x130 9000000+0x20}
    alert_rule_test:
      - {eval_time: 119m, alertname: MailquorumCertificateExpires, exp_alerts: []}
      - eval_time: 121m
        alertname: MailquorumCertificateExpires
        exp_alerts:
          - exp_labels: {severity: info, service: mx, route: in}
            exp_annotations:
              summary: "The certificate of route in expires within a week"
              description: Tell the operator of the submission server.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#certificate
      - {eval_time: 145m, alertname: MailquorumCertificateExpires, exp_alerts: []}
      - {eval_time: 119m, alertname: MailquorumCredentialExpires, exp_alerts: []}
      - eval_time: 121m
        alertname: MailquorumCredentialExpires
        exp_alerts:
          - exp_labels: {severity: warning, account: inside}
            exp_annotations:
              summary: "The certificate or secret of account inside expires within 30 days"
              description: Renew it, or the account can neither send nor read.
              runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#credential
      - {eval_time: 145m, alertname: MailquorumCredentialExpires, exp_alerts: []}
