# unit tests of the checkers
test('jepsen-checkers', executable('test_jepsen', files('unit.c', 'test_history.c', 'test_register.c',
  'test_append.c', 'test_session.c', 'test_small.c', 'test_stream.c', 'test_pop.c', 'test_set.c', 'test_news.c',
  'test_broker.c', 'test_copy.c', 'test_tenants.c', 'test_calls.c', 'test_speed.c'),
  dependencies: [jepsen_check_dep, check_dep]), suite: 'unit',
  env: ['CK_FORK=no'], timeout: 300)
# The disk that forgets, with the library that makes it.
test('jepsen-disk', executable('test_disk', files('test_disk.c', '../disk.c'), dependencies: [jepsen_check_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no', 'HOLDFAST_UNDO_SHIM=' + last_shim.full_path()], depends: last_shim, timeout: 300)
