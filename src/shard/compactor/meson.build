compactor_deps = [batch_dep, broker_dep, records_dep, topic_dep]
compactor_lib = static_library('hf_compactor', files('compactor.c', 'keys.c', 'pass.c'), include_directories: inc,
  dependencies: compactor_deps)
compactor_dep = declare_dependency(link_with: compactor_lib, include_directories: inc, dependencies: compactor_deps)
