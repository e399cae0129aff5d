tool_files += files(
  'catalog.c',
  'import.c',
  'keys.c',
  'large.c',
  'link.c',
  'rdb.c',
  'report.c',
  'resume.c',
  'source.c',
  'state.c',
  'stream.c',
  'topic.c',
)
