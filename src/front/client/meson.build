client_deps = [base_dep, uv_dep, audit_dep, mesh_dep, pipeline_dep, tls_dep]
# The tests of the Redis front link these without the mesh.
client_files = files(
  'account.c', 'admission.c', 'audit.c', 'certificates.c', 'clients.c', 'login.c', 'news.c', 'protect.c', 'realm.c', 'refused.c', 'secure.c', 'throttle.c')
client_lib = static_library('hf_client', client_files, files('lone.c', 'rates.c'),
  include_directories: inc, dependencies: client_deps)
client_dep = declare_dependency(link_with: client_lib, include_directories: inc, dependencies: client_deps + [local_dep])
