# unit tests of src/storage/records: the real store, and files on a simulated disk
test('records', executable('test_records', files('test_records.c'),
  dependencies: [records_dep, store_dep, sim_world_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('records-tiered', executable('test_tiered', files('test_tiered.c'),
  dependencies: [memory_store_dep, archive_dep, records_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
