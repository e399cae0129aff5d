tool_files += files(
  'certificates.c',
  'certify.c',
  'files.c',
  'install.c',
  'issuer.c',
  'next.c',
  'saved.c',
  'setup.c',
)
