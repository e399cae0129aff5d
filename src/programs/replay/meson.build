tool_files += files(
  'applier.c',
  'command.c',
  'fetch.c',
  'folder.c',
  'list.c',
  'moment.c',
  'replay.c',
  'source.c',
  'verify.c',
)
