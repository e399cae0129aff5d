tool_files += files(
  'carry.c',
  'certificates.c',
  'certify.c',
  'files.c',
  'install.c',
  'issuer.c',
  'next.c',
  'processes.c',
  'prometheus.c',
  'saved.c',
  'settings.c',
  'setup.c',
)
