# unit tests of src/shard/compactor and of its commands in src/machine/topic
test('compactor', executable('test_compactor', files('test_compactor.c'),
  dependencies: [topic_fixture_dep, compactor_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
