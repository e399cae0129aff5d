hrana_deps = [base_dep, pipeline_dep, client_dep, command_dep, net_dep, admin_dep, tls_dep, ssl_dep]
hrana_files = files('baton.c', 'call.c', 'conn.c', 'download.c', 'dump.c', 'errors.c', 'hrana.c', 'literal.c',
  'request.c', 'response.c', 'route.c', 'scan.c', 'serve.c', 'session.c', 'wire.c')
hrana_lib = static_library('hf_hrana', hrana_files, include_directories: inc, dependencies: hrana_deps)
hrana_dep = declare_dependency(link_with: hrana_lib, include_directories: inc, dependencies: hrana_deps)
