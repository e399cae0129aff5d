# unit tests of src/common/archive
memory_store_dep = declare_dependency(include_directories: include_directories('.'),
  link_whole: static_library('memory_store', files('memory_store.c'), dependencies: [base_dep]))
test_archive = executable('test_archive', files('test_archive.c'), dependencies: [memory_store_dep, archive_dep, check_dep])
test('archive', test_archive, suite: ['unit', 'threaded'], env: ['CK_FORK=no'], timeout: 120)
test('archive-point', executable('test_point', files('test_point.c'), dependencies: [memory_store_dep, archive_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
