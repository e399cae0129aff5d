coord_files = files(
  'configure.c',
  'edit.c',
  'follow.c',
  'lease.c',
  'lifetime.c',
  'lock.c',
  'once.c',
  'txn.c',
  'user.c',
  'verifier.c',
)
coord_deps = [types_dep, acl_dep, common_dep]
coord_lib = static_library('hf_coord', coord_files, include_directories: inc, dependencies: coord_deps)
coord_dep = declare_dependency(link_with: coord_lib, include_directories: inc, dependencies: coord_deps)
