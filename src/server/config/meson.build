config_files = files(
  'change.c',
  'conceal.c',
  'config.c',
  'file.c',
  'foreign.c',
  'keep.c',
  'password.c',
  'processes.c',
  'redis.c',
  'secret.c',
  'table.c',
  'text.c',
  'value.c',
)
config_deps = [base_dep, defaults_dep, dependency('libcrypto', version: '>=3.0')]
config_lib = static_library('hf_config', config_files, include_directories: inc, dependencies: config_deps)
config_dep = declare_dependency(link_with: config_lib, include_directories: inc, dependencies: config_deps)
