sources = files(
  'applier.c',
  'command.c',
  'counterpart.c',
  'cut.c',
  'delete.c',
  'encrypt.c',
  'fetch.c',
  'folder.c',
  'lineage.c',
  'list.c',
  'log.c',
  'log_effects.c',
  'log_outcome.c',
  'log_print.c',
  'moment.c',
  'records.c',
  'render.c',
  'render_ops.c',
  'replay.c',
  'source.c',
  'stopped.c',
  'verify.c',
)
replay_lib = static_library('hf_replay', sources, dependencies: tool_deps)
tool_libs += [replay_lib]
# Tests link these without the rest of the tool.
render_objects = replay_lib.extract_objects('render.c', 'render_ops.c')
