# unit tests of src/common/audit
audit_lines_exe = executable('audit_lines', files('audit_lines.c'), dependencies: [audit_dep, base_dep])
test('audit', find_program('python3'), args: [files('test_lines.py'), audit_lines_exe], suite: ['unit', 'real-time'], timeout: 60)
