resp_lib = static_library('hf_resp', files('encode.c', 'parse.c'), include_directories: inc, dependencies: [base_dep, value_dep])
resp_dep = declare_dependency(link_with: resp_lib, include_directories: inc, dependencies: [base_dep, value_dep])
