disk_lib = static_library('hf_disk', files(
    'bulk_write.c', 'connection.c', 'file.c', 'garbage.c', 'gather.c', 'indexes.c', 'open.c', 'pace.c', 'page.c',
    'recover.c', 'rewrite_copy.c', 'row.c', 'run_view.c', 'run_write.c', 'runs.c', 'synced.c', 'tree_node.c',
    'vfs.c', 'vfs_pages.c', 'vfs_prints.c', 'vfs_system.c', 'warm.c', 'write_rows.c', 'writer.c'),
  include_directories: inc, dependencies: [base_dep, sqlite_dep])
disk_dep = declare_dependency(link_with: disk_lib, include_directories: inc, dependencies: [base_dep, sqlite_dep])
