route_files = files(
  'every.c',
  'lifetime.c',
  'merge.c',
  'route.c',
)
route_deps = [dispatch_dep, mesh_dep]
route_lib = static_library('hf_route', route_files, include_directories: inc, dependencies: route_deps)
route_dep = declare_dependency(link_with: route_lib, include_directories: inc, dependencies: route_deps)
