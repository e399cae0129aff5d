server_files = files(
  'descriptors.c',
  'history.c',
  'https.c',
  'main.c',
  'memory.c',
  'pages.c',
  'peer_port.c',
  'secure.c',
  'site.c',
)
