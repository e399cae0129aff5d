math_dep = cc.find_library('m', required: false) # some systems have it in the C library
types_lib = static_library('hf_types', files(
    'bitfield.c', 'bitmap.c', 'blocking.c', 'collection.c', 'conditional.c', 'database.c', 'decimal.c', 'dump.c', 'geo.c',
    'geohash.c', 'hash.c', 'hash_expiry.c', 'holdfast.c', 'hyperlog.c', 'key.c', 'lcs.c', 'lease.c', 'list.c', 'lock.c', 'merge.c', 'publish.c', 'once.c',
    'random.c', 'sample.c', 'score.c', 'set.c', 'set_algebra.c', 'setting.c', 'sort.c', 'stream.c', 'stream_admin.c', 'stream_args.c',
    'stream_dump.c',
    'stream_group.c', 'stream_hand.c', 'stream_id.c', 'stream_info.c', 'stream_pending.c', 'stream_read.c', 'stream_seen.c',
    'stream_state.c', 'stream_trim.c', 'string.c', 'take.c', 'trig.c', 'txn.c',
    'user.c', 'walk.c', 'watch.c', 'zset.c', 'zset_algebra.c', 'zset_range.c'
  ),
  # What is stored of a calculation must be the same on every node: a * b + c is two steps, and rounded twice.
  c_args: '-ffp-contract=off',
  include_directories: inc, dependencies: [acl_dep, command_dep, rdb_dep, xxhash_dep, math_dep])
types_dep = declare_dependency(link_with: types_lib, include_directories: inc, dependencies: [acl_dep, command_dep, rdb_dep, math_dep])
