sources = files(
  'archive_status.c',
  'arguments.c',
  'bulk.c',
  'check.c',
  'check_indexes.c',
  'cli.c',
  'client.c',
  'compact.c',
  'connect.c',
  'edit.c',
  'errors.c',
  'follow_status.c',
  'info.c',
  'input.c',
  'local.c',
  'lost_triggers.c',
  'member.c',
  'neighbour.c',
  'new_file.c',
  'options.c',
  'progress.c',
  'reply.c',
  'secure.c',
  'shards.c',
  'shell.c',
  'site_status.c',
  'space_status.c',
  'sql_database.c',
  'status.c',
  'table.c',
  'targets.c',
  'tenants.c',
  'terminal.c',
  'tier_status.c',
  'times.c',
  'top.c',
  'upgrade.c',
  'words.c',
)
hiredis_tool_dep = dependency('hiredis')
edit_dep = dependency('libedit')
# What every folder of the tool may use. Each adds its library to tool_libs.
tool_deps = [base_dep, reach_dep, pipeline_dep, rdb_dep, export_dep, uv_dep, local_dep, inspect_dep, datadir_dep, hiredis_tool_dep,
  edit_dep, zstd_dep, jansson_dep, config_dep, tls_dep, records_dep, batch_dep, apply_dep, archive_dep, object_dep,
  threads_dep]
tool_main = files('holdfast.c')
tool_lib = static_library('hf_tool', sources, dependencies: tool_deps)
tool_libs = [tool_lib]
