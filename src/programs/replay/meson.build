tool_files += files(
  'applier.c',
  'command.c',
  'delete.c',
  'fetch.c',
  'folder.c',
  'list.c',
  'log.c',
  'records.c',
  'replay.c',
  'source.c',
  'verify.c',
)
# Tests link these without the rest of the tool.
render_files = files('render.c', 'render_ops.c')
log_files = files('log_effects.c', 'log_print.c')
moment_files = files('counterpart.c', 'cut.c', 'lineage.c', 'moment.c')
tool_files += render_files + log_files + moment_files
