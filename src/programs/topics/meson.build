tool_files += files(
  'consume.c',
  'group.c',
  'input.c',
  'output.c',
  'produce.c',
  'request.c',
  'time.c',
  'topic.c',
)
