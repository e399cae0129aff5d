# unit tests of src/tools
test_tools = executable('test_tools', files('test_bench.c', '../../../src/tools/bench_answer.c',
    '../../../src/tools/bench_keys.c', '../../../src/tools/bench_request.c', '../../../src/tools/bench_result.c'),
  include_directories: inc, dependencies: [base_dep, hiredis_tool_dep, check_dep])
test('tools', test_tools, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
