main_lib = static_library('hf_main', files('compaction.c', 'descriptors.c', 'memory.c', 'node.c', 'peer_port.c', 'space.c'), include_directories: inc,
  dependencies: [base_dep, dispatch_dep, proxy_dep, propose_dep, consensus_dep, apply_dep, snapshot_dep, operate_dep, integrity_dep])
main_dep = declare_dependency(link_with: main_lib, include_directories: inc,
  dependencies: [base_dep, dispatch_dep, proxy_dep, propose_dep, consensus_dep, apply_dep, snapshot_dep, operate_dep, integrity_dep])
config_lib = static_library('hf_config', files('config.c', 'config_file.c', 'config_foreign.c', 'config_password.c', 'config_redis.c', 'config_change.c',
  'config_secret.c', 'config_table.c', 'config_text.c', 'config_value.c', 'keep.c'), include_directories: inc,
  dependencies: [base_dep, dependency('libcrypto', version: '>=3.0')])
config_dep = declare_dependency(link_with: config_lib, include_directories: inc, dependencies: [base_dep])
