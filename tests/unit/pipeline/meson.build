# unit tests of src/common/pipeline
test('pipeline', executable('test_pipeline', files('test_pipeline.c'), dependencies: [pipeline_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
