# unit tests of src/machine/topic: the real store, and blocks in memory
topic_fixture_dep = declare_dependency(include_directories: sim_inc,
  link_whole: static_library('topic_fixture', files('fixture.c'), include_directories: [inc, sim_inc],
    dependencies: check_library_dep),
  dependencies: [local_dep, topic_dep, store_dep, check_dep])
test('topic', executable('test_topic', files('test_topic.c', 'test_admin.c', 'test_append.c', 'test_fetch.c',
  'test_realms.c', 'test_restore.c', 'test_retention.c'), dependencies: topic_fixture_dep),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
