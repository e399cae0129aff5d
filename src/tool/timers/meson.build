timers_tool_lib = static_library('hf_timers_tool', files('timer.c'), dependencies: tool_deps)
tool_libs += [timers_tool_lib]
