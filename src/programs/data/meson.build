tool_files += files(
  'backup.c',
  'backup_fetch.c',
  'backup_file.c',
  'backup_save.c',
  'export.c',
  'export_rdb.c',
  'offline.c',
  'owner.c',
  'restore.c',
  'segments.c',
  'sql.c',
  'state_file.c',
)
