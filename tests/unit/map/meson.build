# unit tests of src/common/map
test('map', executable('test_map', files('test_map.c'), dependencies: [map_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
