# unit tests of src/machine/command: the same program on the model of a store and on the real one
command_test_sources = files('harness.c', 'harness_listen.c', 'harness_multi.c', 'payload.c', 'test_command.c', 'test_consistency.c', 'test_nest.c', 'test_txn.c', 'test_decimal.c', 'test_eval.c', 'test_geo.c', 'test_golden.c', 'test_hash.c', 'test_lease.c', 'test_lock.c', 'test_member.c', 'test_once.c', 'test_read.c', 'test_server.c', 'test_table.c')
command_test_args = ['-DHF_GOLDEN_DIR="' + meson.project_source_root() / 'tests/golden/command' + '"']
test_command = executable('test_command', command_test_sources, c_args: command_test_args, dependencies: [base_dep, entry_dep, resp_dep, store_dep, local_dep, check_dep])
test('command', test_command, suite: ['unit', 'golden'], env: ['CK_FORK=no'], timeout: 240)
test_command_model = executable('test_command_model', command_test_sources + files('fake_size.c', 'fake_hold.c', 'fake_pages.c', 'fake_store.c', 'fake_subscribers.c', 'fake_watch.c', '../../../src/storage/store/users.c'), c_args: command_test_args + ['-DHF_ON_MODEL'], dependencies: [base_dep, entry_dep, resp_dep, local_dep, check_dep])
test('command-model', test_command_model, suite: ['slow', 'golden'], env: ['CK_FORK=no'], timeout: 240)
