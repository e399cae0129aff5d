timer_deps = [acl_dep, sql_dep, topic_dep]
timer_lib = static_library('hf_timer', files('commands.c', 'metrics.c', 'state.c'), include_directories: inc,
  dependencies: timer_deps)
timer_dep = declare_dependency(link_with: timer_lib, include_directories: inc, dependencies: timer_deps)
