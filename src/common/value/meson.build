value_lib = static_library('hf_value', files('claim.c', 'reply.c'), include_directories: inc, dependencies: [base_dep])
value_dep = declare_dependency(link_with: value_lib, include_directories: inc, dependencies: [base_dep])
