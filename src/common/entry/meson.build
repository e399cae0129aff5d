entry_lib = static_library('hf_entry', files('entry.c'), include_directories: inc, dependencies: [base_dep])
entry_dep = declare_dependency(link_with: entry_lib, include_directories: inc, dependencies: [base_dep])
