audit_lib = static_library('hf_audit', files('audit.c'), include_directories: inc, dependencies: [base_dep])
audit_dep = declare_dependency(link_with: audit_lib, include_directories: inc, dependencies: [base_dep])
