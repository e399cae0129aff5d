split_files = files(
  'cleanup.c',
  'duty.c',
  'list.c',
  'member.c',
  'recovery.c',
  'recruit.c',
  'request.c',
  'split.c',
  'survey.c',
  'upkeep.c',
)
split_deps = [dispatch_dep, integrity_dep, members_dep, mesh_dep, placement_dep]
split_lib = static_library('hf_split', split_files, include_directories: inc, dependencies: split_deps)
split_dep = declare_dependency(link_with: split_lib, include_directories: inc, dependencies: split_deps)
