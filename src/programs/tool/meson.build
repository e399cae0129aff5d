tool_files = files(
  'bulk.c',
  'check.c',
  'cli.c',
  'compact.c',
  'connect.c',
  'edit.c',
  'holdfast.c',
  'local.c',
  'member.c',
  'neighbour.c',
  'new_file.c',
  'options.c',
  'progress.c',
  'reply.c',
  'secure.c',
  'shell.c',
  'status.c',
  'targets.c',
  'terminal.c',
  'words.c',
)
hiredis_tool_dep = dependency('hiredis')
edit_dep = dependency('libedit')
