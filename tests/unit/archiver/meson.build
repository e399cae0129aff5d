# unit tests of src/shard/archiver: pruning on a simulated disk, and the messages between shards
test('prune', executable('test_prune', files('test_prune.c'), objects: archiver_lib.extract_objects('prune.c'),
  dependencies: [archive_dep, sim_world_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('archive-report', executable('test_report', files('test_report.c'), objects: archiver_lib.extract_objects('report.c'),
  dependencies: [archive_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
