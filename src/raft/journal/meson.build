journal_lib = static_library('hf_journal',
  files('check.c', 'files.c', 'format.c', 'journal.c', 'read.c', 'recover.c', 'segment.c', 'segments.c',
    'tail.c', 'vote.c'),
  include_directories: inc, dependencies: [base_dep, entry_dep])
journal_dep = declare_dependency(link_with: journal_lib, include_directories: inc, dependencies: [base_dep, entry_dep])
