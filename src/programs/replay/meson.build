tool_files += files(
  'command.c',
  'list.c',
  'moment.c',
  'source.c',
)
