sources = files(
  'ask.c',
  'change.c',
  'delay.c',
  'dev.c',
  'port.c',
  'process.c',
  'reserve.c',
  'run.c',
  'saved.c',
  'shards.c',
  'status.c',
)
dev_lib = static_library('hf_dev', sources, dependencies: tool_deps)
tool_libs += [dev_lib]
