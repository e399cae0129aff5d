tool_files += files(
  'answer.c',
  'bench.c',
  'fill.c',
  'keys.c',
  'link.c',
  'report.c',
  'request.c',
  'result.c',
  'run.c',
  'servers.c',
  'tests.c',
)
