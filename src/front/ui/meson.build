jansson_dep = dependency('jansson', version: '>=2.13')
ui_deps = [base_dep, command_dep, net_dep, admin_dep, uv_dep, jansson_dep, ssl_dep]
ui_files = custom_target('ui-files', output: 'files.c', depfile: 'files.d',
  command: [find_program('python3'), files('embed.py'), '@OUTPUT@', '@DEPFILE@', meson.current_source_dir() / 'page'])
ui_lib = static_library('hf_ui', files('json.c', 'reply.c', 'guard.c', 'session.c', 'statement.c', 'ui.c', 'unread.c'), ui_files,
  include_directories: inc, dependencies: ui_deps)
ui_dep = declare_dependency(link_with: ui_lib, include_directories: inc, dependencies: ui_deps)
