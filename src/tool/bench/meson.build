sources = files(
  'answer.c',
  'bench.c',
  'fill.c',
  'hrana.c',
  'kafka.c',
  'keys.c',
  'link.c',
  'report.c',
  'request.c',
  'result.c',
  'run.c',
  'servers.c',
  'tests.c',
  'topic.c',
  'topic_load.c',
)
bench_lib = static_library('hf_bench', sources, dependencies: tool_deps)
tool_libs += [bench_lib]
