admin_deps = [base_dep, audit_dep, local_dep, tls_dep, uv_dep]
admin_lib = static_library('hf_admin', files('admin.c', 'http.c', 'names.c', 'pages.c'), include_directories: inc, dependencies: admin_deps)
admin_dep = declare_dependency(link_with: admin_lib, include_directories: inc, dependencies: admin_deps)
