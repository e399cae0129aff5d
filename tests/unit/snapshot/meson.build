# unit tests of src/shard/snapshot, with a store of their own
unit_snapshot = executable('unit_snapshot', files('fake_store.c', 'harness.c', 'main.c', 'no_blocks.c', 'test_copy.c',
  'test_transfer.c', 'test_trouble.c'),
  dependencies: [snapshot_dep, peer_dep, base_dep, sim_world_dep, check_dep])
test('snapshot', unit_snapshot, suite: 'unit', env: ['CK_FORK=no'], timeout: 180)
# and with the real store, on sockets and threads
unit_snapshot_loopback = executable('unit_snapshot_loopback', files('test_loopback.c'),
  dependencies: [snapshot_dep, peer_dep, store_dep, uv_dep, base_dep, check_dep])
test('snapshot_loopback', unit_snapshot_loopback, suite: ['unit', 'real-time', 'threaded'], env: ['CK_FORK=no'], timeout: 180)
