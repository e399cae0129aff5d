propose_lib = static_library('hf_propose', files('clock.c', 'expiry.c', 'gather.c',  'propose.c', 'time.c'), include_directories: inc, dependencies: [trace_dep, base_dep, entry_dep, command_dep, consensus_dep, apply_dep])
propose_dep = declare_dependency(link_with: propose_lib, include_directories: inc, dependencies: [trace_dep, base_dep, entry_dep, command_dep, consensus_dep, apply_dep])
