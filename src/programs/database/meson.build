sources = files(
  'database.c',
  'migrate.c',
  'migration.c',
  'triggers.c',
)
database_lib = static_library('hf_database', sources, dependencies: tool_deps)
tool_libs += [database_lib]
