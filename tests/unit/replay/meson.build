# unit tests of the replay of an archive: the real commands and store, and an archive in memory
test_replay = executable('test_replay', files('test_replay.c'),
  objects: [replay_lib.extract_objects('applier.c', 'fetch.c', 'folder.c', 'records.c', 'replay.c'),
    tool_lib.extract_objects('errors.c', 'progress.c')],
  dependencies: [memory_store_dep, apply_dep, archive_dep, inspect_dep, local_dep, uv_dep, hiredis_tool_dep, threads_dep,
    check_dep])
test('replay', test_replay, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test_cut = executable('test_cut', files('test_cut.c'),
  objects: [replay_lib.extract_objects('counterpart.c', 'cut.c', 'lineage.c', 'moment.c'), render_objects,
    tool_lib.extract_objects('errors.c', 'times.c')],
  dependencies: [memory_store_dep, archive_dep, local_dep, config_dep, datadir_dep, rdb_dep, batch_dep, hiredis_tool_dep,
    check_dep])
test('cut', test_cut, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
