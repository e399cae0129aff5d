server_files = files(
  'admission.c',
  'descriptors.c',
  'history.c',
  'main.c',
  'memory.c',
  'peer_port.c',
  '../../front/client/certificates.c',
  'settings.c',
  'site.c',
  'start.c',
  'status.c',
  'stop.c',
)
