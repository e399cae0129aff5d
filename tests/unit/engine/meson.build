# unit tests of src/storage/engine, on pages in memory and a simulated disk
test('engine', executable('test_engine', files(
    'client.c', 'fixture.c', 'test_alter.c', 'test_budget.c', 'test_commands.c', 'test_engine.c', 'test_interrupt.c',
    'test_large.c', 'test_malformed.c', 'test_patch.c',
    'test_random.c', 'test_reads.c', 'test_temp.c', 'test_vacuum.c', 'test_words.c'),
  dependencies: [engine_dep, sim_world_dep, xxhash_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
