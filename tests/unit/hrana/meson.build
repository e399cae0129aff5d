# unit tests of src/front/hrana
test('hrana', executable('test_hrana', files('test_hrana.c'), dependencies: [hrana_dep, check_dep]), suite: 'unit',
  env: ['CK_FORK=no'], timeout: 120)
