# unit tests of src/machine/apply: a command table of its own, the real store, the real loop
test_apply = executable('test_apply', files('fake_table.c', 'test_apply.c', 'test_long_reads.c', 'test_main.c',
  'test_redo_files.c', 'test_pressure.c', 'test_room.c', 'test_state.c'),
  dependencies: [apply_dep, entry_dep, store_dep, uv_dep, check_dep])
test('apply', test_apply, suite: ['unit', 'real-time', 'threaded'], env: ['CK_FORK=no'], timeout: 120)
