# Alerts for Prometheus. docs/alerts.md has a runbook for each, and explains how to install them.
groups:
  - name: hawser
    rules:
      - alert: HawserCritical
        expr: max by (job, cluster, name) (hawser_condition{name=~"storage-full|replicas-differ|leader-missing"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Agents cannot save: {{ $labels.name }}"
          description: 'Run "hawser doctor".'
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#{{ $labels.name }}"

      - alert: HawserWarning
        expr: max by (job, cluster, name) (hawser_condition{name!~"storage-full|replicas-differ|leader-missing", name!="upgrade-held"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} affects {{ $value }} nodes"
          description: 'Run "hawser doctor".'
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#{{ $labels.name }}"

      - alert: HawserDown
        expr: up{job="hawser"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The node at {{ $labels.instance }} is unreachable"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserdown"

      - alert: HawserNotReady
        expr: hawser_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The node at {{ $labels.instance }} is not ready"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawsernotready"

      - alert: HawserCallsFail
        expr: |
          sum by (job, cluster, instance) (rate(hawser_calls_total{code=~"unavailable|overloaded|deadline exceeded|internal error|corrupt"}[5m]))
            / sum by (job, cluster, instance) (rate(hawser_calls_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls to {{ $labels.instance }} fail"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawsercallsfail"

      - alert: HawserSavesSlow
        expr: histogram_quantile(0.99, sum by (job, cluster, le) (rate(hawser_call_seconds_bucket{method="Save"}[5m]))) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of save latency is {{ $value | humanizeDuration }}"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawsersavesslow"

      - alert: HawserDiskFills
        expr: predict_linear(hawser_disk_free_bytes[6h], 24 * 3600) < 0 and hawser_disk_free_bytes offset 5h
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserdiskfills"

      - alert: HawserLeaderChanges
        expr: sum by (job, cluster) (changes(hawser_leader[15m])) / 2 > 5
        labels: {severity: warning}
        annotations:
          summary: "The leader has changed {{ $value }} times in 15 minutes"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserleaderchanges"

      - alert: HawserVersionsBad
        expr: sum by (job, cluster) (increase(hawser_bad_versions_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Stored versions do not match their hashes"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserversionsbad"

      - alert: HawserAgentsUnhealthy
        expr: sum by (job, cluster) (hawser_instances_unhealthy) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} agent instances are failing or making no progress"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawseragentsunhealthy"

      - alert: HawserStandstill
        expr: max by (job, cluster, name) (hawser_signals_open{name=~"run-stalled|worker-missing|agent-quarantined|effect-unknown|service-unavailable|agent-crashed"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "Runs or agents are stalled: {{ $labels.name }}"
          description: 'Run "hawser doctor".'
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserstandstill"

      - alert: HawserQuestion
        expr: |
          max by (job, cluster) (hawser_signals_open{name="agent-waits"}) > 0
            and max by (job, cluster) (increase(hawser_signals_begun_total{name="agent-waits"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A new question needs an answer from a person; {{ $value }} open in total"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserquestion"

      - alert: HawserBackupLag
        expr: |
          min by (job, cluster) (hawser_backup_lag_seconds and hawser_backup_interval_seconds > 0)
            > 2 * max by (job, cluster) (hawser_backup_interval_seconds) + 180
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Losing the cluster now would lose {{ $value | humanizeDuration }} of work"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserbackuplag"

      - alert: HawserBackupDrill
        expr: hawser_backup_drill_success == 0 or time() - hawser_backup_drill_timestamp_seconds > 8 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The last backup drill failed, or no drill has run for 8 days"
          runbook_url: "https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserbackupdrill"
