# schedules: scripted cases on simulated clusters of whole nodes. --wrap: cases hold and drop messages between nodes.
schedules = executable('schedules', files('main.c', 'story.c', 'test_topics.c', 'topics.c', 'producers.c', 'writer.c', 'test_commands.c', 'test_copies.c',
  'test_compaction.c', 'test_core.c', 'test_disk.c', 'test_elections.c', 'test_failover.c', 'test_generations.c', 'test_heal.c',
  'test_groups.c', 'test_sql_nested.c', 'test_members.c', 'test_spares.c', 'test_room.c', 'test_tier.c', 'test_order.c', 'test_lead.c',
  'outcomes.c', 'test_outcomes.c', 'test_outcome_limits.c', 'test_inline.c',
  'test_distance.c', 'test_reads.c', 'test_sql_reads.c', 'test_rejoin.c', 'test_revert.c', 'test_rights.c', 'test_stale.c', 'test_streams.c', 'test_time.c', 'test_topic_files.c', 'test_trees.c',
  'test_transactions.c', 'test_waits.c', 'test_zones.c', 'test_archive.c', 'test_eviction.c', 'sql.c', 'test_sql.c',
  'test_sql_databases.c', 'test_sql_deferred.c', 'test_sql_marks.c', 'test_sql_pages.c', 'test_sql_realms.c', 'test_sql_versions.c',
  'shards.c', 'test_shards.c', 'test_shards_child.c', 'test_shards_points.c', 'test_shards_archive.c', 'test_shards_slots.c',
  'test_shards_fork.c', 'test_shards_outcomes.c', 'test_shards_topics.c', 'test_shards_transactions.c',
  'test_shards_topic_commands.c', 'test_months.c', 'test_silence.c',
  'test_shards_common.c', 'test_timers.c'),
  link_args: ['-Wl,--wrap=hf_link_send', '-Wl,--wrap=hf_link_send_loan'],
  dependencies: [hf_sim_dep, consensus_dep, raft_dep, peer_dep, journal_dep, entry_dep, batch_dep, base_dep, check_dep])
test('schedules', schedules, suite: 'slow', env: ['CK_FORK=no'], timeout: 600, priority: 1)
