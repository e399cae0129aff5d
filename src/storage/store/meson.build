store_lib = static_library('hf_store', files(
    'ahead.c', 'bulk.c', 'cache.c', 'changes.c', 'databases.c', 'deletions.c', 'dropped.c', 'expiry.c', 'filter.c',
    'generation.c', 'grants.c', 'heap.c', 'items.c', 'leases.c', 'long.c', 'meter.c', 'offset.c', 'open.c', 'patch.c', 'pause.c', 'read.c',
    'redo.c', 'restore.c', 'rewrite.c', 'runs.c', 'scripts.c', 'sessions.c', 'settings.c', 'size.c', 'store.c', 'subscribers.c',
    'page_catalog.c', 'page_cache.c', 'page_check.c', 'page_commit.c', 'page_databases.c', 'page_diff.c',
    'page_history.c', 'page_sizes.c', 'pages.c',
    'realm_directory.c', 'realm_format.c', 'realm_keyspaces.c', 'realm_scripts.c', 'realms.c',
    'sample.c', 'tree.c', 'tree_change.c', 'tree_check.c', 'turns.c', 'undo.c', 'usage.c', 'users.c', 'verify.c', 'visit.c',
    'watch.c'),
  include_directories: inc, dependencies: [disk_dep])
store_dep = declare_dependency(link_with: store_lib, include_directories: inc, dependencies: [disk_dep])
