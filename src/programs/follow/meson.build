tool_files += files(
  'apply.c',
  'apply_link.c',
  'apply_rewrite.c',
  'check.c',
  'cut.c',
  'side.c',
  'source.c',
  'summary.c',
  'verify.c',
)
