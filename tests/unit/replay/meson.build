# unit tests of the replay of an archive: the real commands and store, and an archive in memory
test_replay = executable('test_replay', files('test_replay.c', '../../../src/programs/replay/applier.c',
    '../../../src/programs/replay/fetch.c', '../../../src/programs/replay/folder.c',
    '../../../src/programs/replay/records.c',
    '../../../src/programs/replay/replay.c', '../../../src/programs/tool/progress.c',
    '../../../src/programs/tool/errors.c'), memory_store,
  dependencies: [apply_dep, archive_dep, inspect_dep, local_dep, uv_dep, hiredis_tool_dep, threads_dep, check_dep])
test('replay', test_replay, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test_cut = executable('test_cut', files('test_cut.c', '../../../src/programs/tool/errors.c',
    '../../../src/programs/tool/times.c'), moment_files, render_files, memory_store, include_directories: inc,
  dependencies: [archive_dep, local_dep, config_dep, datadir_dep, rdb_dep, batch_dep, hiredis_tool_dep, check_dep])
test('cut', test_cut, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
