sql_deps = [types_dep, acl_dep, coord_dep, pipeline_dep]
sql_lib = static_library('hf_sql', files('apply.c', 'audit.c', 'commands.c', 'databases.c', 'export.c', 'import.c',
    'realm.c', 'once.c', 'pages.c', 'request.c', 'rows.c', 'stats.c', 'triggers.c'),
  include_directories: inc, dependencies: sql_deps)
sql_dep = declare_dependency(link_with: sql_lib, include_directories: inc, dependencies: sql_deps)
