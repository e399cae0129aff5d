defaults_lib = static_library('hf_defaults', files('defaults.c'), include_directories: inc, dependencies: [base_dep])
defaults_dep = declare_dependency(link_with: defaults_lib, include_directories: inc, dependencies: [base_dep])
