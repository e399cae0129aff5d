tool_files += files(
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
