# unit tests of src/common/archive
memory_store = files('memory_store.c')
test_archive = executable('test_archive', files('test_archive.c'), memory_store, dependencies: [archive_dep, check_dep])
test('archive', test_archive, suite: ['unit', 'threaded'], env: ['CK_FORK=no'], timeout: 120)
test('archive point', executable('test_point', files('test_point.c'), memory_store, dependencies: [archive_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
