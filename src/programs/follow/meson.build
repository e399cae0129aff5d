tool_files += files(
  'source.c',
)
