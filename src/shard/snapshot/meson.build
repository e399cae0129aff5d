snapshot_lib = static_library('hf_snapshot', files('backup_blocks.c', 'fill.c', 'lend.c', 'local_copy.c',
  'mend.c', 'rounds.c', 'snapshot.c', 'source.c', 'survey.c', 'target.c', 'wire.c'),
  include_directories: inc, dependencies: [base_dep, peer_dep, inspect_dep])
snapshot_dep = declare_dependency(link_with: snapshot_lib, include_directories: inc,
  dependencies: [base_dep, peer_dep, inspect_dep])
