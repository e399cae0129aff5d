# unit tests of the guard in src/storage/engine
test('guard', executable('test_guard', files('test_guard.c'), dependencies: [engine_dep, sqlite_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
