rdb_lib = static_library('hf_rdb', files('crc64.c', 'file.c', 'file_write.c', 'kind.c', 'library.c', 'pack.c', 'read.c', 'stream.c', 'stream_group.c', 'stream_write.c', 'text.c', 'write.c'), include_directories: inc, dependencies: [base_dep, isal_dep])
rdb_dep = declare_dependency(link_with: rdb_lib, include_directories: inc, dependencies: [base_dep])
