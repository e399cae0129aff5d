# Alert rules for Prometheus. critical: clients are or will soon be refused; warning: look at it during the day.
# docs/operate/monitoring.md explains the main alerts. Check a change with: promtool check rules deploy/monitoring/alerts.yml
groups:
  - name: holdfast-service
    rules:
      - record: holdfast:node
        # 1 for each node. If its cluster has several shards, a member has the label `shard`, also for an hour after
        # it went down. Multiplying a metric by this adds that label.
        expr: |
          count_values by (cluster, instance) ("shard",
            max by (cluster, instance) (last_over_time(holdfast_shard[1h])) >= 0 and on (cluster) holdfast_shards > 1)
          or on (cluster, instance)
            group by (cluster, instance) (up{job="holdfast"} or last_over_time(holdfast_raft_role[1h]))
      - alert: HoldfastDown
        expr: |
          max by (cluster) ((up{job="holdfast"} unless on (cluster, instance) holdfast_idle == 1) or 0 * up{job="holdfast"})
            == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node of the cluster answers
          description: Prometheus reaches no HTTP port, or only those of idle nodes. Start the nodes, or check the network.
      - alert: HoldfastTargetsGone
        # With service discovery, a node that is gone has no series `up` at all. One cluster of several is remembered
        # for a day.
        expr: |
          (group by (cluster) (max_over_time(up{job="holdfast"}[1d])) unless group by (cluster) (up{job="holdfast"}))
          or on () absent(up{job="holdfast"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus discovers no node of the cluster
          description: The nodes are gone, or service discovery fails. No other alert can fire for this cluster.
      - alert: HoldfastTargetMissing
        expr: |
          sum by (cluster) (max by (cluster, shard) (
            (holdfast_raft_members and holdfast_raft_role == 3) * on (cluster, instance) group_left (shard) holdfast:node))
            - count by (cluster) (up{job="holdfast"} unless on (cluster, instance) last_over_time(holdfast_idle[1h]) == 1)
            > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus does not discover {{ $value }} of the cluster's members
          description: Start the missing nodes, add them to the job, or remove them from the cluster.
      - alert: HoldfastNoLeader
        expr: max by (cluster, shard) (holdfast_raft_role * on (cluster, instance) group_left (shard) holdfast:node) < 3
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ with $labels.shard }}Shard {{ . }}{{ else }}The cluster{{ end }} has no leader'
          description: >-
            Nothing can be written{{ if $labels.shard }} to its slots{{ end }}. A majority of the voters must be running
            and able to reach each other.
      - alert: HoldfastRecoveredElsewhere
        expr: holdfast_raft_recovered_elsewhere == 1
        labels: {severity: critical}
        annotations:
          summary: The cluster of {{ $labels.instance }} was recovered elsewhere
          description: This copy refuses reads and writes, and keeps its data. See docs/operate/second-site.md.
      - alert: HoldfastWritesStopped
        expr: holdfast_raft_writes_stopped == 1
        labels: {severity: critical}
        annotations:
          summary: Leader {{ $labels.instance }} refuses writes, because it lacks entries that a member has applied
          description: Disks have probably returned from snapshots. `holdfast status` names the remedy.
      - alert: HoldfastLogConflict
        expr: holdfast_raft_conflict_index > 0
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has applied entries that its leader lacks
          description: It may have the last copy of acknowledged writes. Do not delete its data.
      - alert: HoldfastNoSpareNode
        # Some voters are missing, and the others are a bare majority. The leader knows how many there should be.
        expr: |
          sum by (cluster, shard) ((up{job="holdfast"} unless on (cluster, instance) holdfast_raft_is_voter == 0)
              * on (cluster, instance) group_left (shard) holdfast:node)
            < max by (cluster, shard) ((holdfast_raft_voters and holdfast_raft_role == 3)
              * on (cluster, instance) group_left (shard) holdfast:node)
            <= floor(max by (cluster, shard) ((holdfast_raft_voters and holdfast_raft_role == 3)
              * on (cluster, instance) group_left (shard) holdfast:node) / 2) + 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            Only {{ $value }} voters are up, and one more failure stops
            {{ with $labels.shard }}shard {{ . }}{{ else }}the cluster{{ end }}
          description: Start or replace the missing nodes now.
      - alert: HoldfastVoterNotReplaced
        expr: holdfast_raft_replacement_blocked == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A silent voter has not been replaced with a spare
          description: "`holdfast status` shows the reason."
      - alert: HoldfastVotersShareMachine
        expr: |
          count by (cluster, shard, machine) (
            holdfast_shard_info{machine!=""} and on (cluster, instance) holdfast_raft_is_voter == 1) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} voters of shard {{ $labels.shard }} are on the machine {{ $labels.machine }}'
          description: They would fail together. Run `holdfast rebalance`, or move a pod.
      - alert: HoldfastNodeDown
        expr: up{job="holdfast"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} does not answer
          description: Start it again, or replace it if its disk is lost.
      - alert: HoldfastNodeWithoutCluster
        expr: holdfast_raft_role == 0 or holdfast_raft_role == 2
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is running but finds no leader
          description: /readyz on its HTTP port gives the reason. Often it cannot reach the peer ports of the others.
      - alert: HoldfastNodeBehind
        # What was committed two minutes ago is not applied yet.
        expr: |
          holdfast_applied_index * on (cluster, instance) group_left (shard) holdfast:node
            < on (cluster, shard) group_left max by (cluster, shard) (
              holdfast_raft_commit_index offset 2m * on (cluster, instance) group_left (shard) holdfast:node)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is minutes behind the others
          description: Its disk or processor may be too slow, or it is receiving a copy of the state.
      - alert: HoldfastEntrySlow
        expr: max_over_time(holdfast_stalled_seconds[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has spent {{ $value }} seconds or more on one entry
          description: All other commands of its shard wait meanwhile. Its log names the commands and the user.
      - alert: HoldfastEntryStuck
        expr: holdfast_stalled_seconds >= 60 or holdfast_stalled_starts > 0
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} hangs or ends at one entry
          description: Its log and `holdfast status` name the entry, its commands and the user.
      - alert: HoldfastLeaderChanges
        expr: |
          sum by (cluster, shard) (
            increase(holdfast_raft_leader_terms_total[15m]) * on (cluster, instance) group_left (shard) holdfast:node) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The leader{{ with $labels.shard }} of shard {{ . }}{{ end }} changed {{ printf "%.0f" $value }} times within
            15 minutes
          description: Look for slow disks, lost packets or busy processors. Each change stops writes for a moment.

      - alert: HoldfastRestarts
        # A node restarts by itself whenever it enters or leaves a shard.
        expr: |
          (changes(holdfast_start_time_seconds[1h]) - changes(holdfast_shard[1h])
            or changes(holdfast_start_time_seconds[1h])) > 2
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} started {{ $value }} times within an hour
          description: The end of its log before each start has the reason.
      - alert: HoldfastReleasesDiffer
        expr: count by (cluster) (count by (cluster, version) (holdfast_build_info)) > 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: The nodes have been running different releases for hours
          description: Finish the upgrade. New features wait for the last node.
      - alert: HoldfastUpgradeHeld
        # The window keeps the seven days running while all nodes restart, or Prometheus reaches none.
        expr: max by (cluster) (last_over_time(holdfast_upgrade_held[1h])) == 1
        for: 7d
        labels: {severity: warning}
        annotations:
          summary: The upgrade has been held for seven days
          description: The new features are not enabled. Run holdfast upgrade finalize, or return to the previous release.

  - name: holdfast-shards
    rules:
      - alert: HoldfastShardUnreachable
        # HoldfastNoLeader needs a running node of that shard.
        expr: |
          max by (cluster, shard) (holdfast_shard_reachable) == 0 and on (cluster) holdfast_shards > 1
          unless max by (cluster, shard) (
            holdfast_raft_role * on (cluster, instance) group_left (shard) holdfast_shard_info) < 3
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node reaches shard {{ $labels.shard }}
          description: Its slots are unavailable. Start its nodes, which `holdfast shard list` names.
      - alert: HoldfastShardLinkDown
        expr: |
          holdfast_shard_reachable == 0 and on (cluster, shard) holdfast_shard_reachable == 1
          unless on (cluster, instance, shard) holdfast_shard_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} does not reach the leader of shard {{ $labels.shard }}
          description: Its clients cannot use the slots of that shard. Check its connections to the other peer ports.
      - alert: HoldfastCommonLogStalled
        expr: max by (cluster, shard) (holdfast_shard_common_stalled_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: Shard {{ $labels.shard }} has applied no change of the common log for {{ $value | humanizeDuration }}
          description: Its users, settings and leases are outdated. If it is reachable, read the log of shard 0's leader.
      - alert: HoldfastCommonLogFull
        expr: max by (cluster) (holdfast_common_backlog_bytes) > 128 * 1024 * 1024
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A shard lacks {{ $value | humanize1024 }}B of the common log
          description: At 256 MiB, no lease, session or user can be created. `holdfast shard list` shows which shard lags.
      - alert: HoldfastSplitStalled
        # The minimum ignores members that lag.
        expr: |
          min by (cluster, shard) (
            holdfast_shard_activity{kind="split"} * on (cluster, instance) group_left (shard) holdfast_shard_info) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The split of shard {{ $labels.shard }} has neither finished nor been canceled
          description: The slots that move are unavailable. Shard 0 must have a leader, and reach this shard.
      - alert: HoldfastRebalanceUnfinished
        expr: |
          min by (cluster, shard, kind) (
            holdfast_shard_activity{kind!="split"} * on (cluster, instance) group_left (shard) holdfast_shard_info) == 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.kind }} of shard {{ $labels.shard }} has lasted for hours
          description: "`holdfast shard list` shows its progress. Run an interrupted `holdfast rebalance` again."

  - name: holdfast-data
    rules:
      - alert: HoldfastReplicasDiffer
        expr: holdfast_integrity_fault{kind="undecided"} == 1
        labels: {severity: critical}
        annotations:
          summary: The state of {{ $labels.instance }} differs from another member's, and no majority agrees
          description: >-
            {{ $node := printf "{cluster=%q,instance=%q}" $labels.cluster $labels.instance -}}
            Suspect log indexes (0 = none):
            {{ range query (print "holdfast_integrity_suspect_from_index" $node) }}{{ printf "%.0f" .Value }}{{ end }} to
            {{ range query (print "holdfast_integrity_suspect_to_index" $node) }}{{ printf "%.0f" .Value }}{{ end }}.
            Clients may get wrong answers, and nothing is repaired. Start the voters that are down; `holdfast status`
            has the further steps.
      - alert: HoldfastNodeFault
        expr: holdfast_integrity_fault{kind!="undecided"} == 1
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has the fault {{ $labels.kind }}
          description: >-
            {{ $node := printf "{cluster=%q,instance=%q}" $labels.cluster $labels.instance -}}
            Suspect log indexes (0 = none):
            {{ range query (print "holdfast_integrity_suspect_from_index" $node) }}{{ printf "%.0f" .Value }}{{ end }} to
            {{ range query (print "holdfast_integrity_suspect_to_index" $node) }}{{ printf "%.0f" .Value }}{{ end }}.
            `holdfast status` shows the reason and the progress of the repair.
      - alert: HoldfastFaultNotRepaired
        expr: holdfast_integrity_fault{kind!="undecided"} == 1
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has had the fault {{ $labels.kind }} for 30 minutes
          description: The cluster has one fewer intact copy. `holdfast status` shows what prevents the repair.
      - alert: HoldfastFaultResolved
        # A repair can be over between two scrapes. While another fault lasts, the range is that of the other fault.
        expr: |
          time() - (holdfast_integrity_last_resolved_seconds > 0) < 86400
          unless ignoring (kind) holdfast_integrity_fault == 1
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} had damaged or diverged data within the last day
          description: >-
            {{ $node := printf "{cluster=%q,instance=%q}" $labels.cluster $labels.instance -}}
            Suspect log indexes (0 = none):
            {{ range query (print "holdfast_integrity_suspect_from_index" $node) }}{{ printf "%.0f" .Value }}{{ end }} to
            {{ range query (print "holdfast_integrity_suspect_to_index" $node) }}{{ printf "%.0f" .Value }}{{ end }}.
            The fault has ended. Its log has the reason; check its disk and memory.
      - alert: HoldfastRepairsRepeat
        expr: round(sum without (kind) (increase(holdfast_repairs_total[7d]))) > 1
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} was repaired {{ $value }} times within a week
          description: Its disk or memory is probably failing. Replace the machine.
      - alert: HoldfastNotCompared
        expr: holdfast_integrity_confirmed_index < holdfast_applied_index offset 10m
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: No majority has confirmed the state of {{ $labels.instance }} for an hour
          description: Divergence could go unnoticed. Start the voters that are down, and finish a pending upgrade.
      - alert: HoldfastSqlIndexFault
        expr: max without (instance) (holdfast_sql_index_faults) > 0
        labels: {severity: warning}
        annotations:
          summary: An SQL database has duplicates in a unique index, or an index that cannot be rebuilt
          description: Run `holdfast check`, which names the tables. Delete the surplus rows, or drop the index.
      - alert: HoldfastScrubOverdue
        expr: |
          time() - ((holdfast_scrub_last_completed_seconds > 0) or holdfast_start_time_seconds)
            > 3 * (holdfast_scrub_period_seconds > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has not completed a scrub for {{ $value | humanizeDuration }}
          description: Damage in data that is rarely read could go unnoticed. Raise scrub-rate, or run `holdfast check`.

  - name: holdfast-clients
    rules:
      - alert: HoldfastRequestsFail
        # Not what clients do wrong, but what the cluster could not do.
        expr: |
          sum by (cluster) (rate(holdfast_error_replies_by_word_total{word=~"UNKNOWN|NOLEADER|OVERLOADED|NOSPACE|NOQUORUM|CLUSTERDOWN"}[5m]))
            > 0.01 * sum by (cluster) (rate(holdfast_commands_processed_total[5m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: More than 1 % of the requests fail
          description: The dashboard shows the errors by their first word; docs/use/errors.md explains them.
      - alert: HoldfastTimersFailing
        expr: sum by (cluster, owner) (holdfast_timers{state="failing"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The commands of {{ $value }} timers of the {{ $labels.owner }} fail
          description: They are retried at least once an hour. `holdfast timer list --state failing --all` shows the errors.
      - alert: HoldfastTimersHeld
        expr: sum by (cluster, owner) (holdfast_timers{state="held"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A restore or an import has held {{ $value }} timers of the {{ $labels.owner }}
          description: They do not fire until `holdfast timer resume` releases them, with `--all` also those of tenants.
      - alert: HoldfastConnectionsRefused
        expr: increase(holdfast_net_connections_rejected_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has refused clients, because there are too many
          description: Raise the setting maxclients, or look for clients that do not close their connections.
      - alert: HoldfastClientsExhaustMemory
        expr: increase(holdfast_heap_ended_clients_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has ended clients, because its memory was short
          description: Its log names the tenant or user. Reduce what those clients keep open, or add memory.

  - name: holdfast-machines
    rules:
      - alert: HoldfastDiskFull
        expr: holdfast_disk_space_level >= 2 or holdfast_journal_no_space == 1
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} is full
          description: The node stops following, or writes are refused if the majority needs it. Free or add disk space.
      - alert: HoldfastDiskFillsUp
        expr: |
          holdfast_disk_space_level == 1
          or predict_linear(holdfast_disk_free_bytes[6h], 86400) < 0
          or predict_linear(holdfast_segment_disk_free_bytes[6h], 86400) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} will be full soon
          description: It has little space left, or will be full within a day at the rate of the last hours.
      - alert: HoldfastReserveReached
        expr: max by (cluster) (holdfast_space_reserve_reached) == 1
        labels: {severity: critical}
        annotations:
          summary: Topics or tables cannot grow, because a disk has only the reserve for keys left
          description: Run holdfast status, which names the node and the largest topics and tables. Then free or add space.
      - alert: HoldfastSizeLimit
        expr: max by (cluster, setting) (holdfast_space_limited_bytes / (holdfast_space_limit_bytes > 0)) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: More than 90% of {{ $labels.setting }} is used
          description: Writes are refused at the limit. Run holdfast status, and delete data or raise the limit.
      - alert: HoldfastTenantSizeLimit
        expr: max by (cluster, tenant) (holdfast_tenant_near_limit) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Tenant {{ $labels.tenant }} is at or near its size limit
          description: Its writes are refused at the limit. Delete its data, or run holdfast tenant limit.
      - alert: HoldfastDiskSlow
        expr: histogram_quantile(0.99, rate(holdfast_journal_sync_us_bucket[5m])) > 250000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} takes a quarter of a second to store a write
          description: Every write waits for a majority of the disks.
      - alert: HoldfastNodeCloned
        expr: increase(holdfast_peer_clones_refused_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: The node {{ $labels.instance }} has refused a clone of another node
          description: holdfast status names its host. Stop it, and delete its data, see docs/operate/snapshots.md.
      - alert: HoldfastClockWrong
        expr: abs(holdfast_clock_ahead_ms) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The wall clock of {{ $labels.instance }} is {{ $value }} ms from the others'
          description: Check the time service of that machine.
      - alert: HoldfastCertificateExpires
        expr: holdfast_tls_certificate_left_seconds < 14 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: Replace the file. The node reloads it within a minute.
      - alert: HoldfastCertificateRefused
        expr: increase(holdfast_tls_certificate_refusals_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The new certificate of {{ $labels.instance }} is not in use
          description: Correct the files. `holdfast status` shows the reason.
      - alert: HoldfastLogLinesLost
        expr: increase(holdfast_log_lines_lost_total[15m]) > 0 or increase(holdfast_audit_lines_lost_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Lines are missing in the log or the audit log of {{ $labels.instance }}
          description: The reader of the log is too slow, or its disk is full.
      - alert: HoldfastPeerPortOpen
        expr: holdfast_peer_port_open == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Any host that reaches the peer port of {{ $labels.instance }} can join the cluster
          description: Set up certificates or a secret between the nodes, see docs/operate/tls.md.
      - alert: HoldfastMetricsRestricted
        # A node that is not ready may be unable to check a login.
        expr: holdfast_metrics_restricted == 1 and holdfast_ready == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Prometheus reads {{ $labels.instance }} without a login
          description: >-
            The series with names are missing, so the alerts on tenants and consumer groups cannot fire. Give the job a
            user, see docs/details/monitoring.md.
      - alert: HoldfastBackupsStopped
        # Of a cluster that once had some: a node forgets it when it starts. For daily backups take 2 days.
        expr: |
          time() - max by (cluster) (max_over_time(holdfast_backup_last_seconds[15d]) > 0) > 8 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The last backup is {{ $value | humanizeDuration }} old
          description: Check the job that runs `holdfast backup`.
      - alert: HoldfastZoneCritical
        expr: max by (cluster) (holdfast_zone_critical) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The loss of one zone would leave the voters without a majority
          description: Spread the voters over three zones or more, see docs/operate/zones.md.
      - alert: HoldfastLeaderMisplaced
        expr: max by (cluster) (holdfast_leader_misplaced) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The leader is not in the first of leader-zones
          description: Clients in that zone have a higher latency. `holdfast status` gives the reason.
      - alert: HoldfastMemberLags
        expr: max by (cluster, member) (holdfast_member_lag_seconds) > 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The log of member {{ $labels.member }} is {{ $value | humanizeDuration }} behind
          description: The member is down, or its link or disk is too slow for the rate of writes.
      - alert: HoldfastSecondSiteBehind
        # A shard without learners there counts if another one has some.
        expr: |
          max by (cluster, shard) ((holdfast_site_current_learners and holdfast_raft_role == 3)
            * on (cluster, instance) group_left (shard) holdfast:node) == 0
          and on (cluster) max by (cluster) (holdfast_site_learners) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ with $labels.shard }}Shard {{ . }}{{ else }}The cluster{{ end }} has no current copy at the second site'
          description: The loss of the voters' site would lose more than the last seconds. `holdfast status` gives the reason.
      - alert: HoldfastCopiesFail
        expr: |
          increase(holdfast_snapshot_copies_failed_total[1h]) > 2
          or sum without (direction) (increase(holdfast_snapshot_transfers_failed_total[1h])) > 2
        labels: {severity: warning}
        annotations:
          summary: Copies of the state fail on {{ $labels.instance }}
          description: Members that lag far behind cannot catch up without one. The node's log has the reason.
  - name: holdfast-topics
    rules:
      - alert: HoldfastGroupFallsBehind
        # Even its lowest lag of the last 15 minutes exceeds the highest from 35 to 20 minutes ago.
        expr: |
          min by (cluster, group) (min_over_time(holdfast_consumer_group_lag[15m]))
            > max by (cluster, group) (max_over_time(holdfast_consumer_group_lag[15m] offset 20m))
          and max by (cluster, group) (holdfast_consumer_group_members) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The consumer group {{ $labels.group }} is falling behind
          description: Its consumers are stuck or too slow. `holdfast group` shows the lag of each partition.
      - alert: HoldfastTenantGroupFallsBehind
        # The same for the sum of a tenant's groups with members. That also rises if a group gets members and catches up.
        expr: |
          min by (cluster, tenant) (min_over_time(holdfast_tenant_active_group_lag[15m]))
            > max by (cluster, tenant) (max_over_time(holdfast_tenant_active_group_lag[15m] offset 20m))
          and min by (cluster, tenant) (min_over_time(holdfast_tenant_group_lag[15m]))
            > max by (cluster, tenant) (max_over_time(holdfast_tenant_group_lag[15m] offset 20m))
          and max by (cluster, tenant) (holdfast_tenant_active_group_lag)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A consumer group of the tenant {{ $labels.tenant }} is falling behind
          description: Its consumers are stuck or too slow. `holdfast group --tenant {{ $labels.tenant }}` shows each group.
      - alert: HoldfastRecordsUnreadable
        expr: increase(holdfast_segment_read_errors_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Records of topics are damaged or missing on {{ $labels.instance }}
          description: Consumers retry until the node has fetched the blocks from another member. Check its disk.
      - alert: HoldfastRecordsNotRepaired
        expr: holdfast_damaged_blocks > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Damaged records of topics on {{ $labels.instance }} are not repaired
          description: No member has supplied these blocks. Start the members that are down, and read the node's log.
      - alert: HoldfastTierFails
        expr: sum without (operation) (increase(holdfast_tier_errors_total[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Requests of {{ $labels.instance }} to the tier fail
          description: Segment files accumulate, and old records may be unreadable. The node's log has the reason.
  - name: holdfast-archive
    rules:
      - alert: HoldfastArchiveBehind
        # Also while there is no base backup yet. Raise `for` if the first one of your cluster takes longer.
        expr: |
          max by (cluster) (holdfast_archive_enabled) == 1
          unless min by (cluster) (holdfast_archive_lag_seconds - holdfast_archive_interval_seconds
            and holdfast_archive_newest_index > 0) < 60
          unless max by (cluster) (holdfast_shards) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Recent writes cannot be restored from the archive
          description: "`holdfast archive status` shows the newest restorable moment and the reason."
      - alert: HoldfastRestorePointOld
        # Also after a split, until the new shard has a base backup. The last point of an idle cluster does not age.
        expr: |
          max by (cluster) (holdfast_archive_enabled) == 1 and max by (cluster) (holdfast_shards) > 1
          unless min by (cluster) (holdfast_archive_lag_seconds - holdfast_archive_interval_seconds
            and holdfast_archive_newest_index > 0) < 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The last restore point of the archive lacks recent writes
          description: "`holdfast archive status` names the shard that delays the next one."
      - alert: HoldfastArchiveFails
        expr: max by (cluster) (holdfast_archive_failing) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Uploads, base backups or the pruning of the archive fail
          description: "`holdfast archive status` shows the error."
      - alert: HoldfastArchiveDiverged
        expr: max by (cluster) (holdfast_archive_diverged) == 1
        labels: {severity: critical}
        annotations:
          summary: The archive has writes that the cluster lacks, and new writes are not archived
          description: Its disks were reverted, or a copy of it is running. `holdfast archive status` names the remedies.
      - alert: HoldfastArchiveUndecided
        expr: max by (cluster) (holdfast_archive_undecided) == 1
        labels: {severity: warning}
        annotations:
          summary: The cluster was restored, and archives nothing
          description: The original had an archive. `holdfast status` shows how to set or decline one.
      - alert: HoldfastArchiveOtherWriter
        expr: max by (cluster) (holdfast_archive_other_writer) == 1
        labels: {severity: warning}
        annotations:
          summary: Another cluster is writing to the archive
          description: If one was restored from the other, both accept writes and grant locks. Stop one of them.
      - alert: HoldfastArchiveUnusable
        expr: holdfast_archive_unusable == 1 unless on (cluster) holdfast_archive_failing == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} cannot use the archive
          description: Archiving stops if it becomes the leader. Check its credentials, key file and mounts.
      - alert: HoldfastArchiveGap
        expr: time() - max by (cluster) (max_over_time(holdfast_archive_last_gap_seconds[1d]) > 0) < 86400
        labels: {severity: warning}
        annotations:
          summary: The archive has a gap that ended within the last day
          description: The journal reached its limit before it was archived. `holdfast archive list` shows the ranges.
      - alert: HoldfastTierLostRecords
        expr: max by (cluster) (holdfast_archive_lost_segments) > 0
        labels: {severity: warning}
        annotations:
          summary: The tier has lost records of topics
          description: "`holdfast archive status` names the topics and offsets."
      - alert: HoldfastArchiveBaseOverdue
        expr: |
          time() - (
            min by (cluster) (max by (cluster, shard) (
              (holdfast_archive_last_base_seconds > 0) * on (cluster, instance) group_left (shard) holdfast:node))
            or max by (cluster) (holdfast_archive_last_base_seconds > 0))
            > 2 * max by (cluster) (holdfast_archive_base_interval_seconds)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The last base backup of the archive is {{ $value | humanizeDuration }} old
          description: Restores take longer, and old objects are not deleted. See `holdfast archive status`.
