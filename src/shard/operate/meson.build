operate_lib = static_library('hf_operate', files('awaited.c', 'backup.c', 'budget.c', 'check.c', 'configured.c', 'defaults.c', 'level.c', 'operate.c', 'password.c', 'point.c', 'rdb_file.c', 'rescue.c', 'setting.c', 'submit.c', 'users.c', 'zones.c'), include_directories: inc,
  dependencies: [base_dep, mesh_dep, command_dep, defaults_dep, apply_dep, propose_dep, consensus_dep, dispatch_dep, distributor_dep, snapshot_dep, integrity_dep, export_dep])
operate_dep = declare_dependency(link_with: operate_lib, include_directories: inc,
  dependencies: [base_dep, mesh_dep, command_dep, defaults_dep, apply_dep, propose_dep, consensus_dep, dispatch_dep, distributor_dep, snapshot_dep, integrity_dep, export_dep])
