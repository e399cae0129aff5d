datadir_lib = static_library('hf_datadir', files('ancestors.c', 'configuration.c', 'hold.c', 'identity.c', 'offline.c', 'offline_look.c',
  'offline_note.c', 'ownership.c', 'repairs.c', 'damaged.c', 'convert.c'),
  include_directories: inc, dependencies: [base_dep, entry_dep, journal_dep, map_dep])
datadir_dep = declare_dependency(link_with: datadir_lib, include_directories: inc,
  dependencies: [base_dep, entry_dep, journal_dep, map_dep])
