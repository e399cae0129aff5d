server_files = files(
  'admission.c',
  'descriptors.c',
  'history.c',
  'main.c',
  'memory.c',
  'peer_port.c',
  'ports.c',
  'settings.c',
  'start.c',
  'status.c',
  'stop.c',
)
