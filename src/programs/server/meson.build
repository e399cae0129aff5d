server_files = files(
  'descriptors.c',
  'history.c',
  'main.c',
  'memory.c',
  'peer_port.c',
  'secure.c',
  'site.c',
)
