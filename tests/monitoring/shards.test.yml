# The alerts of deploy/monitoring/alerts.yml with several shards and with idle nodes.
# Run: promtool test rules tests/monitoring/shards.test.yml
rule_files: [../../deploy/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: two healthy shards with different logs and two elections each; then shard 1 loses a voter, and its leader
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="a"}', values: 1x40}
      - {series: 'holdfast_shard{cluster="main", instance="a"}', values: 0x40}
      - {series: 'up{job="holdfast", cluster="main", instance="b"}', values: 1x40}
      - {series: 'holdfast_shard{cluster="main", instance="b"}', values: 0x40}
      - {series: 'up{job="holdfast", cluster="main", instance="c"}', values: 1x40}
      - {series: 'holdfast_shard{cluster="main", instance="c"}', values: 0x40}
      - {series: 'up{job="holdfast", cluster="main", instance="a-1"}', values: 1x40}
      - {series: 'holdfast_shard{cluster="main", instance="a-1"}', values: 1x40}
      - {series: 'up{job="holdfast", cluster="main", instance="b-1"}', values: 1x29 0x10}
      - {series: 'holdfast_shard{cluster="main", instance="b-1"}', values: 1x29 stale}
      - {series: 'up{job="holdfast", cluster="main", instance="c-1"}', values: 1x19 0x20}
      - {series: 'holdfast_shard{cluster="main", instance="c-1"}', values: 1x19 stale}
      - {series: 'up{job="holdfast", cluster="main", instance="d"}', values: 1x40}
      - {series: 'holdfast_shard{cluster="main", instance="d"}', values: -1x40}
      - {series: 'holdfast_idle{cluster="main", instance="d"}', values: 1x40}
      - {series: 'holdfast_raft_is_voter{cluster="main", instance="d"}', values: 0x40}
      - {series: 'holdfast_shards{cluster="main", instance="a"}', values: 2x40}
      - {series: 'holdfast_raft_role{cluster="main", instance="a"}', values: 3x40}
      - {series: 'holdfast_raft_voters{cluster="main", instance="a"}', values: 3x40}
      - {series: 'holdfast_raft_members{cluster="main", instance="a"}', values: 3x40}
      - {series: 'holdfast_raft_commit_index{cluster="main", instance="a"}', values: 900000+9000x40}
      - {series: 'holdfast_applied_index{cluster="main", instance="a"}', values: 900000+9000x40}
      - {series: 'holdfast_raft_leader_terms_total{cluster="main", instance="a"}', values: 0 1 2x38}
      - {series: 'holdfast_raft_role{cluster="main", instance="a-1"}', values: 3x29 2x10}
      - {series: 'holdfast_raft_voters{cluster="main", instance="a-1"}', values: 3x40}
      - {series: 'holdfast_raft_members{cluster="main", instance="a-1"}', values: 3x40}
      - {series: 'holdfast_raft_commit_index{cluster="main", instance="a-1"}', values: 0+10x40}
      - {series: 'holdfast_applied_index{cluster="main", instance="a-1"}', values: 0+10x40}
      - {series: 'holdfast_raft_leader_terms_total{cluster="main", instance="a-1"}', values: 0 1 2x38}
      - {series: 'holdfast_shard_info{cluster="main", instance="a-1", shard="1"}', values: 1x40}
      - {series: 'holdfast_shard_reachable{cluster="main", instance="a", shard="1"}', values: 1x29 0x10}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: []
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 27m
        exp_samples:
          - {labels: '{alertname="HoldfastNodeDown"}', value: 1}
          - {labels: '{alertname="HoldfastNoSpareNode", shard="1"}', value: 1}
    alert_rule_test:
      - alertname: HoldfastNoSpareNode
        eval_time: 27m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: main, shard: "1"}
            exp_annotations:
              summary: Only 2 voters are up, and one more failure stops shard 1
              description: >-
                Start or replace the missing nodes now.
      - alertname: HoldfastNoLeader
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: main, shard: "1"}
            exp_annotations:
              summary: Shard 1 has no leader
              description: >-
                Nothing can be written to its slots. A majority of the voters must be running and able to reach each other.
      - {alertname: HoldfastShardUnreachable, eval_time: 35m, exp_alerts: []}

  - name: in shard 1, a node lags, the leader changes often, and a member is no target, which an idle node does not hide
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="a"}', values: 1x20}
      - {series: 'holdfast_shard{cluster="main", instance="a"}', values: 0x20}
      - {series: 'up{job="holdfast", cluster="main", instance="a-1"}', values: 1x20}
      - {series: 'holdfast_shard{cluster="main", instance="a-1"}', values: 1x20}
      - {series: 'up{job="holdfast", cluster="main", instance="b-1"}', values: 1x20}
      - {series: 'holdfast_shard{cluster="main", instance="b-1"}', values: 1x20}
      - {series: 'up{job="holdfast", cluster="main", instance="d"}', values: 1x20}
      - {series: 'holdfast_shard{cluster="main", instance="d"}', values: -1x20}
      - {series: 'holdfast_idle{cluster="main", instance="d"}', values: 1x20}
      - {series: 'holdfast_shards{cluster="main", instance="a"}', values: 2x20}
      - {series: 'holdfast_raft_role{cluster="main", instance="a"}', values: 3x20}
      - {series: 'holdfast_raft_members{cluster="main", instance="a"}', values: 1x20}
      - {series: 'holdfast_raft_role{cluster="main", instance="a-1"}', values: 3x20}
      - {series: 'holdfast_raft_members{cluster="main", instance="a-1"}', values: 3x20}
      - {series: 'holdfast_raft_commit_index{cluster="main", instance="a-1"}', values: 0+10x20}
      - {series: 'holdfast_applied_index{cluster="main", instance="b-1"}', values: 0x20}
      - {series: 'holdfast_raft_leader_terms_total{cluster="main", instance="a-1"}', values: 0+1x20}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="HoldfastNodeBehind", shard="1"}', value: 1}
          - {labels: '{alertname="HoldfastLeaderChanges", shard="1"}', value: 1}
          - {labels: '{alertname="HoldfastTargetMissing"}', value: 1}

  - name: one shard during an upgrade, whose members then go down while an idle node runs
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="old"}', values: 1x9 0x10}
      - {series: 'holdfast_raft_role{cluster="main", instance="old"}', values: 3x9 stale}
      - {series: 'up{job="holdfast", cluster="main", instance="new"}', values: 1x9 0x10}
      - {series: 'holdfast_raft_role{cluster="main", instance="new"}', values: 1x9 stale}
      - {series: 'holdfast_shard{cluster="main", instance="new"}', values: 0x9 stale}
      - {series: 'holdfast_shards{cluster="main", instance="new"}', values: 1x9 stale}
      - {series: 'up{job="holdfast", cluster="main", instance="d"}', values: 1x20}
      - {series: 'holdfast_idle{cluster="main", instance="d"}', values: 1x20}
      - {series: 'holdfast_shard{cluster="main", instance="d"}', values: -1x20}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="HoldfastDown"}', value: 1}

  - name: node d changes its shard three times, and node e crashes as often
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="d"}', values: 1x10}
      - {series: 'holdfast_start_time_seconds{cluster="main", instance="d"}', values: 0 60 120 180x7}
      - {series: 'holdfast_shard{cluster="main", instance="d"}', values: -1 0 1 -1x7}
      - {series: 'holdfast_start_time_seconds{cluster="main", instance="e"}', values: 0 60 120 180x7}
      - {series: 'holdfast_shard{cluster="main", instance="e"}', values: 0x10}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="HoldfastRestarts", instance="e"}', value: 1}

  - name: no node of shard 2 runs, and node b does not reach shard 1
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="a"}', values: 1x20}
      - {series: 'holdfast_shards{cluster="main", instance="a"}', values: 3x20}
      - {series: 'holdfast_shard_reachable{cluster="main", instance="a", shard="1"}', values: 1x20}
      - {series: 'holdfast_shard_reachable{cluster="main", instance="b", shard="1"}', values: 0x20}
      - {series: 'holdfast_shard_reachable{cluster="main", instance="a", shard="2"}', values: 0x20}
      - {series: 'holdfast_shard_reachable{cluster="main", instance="b", shard="2"}', values: 0x20}
      - {series: 'holdfast_shard_common_stalled_seconds{cluster="main", instance="a", shard="1"}', values: 0x20}
      - {series: 'holdfast_shard_common_stalled_seconds{cluster="main", instance="a", shard="2"}', values: 0+60x20}
      - {series: 'holdfast_common_backlog_bytes{cluster="main", instance="a"}', values: 0+16777216x20}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="HoldfastShardUnreachable", shard="2"}', value: 1}
    alert_rule_test:
      - alertname: HoldfastShardLinkDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, instance: b, shard: "1"}
            exp_annotations:
              summary: Node b does not reach the leader of shard 1
              description: >-
                Its clients cannot use the slots of that shard. Check its connections to the other peer ports.
      - alertname: HoldfastCommonLogStalled
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, shard: "2"}
            exp_annotations:
              summary: Shard 2 has applied no change of the common log for 6m 0s
              description: >-
                Its users, settings and leases are outdated. If it is reachable, read the log of shard 0's leader.
      - {alertname: HoldfastCommonLogFull, eval_time: 12m, exp_alerts: []}
      - alertname: HoldfastCommonLogFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: main}
            exp_annotations:
              summary: A shard lacks 240MiB of the common log
              description: >-
                At 256 MiB, no lease, session or user can be created. `holdfast shard list` shows which shard lags.

  - name: a short split, which a lagging member still reports, and one that lasts
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="a"}', values: 1x20}
      - {series: 'holdfast_shard_info{cluster="main", instance="a", shard="0"}', values: 1x20}
      - {series: 'holdfast_shard_info{cluster="main", instance="b", shard="0"}', values: 1x20}
      - {series: 'holdfast_shard_activity{cluster="main", instance="a", kind="split"}', values: 0 1 0x8 1x10}
      - {series: 'holdfast_shard_activity{cluster="main", instance="b", kind="split"}', values: 0 1x19}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="HoldfastSplitStalled", shard="0"}', value: 1}

  - name: two voters of one shard on a machine; a learner or another shard there is harmless
    interval: 1m
    input_series:
      - {series: 'holdfast_shard_info{cluster="main", instance="a", shard="0", machine="m"}', values: 1x20}
      - {series: 'holdfast_shard_info{cluster="main", instance="b", shard="0", machine="m"}', values: 1x20}
      - {series: 'holdfast_shard_info{cluster="main", instance="c", shard="1", machine="m"}', values: 1x20}
      - {series: 'holdfast_raft_is_voter{cluster="main", instance="a"}', values: 1x20}
      - {series: 'holdfast_raft_is_voter{cluster="main", instance="b"}', values: 0x9 1x10}
      - {series: 'holdfast_raft_is_voter{cluster="main", instance="c"}', values: 1x20}
    alert_rule_test:
      - {alertname: HoldfastVotersShareMachine, eval_time: 14m, exp_alerts: []}
      - alertname: HoldfastVotersShareMachine
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, shard: "0", machine: m}
            exp_annotations:
              summary: 2 voters of shard 0 are on the machine m
              description: They would fail together. Run `holdfast rebalance`, or move a pod.
