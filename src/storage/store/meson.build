# XXH3 is compiled in (header only): nothing of libxxhash is needed at run time.
xxhash_dep = dependency('libxxhash', version: '>=0.8.0').partial_dependency(compile_args: true, includes: true)
store_lib = static_library('hf_store', files('ahead.c', 'cache.c', 'changes.c', 'databases.c', 'filter.c', 'heap.c', 'undo.c', 'dropped.c', 'items.c', 'long.c', 'node.c', 'patch.c', 'tree.c',
  'tree_change.c', 'tree_check.c', 'hold.c', 'scrub.c', 'db.c', 'read.c', 'redo.c', 'restore.c', 'rewrite.c', 'rewrite_copy.c', 'generation.c', 'writer.c', 'pace.c', 'gather.c', 'vfs.c', 'vfs_pages.c', 'vfs_prints.c', 'vfs_system.c', 'warm.c', 'expiry.c', 'grants.c', 'leases.c', 'open.c', 'pause.c',
  'closed_file.c', 'bulk_write.c', 'sessions.c', 'settings.c', 'scripts.c', 'subscribers.c', 'synced.c', 'users.c', 'offset.c', 'store.c', 'visit.c', 'show.c', 'show_tables.c',
  'show_items.c', 'show_stream.c', 'show_export.c'), include_directories: inc, dependencies: [base_dep, sqlite_dep, xxhash_dep])
store_dep = declare_dependency(link_with: store_lib, include_directories: inc, dependencies: [base_dep, sqlite_dep])
