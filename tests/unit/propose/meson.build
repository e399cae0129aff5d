# unit tests of src/shard/propose; doubles.c stands for consensus, state and links, also in the tests of proxy and dispatch
propose_doubles_dep = declare_dependency(include_directories: include_directories('.'),
  link_whole: static_library('propose_doubles', files('doubles.c'), dependencies: [base_dep]))
unit_propose = executable('unit_propose', files('main.c', 'test_clock.c', 'test_propose.c'),
  dependencies: [propose_doubles_dep, propose_dep, entry_dep, base_dep, check_dep])
test('propose', unit_propose, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
