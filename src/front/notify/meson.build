notify_lib = static_library('hf_notify', files('backlog.c', 'broadcast.c', 'census.c', 'events.c', 'notify.c', 'queue.c', 'realms.c',
  'relayed.c', 'report.c', 'shards.c', 'subscribe.c', 'tracked.c', 'tracking.c', 'tracking_foreign.c', 'tracking_own.c', 'watch.c'),
  include_directories: inc, dependencies: [base_dep, command_dep, dispatch_dep, local_dep, mesh_dep])
notify_dep = declare_dependency(link_with: notify_lib, include_directories: inc,
  dependencies: [base_dep, command_dep, dispatch_dep, local_dep, mesh_dep])
