supervisor_files = files(
  'directories.c',
  'supervisor.c',
)
