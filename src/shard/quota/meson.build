quota_deps = [apply_dep, broker_dep, dispatch_dep, engine_dep, evictor_dep, propose_dep, route_dep, topic_dep]
quota_lib = static_library('hf_quota', files(
    'command.c', 'databases.c', 'holders.c', 'quota.c', 'refuse.c', 'report.c', 'shards.c', 'tables.c', 'topics.c'),
  include_directories: inc, dependencies: quota_deps)
quota_dep = declare_dependency(link_with: quota_lib, include_directories: inc, dependencies: quota_deps)
