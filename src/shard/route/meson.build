route_files = files(
  'collect.c',
  'definitions.c',
  'every.c',
  'groups.c',
  'lifetime.c',
  'merge.c',
  'ranges.c',
  'route.c',
  'topics.c',
)
route_deps = [dispatch_dep, group_dep, mesh_dep, topic_dep]
route_lib = static_library('hf_route', route_files, include_directories: inc, dependencies: route_deps)
route_dep = declare_dependency(link_with: route_lib, include_directories: inc, dependencies: route_deps)
