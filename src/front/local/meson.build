local_lib = static_library('hf_local', files('check.c', 'cluster.c', 'compact.c', 'connection.c', 'connection_client.c', 'consistency.c', 'import.c', 'info.c', 'introspect.c', 'member.c', 'observe.c', 'pubsub.c', 'route.c', 'rows.c', 'sentinel.c', 'sentinel_port.c', 'server.c', 'tracking.c'),
  include_directories: inc, dependencies: [script_dep, types_dep, stream_dep, dump_dep, coord_dep, command_dep])
local_dep = declare_dependency(link_with: local_lib, include_directories: inc, dependencies: [script_dep, types_dep, stream_dep, dump_dep, coord_dep, command_dep])
