# The SQLite extension also contains these.
engine_plain_files = files('commands_table.c', 'format.c')
engine_lib = static_library('hf_engine', engine_plain_files, files(
    'alter.c', 'btree.c', 'budget.c', 'call.c', 'code.c', 'column.c', 'commands.c', 'comparisons.c',
    'engine.c', 'erasure.c', 'foreign_keys.c',
    'functions.c', 'guard.c', 'guard_catalog.c', 'indexes.c', 'memory.c',
    'objects.c', 'objects_diff.c', 'optimize.c', 'overlay.c', 'patch.c', 'patch_added.c', 'patch_schema.c',
    'patch_tables.c', 'preempt.c', 'probe.c', 'probe_index.c', 'probe_samples.c', 'reads.c',
    'reindex.c', 'relocate.c', 'run.c', 'schema.c', 'shape.c', 'statement.c', 'temp.c', 'triggers.c', 'vacuum.c', 'vfs.c'),
  include_directories: inc, dependencies: [dialect_dep, pipeline_dep, store_dep])
engine_dep = declare_dependency(link_with: engine_lib, include_directories: inc,
  dependencies: [dialect_dep, pipeline_dep, store_dep])
