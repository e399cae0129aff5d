# unit tests of src/machine/placement
test('placement', executable('test_placement', files('test_placement.c'), dependencies: [local_dep, apply_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 300)
