common_files = files(
  'absent.c',
  'capture.c',
  'commands.c',
  'effects.c',
  'history.c',
  'image.c',
  'invariants.c',
  'peek.c',
  'point.c',
  'queue.c',
  'realms.c',
  'skipped.c',
)
common_deps = [acl_dep, command_dep, topic_dep]
common_lib = static_library('hf_common', common_files, include_directories: inc, dependencies: common_deps)
common_dep = declare_dependency(link_with: common_lib, include_directories: inc, dependencies: common_deps)
