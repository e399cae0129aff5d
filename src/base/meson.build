base_lib = static_library('hf_base', files('address.c', 'buf.c', 'crashpoint.c', 'crc32c.c', 'diskwait.c', 'err.c', 'fs.c', 'line.c', 'log.c', 'logsink.c', 'mem.c', 'open.c', 'stats.c', 'stream.c', 'timer.c', 'turns.c', 'util.c'), include_directories: inc, dependencies: [threads_dep])
base_dep = declare_dependency(link_with: base_lib, include_directories: inc, dependencies: [threads_dep])
