# The simulated world (time, streams, disks) also serves unit tests.
sim_inc = include_directories('..')
sim_world_lib = static_library('hf_sim_world', files('world.c', 'disk.c', 'pages.c', 'hash.c'), include_directories: [inc, sim_inc],
  dependencies: [base_dep])
sim_world_dep = declare_dependency(link_with: sim_world_lib, include_directories: [inc, sim_inc],
  dependencies: [base_dep])
test('world', executable('test_world', files('test_world.c'), dependencies: [sim_world_dep, base_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
# Whole clusters in it; scripted cases link this as well.
hf_sim_deps = [replica_dep, apply_dep, store_dep, local_dep, dispatch_dep, batch_dep, sim_world_dep, sqlite_dep]
hf_sim_lib = static_library('hf_sim', files('run.c', 'jobs.c', 'minimise.c', 'bench.c', 'nodes.c', 'clients.c', 'work_reads.c',
  'work_once.c', 'work_txn.c', 'work_lock.c', 'work_hash.c', 'work_string.c',
  'work_items.c', 'work_wait.c', 'work_stream.c', 'work_script.c', 'work_topic.c',
  'work_group.c', 'work_group_classic.c', 'work_group_modern.c',
  'work_sql.c', 'audit.c', 'unknown.c', 'upgrade.c', 'clock.c', 'logs.c', 'model.c', 'model_ops.c', 'model_key.c',
  'model_hash.c',
  'model_items.c', 'model_stream.c', 'model_group.c', 'model_wait.c', 'model_script.c', 'faults.c', 'faults_disk.c',
  'faults_damage.c', 'faults_clone.c', 'faults_revert.c', 'integrity.c', 'upkeep.c', 'archive.c', 'tier.c', 'kafka.c', 'points.c',
  'work_kafka.c', 'work_kafka_producer.c', 'work_retention.c', 'work_tenant.c', 'faults_net.c', 'members.c', 'shards.c', 'history.c',
  'work_realm.c', 'work_realm_keys.c', 'work_realm_orders.c', 'work_app.c', 'work_calls.c', 'work_timers.c',
  'ownership.c', 'isolation.c', 'operator.c', 'tags.c', 'work_shards.c', 'model_common.c', 'feed.c', 'vfs.c'),
  include_directories: [inc, sim_inc], dependencies: hf_sim_deps)
# --wrap: the audit hears what is given to a state; the trace holds what nodes log.
hf_sim_dep = declare_dependency(link_with: hf_sim_lib, include_directories: [inc, sim_inc],
  link_args: ['-Wl,--wrap=hf_state_apply', '-Wl,--wrap=hf_log_write', '-Wl,--wrap=hf_link_send',
    '-Wl,--wrap=hf_link_send_loan',
    '-Wl,--wrap=hf_link_free', '-Wl,--wrap=hf_journal_append', '-Wl,--wrap=hf_store_open',
    '-Wl,--wrap=hf_consensus_tell_clock', '-Wl,--wrap=hf_state_read', '-Wl,--wrap=hf_store_put',
    '-Wl,--wrap=hf_snapshots_send', '-Wl,--wrap=hf_members_open', '-Wl,--wrap=hf_members_close',
    '-Wl,--wrap=hf_common_end_entry', '-Wl,--wrap=hf_dispatch_finish', '-Wl,--wrap=hf_snapshots_take',
    '-Wl,--wrap=hf_healer_keep_disputed', '-Wl,--wrap=hf_proxy_send', '-Wl,--wrap=hf_proxy_on_link_down',
    '-Wl,--wrap=RAND_bytes'],
  dependencies: hf_sim_deps)
# Sanitizers have a heap of their own.
sim_heap = get_option('b_sanitize') == 'none' ? files('heap.c') : []
# A quarter of the work is SQLite's. Linked statically it takes less: no table stands between its own functions.
sim_sqlite = [cc.find_library('sqlite3', static: true, required: false), cc.find_library('m')]
if not cc.links('#include <sqlite3.h>\nint main(void) { return sqlite3_initialize(); }', dependencies: sim_sqlite,
    name: 'static SQLite')
  sim_sqlite = []
endif
sim_exe = executable('sim', files('sim.c'), sim_heap, include_directories: [inc, sim_inc],
  dependencies: sim_sqlite + [hf_sim_dep])
test('sim', sim_exe, args: ['--seeds', '1..' + get_option('sim_seeds').to_string()], suite: 'sim', timeout: 1200)
test('sim-repeat', find_program('python3'), args: [files('test_repeat.py'), sim_exe], suite: 'sim', timeout: 600)
