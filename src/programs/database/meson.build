tool_files += files(
  'database.c',
  'migrate.c',
  'migration.c',
)
