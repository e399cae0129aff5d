# unit tests of src/shard/archiver: pruning, on a simulated disk
test('prune', executable('test_prune', files('test_prune.c', '../../../src/shard/archiver/prune.c'),
  dependencies: [archive_dep, sim_world_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
