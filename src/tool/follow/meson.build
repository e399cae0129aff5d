sources = files(
  'apply.c',
  'apply_link.c',
  'apply_rewrite.c',
  'check.c',
  'cut.c',
  'follow.c',
  'psync.c',
  'receiver.c',
  'shard.c',
  'side.c',
  'snapshot.c',
  'source.c',
  'spool.c',
  'summary.c',
  'verify.c',
)
follow_lib = static_library('hf_follow', sources, dependencies: tool_deps)
tool_libs += [follow_lib]
