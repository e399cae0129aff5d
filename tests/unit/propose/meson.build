# unit tests of src/shard/propose; doubles.c stands for consensus, state and links, also in the tests of proxy and dispatch
propose_doubles = files('doubles.c')
propose_doubles_inc = include_directories('.')
unit_propose = executable('unit_propose', files('main.c', 'test_clock.c', 'test_logclock.c', 'test_propose.c'), propose_doubles,
  include_directories: propose_doubles_inc, dependencies: [propose_dep, entry_dep, base_dep, check_dep])
test('propose', unit_propose, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
