broker_files = files(
  'agenda.c',
  'broker.c',
  'due.c',
  'duty.c',
  'fill.c',
  'heartbeat.c',
  'lags.c',
  'metrics.c',
  'names.c',
  'recent.c',
  'replies.c',
  'stale.c',
)
broker_deps = [route_dep, dispatch_dep, batch_dep, records_dep, topic_dep, group_dep, transaction_dep]
broker_lib = static_library('hf_broker', broker_files, include_directories: inc, dependencies: broker_deps)
broker_dep = declare_dependency(link_with: broker_lib, include_directories: inc, dependencies: broker_deps)
