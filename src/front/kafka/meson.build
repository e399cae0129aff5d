kafka_files = files(
  'arena.c',
  'call.c',
  'cluster.c',
  'conn.c',
  'decode.c',
  'encode.c',
  'fetch.c',
  'front.c',
  'group_admin.c',
  'group_members.c',
  'group_offsets.c',
  'metadata.c',
  'offsets.c',
  'produce.c',
  'rights.c',
  'table.c',
  'transaction.c',
  'words.c',
)
kafka_deps = [base_dep, broker_dep, client_dep, local_dep]
kafka_lib = static_library('hf_kafka', kafka_files, include_directories: inc, dependencies: kafka_deps)
kafka_dep = declare_dependency(link_with: kafka_lib, include_directories: inc, dependencies: kafka_deps)
