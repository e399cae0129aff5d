admin_lib = static_library('hf_admin', files('admin.c'), include_directories: inc, dependencies: [base_dep, microhttpd_dep])
admin_dep = declare_dependency(link_with: admin_lib, include_directories: inc, dependencies: [base_dep, microhttpd_dep])
