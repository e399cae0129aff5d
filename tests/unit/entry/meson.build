# unit tests of src/common/entry
test('entry', executable('test_entry', files('test_entry.c'), dependencies: [entry_dep, base_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
