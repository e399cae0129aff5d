# unit tests of src/front/kafka
test('kafka', executable('test_kafka', files('test_kafka.c'), dependencies: [kafka_dep, check_dep],
  c_args: ['-DHF_GOLDEN_DIR="' + meson.project_source_root() / 'tests/golden/kafka' + '"']),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('scram', executable('test_scram', files('test_scram.c'), dependencies: [kafka_dep, check_dep]), suite: 'unit',
  env: ['CK_FORK=no'])
