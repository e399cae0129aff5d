# unit tests of src/machine/script that need no store
test_script = executable('test_script', files('test_results.c'),
  c_args: '-DHF_GOLDEN_FILE="' + meson.project_source_root() / 'tests/golden/script/results.txt' + '"',
  dependencies: [base_dep, resp_dep, script_dep, check_dep])
test('script', test_script, suite: ['unit', 'golden'], env: ['CK_FORK=no'], timeout: 240)
