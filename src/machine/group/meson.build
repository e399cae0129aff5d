group_files = files(
  'admin.c',
  'assignor.c',
  'beat.c',
  'client.c',
  'consumer.c',
  'drop.c',
  'membership.c',
  'migrate.c',
  'offset_delete.c',
  'offsets.c',
  'parts.c',
  'pattern.c',
  'pattern_parse.c',
  'rebalance.c',
  'rows.c',
  'settings.c',
  'state.c',
  'subscription.c',
  'target.c',
  'timeouts.c',
)
group_lib = static_library('hf_group', group_files, include_directories: inc, dependencies: [topic_dep])
group_dep = declare_dependency(link_with: group_lib, include_directories: inc, dependencies: [topic_dep])
