# unit tests of src/front/load
test('load', executable('test_load', files('test_load.c'), dependencies: [load_dep, local_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
