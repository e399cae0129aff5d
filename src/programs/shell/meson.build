tool_files += files(
  'commands.c',
  'print.c',
  'run.c',
  'session.c',
  'shell.c',
  'split.c',
)
