# unit tests of src/front/http
test_admin = executable('test_admin', files('test_admin.c'), dependencies: [admin_dep, base_dep, check_dep])
test('admin', test_admin, suite: ['unit', 'real-time', 'threaded'], env: ['CK_FORK=no'], timeout: 120)
