tool_files += files(
  'ask.c',
  'change.c',
  'delay.c',
  'dev.c',
  'port.c',
  'process.c',
  'run.c',
  'saved.c',
  'shards.c',
)
