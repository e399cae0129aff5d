# unit tests of src/common/batch
test('batch', executable('test_batch', files('test_batch.c'), dependencies: [batch_dep, check_dep],
  c_args: ['-DSAMPLES_DIR="' + meson.project_source_root() / 'tests/fuzz/corpus/batch' + '"']),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
