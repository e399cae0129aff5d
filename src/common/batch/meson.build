batch_deps = [base_dep, zstd_dep, dependency('zlib'), dependency('liblz4'), cc.find_library('snappy')]
batch_lib = static_library('hf_batch',
  files('batch.c', 'codec.c', 'empty.c', 'gaps.c', 'murmur.c', 'portable.c', 'read.c', 'write.c'),
  include_directories: inc, dependencies: batch_deps)
batch_dep = declare_dependency(link_with: batch_lib, include_directories: inc, dependencies: batch_deps)
