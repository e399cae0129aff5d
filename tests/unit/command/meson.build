# unit tests of src/machine/command: the same program on the model of a store and on the real one
command_harness_lib = static_library('command_harness', files('harness.c', 'harness_listen.c', 'harness_multi.c'),
  dependencies: [base_dep, check_library_dep])
command_harness_dep = declare_dependency(link_whole: command_harness_lib, include_directories: include_directories('.'),
  dependencies: [base_dep, entry_dep, resp_dep, local_dep])
store_model_lib = static_library('store_model', files('fake_hold.c', 'fake_pages.c', 'fake_size.c', 'fake_store.c', 'fake_strings.c',
  'fake_lease_keys.c', 'fake_realms.c', 'fake_steps.c', 'fake_subscribers.c', 'fake_watch.c'), objects: store_lib.extract_objects('users.c'),
  dependencies: [base_dep, check_library_dep])
command_cases_lib = static_library('command_cases', files('payload.c', 'test_consistency.c', 'test_nest.c', 'test_txn.c',
  'test_decimal.c', 'test_eval.c', 'test_geo.c', 'test_hash.c', 'test_lease.c', 'test_member.c', 'test_once.c',
  'test_read.c', 'test_server.c', 'test_table.c'), c_args: '-O0', dependencies: [base_dep, check_library_dep])
# These depend on the store that they run on.
command_test_sources = files('test_command.c', 'test_golden.c', 'test_lock.c')
command_test_args = ['-DHF_GOLDEN_DIR="' + meson.project_source_root() / 'tests/golden/command' + '"']
test_command = executable('test_command', command_test_sources, c_args: command_test_args, link_whole: command_cases_lib,
  dependencies: [command_harness_dep, store_dep, check_dep])
test('command', test_command, suite: ['unit', 'golden'], env: ['CK_FORK=no'], timeout: 240)
test_command_model = executable('test_command_model', command_test_sources,
  c_args: command_test_args + ['-DHF_ON_MODEL'], link_whole: [command_cases_lib, store_model_lib],
  dependencies: [command_harness_dep, check_dep])
test('command-model', test_command_model, suite: ['slow', 'golden'], env: ['CK_FORK=no'], timeout: 240)
