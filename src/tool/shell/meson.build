sources = files(
  'commands.c',
  'csv.c',
  'csv_import.c',
  'csv_layout.c',
  'csv_values.c',
  'import.c',
  'load.c',
  'print.c',
  'run.c',
  'session.c',
  'shell.c',
  'split.c',
)
shell_lib = static_library('hf_shell', sources, dependencies: tool_deps)
tool_libs += [shell_lib]
