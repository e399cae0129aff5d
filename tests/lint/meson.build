# lint: one test per check, see lint.py
python_exe = find_program('python3')
foreach check : ['includes', 'calls', 'text', 'shape', 'generated', 'docs', 'length', 'site', 'rules', 'format', 'cppcheck', 'tidy',
    'flake8', 'mypy', 'eslint', 'tsc', 'scripts', 'selftest', 'levels']
  test('lint-' + check, python_exe, suite: 'lint', timeout: 600, depends: [holdfastd_exe, holdfast_exe, cmddoc_exe],
    args: [files('lint.py'), '--build', meson.project_build_root(), check])
endforeach
