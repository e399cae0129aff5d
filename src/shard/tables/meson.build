tables_deps = [apply_dep, dispatch_dep, engine_dep, pipeline_dep, propose_dep, script_dep, sql_dep,
  dependency('libcrypto', version: '>=3.0')]
tables_lib = static_library('hf_tables', files(
    'ahead.c', 'call_stats.c', 'confirm.c', 'connection.c', 'database.c', 'fingerprints.c', 'index_faults.c', 'lock.c', 'marks.c', 'migrations.c', 'nested.c',
    'open.c', 'page_job.c', 'page_readers.c', 'probe.c',
    'read_job.c', 'readers.c', 'realm.c', 'refusal.c', 'summaries.c', 'tables.c', 'versions.c', 'write_job.c', 'writer.c', 'writers.c'),
  include_directories: inc, dependencies: tables_deps)
tables_dep = declare_dependency(link_with: tables_lib, include_directories: inc, dependencies: tables_deps)
