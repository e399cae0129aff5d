apply_lib = static_library('hf_apply', files('ahead.c', 'apply.c', 'commit.c', 'feed.c', 'long_read.c', 'redo.c', 'room.c', 'settings.c', 'state.c'), include_directories: inc, dependencies: [trace_dep, base_dep, entry_dep, command_dep, store_dep])
apply_dep = declare_dependency(link_with: apply_lib, include_directories: inc, dependencies: [trace_dep, base_dep, entry_dep, command_dep, store_dep])
