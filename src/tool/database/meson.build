sources = files(
  'access.c',
  'code.c',
  'database.c',
  'exec.c',
  'link_file.c',
  'migrate.c',
  'migration.c',
  'program.c',
  'triggers.c',
)
database_lib = static_library('hf_database', sources, dependencies: tool_deps, link_with: extension_lib,
  c_args: ['-DHF_LIBRARY_DIR="' + get_option('prefix') / get_option('libdir') + '"',
    '-DHF_LIBRARY_FROM_BIN="' + '..' / get_option('libdir') + '"'])
tool_libs += [database_lib]
