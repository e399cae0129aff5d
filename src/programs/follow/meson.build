tool_files += files(
  'check.c',
  'side.c',
  'source.c',
  'summary.c',
  'verify.c',
)
