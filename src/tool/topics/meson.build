sources = files(
  'consume.c',
  'group.c',
  'input.c',
  'output.c',
  'produce.c',
  'request.c',
  'topic.c',
)
topics_lib = static_library('hf_topics', sources, dependencies: tool_deps)
tool_libs += [topics_lib]
