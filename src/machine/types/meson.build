math_dep = cc.find_library('m', required: false) # some systems have it in the C library
# Floating-point results are replicated, so a * b + c must be rounded twice on every processor.
types_files = files(
  'bitfield.c',
  'bitmap.c',
  'blocking.c',
  'collection.c',
  'conditional.c',
  'database.c',
  'decimal.c',
  'empty.c',
  'evict.c',
  'geo.c',
  'geohash.c',
  'hash.c',
  'hash_expiry.c',
  'holdfast.c',
  'hyperlog.c',
  'key.c',
  'lcs.c',
  'list.c',
  'merge.c',
  'pause.c',
  'publish.c',
  'random.c',
  'sample.c',
  'score.c',
  'set.c',
  'set_algebra.c',
  'setting.c',
  'sort.c',
  'string.c',
  'take.c',
  'trig.c',
  'walk.c',
  'watch.c',
  'zset.c',
  'zset_algebra.c',
  'zset_range.c',
)
types_deps = [acl_dep, command_dep, rdb_dep, math_dep]
# -O3 in every build, because lower levels vectorize few loops.
loops_variants = {'plain': []}
if host_machine.cpu_family() == 'x86_64'
  loops_variants += {'avx2': ['-mavx2'], 'avx512': ['-mavx512bw', '-mavx512vpopcntdq']}
endif
loops_libs = []
foreach name, flags : loops_variants
  loops_libs += static_library('hf_loops_' + name, 'loops.c', c_args: ['-O3', '-DHF_LOOPS=hf_loops_' + name, flags],
    include_directories: inc)
endforeach
types_lib = static_library('hf_types', types_files, c_args: '-ffp-contract=off', link_whole: loops_libs,
  include_directories: inc, dependencies: types_deps)
types_dep = declare_dependency(link_with: types_lib, include_directories: inc, dependencies: types_deps)
