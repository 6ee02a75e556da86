# Tests of the alerts: promtool test rules hawser.rules.test.yaml
rule_files: [../../hawser/files/hawser.rules.yaml]
evaluation_interval: 1m
tests:
  - name: a critical condition is told at once, others after five minutes
    interval: 1m
    input_series:
      - series: 'hawser_condition{job="hawser",instance="a:7480",name="storage-full"}'
        values: '0 0 1 1 1 1 1 1 1 1 1'
      - series: 'hawser_condition{job="hawser",instance="a:7480",name="disk-slow"}'
        values: '0 0 2x8'
    alert_rule_test:
      - eval_time: 1m
        alertname: HawserCritical
        exp_alerts: []
      - eval_time: 2m
        alertname: HawserCritical
        exp_alerts:
          - exp_labels: {severity: "critical", job: "hawser", name: "storage-full"}
            exp_annotations:
              summary: 'Agents cannot save: storage-full'
              description: 'Run "hawser doctor".'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#storage-full'
      - eval_time: 6m
        alertname: HawserWarning
        exp_alerts: []
      - eval_time: 8m
        alertname: HawserWarning
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser", name: "disk-slow"}
            exp_annotations:
              summary: 'disk-slow affects 2 nodes'
              description: 'Run "hawser doctor".'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#disk-slow'

  - name: an upgrade that the operator holds is no fault
    interval: 1m
    input_series:
      - series: 'hawser_condition{job="hawser",instance="a:7480",name="upgrade-held"}'
        values: '1x10'
    alert_rule_test:
      - eval_time: 8m
        alertname: HawserWarning
        exp_alerts: []

  - name: a node that is gone, and one that is not ready
    interval: 1m
    input_series:
      - series: 'up{job="hawser",instance="a:7480"}'
        values: '1 1 0x5'
      - series: 'hawser_ready{job="hawser",instance="b:7480"}'
        values: '1 1 0x5'
    alert_rule_test:
      - eval_time: 2m
        alertname: HawserDown
        exp_alerts: []
      - eval_time: 3m
        alertname: HawserDown
        exp_alerts:
          - exp_labels: {severity: "critical", job: "hawser", instance: "a:7480"}
            exp_annotations:
              summary: 'The node at a:7480 is unreachable'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserdown'
      - eval_time: 3m
        alertname: HawserNotReady
        exp_alerts: []
      - eval_time: 4m
        alertname: HawserNotReady
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser", instance: "b:7480"}
            exp_annotations:
              summary: 'The node at b:7480 is not ready'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawsernotready'

  - name: calls that fail, not those that are refused for good reasons
    interval: 1m
    input_series:
      - series: 'hawser_calls_total{job="hawser",instance="a:7480",method="Save",code="ok"}'
        values: '0+900x15'
      - series: 'hawser_calls_total{job="hawser",instance="a:7480",method="Save",code="overloaded"}'
        values: '0+100x15'
      - series: 'hawser_calls_total{job="hawser",instance="b:7480",method="Save",code="ok"}'
        values: '0+900x15'
      - series: 'hawser_calls_total{job="hawser",instance="b:7480",method="Save",code="conflict"}'
        values: '0+100x15'
    alert_rule_test:
      - eval_time: 4m
        alertname: HawserCallsFail
        exp_alerts: []
      - eval_time: 12m
        alertname: HawserCallsFail
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser", instance: "a:7480"}
            exp_annotations:
              summary: '10% of the calls to a:7480 fail'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawsercallsfail'

  - name: slow saves
    interval: 1m
    input_series:
      - series: 'hawser_call_seconds_bucket{job="hawser",instance="a:7480",method="Save",le="1.024"}'
        values: '0+90x15'
      - series: 'hawser_call_seconds_bucket{job="hawser",instance="a:7480",method="Save",le="2.048"}'
        values: '0+100x15'
      - series: 'hawser_call_seconds_bucket{job="hawser",instance="a:7480",method="Save",le="+Inf"}'
        values: '0+100x15'
      - series: 'hawser_call_seconds_bucket{job="hawser",instance="a:7480",method="Observe",le="+Inf"}'
        values: '0+10000x15'
    alert_rule_test:
      - eval_time: 4m
        alertname: HawserSavesSlow
        exp_alerts: []
      - eval_time: 12m
        alertname: HawserSavesSlow
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser"}
            exp_annotations:
              summary: 'The 99th percentile of save latency is 1.946s'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawsersavesslow'

  - name: a disk that fills within a day, and one that does not
    interval: 2m
    input_series:
      - series: 'hawser_disk_free_bytes{job="hawser",instance="a:7480"}'
        values: '100e9-2e8x260'
      - series: 'hawser_disk_free_bytes{job="hawser",instance="b:7480"}'
        values: '100e9-2e6x260'
    alert_rule_test:
      - eval_time: 4h
        alertname: HawserDiskFills
        exp_alerts: []
      - eval_time: 8h
        alertname: HawserDiskFills
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser", instance: "a:7480"}
            exp_annotations:
              summary: 'The disk of a:7480 will be full within a day'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserdiskfills'

  - name: a leadership that moves to and fro
    interval: 1m
    input_series:
      - series: 'hawser_leader{job="hawser",instance="a:7480"}'
        values: '1 0 1 0 1 0 1 0 1 1 1x30'
      - series: 'hawser_leader{job="hawser",instance="b:7480"}'
        values: '0 1 0 1 0 1 0 1 0 0 0x30'
    alert_rule_test:
      - eval_time: 2m
        alertname: HawserLeaderChanges
        exp_alerts: []
      - eval_time: 10m
        alertname: HawserLeaderChanges
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser"}
            exp_annotations:
              summary: 'The leader has changed 8 times in 15 minutes'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserleaderchanges'
      - eval_time: 35m
        alertname: HawserLeaderChanges
        exp_alerts: []

  - name: a bad version, and processes of agents that fail
    interval: 1m
    input_series:
      - series: 'hawser_bad_versions_total{job="hawser",instance="a:7480"}'
        values: '0x10 1x100'
      - series: 'hawser_instances_unhealthy{job="hawser",instance="a:7480"}'
        values: '0 3x30'
    alert_rule_test:
      - eval_time: 9m
        alertname: HawserVersionsBad
        exp_alerts: []
      - eval_time: 15m
        alertname: HawserVersionsBad
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser"}
            exp_annotations:
              summary: 'Stored versions do not match their hashes'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserversionsbad'
      - eval_time: 15m
        alertname: HawserAgentsUnhealthy
        exp_alerts: []
      - eval_time: 17m
        alertname: HawserAgentsUnhealthy
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser"}
            exp_annotations:
              summary: '3 agent instances are failing or making no progress'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawseragentsunhealthy'

  - name: archives that are missing
    interval: 1m
    input_series:
      - series: 'hawser_condition{job="hawser",instance="a:7480",name="backup-old"}'
        values: '0 1x10'
      - series: 'hawser_condition{job="hawser",instance="b:7480",name="backup-old"}'
        values: '0 1x10'
    alert_rule_test:
      - eval_time: 5m
        alertname: HawserWarning
        exp_alerts: []
      - eval_time: 7m
        alertname: HawserWarning
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser", name: "backup-old"}
            exp_annotations:
              summary: 'backup-old affects 1 nodes'
              description: 'Run "hawser doctor".'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#backup-old'

  - name: increments stop while one node has not yet noticed the last one, and one node has no schedule
    interval: 1m
    input_series:
      - series: 'hawser_backup_lag_seconds{job="hawser",instance="a:7480"}'
        values: '30x9 60+60x20'
      - series: 'hawser_backup_lag_seconds{job="hawser",instance="b:7480"}'
        values: '900+60x30'
      - series: 'hawser_backup_lag_seconds{job="hawser",instance="c:7480"}'
        values: '0x30'
      - series: 'hawser_backup_interval_seconds{job="hawser",instance="a:7480"}'
        values: '60x30'
      - series: 'hawser_backup_interval_seconds{job="hawser",instance="b:7480"}'
        values: '60x30'
      - series: 'hawser_backup_interval_seconds{job="hawser",instance="c:7480"}'
        values: '0x30'
    alert_rule_test:
      - eval_time: 15m
        alertname: HawserBackupLag
        exp_alerts: []
      - eval_time: 19m
        alertname: HawserBackupLag
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser"}
            exp_annotations:
              summary: 'Losing the cluster now would lose 10m 0s of work'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserbackuplag'

  - name: a drill that failed, and drills that nobody does any more
    interval: 12h
    input_series:
      - series: 'hawser_backup_drill_success{job="node",instance="a:9100"}'
        values: '1 0 1x30'
      - series: 'hawser_backup_drill_timestamp_seconds{job="node",instance="a:9100"}'
        values: '0 43200 86400x30'
    alert_rule_test:
      - eval_time: 0h
        alertname: HawserBackupDrill
        exp_alerts: []
      - eval_time: 12h
        alertname: HawserBackupDrill
        exp_alerts:
          - exp_labels: {severity: "warning", job: "node", instance: "a:9100"}
            exp_annotations:
              summary: 'The last backup drill failed, or no drill has run for 8 days'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserbackupdrill'
      - eval_time: 8d
        alertname: HawserBackupDrill
        exp_alerts: []
      - eval_time: 10d
        alertname: HawserBackupDrill
        exp_alerts:
          - exp_labels: {severity: "warning", job: "node", instance: "a:9100"}
            exp_annotations:
              summary: 'The last backup drill failed, or no drill has run for 8 days'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserbackupdrill'

  - name: a standstill is told once, although every node counts it
    interval: 1m
    input_series:
      - series: 'hawser_signals_open{job="hawser",instance="a:7480",name="worker-missing"}'
        values: '0 1 1 0'
      - series: 'hawser_signals_open{job="hawser",instance="b:7480",name="worker-missing"}'
        values: '0 1 1 0'
      - series: 'hawser_signals_open{job="hawser",instance="a:7480",name="agent-waits"}'
        values: '5x3'
    alert_rule_test:
      - eval_time: 1m
        alertname: HawserStandstill
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser", name: "worker-missing"}
            exp_annotations:
              summary: 'Runs or agents are stalled: worker-missing'
              description: 'Run "hawser doctor".'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserstandstill'
      - eval_time: 3m
        alertname: HawserStandstill
        exp_alerts: []

  - name: an unknown effect and an unavailable service each raise an alert
    interval: 1m
    input_series:
      - series: 'hawser_signals_open{job="hawser",instance="a:7480",name="effect-unknown"}'
        values: '0 1 0'
      - series: 'hawser_signals_open{job="hawser",instance="a:7480",name="service-unavailable"}'
        values: '0 0 3'
    alert_rule_test:
      - eval_time: 1m
        alertname: HawserStandstill
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser", name: "effect-unknown"}
            exp_annotations:
              summary: 'Runs or agents are stalled: effect-unknown'
              description: 'Run "hawser doctor".'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserstandstill'
      - eval_time: 2m
        alertname: HawserStandstill
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser", name: "service-unavailable"}
            exp_annotations:
              summary: 'Runs or agents are stalled: service-unavailable'
              description: 'Run "hawser doctor".'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserstandstill'

  - name: a question is told while it is new and open
    interval: 1m
    input_series:
      - series: 'hawser_signals_open{job="hawser",instance="a:7480",name="agent-waits"}'
        values: '1 1 2x15 3 0 0'
      - series: 'hawser_signals_begun_total{job="hawser",instance="a:7480",name="agent-waits"}'
        values: '7 7 8x15 9 9 9'
    alert_rule_test:
      - eval_time: 1m
        alertname: HawserQuestion
        exp_alerts: []
      - eval_time: 2m
        alertname: HawserQuestion
        exp_alerts:
          - exp_labels: {severity: "warning", job: "hawser"}
            exp_annotations:
              summary: 'A new question needs an answer from a person; 2 open in total'
              runbook_url: 'https://github.com/hawserdb/hawser/blob/main/docs/alerts.md#hawserquestion'
      - eval_time: 15m
        alertname: HawserQuestion
        exp_alerts: []
      - eval_time: 20m
        alertname: HawserQuestion
        exp_alerts: []
