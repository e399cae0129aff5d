sources = files(
  'backup.c',
  'backup_fetch.c',
  'backup_file.c',
  'backup_save.c',
  'backup_set.c',
  'backup_shards.c',
  'discard.c',
  'export.c',
  'export_rdb.c',
  'export_sqlite.c',
  'fence.c',
  'offline.c',
  'owner.c',
  'recover.c',
  'restore.c',
  'restore_shards.c',
  'segments.c',
  'sharded.c',
  'sql.c',
  'state_file.c',
)
data_lib = static_library('hf_data', sources, dependencies: tool_deps)
tool_libs += [data_lib]
