uv_lib = static_library('hf_uv', files('address.c', 'carrier.c', 'env.c', 'events.c', 'executor.c', 'fs_posix.c', 'io.c', 'listener.c', 'proxy.c', 'resolver.c', 'stream.c'), include_directories: inc, dependencies: [base_dep, libuv_dep])
uv_dep = declare_dependency(link_with: uv_lib, include_directories: inc, dependencies: [base_dep, libuv_dep])
