# unit tests of the comparison of replicas in src/shard/integrity
test('compare', executable('unit_compare', files('test_compare.c'), dependencies: [integrity_dep, sim_world_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
