transaction_lib = static_library('hf_transaction', files('commands.c', 'describe.c', 'due.c', 'shards.c', 'state.c'),
  include_directories: inc, dependencies: [group_dep])
transaction_dep = declare_dependency(link_with: transaction_lib, include_directories: inc, dependencies: [group_dep])
