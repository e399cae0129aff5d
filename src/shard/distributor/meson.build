distributor_files = files(
  'distributor.c',
  'retagger.c',
  'holder.c',
)
distributor_deps = [common_dep, dispatch_dep, mesh_dep, transaction_dep]
distributor_lib = static_library('hf_distributor', distributor_files, include_directories: inc,
  dependencies: distributor_deps)
distributor_dep = declare_dependency(link_with: distributor_lib, include_directories: inc,
  dependencies: distributor_deps)
