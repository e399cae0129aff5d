# The fault harness: histories and checkers as a library without sockets, and the program that makes the histories.
jepsen_inc = include_directories('..')
jepsen_check_lib = static_library('hf_jepsen_check', files('history.c', 'text.c', 'edn.c', 'check.c',
  'reg_search.c', 'check_register.c', 'check_append.c', 'check_session.c', 'check_once.c', 'check_lock.c',
  'check_stream.c', 'check_queue.c', 'check_pop.c', 'check_set.c', 'check_news.c', 'check_broker.c',
  'check_copy.c', 'check_tenants.c', 'check_calls.c'),
  include_directories: [inc, jepsen_inc],
  dependencies: [base_dep])
jepsen_check_dep = declare_dependency(link_with: jepsen_check_lib, include_directories: [inc, jepsen_inc],
  dependencies: [base_dep])
# A node's clock that is off, loaded by LD_PRELOAD. Never sanitized: it lies below the sanitizers' own calls.
jepsen_shims = [shared_module('holdfast_clock', files('clock_shim.c'),
  install: get_option('jepsen'), install_dir: get_option('libdir') / 'holdfast',
  dependencies: [cc.find_library('dl', required: false)], override_options: ['b_sanitize=none', 'b_lundef=false'])]
# Disks that fail on command (the cluster suite's, under a name of its own) and that lose what was not synced.
foreach shim : [['holdfast_disk', files('../cluster/disk_shim.c')], ['holdfast_undo', files('undo_shim.c')]]
  last_shim = shared_module(shim[0], shim[1], install: get_option('jepsen'), install_dir: get_option('libdir') / 'holdfast',
    dependencies: [threads_dep, cc.find_library('dl', required: false)],
    override_options: ['b_sanitize=none', 'b_lundef=false'])
  jepsen_shims += last_shim
endforeach
jepsen_exe = executable('holdfast-jepsen', files('main.c', 'course.c', 'verdict.c', 'again.c', 'cluster.c', 'network.c',
  'relay.c', 'disk.c', 'client.c', 'load.c', 'workload.c', 'work_read.c', 'work_txn.c', 'work_lock.c', 'work_log.c',
  'work_queue.c', 'work_pop.c', 'work_set.c', 'work_news.c', 'work_cache.c', 'work_broker.c', 'work_sql.c',
  'work_copy.c', 'work_tenants.c', 'kafka.c', 'kafka_ops.c', 'restore.c', 'faults.c', 'fault_disk.c', 'fault_net.c',
  'fault_member.c', 'fault_damage.c', 'fault_shard.c', 'shard_tools.c', 'damage.c', 'sql.c', 'work_accounts.c', 'work_calls.c',
  'applications.c', 'application_main.c', 'application_client.c', 'fault_client.c',
  'report.c', 'report_time.c', 'report_anomaly.c', 'report_json.c'), install: get_option('jepsen'),
  # From the program, so that an installation can be moved (DESTDIR), and where it was meant to be.
  c_args: ['-DHJ_SHIMS_FROM_BIN="' + '..' / get_option('libdir') / 'holdfast' + '"',
    '-DHJ_SHIMS_INSTALLED="' + get_option('prefix') / get_option('libdir') / 'holdfast' + '"'],
  dependencies: [jepsen_check_dep, batch_dep, pipeline_dep, hiredis_tool_dep, sqlite_dep, threads_dep,
    cc.find_library('m', required: false)])
if get_option('tests')
  # The short matrix; `tests/jepsen/matrix.py --long` is the long one.
  test('jepsen-matrix', find_program('python3'), args: [files('matrix.py')], suite: 'jepsen', timeout: 900,
    depends: [jepsen_exe, jepsen_shims, holdfastd_exe, holdfast_exe, extension_so], is_parallel: false,
    env: ['HOLDFAST_JEPSEN=' + jepsen_exe.full_path(), 'HOLDFASTD=' + holdfastd_exe.full_path()])
endif
