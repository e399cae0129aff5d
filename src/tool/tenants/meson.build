sources = files(
  'change.c',
  'list.c',
  'login.c',
  'replace.c',
  'tenants.c',
  'users.c',
)
tenants_lib = static_library('hf_tenants', sources, dependencies: tool_deps)
tool_libs += [tenants_lib]
