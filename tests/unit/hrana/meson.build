# unit tests of src/front/hrana
test('hrana', executable('test_hrana', files('test_hrana.c'), dependencies: [hrana_dep, check_dep],
  c_args: ['-DHF_GOLDEN_DIR="' + meson.project_source_root() / 'tests/golden/hrana' + '"']), suite: 'unit',
  env: ['CK_FORK=no'], timeout: 120)
