# unit tests of src/front/ui
test_ui = executable('test_ui', files('test_ui.c', 'test_json.c', 'test_guard.c'), include_directories: inc, dependencies: [ui_dep, base_dep, resp_dep, check_dep])
test('ui', test_ui, suite: 'unit', env: ['CK_FORK=no'])
