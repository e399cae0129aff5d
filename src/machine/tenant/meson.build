tenant_files = files(
  'census.c',
  'change.c',
  'delete.c',
  'events.c',
  'limits.c',
  'list.c',
  'rows.c',
)
tenant_deps = [common_dep, coord_dep, sql_dep, topic_dep]
tenant_lib = static_library('hf_tenant', tenant_files, include_directories: inc, dependencies: tenant_deps)
tenant_dep = declare_dependency(link_with: tenant_lib, include_directories: inc, dependencies: tenant_deps)
