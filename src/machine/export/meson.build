export_deps = [acl_dep, dump_dep, engine_dep, inspect_dep, script_dep, timer_dep, topic_dep]
export_lib = static_library('hf_export', files('export.c', 'loss.c', 'stream.c', 'target.c', 'tenant.c'), include_directories: inc,
  dependencies: export_deps)
export_dep = declare_dependency(link_with: export_lib, include_directories: inc, dependencies: export_deps)
