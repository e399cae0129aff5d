# unit tests of src/machine/rdb
test_rdb = executable('test_rdb', files('test_rdb.c'), include_directories: inc, dependencies: [base_dep, rdb_dep, check_dep],
  c_args: ['-DHF_CORPUS_DIR="' + meson.project_source_root() / 'tests/fuzz/corpus/rdb' + '"'])
test('rdb', test_rdb, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
