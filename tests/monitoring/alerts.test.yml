# When each alert of deploy/monitoring/alerts.yml comes, and that it stays away from a healthy cluster.
# Run: promtool test rules tests/monitoring/alerts.test.yml
rule_files: [../../deploy/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster, where node c was restarted and a leader changed once
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="a"}', values: 1x200}
      - {series: 'up{job="holdfast", cluster="main", instance="b"}', values: 1x200}
      - {series: 'up{job="holdfast", cluster="main", instance="c"}', values: 1x50 0 1x150}
      - {series: 'holdfast_raft_role{cluster="main", instance="a"}', values: 3x100 2 1x99}
      - {series: 'holdfast_raft_role{cluster="main", instance="b"}', values: 1x100 3x100}
      - {series: 'holdfast_raft_role{cluster="main", instance="c"}', values: 1x50 _ 2 1x148}
      - {series: 'holdfast_raft_voters{cluster="main", instance="a"}', values: 3x200}
      - {series: 'holdfast_raft_voters{cluster="main", instance="b"}', values: 3x200}
      - {series: 'holdfast_raft_members{cluster="main", instance="a"}', values: 3x200}
      - {series: 'holdfast_raft_members{cluster="main", instance="b"}', values: 3x200}
      - {series: 'holdfast_raft_leader_terms_total{cluster="main", instance="b"}', values: 0x100 1x100}
      - {series: 'holdfast_raft_commit_index{cluster="main", instance="a"}', values: 0+1000x200}
      - {series: 'holdfast_applied_index{cluster="main", instance="b"}', values: 0+1000x200}
      - {series: 'holdfast_commands_processed_total{cluster="main", instance="a"}', values: 0+60000x200}
      - {series: 'holdfast_error_replies_by_word_total{cluster="main", instance="a", word="UNKNOWN"}', values: 0+60x200}
      - {series: 'holdfast_error_replies_by_word_total{cluster="main", instance="a", word="ERR"}', values: 0+60000x200}
      - {series: 'holdfast_net_connections_rejected_total{instance="a"}', values: 7x200}
      - {series: 'holdfast_heap_ended_clients_total{instance="a"}', values: 7x200}
      - {series: 'holdfast_disk_space_level{instance="a"}', values: 0x200}
      - {series: 'holdfast_journal_no_space{instance="a"}', values: 0x200}
      - {series: 'holdfast_disk_free_bytes{instance="a"}', values: 1e11-1e6x200}
      - {series: 'holdfast_journal_sync_us_bucket{instance="a", le="262144"}', values: 0+100x200}
      - {series: 'holdfast_journal_sync_us_bucket{instance="a", le="131072"}', values: 0+100x200}
      - {series: 'holdfast_journal_sync_us_bucket{instance="a", le="+Inf"}', values: 0+100x200}
      - {series: 'holdfast_clock_ahead_ms{instance="a"}', values: -20x200}
      - {series: 'holdfast_log_lines_lost_total{instance="a"}', values: 3x200}
      - {series: 'holdfast_peer_port_open{instance="a"}', values: 0x200}
      - {series: 'holdfast_tls_certificate_refusals_total{instance="a"}', values: 0x10 1x190}
      - {series: 'holdfast_snapshot_copies_failed_total{instance="a"}', values: 1x200}
      - {series: 'holdfast_start_time_seconds{instance="c"}', values: 100x50 3100x150}
      - {series: 'holdfast_backup_last_seconds{cluster="main", instance="a"}', values: 0x200}
      - {series: 'holdfast_build_info{cluster="main", instance="a", version="1.1.0"}', values: 1x200}
      - {series: 'holdfast_build_info{cluster="main", instance="c", version="1.0.0"}', values: 1x50}
      - {series: 'holdfast_build_info{cluster="main", instance="c", version="1.1.0"}', values: _x51 1x149}
      - {series: 'holdfast_tls_certificate_left_seconds{instance="a", certificate="node"}', values: 2000000-60x200}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 49m, exp_samples: [{labels: '{}', value: 0}]}
      - {expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 53m, exp_samples: [{labels: '{}', value: 0}]}
      - {expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 106m, exp_samples: [{labels: '{}', value: 0}]}
      - {expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 199m, exp_samples: [{labels: '{}', value: 0}]}

  - name: Prometheus has no login for node a; b is idle, and c accepts the login
    interval: 1m
    input_series:
      - {series: 'holdfast_metrics_restricted{instance="a"}', values: 1x20}
      - {series: 'holdfast_metrics_restricted{instance="b"}', values: 1x20}
      - {series: 'holdfast_metrics_restricted{instance="c"}', values: 0x20}
      - {series: 'holdfast_ready{instance="a"}', values: 1x20}
      - {series: 'holdfast_ready{instance="b"}', values: 0x20}
      - {series: 'holdfast_ready{instance="c"}', values: 1x20}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="HoldfastMetricsRestricted", alertstate="firing"})
        eval_time: 16m
        exp_samples: [{labels: '{instance="a"}', value: 1}]

  - name: an entry is slow on node a, hangs on b, and has ended c
    interval: 1m
    input_series:
      - {series: 'holdfast_stalled_seconds{instance="a"}', values: 0 0 8 0x20}
      - {series: 'holdfast_stalled_seconds{instance="b"}', values: 0x10 30+60x10}
      - {series: 'holdfast_stalled_starts{instance="c"}', values: 0x10 1x10}
    alert_rule_test:
      - alertname: HoldfastEntrySlow
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: Node a has spent 8 seconds or more on one entry
              description: All other commands of its shard wait meanwhile. Its log names the commands and the user.
      - {alertname: HoldfastEntrySlow, eval_time: 9m, exp_alerts: []}
      - {alertname: HoldfastEntryStuck, eval_time: 2m, exp_alerts: []}
      - alertname: HoldfastEntryStuck
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations:
              summary: Node b hangs or ends at one entry
              description: Its log and `holdfast status` name the entry, its commands and the user.
          - exp_labels: {severity: critical, instance: c}
            exp_annotations:
              summary: Node c hangs or ends at one entry
              description: Its log and `holdfast status` name the entry, its commands and the user.

  - name: disks were reverted, and the stop of writes is lifted
    interval: 1m
    input_series:
      - {series: 'holdfast_raft_writes_stopped{instance="a"}', values: 0 0 1 1 0x5}
      - {series: 'holdfast_raft_conflict_index{instance="b"}', values: 0 0 212x7}
    alert_rule_test:
      - {alertname: HoldfastLogConflict, eval_time: 1m, exp_alerts: []}
      - alertname: HoldfastWritesStopped
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: Leader a refuses writes, because it lacks entries that a member has applied
              description: Disks have probably returned from snapshots. `holdfast status` names the remedy.
      - {alertname: HoldfastWritesStopped, eval_time: 6m, exp_alerts: []}
      - alertname: HoldfastLogConflict
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations:
              summary: Node b has applied entries that its leader lacks
              description: It may have the last copy of acknowledged writes. Do not delete its data.

  - name: one of three nodes is down, and then all
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="a"}', values: 1x20 0x20}
      - {series: 'up{job="holdfast", cluster="main", instance="b"}', values: 1x20 0x20}
      - {series: 'up{job="holdfast", cluster="main", instance="c"}', values: 0x40}
      - {series: 'up{job="holdfast", cluster="five", instance="1"}', values: 1x40}
      - {series: 'up{job="holdfast", cluster="five", instance="2"}', values: 1x40}
      - {series: 'up{job="holdfast", cluster="five", instance="3"}', values: 1x40}
      - {series: 'up{job="holdfast", cluster="five", instance="4"}', values: 1x40}
      - {series: 'up{job="holdfast", cluster="five", instance="5"}', values: 0x40}
      - {series: 'holdfast_raft_role{cluster="main", instance="a"}', values: 3x20}
      - {series: 'holdfast_raft_voters{cluster="main", instance="a"}', values: 3x20}
      - {series: 'holdfast_raft_members{cluster="main", instance="a"}', values: 3x20}
      - {series: 'holdfast_raft_role{cluster="five", instance="1"}', values: 3x40}
      - {series: 'holdfast_raft_voters{cluster="five", instance="1"}', values: 5x40}
      - {series: 'holdfast_raft_members{cluster="five", instance="1"}', values: 5x40}
    alert_rule_test:
      - alertname: HoldfastNodeDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, cluster: main, instance: c}
            exp_annotations:
              summary: Node c does not answer
              description: Start it again, or replace it if its disk is lost.
          - exp_labels: {severity: warning, job: holdfast, cluster: five, instance: "5"}
            exp_annotations:
              summary: Node 5 does not answer
              description: Start it again, or replace it if its disk is lost.
      - alertname: HoldfastNoSpareNode
        eval_time: 6m
        exp_alerts: # not of the cluster of five, which survives another failure
          - exp_labels: {severity: critical, cluster: main}
            exp_annotations:
              summary: Only 2 voters are up, and one more failure stops the cluster
              description: Start or replace the missing nodes now.
      - {alertname: HoldfastDown, eval_time: 20m, exp_alerts: []}
      - alertname: HoldfastDown
        eval_time: 23m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: main}
            exp_annotations:
              summary: No node of the cluster answers
              description: Prometheus reaches no HTTP port, or only those of idle nodes. Start the nodes, or check the network.

  - name: learners do not count as voters
    interval: 1m
    input_series:
      # Three voters, one of them down, and two learners.
      - {series: 'up{job="holdfast", cluster="tight", instance="a"}', values: 1x10}
      - {series: 'up{job="holdfast", cluster="tight", instance="b"}', values: 1x10}
      - {series: 'up{job="holdfast", cluster="tight", instance="c"}', values: 0x10}
      - {series: 'up{job="holdfast", cluster="tight", instance="d"}', values: 1x10}
      - {series: 'up{job="holdfast", cluster="tight", instance="e"}', values: 1x10}
      - {series: 'holdfast_raft_is_voter{cluster="tight", instance="a"}', values: 1x10}
      - {series: 'holdfast_raft_is_voter{cluster="tight", instance="d"}', values: 0x10}
      - {series: 'holdfast_raft_is_voter{cluster="tight", instance="e"}', values: 0x10}
      - {series: 'holdfast_raft_role{cluster="tight", instance="a"}', values: 3x10}
      - {series: 'holdfast_raft_voters{cluster="tight", instance="a"}', values: 3x10}
      - {series: 'holdfast_raft_members{cluster="tight", instance="a"}', values: 5x10}
      # Three voters, and two learners that are down.
      - {series: 'up{job="holdfast", cluster="fine", instance="a"}', values: 1x10}
      - {series: 'up{job="holdfast", cluster="fine", instance="b"}', values: 1x10}
      - {series: 'up{job="holdfast", cluster="fine", instance="c"}', values: 1x10}
      - {series: 'up{job="holdfast", cluster="fine", instance="d"}', values: 0x10}
      - {series: 'up{job="holdfast", cluster="fine", instance="e"}', values: 0x10}
      - {series: 'holdfast_raft_role{cluster="fine", instance="a"}', values: 3x10}
      - {series: 'holdfast_raft_voters{cluster="fine", instance="a"}', values: 3x10}
      - {series: 'holdfast_raft_members{cluster="fine", instance="a"}', values: 5x10}
      # A single node never has a spare.
      - {series: 'up{job="holdfast", cluster="single", instance="a"}', values: 1x10}
      - {series: 'holdfast_raft_role{cluster="single", instance="a"}', values: 3x10}
      - {series: 'holdfast_raft_voters{cluster="single", instance="a"}', values: 1x10}
      - {series: 'holdfast_raft_members{cluster="single", instance="a"}', values: 1x10}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastNoSpareNode", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="tight"}', value: 1}]

  - name: discovered targets vanish, first one, then a cluster, then all
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="a"}', values: 1x20 stale}
      - {series: 'up{job="holdfast", cluster="main", instance="b"}', values: 1x20 stale}
      - {series: 'up{job="holdfast", cluster="main", instance="c"}', values: 1x5 stale}
      - {series: 'holdfast_raft_role{cluster="main", instance="a"}', values: 3x20 stale}
      - {series: 'holdfast_raft_voters{cluster="main", instance="a"}', values: 3x20 stale}
      - {series: 'holdfast_raft_members{cluster="main", instance="a"}', values: 3x20 stale}
      - {series: 'up{job="holdfast", cluster="other", instance="d"}', values: 1x30 stale}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 5m, exp_samples: []}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="HoldfastTargetMissing", cluster="main"}', value: 1}
          - {labels: '{alertname="HoldfastNoSpareNode", cluster="main"}', value: 1}
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 24m
        exp_samples: [{labels: '{alertname="HoldfastTargetsGone", cluster="main"}', value: 1}]
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 34m
        exp_samples:
          - {labels: '{alertname="HoldfastTargetsGone", cluster="main"}', value: 1}
          - {labels: '{alertname="HoldfastTargetsGone", cluster="other"}', value: 1}

  - name: a replacement is delayed briefly, and then blocked
    interval: 1m
    input_series:
      - {series: 'holdfast_raft_replacement_blocked{cluster="main", instance="a"}', values: 0 1 1 0 0 1x10}
    alert_rule_test:
      - {alertname: HoldfastVoterNotReplaced, eval_time: 8m, exp_alerts: []}
      - alertname: HoldfastVoterNotReplaced
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, instance: a}
            exp_annotations:
              summary: A silent voter has not been replaced with a spare
              description: "`holdfast status` shows the reason."

  - name: no target was ever discovered
    input_series: []
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="HoldfastTargetsGone"}', value: 1}]

  - name: the authority expires before the node's certificate
    interval: 1m
    input_series:
      - {series: 'holdfast_tls_certificate_left_seconds{instance="a", certificate="node"}', values: 30000000x20}
      - {series: 'holdfast_tls_certificate_left_seconds{instance="a", certificate="authority"}', values: 86400x20}
    alert_rule_test:
      - alertname: HoldfastCertificateExpires
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, certificate: authority}
            exp_annotations:
              summary: The authority certificate of a expires in 1d 0h 0m 0s
              description: Replace the file. The node reloads it within a minute.

  - name: everything else that can be wrong
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast", cluster="main", instance="a"}', values: 1x60}
      - {series: 'holdfast_raft_role{cluster="main", instance="a"}', values: 2x60}
      - {series: 'holdfast_raft_role{cluster="main", instance="b"}', values: 1x60}
      - {series: 'holdfast_raft_leader_terms_total{cluster="main", instance="b"}', values: 0+1x60}
      - {series: 'holdfast_raft_commit_index{cluster="main", instance="a"}', values: 0+1000x60}
      - {series: 'holdfast_applied_index{cluster="main", instance="b"}', values: 0+500x60}
      - {series: 'holdfast_commands_processed_total{cluster="main", instance="a"}', values: 0+6000x60}
      - {series: 'holdfast_error_replies_by_word_total{cluster="main", instance="a", word="NOLEADER"}', values: 0+600x60}
      - {series: 'holdfast_net_connections_rejected_total{instance="a"}', values: 0+1x60}
      - {series: 'holdfast_heap_ended_clients_total{instance="a"}', values: 0+1x60}
      - {series: 'holdfast_disk_space_level{instance="a"}', values: 2x60}
      - {series: 'holdfast_journal_no_space{instance="b"}', values: 1x60}
      - {series: 'holdfast_disk_free_bytes{instance="c"}', values: 1e10-1e7x60}
      - {series: 'holdfast_journal_sync_us_bucket{instance="a", le="262144"}', values: 0+90x60}
      - {series: 'holdfast_journal_sync_us_bucket{instance="a", le="524288"}', values: 0+100x60}
      - {series: 'holdfast_journal_sync_us_bucket{instance="a", le="+Inf"}', values: 0+100x60}
      - {series: 'holdfast_peer_clones_refused_total{instance="a"}', values: 0 2x59}
      - {series: 'holdfast_raft_recovered_elsewhere{instance="a"}', values: 1x60}
      - {series: 'holdfast_clock_ahead_ms{instance="a"}', values: -3300x60}
      - {series: 'holdfast_log_lines_lost_total{instance="a"}', values: 0+1x60}
      - {series: 'holdfast_audit_lines_lost_total{instance="b"}', values: 0+1x60}
      - {series: 'holdfast_peer_port_open{instance="a"}', values: 1x60}
      - {series: 'holdfast_tls_certificate_refusals_total{instance="a"}', values: 0+1x60}
      - {series: 'holdfast_space_reserve_reached{instance="a"}', values: 1x60}
      - {series: 'holdfast_space_limit_bytes{instance="a", setting="sql-max-bytes"}', values: 100x60}
      - {series: 'holdfast_space_limited_bytes{instance="a", setting="sql-max-bytes"}', values: 95x60}
      - {series: 'holdfast_space_limit_bytes{instance="a", setting="topic-max-bytes"}', values: 0x60}
      - {series: 'holdfast_space_limited_bytes{instance="a", setting="topic-max-bytes"}', values: 95x60}
      - {series: 'holdfast_zone_critical{instance="a"}', values: 1x60}
      - {series: 'holdfast_leader_misplaced{instance="a"}', values: 1x60}
      - {series: 'holdfast_member_lag_seconds{instance="a", member="far"}', values: 0+60x60}
      - {series: 'holdfast_member_lag_seconds{instance="a", member="near"}', values: 0.2x60}
      - {series: 'holdfast_snapshot_copies_failed_total{instance="a"}', values: 0+1x60}
      - {series: 'holdfast_start_time_seconds{instance="c"}', values: 0+60x60}
      - {series: 'holdfast_tls_certificate_left_seconds{instance="a", certificate="node"}', values: 1000000-60x60}
      - {series: 'holdfast_snapshot_transfers_failed_total{instance="b", direction="send"}', values: 0+1x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 59m
        exp_samples:
          - {labels: '{alertname="HoldfastNoLeader"}', value: 1}
          - {labels: '{alertname="HoldfastNodeWithoutCluster"}', value: 1}
          - {labels: '{alertname="HoldfastNodeBehind"}', value: 1}
          - {labels: '{alertname="HoldfastLeaderChanges"}', value: 1}
          - {labels: '{alertname="HoldfastRequestsFail"}', value: 1}
          - {labels: '{alertname="HoldfastConnectionsRefused"}', value: 1}
          - {labels: '{alertname="HoldfastClientsExhaustMemory"}', value: 1}
          - {labels: '{alertname="HoldfastDiskFull"}', value: 2}
          - {labels: '{alertname="HoldfastDiskFillsUp"}', value: 1}
          - {labels: '{alertname="HoldfastReserveReached"}', value: 1}
          - {labels: '{alertname="HoldfastSizeLimit"}', value: 1}
          - {labels: '{alertname="HoldfastDiskSlow"}', value: 1}
          - {labels: '{alertname="HoldfastNodeCloned"}', value: 1}
          - {labels: '{alertname="HoldfastRecoveredElsewhere"}', value: 1}
          - {labels: '{alertname="HoldfastClockWrong"}', value: 1}
          - {labels: '{alertname="HoldfastLogLinesLost"}', value: 2}
          - {labels: '{alertname="HoldfastPeerPortOpen"}', value: 1}
          - {labels: '{alertname="HoldfastCertificateRefused"}', value: 1}
          - {labels: '{alertname="HoldfastZoneCritical"}', value: 1}
          - {labels: '{alertname="HoldfastLeaderMisplaced"}', value: 1}
          - {labels: '{alertname="HoldfastMemberLags"}', value: 1}
          - {labels: '{alertname="HoldfastCopiesFail"}', value: 2}
          - {labels: '{alertname="HoldfastRestarts"}', value: 1}
          - {labels: '{alertname="HoldfastCertificateExpires"}', value: 1}

  - name: node a is outvoted and repaired after 40 minutes; the range is its own
    interval: 1m
    input_series:
      - {series: 'holdfast_integrity_fault{cluster="main", instance="a", kind="outvoted"}', values: 0x4 1x39 0x20}
      - {series: 'holdfast_integrity_fault{cluster="main", instance="a", kind="undecided"}', values: 0x65}
      - {series: 'holdfast_integrity_suspect_from_index{cluster="main", instance="a"}', values: 0x4 12345678x60}
      - {series: 'holdfast_integrity_suspect_to_index{cluster="main", instance="a"}', values: 0x4 12345699x60}
      - {series: 'holdfast_integrity_last_resolved_seconds{cluster="main", instance="a"}', values: 0x44 2700x20}
      - {series: 'holdfast_integrity_suspect_from_index{cluster="main", instance="b"}', values: 7x65}
      - {series: 'holdfast_integrity_last_resolved_seconds{cluster="main", instance="b"}', values: 0x65}
    alert_rule_test:
      - {alertname: HoldfastNodeFault, eval_time: 4m, exp_alerts: []}
      - {alertname: HoldfastReplicasDiffer, eval_time: 5m, exp_alerts: []}
      - alertname: HoldfastNodeFault
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, instance: a, kind: outvoted}
            exp_annotations:
              summary: Node a has the fault outvoted
              description: >-
                Suspect log indexes (0 = none): 12345678 to 12345699.
                `holdfast status` shows the reason and the progress of the repair.
      - {alertname: HoldfastFaultNotRepaired, eval_time: 34m, exp_alerts: []}
      - alertname: HoldfastFaultNotRepaired
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: main, instance: a, kind: outvoted}
            exp_annotations:
              summary: Node a has had the fault outvoted for 30 minutes
              description: >-
                The cluster has one fewer intact copy. `holdfast status` shows what prevents the repair.
      - {alertname: HoldfastFaultResolved, eval_time: 44m, exp_alerts: []}
      - {alertname: HoldfastNodeFault, eval_time: 46m, exp_alerts: []}
      - alertname: HoldfastFaultResolved
        eval_time: 46m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, instance: a}
            exp_annotations:
              summary: Node a had damaged or diverged data within the last day
              description: >-
                Suspect log indexes (0 = none): 12345678 to 12345699.
                The fault has ended. Its log has the reason; check its disk and memory.

  - name: replicas differ without a majority, so node a is not confirmed; node b is
    interval: 1m
    input_series:
      - {series: 'holdfast_integrity_fault{cluster="main", instance="a", kind="undecided"}', values: 0x4 1x90}
      - {series: 'holdfast_integrity_suspect_from_index{cluster="main", instance="a"}', values: 0x4 401x90}
      - {series: 'holdfast_integrity_suspect_to_index{cluster="main", instance="a"}', values: 0x4 500+100x90}
      - {series: 'holdfast_integrity_last_resolved_seconds{cluster="main", instance="a"}', values: 1x95}
      - {series: 'holdfast_integrity_confirmed_index{cluster="main", instance="a"}', values: 0+100x4 400x90}
      - {series: 'holdfast_applied_index{cluster="main", instance="a"}', values: 0+100x95}
      - {series: 'holdfast_integrity_confirmed_index{cluster="main", instance="b"}', values: 0+100x95}
      - {series: 'holdfast_applied_index{cluster="main", instance="b"}', values: 50+100x95}
    alert_rule_test:
      - alertname: HoldfastReplicasDiffer
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: main, instance: a, kind: undecided}
            exp_annotations:
              summary: The state of a differs from another member's, and no majority agrees
              description: >-
                Suspect log indexes (0 = none): 401 to 600. Clients may get wrong answers, and nothing is repaired.
                Start the voters that are down; `holdfast status` has the further steps.
      - {alertname: HoldfastNodeFault, eval_time: 6m, exp_alerts: []}
      - {alertname: HoldfastFaultResolved, eval_time: 6m, exp_alerts: []}
      - {alertname: HoldfastNotCompared, eval_time: 70m, exp_alerts: []}
      - alertname: HoldfastNotCompared
        eval_time: 80m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, instance: a}
            exp_annotations:
              summary: No majority has confirmed the state of a for an hour
              description: >-
                Divergence could go unnoticed. Start the voters that are down, and finish a pending upgrade.

  - name: only the group that has members and keeps falling behind is reported, also after a change of the leader
    interval: 1m
    input_series:
      - {series: 'holdfast_consumer_group_lag{cluster="main", instance="a", group="slow"}', values: 0+10x19 stale}
      - {series: 'holdfast_consumer_group_lag{cluster="main", instance="b", group="slow"}', values: _x20 200+10x40}
      - {series: 'holdfast_consumer_group_members{cluster="main", instance="b", group="slow"}', values: _x20 2x40}
      - {series: 'holdfast_consumer_group_lag{cluster="main", instance="b", group="steady"}', values: 5000x60}
      - {series: 'holdfast_consumer_group_members{cluster="main", instance="b", group="steady"}', values: 1x60}
      - {series: 'holdfast_consumer_group_lag{cluster="main", instance="b", group="retired"}', values: 0+10x60}
      - {series: 'holdfast_consumer_group_members{cluster="main", instance="b", group="retired"}', values: 0x60}
      - {series: 'holdfast_tenant_group_lag{cluster="main", instance="b", tenant="slow"}', values: 0+10x60}
      - {series: 'holdfast_tenant_active_group_lag{cluster="main", instance="b", tenant="slow"}', values: 0+10x60}
      - {series: 'holdfast_tenant_group_lag{cluster="main", instance="b", tenant="retired"}', values: 0+10x60}
      - {series: 'holdfast_tenant_active_group_lag{cluster="main", instance="b", tenant="retired"}', values: 0x60}
      - {series: 'holdfast_tenant_group_lag{cluster="main", instance="b", tenant="resumed"}', values: 900x25 900-10x35}
      - {series: 'holdfast_tenant_active_group_lag{cluster="main", instance="b", tenant="resumed"}', values: 0x25 900-10x35}
      - {series: 'holdfast_segment_read_errors_total{cluster="main", instance="a"}', values: 0x40 1x20}
      - {series: 'holdfast_tier_errors_total{cluster="main", instance="a", operation="put"}', values: 0+1x60}
      - {series: 'holdfast_tier_errors_total{cluster="main", instance="b", operation="put"}', values: 0x40 1x20}
      - {series: 'holdfast_damaged_blocks{cluster="main", instance="a"}', values: 0x30 2x30}
      - {series: 'holdfast_damaged_blocks{cluster="main", instance="b"}', values: 0x42 1x18}
    alert_rule_test:
      - alertname: HoldfastRecordsNotRepaired
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: main, instance: a}
            exp_annotations:
              summary: Damaged records of topics on a are not repaired
              description: No member has supplied these blocks. Start the members that are down, and read the node's log.
      - alertname: HoldfastTierFails
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, instance: a}
            exp_annotations:
              summary: Requests of a to the tier fail
              description: Segment files accumulate, and old records may be unreadable. The node's log has the reason.
      - alertname: HoldfastGroupFallsBehind
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, group: slow}
            exp_annotations:
              summary: The consumer group slow is falling behind
              description: Its consumers are stuck or too slow. `holdfast group` shows the lag of each partition.
      - alertname: HoldfastTenantGroupFallsBehind
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, tenant: slow}
            exp_annotations:
              summary: A consumer group of the tenant slow is falling behind
              description: Its consumers are stuck or too slow. `holdfast group --tenant slow` shows each group.
      - {alertname: HoldfastRecordsUnreadable, eval_time: 30m, exp_alerts: []}
      - alertname: HoldfastRecordsUnreadable
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, instance: a}
            exp_annotations:
              summary: Records of topics are damaged or missing on a
              description: Consumers retry until the node has fetched the blocks from another member. Check its disk.

  - name: archives whose store fails, that have no base, that one node cannot use, and that are off
    interval: 1m
    input_series:
      - {series: 'holdfast_archive_enabled{cluster="down", instance="a"}', values: 1x40}
      - {series: 'holdfast_archive_newest_index{cluster="down", instance="a"}', values: 9x40}
      - {series: 'holdfast_archive_lag_seconds{cluster="down", instance="a"}', values: 3x10 60+60x30}
      - {series: 'holdfast_archive_interval_seconds{cluster="down", instance="a"}', values: 5x40}
      - {series: 'holdfast_archive_failing{cluster="down", instance="a"}', values: 0x10 1x30}
      - {series: 'holdfast_archive_unusable{cluster="down", instance="a"}', values: 0x10 1x30}
      - {series: 'holdfast_archive_enabled{cluster="new", instance="b"}', values: 1x40}
      - {series: 'holdfast_archive_newest_index{cluster="new", instance="b"}', values: 0x15 9x25}
      - {series: 'holdfast_archive_lag_seconds{cluster="new", instance="b"}', values: 0x40}
      - {series: 'holdfast_archive_interval_seconds{cluster="new", instance="b"}', values: 5x40}
      - {series: 'holdfast_archive_failing{cluster="new", instance="b"}', values: 0x40}
      - {series: 'holdfast_archive_unusable{cluster="new", instance="c"}', values: 1x40}
      - {series: 'holdfast_archive_lost_segments{cluster="new", instance="b"}', values: 0x15 2x25}
      - {series: 'holdfast_archive_enabled{cluster="split", instance="e"}', values: 1x40}
      - {series: 'holdfast_shards{cluster="split", instance="e"}', values: 2x40}
      - {series: 'holdfast_archive_newest_index{cluster="split", instance="e"}', values: 9x40}
      - {series: 'holdfast_archive_lag_seconds{cluster="split", instance="e"}', values: 3x10 60+60x30}
      - {series: 'holdfast_archive_interval_seconds{cluster="split", instance="e"}', values: 5x40}
      - {series: 'holdfast_archive_diverged{cluster="reverted", instance="f"}', values: 0x15 1x25}
      - {series: 'holdfast_archive_undecided{cluster="copy", instance="h"}', values: 1x15 0x25}
      - {series: 'holdfast_archive_other_writer{cluster="restored", instance="g"}', values: 0x15 1x25}
      - {series: 'holdfast_archive_enabled{cluster="off", instance="d"}', values: 0x40}
      - {series: 'holdfast_archive_newest_index{cluster="off", instance="d"}', values: 0x40}
    alert_rule_test:
      - alertname: HoldfastArchiveBehind
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: new}
            exp_annotations:
              summary: Recent writes cannot be restored from the archive
              description: "`holdfast archive status` shows the newest restorable moment and the reason."
      - alertname: HoldfastArchiveBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: down}
            exp_annotations:
              summary: Recent writes cannot be restored from the archive
              description: "`holdfast archive status` shows the newest restorable moment and the reason."
      - {alertname: HoldfastRestorePointOld, eval_time: 20m, exp_alerts: []}
      - alertname: HoldfastRestorePointOld
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: split}
            exp_annotations:
              summary: The last restore point of the archive lacks recent writes
              description: "`holdfast archive status` names the shard that delays the next one."
      - {alertname: HoldfastArchiveFails, eval_time: 20m, exp_alerts: []}
      - alertname: HoldfastArchiveFails
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: down}
            exp_annotations:
              summary: Uploads, base backups or the pruning of the archive fail
              description: "`holdfast archive status` shows the error."
      - {alertname: HoldfastArchiveDiverged, eval_time: 10m, exp_alerts: []}
      - alertname: HoldfastArchiveDiverged
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: reverted}
            exp_annotations:
              summary: The archive has writes that the cluster lacks, and new writes are not archived
              description: Its disks were reverted, or a copy of it is running. `holdfast archive status` names the remedies.
      - alertname: HoldfastArchiveUndecided
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: copy}
            exp_annotations:
              summary: The cluster was restored, and archives nothing
              description: The original had an archive. `holdfast status` shows how to set or decline one.
      - {alertname: HoldfastArchiveUndecided, eval_time: 20m, exp_alerts: []}
      - {alertname: HoldfastArchiveOtherWriter, eval_time: 10m, exp_alerts: []}
      - alertname: HoldfastArchiveOtherWriter
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: restored}
            exp_annotations:
              summary: Another cluster is writing to the archive
              description: If one was restored from the other, both accept writes and grant locks. Stop one of them.
      - {alertname: HoldfastTierLostRecords, eval_time: 10m, exp_alerts: []}
      - alertname: HoldfastTierLostRecords
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: new}
            exp_annotations:
              summary: The tier has lost records of topics
              description: "`holdfast archive status` names the topics and offsets."
      - alertname: HoldfastArchiveUnusable
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: new, instance: c}
            exp_annotations:
              summary: Node c cannot use the archive
              description: Archiving stops if it becomes the leader. Check its credentials, key file and mounts.

  - name: a second site that is down, one that lacks a shard, and a cluster without one
    interval: 1m
    input_series:
      - {series: 'holdfast_raft_role{cluster="down", instance="a"}', values: 3x10}
      - {series: 'holdfast_shard{cluster="down", instance="a"}', values: 0x10}
      - {series: 'holdfast_shards{cluster="down", instance="a"}', values: 1x10}
      - {series: 'holdfast_site_learners{cluster="down", instance="a"}', values: 3x10}
      - {series: 'holdfast_site_current_learners{cluster="down", instance="a"}', values: 0x10}
      - {series: 'holdfast_raft_role{cluster="lacking", instance="a"}', values: 3x10}
      - {series: 'holdfast_shard{cluster="lacking", instance="a"}', values: 0x10}
      - {series: 'holdfast_shards{cluster="lacking", instance="a"}', values: 2x10}
      - {series: 'holdfast_site_learners{cluster="lacking", instance="a"}', values: 3x10}
      - {series: 'holdfast_site_current_learners{cluster="lacking", instance="a"}', values: 1x10}
      - {series: 'holdfast_raft_role{cluster="lacking", instance="b"}', values: 3x10}
      - {series: 'holdfast_shard{cluster="lacking", instance="b"}', values: 1x10}
      - {series: 'holdfast_shards{cluster="lacking", instance="b"}', values: 2x10}
      - {series: 'holdfast_site_learners{cluster="lacking", instance="b"}', values: 0x10}
      - {series: 'holdfast_site_current_learners{cluster="lacking", instance="b"}', values: 0x10}
      - {series: 'holdfast_raft_role{cluster="none", instance="a"}', values: 3x10}
      - {series: 'holdfast_shard{cluster="none", instance="a"}', values: 0x10}
      - {series: 'holdfast_shards{cluster="none", instance="a"}', values: 1x10}
      - {series: 'holdfast_site_learners{cluster="none", instance="a"}', values: 0x10}
      - {series: 'holdfast_site_current_learners{cluster="none", instance="a"}', values: 0x10}
    alert_rule_test:
      - alertname: HoldfastSecondSiteBehind
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: down}
            exp_annotations:
              summary: The cluster has no current copy at the second site
              description: The loss of the voters' site would lose more than the last seconds. `holdfast status` gives the reason.
          - exp_labels: {severity: warning, cluster: lacking, shard: "1"}
            exp_annotations:
              summary: Shard 1 has no current copy at the second site
              description: The loss of the voters' site would lose more than the last seconds. `holdfast status` gives the reason.

  - name: one tenant stays near its limit, and another only briefly
    interval: 1m
    input_series:
      - {series: 'holdfast_tenant_near_limit{cluster="main", instance="a", tenant="acme"}', values: 1x10}
      - {series: 'holdfast_tenant_near_limit{cluster="main", instance="b", tenant="acme"}', values: 1x10}
      - {series: 'holdfast_tenant_near_limit{cluster="main", instance="a", tenant="brief"}', values: 0x7 1x2}
    alert_rule_test:
      - alertname: HoldfastTenantSizeLimit
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, tenant: acme}
            exp_annotations:
              summary: Tenant acme is at or near its size limit
              description: Its writes are refused at the limit. Delete its data, or run holdfast tenant limit.

  - name: timers fail in two shards and briefly in tenants, whose other timers are held
    interval: 1m
    input_series:
      - {series: 'holdfast_timers{cluster="main", instance="a", owner="root", state="pending"}', values: 9x20}
      - {series: 'holdfast_timers{cluster="main", instance="a", owner="root", state="failing"}', values: 2x20}
      - {series: 'holdfast_timers{cluster="main", instance="b", owner="root", state="failing"}', values: 1x20}
      - {series: 'holdfast_timers{cluster="main", instance="a", owner="tenants", state="failing"}', values: 0x17 1x2}
      - {series: 'holdfast_timers{cluster="main", instance="a", owner="root", state="held"}', values: 5x10 0x9}
      - {series: 'holdfast_timers{cluster="main", instance="a", owner="tenants", state="held"}', values: 4x20}
    alert_rule_test:
      - alertname: HoldfastTimersFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, owner: root}
            exp_annotations:
              summary: The commands of 3 timers of the root fail
              description: They are retried at least once an hour. `holdfast timer list --state failing --all` shows the errors.
      - alertname: HoldfastTimersHeld
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main, owner: tenants}
            exp_annotations:
              summary: A restore or an import has held 4 timers of the tenants
              description: They do not fire until `holdfast timer resume` releases them, with `--all` also those of tenants.
