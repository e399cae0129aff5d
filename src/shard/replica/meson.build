replica_files = files(
  'compaction.c',
  'progress.c',
  'replica.c',
  'role.c',
  'site.c',
  'space.c',
  'status.c',
)
replica_deps = [base_dep, dispatch_dep, proxy_dep, propose_dep, members_dep, apply_dep, snapshot_dep, operate_dep,
  integrity_dep, broker_dep, compactor_dep, evictor_dep, quota_dep, tables_dep, tier_dep, archiver_dep, mesh_dep,
  distributor_dep,
  split_dep, reaper_dep, route_dep, scheduler_dep]
replica_lib = static_library('hf_replica', replica_files, include_directories: inc, dependencies: replica_deps)
replica_dep = declare_dependency(link_with: replica_lib, include_directories: inc, dependencies: replica_deps)
