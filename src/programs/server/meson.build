server_files = files(
  'admission.c',
  'cores.c',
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
