# unit tests of src/programs/tool
test_tools = executable('test_tools', files('test_bench.c', '../../../src/programs/bench/answer.c',
    '../../../src/programs/bench/keys.c', '../../../src/programs/bench/request.c', '../../../src/programs/bench/result.c'),
  include_directories: inc, dependencies: [base_dep, hiredis_tool_dep, check_dep])
test('tools', test_tools, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('times', executable('test_times', files('test_times.c', '../../../src/programs/tool/times.c'),
  include_directories: inc, dependencies: [base_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
