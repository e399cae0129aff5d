# unit tests of src/machine/common
test('common', executable('test_common', files('steps.c', 'stores.c', 'test_common.c'), dependencies: [local_dep, apply_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 300)
test('common_tenants', executable('test_tenants', files('steps.c', 'stores.c', 'test_tenants.c'),
  dependencies: [local_dep, apply_dep, export_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('common_invariants', executable('test_invariants', files('test_invariants.c'),
  dependencies: [local_dep, apply_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
