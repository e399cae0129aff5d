# unit tests of src/storage
store_checker_lib = static_library('store_checker', files('model.c', 'test_random.c'),
  dependencies: [sim_world_dep, check_library_dep])
unit_store = executable('test_store', files('fixture.c', 'main.c', 'redo_disk.c', 'test_redo.c', 'test_bulk.c', 'test_copy.c', 'test_scrub.c', 'test_items.c', 'test_leases.c', 'test_long.c', 'test_orders.c', 'test_pace.c', 'test_pages.c', 'test_patch.c', 'test_pause.c', 'test_rest.c',
    'test_sessions.c', 'test_show.c', 'test_size.c', 'test_settings.c', 'test_scripts.c', 'test_subscribers.c', 'test_store.c', 'test_undo.c',
    'test_databases.c', 'test_broker.c', 'test_realm_model.c', 'test_realms.c', 'test_turns.c', 'test_rewrite.c', 'test_runs.c', 'test_eviction.c', 'test_filter.c', 'test_gather.c', 'test_vfs.c', 'test_warm.c', 'test_writer.c'),
  objects: hf_sim_lib.extract_objects('vfs.c'), link_whole: store_checker_lib,
  c_args: ['-DRELEASED_FILE="@0@"'.format(meson.current_source_dir() / 'released.db.zst')],
  dependencies: [inspect_dep, sim_world_dep, sqlite_dep, xxhash_dep, zstd_dep, check_dep, threads_dep])
# The longest tests begin first.
test('store', unit_store, suite: 'unit', env: ['CK_FORK=no', 'CK_EXCLUDE_TAGS=seeded'], timeout: 600, priority: 1)
test('store-seeded', unit_store, suite: 'slow', env: ['CK_FORK=no', 'CK_INCLUDE_TAGS=seeded'], timeout: 600, priority: 1)
# The part on real threads alone, for the run under TSan.
test('store-threads', unit_store, suite: 'threaded', env: ['CK_FORK=no', 'CK_RUN_CASE=hold'], timeout: 600)
