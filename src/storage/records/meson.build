records_lib = static_library('hf_records', files('claim.c', 'file.c', 'read.c', 'remove.c', 'table.c', 'write.c'),
  include_directories: inc, dependencies: [base_dep, store_dep])
records_dep = declare_dependency(link_with: records_lib, include_directories: inc, dependencies: [base_dep, store_dep])
