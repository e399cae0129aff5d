reach_files = files('network.c', 'reach.c', 'variables.c')
reach_lib = static_library('hf_reach', reach_files, include_directories: inc, dependencies: [base_dep])
reach_dep = declare_dependency(link_with: reach_lib, include_directories: inc, dependencies: [base_dep])
