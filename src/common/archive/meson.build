archive_deps = [base_dep, entry_dep, object_dep, cipher_dep, zstd_dep, threads_dep]
archive_lib = static_library('hf_archive',
  files('base.c', 'catalog.c', 'envelope.c', 'log.c', 'names.c', 'point.c', 'prefetch.c', 'reader.c', 'search.c'),
  include_directories: inc, dependencies: archive_deps)
archive_dep = declare_dependency(link_with: archive_lib, include_directories: inc, dependencies: archive_deps)
