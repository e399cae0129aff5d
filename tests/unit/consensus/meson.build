# unit tests of src/raft/consensus; member.c starts a member, also for the laws in tests/property
consensus_member_dep = declare_dependency(include_directories: include_directories('.'),
  link_whole: static_library('consensus_member', files('member.c'), dependencies: [sim_world_dep]))
unit_consensus = executable('unit_consensus', files('main.c', 'group.c', 'test_codec.c',
  'test_commit.c', 'test_configuration.c', 'test_idle.c', 'test_invariants.c',
  'test_lag.c', 'test_lease.c', 'test_member.c', 'test_mistakes.c',
  'test_operate.c', 'test_pressure.c', 'test_readindex.c', 'test_review.c', 'test_rules.c', 'test_trouble.c'),
  dependencies: [consensus_member_dep, members_dep, raft_dep, base_dep, entry_dep, journal_dep, peer_dep, sim_world_dep,
    uv_dep, check_dep])
test('consensus', unit_consensus, suite: 'unit', env: ['CK_FORK=no'], timeout: 300)
