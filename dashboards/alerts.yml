# Alert rules for Prometheus 2.42 or later. The coordinators send their own alerts; these rules are
# a second path, and they watch the monitor. keep_firing_for bridges restarts and missed scrapes.
# Each monitor has its own job, and each alert has that label.
# Replace the address in runbook_url with that of your copy of the runbook.
groups:
  - name: mailquorum
    rules:
      - alert: MailquorumOutage
        expr: max by (job, domain, direction, service) (mailquorum_service_state{state="down"}) == 1
        for: 2m # as alerts.for
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} is down"
          description: A quorum of regions sees that mail does not get through.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#outage

      - alert: MailquorumDegraded
        expr: max by (job, domain, direction, service) (mailquorum_service_state{state="degraded"}) == 1
        for: 10m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} is degraded"
          description: A quorum of regions sees that mail is late, or that only a part arrives.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#degraded

      - alert: MailquorumRegional
        expr: max by (job, domain, direction, service) (mailquorum_service_state{state="regional"}) == 1
        for: 5m
        keep_firing_for: 2m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.service }} fails in a minority of regions"
          description: The usual causes are a blocklisted address and bad peering.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#regional

      # One coordinator that can tell is enough.
      - alert: MailquorumBlind
        expr: >-
          group by (job, domain, direction, service) (mailquorum_service_state{state=~"blind|unknown"})
          unless on (job, service) mailquorum_service_state{state!~"blind|unknown"}
        for: 10m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The monitor cannot test {{ $labels.service }}"
          description: Too few regions can vote. An outage would go unnoticed.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#the-monitor-cannot-test

      - alert: MailquorumAccount
        expr: max by (job, domain, direction, service, region) (mailquorum_account_refused) == 1
        for: 5m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} refuses our account in {{ $labels.region }}"
          description: The region cannot tell whether mail works.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#account

      # It names each monitor for a day after its last coordinator fell silent.
      - alert: MailquorumAbsent
        expr: >-
          group by (job) (last_over_time(mailquorum_notifications_waiting[1d])) unless group by (job) (mailquorum_notifications_waiting)
          or absent(last_over_time(mailquorum_notifications_waiting[1d]))
        for: 2m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No mailquorum coordinator answers"
          description: Prometheus cannot scrape any coordinator. If they are down, nobody is alerted of an outage.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#node-down

      - alert: MailquorumNodeDown
        expr: max by (job, instance) (up{job=~".*mailquorum.*"}) == 0
        for: 5m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Prometheus cannot scrape this node.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#node-down

      - alert: MailquorumNodeSilent
        expr: max by (job, node) (mailquorum_node_reporting) == 0
        for: 5m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is silent"
          description: No other coordinator has a fresh report of this node.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#node-silent

      - alert: MailquorumNotificationWaits
        expr: max by (job) (mailquorum_notifications_waiting) > 0
        for: 5m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A notification cannot be delivered"
          description: A destination has not accepted it for five minutes. Call the on-call person yourself.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#an-alert-was-not-delivered

      - alert: MailquorumDatabaseUnwritable
        expr: max by (job, instance) (mailquorum_database_unwritable > 0 or increase(mailquorum_database_write_errors_total[5m]) > 0)
        for: 1m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its database"
          description: The node works from memory. Repair the disk before you restart it.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#trouble-with-a-database

      - alert: MailquorumDatabaseDamaged
        expr: max by (job, instance) (mailquorum_database_damaged) == 1
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has replaced a damaged database"
          description: Its disk may be failing.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#trouble-with-a-database

      - alert: MailquorumReloadFailed
        expr: max by (job, instance) (mailquorum_config_reload_failed) == 1
        for: 5m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot run the newest configuration"
          description: It keeps an earlier version, and has no vote on the services that have changed.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#reload-failed

      - alert: MailquorumCertificateExpires
        expr: min by (job, domain, direction, service, route) (mailquorum_submission_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 1h
        keep_firing_for: 10m
        labels: {severity: info}
        annotations:
          summary: "The certificate of route {{ $labels.route }} expires within a week"
          description: Tell the operator of the submission server.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#certificate

      - alert: MailquorumCredentialExpires
        expr: min by (job, account) (mailquorum_credential_expiry_timestamp_seconds) - time() < 30 * 86400
        for: 1h
        keep_firing_for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The certificate or secret of account {{ $labels.account }} expires within 30 days"
          description: Renew it, or the account can neither send nor read.
          runbook_url: file:///usr/share/doc/mailquorum/RUNBOOK.md#credential
