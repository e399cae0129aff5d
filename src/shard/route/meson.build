route_files = files(
  'breakage.c',
  'collect.c',
  'definitions.c',
  'every.c',
  'groups.c',
  'leases.c',
  'lifetime.c',
  'merge.c',
  'parts.c',
  'ranges.c',
  'route.c',
  'scripts.c',
  'sessions.c',
  'topics.c',
)
route_deps = [coord_dep, dispatch_dep, group_dep, mesh_dep, script_dep, tenant_dep, topic_dep]
route_lib = static_library('hf_route', route_files, include_directories: inc, dependencies: route_deps)
route_dep = declare_dependency(link_with: route_lib, include_directories: inc, dependencies: route_deps)
