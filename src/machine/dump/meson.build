dump_files = files(
  'dump.c',
  'stream.c',
)
dump_deps = [stream_dep, rdb_dep]
dump_lib = static_library('hf_dump', dump_files, include_directories: inc, dependencies: dump_deps)
dump_dep = declare_dependency(link_with: dump_lib, include_directories: inc, dependencies: dump_deps)
