# unit tests of src/raft/datadir; consensus starts on the directories that offline commands leave
unit_datadir = executable('unit_datadir', files('main.c', 'offline_fixture.c', 'test_convert.c', 'test_identity.c',
  'test_offline.c',
  'test_offline_create.c', 'test_repairs.c'),
  dependencies: [datadir_dep, members_dep, base_dep, entry_dep, journal_dep, peer_dep, sim_world_dep,
    uv_dep, check_dep])
test('datadir', unit_datadir, suite: 'unit', env: ['CK_FORK=no'], timeout: 300)
