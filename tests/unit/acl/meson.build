# unit tests of src/machine/acl
test_acl = executable('test_acl', files('test_acl.c', 'test_golden.c', 'test_inside.c', 'test_rights.c'), include_directories: inc,
  c_args: ['-DHF_GOLDEN_DIR="' + meson.project_source_root() / 'tests/golden/acl' + '"'], dependencies: [base_dep, local_dep, acl_dep, check_dep])
test('acl', test_acl, suite: ['unit', 'golden'], env: ['CK_FORK=no'], timeout: 120)
