# unit tests of src/common/resp
test_resp = executable('test_resp', files('test_resp.c', 'test_parse.c', 'test_reply.c'),
  include_directories: inc, dependencies: [base_dep, resp_dep, check_dep])
test('resp', test_resp, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
