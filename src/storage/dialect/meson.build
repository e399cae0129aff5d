dialect_lib = static_library('hf_dialect', files(
    'builtin.c', 'complaints.c', 'computed.c', 'date.c', 'dialect.c', 'features.c', 'regexp.c', 'text.c'),
  include_directories: inc, dependencies: [pipeline_dep, sqlite_dep, dependency('libpcre2-8'), threads_dep])
dialect_dep = declare_dependency(link_with: dialect_lib, include_directories: inc, dependencies: [pipeline_dep, sqlite_dep])
