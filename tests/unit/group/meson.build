test('group', executable('test_group',
  files('test_group.c', '../command/harness.c', '../command/harness_listen.c', '../command/harness_multi.c'),
  dependencies: [base_dep, entry_dep, resp_dep, store_dep, local_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('pattern', executable('test_pattern', files('test_pattern.c'), dependencies: [base_dep, group_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('consumers', executable('test_consumers',
  files('test_consumers.c', '../command/harness.c', '../command/harness_listen.c', '../command/harness_multi.c'),
  dependencies: [base_dep, entry_dep, resp_dep, store_dep, local_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
