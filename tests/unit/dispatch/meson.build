# unit tests of src/shard/dispatch
unit_dispatch = executable('unit_dispatch', files('fixture.c', 'main.c', 'test_call.c', 'test_large.c', 'test_load.c', 'test_operate.c',
  'test_placed.c', 'test_read.c', 'test_replies.c', 'test_route.c', 'test_script.c', 'test_slot.c', 'test_topic.c', 'test_turns.c', 'test_wait.c'),
  c_args: ['-DHF_GOLDEN_DIR="' + meson.project_source_root() / 'tests/golden/dispatch' + '"'],
  dependencies: [propose_doubles_dep, route_dep, dispatch_dep, local_dep, entry_dep, base_dep, check_dep])
test('dispatch', unit_dispatch, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
