timers_deps = [broker_dep, timer_dep]
timers_lib = static_library('hf_timers', files('scheduler.c'), include_directories: inc, dependencies: timers_deps)
timers_dep = declare_dependency(link_with: timers_lib, include_directories: inc, dependencies: timers_deps)
