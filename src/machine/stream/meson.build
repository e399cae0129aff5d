stream_files = files(
  'admin.c',
  'args.c',
  'group.c',
  'hand.c',
  'id.c',
  'index.c',
  'info.c',
  'pending.c',
  'read.c',
  'seen.c',
  'state.c',
  'stream.c',
  'trim.c',
)
stream_deps = [types_dep]
stream_lib = static_library('hf_stream', stream_files, include_directories: inc, dependencies: stream_deps)
stream_dep = declare_dependency(link_with: stream_lib, include_directories: inc, dependencies: stream_deps)
