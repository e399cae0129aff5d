tool_files += files(
  'backup.c',
  'backup_fetch.c',
  'backup_file.c',
  'backup_save.c',
  'export.c',
  'import.c',
  'import_large.c',
  'import_stream.c',
  'offline.c',
  'owner.c',
  'restore.c',
  'sql.c',
  'state_file.c',
)
zstd_dep = dependency('libzstd', version: '>=1.4.0')
