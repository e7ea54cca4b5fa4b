# Prometheus alerting rules for Chainring: see docs/operating/monitoring.md.
# They expect a scrape job named "chainring", with an interval of at most 30 s.
groups:
  - name: chainring
    rules:
      - alert: ChainringNodeDown
        expr: up{job="chainring"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes. Run `chainring status`."

      - alert: ChainringNodeCutOff
        expr: chainring_in_contact == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of the nodes."

      - alert: ChainringCommandsTimeOut
        expr: >-
          sum without (code) (rate(chainring_error_replies_total{code=~"TRYAGAIN|UNKNOWN"}[1m])) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} keeps answering TRYAGAIN or UNKNOWN."

      - alert: ChainringCommitsStalled
        expr: chainring_lag_entries > 0 and changes(chainring_committed_index[1m]) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has log entries that do not commit."

      - alert: ChainringDiskNearlyFull
        expr: chainring_disk_room_bytes < 512 * 1024^2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is about to refuse writes for lack of space."

      - alert: ChainringDiskFillsUp
        expr: predict_linear(chainring_disk_room_bytes[6h], 24 * 3600) < 512 * 1024^2
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will run out of disk space within a day."

      - alert: ChainringCopyMissing
        expr: chainring_members < chainring_nodes or chainring_failed_nodes > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} sees fewer live members than nodes."

      # With several chains, or several clusters in one job, group by a label that tells them apart.
      - alert: ChainringFewCoordinators
        expr: >-
          max by (job) (chainring_nodes) >= 3
            unless sum by (job) (chainring_coordinator) >= 3
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Fewer than three coordinators run. See `chainring coordinators`."

      - alert: ChainringProblem
        expr: chainring_has_problems == 1 or chainring_settings_differ == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports a problem. Run `chainring status`."

      - alert: ChainringViewsChangeOften
        expr: changes(chainring_view_epoch[30m]) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps changing views. Check disks and network."

      - alert: ChainringSlowDisk
        expr: histogram_quantile(0.99, rate(chainring_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} needs over 100 ms for one sync in a hundred."

      - alert: ChainringSlowMember
        expr: max by (job, member) (chainring_slow_member) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.member }} slows its chain. Run chainring status."

      - alert: ChainringSlowCommands
        expr: >-
          histogram_quantile(0.99,
            sum without (command) (rate(chainring_command_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} needs over 250 ms for one command in a hundred."

      - alert: ChainringDatagramsRefused
        expr: >-
          rate(chainring_datagrams_dropped_total{
            reason=~"foreign|other_cluster|other_key|forged|damaged|wrong_source"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses datagrams: {{ $labels.reason }}."

      - alert: ChainringKeysDoNotExpire
        expr: chainring_clocks_agree == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} finds too few clocks that agree."

      - alert: ChainringTombstonesPileUp
        expr: chainring_tombstones > 100000 and deriv(chainring_tombstones[1h]) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not purge deleted keys fast enough."

      - alert: ChainringClientLimitNear
        expr: chainring_connected_clients > 0.9 * chainring_max_clients
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is near its limit of connections."

      - alert: ChainringCertificateExpires
        expr: chainring_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a certificate that expires within 14 days."
