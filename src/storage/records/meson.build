records_deps = [base_dep, cipher_dep, store_dep]
records_lib = static_library('hf_records', files('claim.c', 'file.c', 'read.c', 'remove.c', 'table.c', 'tiered.c', 'write.c'),
  include_directories: inc, dependencies: records_deps)
records_dep = declare_dependency(link_with: records_lib, include_directories: inc, dependencies: records_deps)
