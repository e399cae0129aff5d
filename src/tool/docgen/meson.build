cmddoc_exe = executable('cmddoc', files('cmddoc.c', 'redisdoc.c'), include_directories: inc,
  dependencies: [base_dep, local_dep])
