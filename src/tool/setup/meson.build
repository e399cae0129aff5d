sources = files(
  'carry.c',
  'certificates.c',
  'certify.c',
  'choice.c',
  'drill.c',
  'files.c',
  'install.c',
  'issuer.c',
  'newer.c',
  'next.c',
  'processes.c',
  'prometheus.c',
  'renew.c',
  'saved.c',
  'settings.c',
  'setup.c',
)
setup_lib = static_library('hf_setup', sources, dependencies: tool_deps)
tool_libs += [setup_lib]
