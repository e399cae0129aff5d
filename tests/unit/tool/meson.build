# unit tests of src/tool/tool
test_tools = executable('test_tools', files('test_bench.c'),
  objects: bench_lib.extract_objects('answer.c', 'keys.c', 'request.c', 'result.c'),
  dependencies: [base_dep, hiredis_tool_dep, check_dep])
test('tools', test_tools, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('times', executable('test_times', files('test_times.c'), objects: tool_lib.extract_objects('errors.c', 'times.c'),
  dependencies: [base_dep, hiredis_tool_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test_render = executable('test_render', files('test_render.c'), objects: render_objects,
  c_args: ['-DHF_GOLDEN_DIR="' + meson.project_source_root() / 'tests/golden/command' + '"'],
  dependencies: [base_dep, local_dep, config_dep, datadir_dep, rdb_dep, batch_dep, check_dep])
test('render', test_render, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('psync', executable('test_psync', files('test_psync.c'), objects: follow_lib.extract_objects('psync.c', 'spool.c'),
  dependencies: [base_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('kafka-keys', executable('test_kafka_keys', files('test_kafka_keys.c'), objects: import_lib.extract_objects('kafka_keys.c'),
  dependencies: [base_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('split', executable('test_split', files('test_split.c'), objects: shell_lib.extract_objects('split.c'),
  dependencies: [base_dep, sqlite_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'])
test('output', executable('test_output', files('test_output.c'), objects: tool_lib.extract_objects('errors.c', 'json.c', 'table.c'),
  dependencies: [base_dep, hiredis_tool_dep, jansson_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
