load_deps = [base_dep, command_dep, dispatch_dep, sql_dep]
load_lib = static_library('hf_load', files('load.c', 'report.c', 'share.c', 'table.c'), include_directories: inc,
  dependencies: load_deps)
load_dep = declare_dependency(link_with: load_lib, include_directories: inc, dependencies: load_deps)
