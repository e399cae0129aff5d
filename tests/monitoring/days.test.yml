# The alerts of deploy/monitoring/alerts.yml that take hours or days. Run: promtool test rules tests/monitoring/days.test.yml
rule_files: [../../deploy/monitoring/alerts.yml]
evaluation_interval: 1h
tests:
  - name: an upgrade that nobody finishes
    interval: 1h
    input_series:
      - {series: 'holdfast_build_info{cluster="main", instance="a", version="1.1.0"}', values: 1x10}
      - {series: 'holdfast_build_info{cluster="main", instance="b", version="1.1.0"}', values: 1x10}
      - {series: 'holdfast_build_info{cluster="main", instance="c", version="1.0.0"}', values: 1x10}
    alert_rule_test:
      - {alertname: HoldfastReleasesDiffer, eval_time: 5h, exp_alerts: []}
      - alertname: HoldfastReleasesDiffer
        eval_time: 7h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main}
            exp_annotations:
              summary: The nodes run different releases for hours
              description: Finish the upgrade. New features wait for the last node.

  - name: backups that stopped after the first day, at a node that has started since then
    interval: 1h
    input_series:
      - {series: 'holdfast_backup_last_seconds{cluster="main", instance="a"}', values: 3600x24 0x300}
      - {series: 'holdfast_backup_last_seconds{cluster="main", instance="b"}', values: 0x324}
      - {series: 'holdfast_backup_last_seconds{cluster="never", instance="c"}', values: 0x324}
    alert_rule_test:
      - {alertname: HoldfastBackupsStopped, eval_time: 8d, exp_alerts: []}
      - alertname: HoldfastBackupsStopped
        eval_time: 9d1h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main}
            exp_annotations:
              summary: The last backup is 9d 0h 0m 0s old
              description: Look at what runs `holdfast backup`.
