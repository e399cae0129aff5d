client_deps = [base_dep, uv_dep, audit_dep, mesh_dep, pipeline_dep, tls_dep]
client_lib = static_library('hf_client', files(
    'account.c', 'audit.c', 'audit_sql.c', 'certificates.c', 'clients.c', 'login.c', 'rates.c', 'refused.c',
    'secure.c', 'throttle.c'),
  include_directories: inc, dependencies: client_deps)
client_dep = declare_dependency(link_with: client_lib, include_directories: inc, dependencies: client_deps + [local_dep])
