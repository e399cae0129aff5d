# Not on the command line, so that ccache shares all files that do not use these options between builds.
configure_file(output: 'build_options.h', configuration: {
  'HF_CRASH_POINTS': get_option('crash_points').to_int(),
  'HF_SLOW_ASSERTS': get_option('slow_asserts').to_int(),
  'HF_CHECK_INVARIANTS': (get_option('crash_points') or get_option('slow_asserts')).to_int(),
})
# XXH3 is compiled in (header only): nothing of libxxhash is needed at run time.
xxhash_dep = dependency('libxxhash', version: '>=0.8.0').partial_dependency(compile_args: true, includes: true)
# This folder is no include path, because xxhash.h needs the system's assert.h.
# The hashes are optimized in every build: at lower levels they would take most of the instructions of a write.
hash_options = {'include_directories': inc, 'implicit_include_directories': false, 'dependencies': xxhash_dep}
hash_libs = [static_library('hf_hash', 'hash.c', c_args: '-O2', kwargs: hash_options)]
if host_machine.cpu_family() == 'x86_64'
  hash_libs += static_library('hf_hash_avx2', 'hash.c', c_args: ['-O2', '-mavx2', '-DHF_HASH_AVX2'], kwargs: hash_options)
endif
# These need only the C library.
base_plain_files = files('cgroup.c', 'host_port.c', 'integer.c', 'percent.c', 'slice.c', 'sql_token.c')
base_lib = static_library('hf_base', base_plain_files, files('address.c', 'base64.c', 'buf.c', 'cadence.c', 'census.c', 'codec.c', 'crashpoint.c', 'crc32c.c', 'diskwait.c', 'drill.c', 'err.c', 'examples.c', 'fs.c', 'fs_guard.c', 'gaps.c', 'heap.c', 'holders.c', 'json.c', 'line.c', 'log.c', 'logsink.c', 'loopwork.c', 'mem.c', 'names.c', 'notices.c', 'open.c', 'saved.c', 'secret.c', 'shares.c', 'stats.c', 'stream.c', 'sync_steps.c', 'table.c', 'text.c', 'timer.c', 'turns.c', 'utf8.c', 'util.c', 'words.c', 'worker.c'), include_directories: inc, implicit_include_directories: false, link_whole: hash_libs, dependencies: [threads_dep, isal_dep, dependency('libcrypto')])
base_dep = declare_dependency(link_with: base_lib, include_directories: inc, dependencies: [threads_dep])
