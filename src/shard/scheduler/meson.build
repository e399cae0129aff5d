scheduler_deps = [broker_dep, timer_dep]
scheduler_lib = static_library('hf_scheduler', files('scheduler.c'), include_directories: inc,
  dependencies: scheduler_deps)
scheduler_dep = declare_dependency(link_with: scheduler_lib, include_directories: inc, dependencies: scheduler_deps)
