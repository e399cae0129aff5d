placement_files = files(
  'change.c',
  'drop.c',
  'fork.c',
  'rows.c',
  'sizes.c',
  'spares.c',
  'step.c',
)
placement_deps = [common_dep, coord_dep, sql_dep, timer_dep, topic_dep, transaction_dep]
placement_lib = static_library('hf_placement', placement_files, include_directories: inc, dependencies: placement_deps)
placement_dep = declare_dependency(link_with: placement_lib, include_directories: inc, dependencies: placement_deps)
