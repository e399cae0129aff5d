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
              summary: The nodes have been running different releases for hours
              description: Finish the upgrade. New features wait for the last node.

  - name: an upgrade that nobody finalizes, with a restart of its only node, and one that is finalized on the sixth day
    interval: 30m
    input_series:
      - {series: 'holdfast_upgrade_held{cluster="main", instance="a"}', values: 1x95 stale 1x300}
      - {series: 'holdfast_upgrade_held{cluster="done", instance="b"}', values: 1x270 0x130}
    alert_rule_test:
      - {alertname: HoldfastUpgradeHeld, eval_time: 6d23h, exp_alerts: []}
      - alertname: HoldfastUpgradeHeld
        eval_time: 7d1h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main}
            exp_annotations:
              summary: The upgrade has been held for seven days
              description: The new features are not enabled. Run holdfast upgrade finalize, or return to the previous release.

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
              description: Check the job that runs `holdfast backup`.

  - name: node a is repaired twice in a week, node b once after many earlier repairs
    interval: 1h
    input_series:
      - {series: 'holdfast_repairs_total{cluster="main", instance="a", kind="state"}', values: 0x23 1x300}
      - {series: 'holdfast_repairs_total{cluster="main", instance="a", kind="rejoin"}', values: 0x71 1x252}
      - {series: 'holdfast_repairs_total{cluster="main", instance="b", kind="state"}', values: 5x23 6x300}
      - {series: 'holdfast_integrity_last_resolved_seconds{cluster="main", instance="b"}', values: 0x23 86400x300}
    alert_rule_test:
      - {alertname: HoldfastRepairsRepeat, eval_time: 2d, exp_alerts: []}
      - {alertname: HoldfastFaultResolved, eval_time: 2d1h, exp_alerts: []}
      - alertname: HoldfastRepairsRepeat
        eval_time: 4d
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, instance: a}
            exp_annotations:
              summary: Node a was repaired 2 times within a week
              description: >-
                Its disk or memory is probably failing. Replace the machine.
      - {alertname: HoldfastRepairsRepeat, eval_time: 9d, exp_alerts: []}

  - name: duplicates outlast a change of the leader, and are then deleted
    interval: 1h
    input_series:
      - {series: 'holdfast_sql_index_faults{cluster="main", instance="a"}', values: 0 1 0 0}
      - {series: 'holdfast_sql_index_faults{cluster="main", instance="b"}', values: 0 0 1 0}
    alert_rule_test:
      - alertname: HoldfastSqlIndexFault
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main}
            exp_annotations:
              summary: An SQL database has duplicates in a unique index, or an index that cannot be rebuilt
              description: Run `holdfast check`, which names the tables. Delete the surplus rows, or drop the index.
      - {alertname: HoldfastSqlIndexFault, eval_time: 3h, exp_alerts: []}

  - name: node a completes no scrub, node b one each day, and node c has them turned off
    interval: 1h
    input_series:
      - {series: 'holdfast_start_time_seconds{cluster="main", instance="a"}', values: 0x100}
      - {series: 'holdfast_scrub_last_completed_seconds{cluster="main", instance="a"}', values: 0x100}
      - {series: 'holdfast_scrub_period_seconds{cluster="main", instance="a"}', values: 86400x100}
      - {series: 'holdfast_start_time_seconds{cluster="main", instance="b"}', values: 0x100}
      - {series: 'holdfast_scrub_last_completed_seconds{cluster="main", instance="b"}', values: 1+3600x100}
      - {series: 'holdfast_scrub_period_seconds{cluster="main", instance="b"}', values: 86400x100}
      - {series: 'holdfast_start_time_seconds{cluster="main", instance="c"}', values: 0x100}
      - {series: 'holdfast_scrub_last_completed_seconds{cluster="main", instance="c"}', values: 0x100}
      - {series: 'holdfast_scrub_period_seconds{cluster="main", instance="c"}', values: 0x100}
    alert_rule_test:
      - {alertname: HoldfastScrubOverdue, eval_time: 3d, exp_alerts: []}
      - alertname: HoldfastScrubOverdue
        eval_time: 4d
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, instance: a}
            exp_annotations:
              summary: Node a has not completed a scrub for 4d 0h 0m 0s
              description: >-
                Damage in data that is rarely read could go unnoticed. Raise scrub-rate, or run `holdfast check`.

  - name: a gap that the nodes have forgotten at a restart, and base backups that stopped
    interval: 1h
    input_series:
      - {series: 'holdfast_archive_last_gap_seconds{cluster="main", instance="a"}', values: 0 3600x3 0x70}
      - {series: 'holdfast_archive_last_base_seconds{cluster="main", instance="a"}', values: 3600x74}
      - {series: 'holdfast_archive_base_interval_seconds{cluster="main", instance="a"}', values: 86400x74}
      - {series: 'holdfast_archive_last_base_seconds{cluster="off", instance="b"}', values: 0x74}
      - {series: 'holdfast_archive_base_interval_seconds{cluster="off", instance="b"}', values: 0x74}
    alert_rule_test:
      - alertname: HoldfastArchiveGap
        eval_time: 20h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main}
            exp_annotations:
              summary: The archive has a gap that ended within the last day
              description: The journal reached its limit before it was archived. `holdfast archive list` shows the ranges.
      - {alertname: HoldfastArchiveGap, eval_time: 26h, exp_alerts: []}
      - {alertname: HoldfastArchiveBaseOverdue, eval_time: 47h, exp_alerts: []}
      - alertname: HoldfastArchiveBaseOverdue
        eval_time: 73h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main}
            exp_annotations:
              summary: The last base backup of the archive is 3d 0h 0m 0s old
              description: Restores take longer, and old objects are not deleted. See `holdfast archive status`.

  - name: a cleanup that ends after three hours, and a rebalance that nobody repeats
    interval: 1h
    input_series:
      - {series: 'holdfast_shard_info{cluster="main", instance="a", shard="1"}', values: 1x10}
      - {series: 'holdfast_shard_activity{cluster="main", instance="a", kind="cleanup"}', values: 1x3 0x6}
      - {series: 'holdfast_shard_activity{cluster="main", instance="a", kind="rebalance"}', values: 1x10}
    alert_rule_test:
      - {alertname: HoldfastRebalanceUnfinished, eval_time: 5h, exp_alerts: []}
      - alertname: HoldfastRebalanceUnfinished
        eval_time: 7h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, shard: "1", kind: rebalance}
            exp_annotations:
              summary: The rebalance of shard 1 has lasted for hours
              description: >-
                `holdfast shard list` shows its progress. Run an interrupted `holdfast rebalance` again.
