mesh_files = files(
  'admit.c',
  'feed.c',
  'follow.c',
  'mesh.c',
  'outage.c',
  'reach.c',
  'realm_feed.c',
  'realm_follow.c',
  'relay.c',
  'serve.c',
  'view.c',
)
mesh_deps = [dispatch_dep, members_dep, placement_dep, proxy_dep]
mesh_lib = static_library('hf_mesh', mesh_files, include_directories: inc, dependencies: mesh_deps)
mesh_dep = declare_dependency(link_with: mesh_lib, include_directories: inc, dependencies: mesh_deps)
