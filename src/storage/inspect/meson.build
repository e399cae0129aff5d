inspect_lib = static_library('hf_inspect', files(
    'blocks.c', 'closed_file.c', 'dump_db.c', 'extract.c', 'hold.c', 'pages_db.c', 'pages_vfs.c', 'scrub.c', 'show.c',
    'show_export.c', 'show_items.c', 'show_pages.c', 'show_stream.c', 'show_tables.c', 'sqlite_file.c', 'unpack.c'),
  include_directories: inc, dependencies: [dialect_dep, pipeline_dep, records_dep, store_dep])
inspect_dep = declare_dependency(link_with: inspect_lib, include_directories: inc,
  dependencies: [dialect_dep, pipeline_dep, records_dep, store_dep])
