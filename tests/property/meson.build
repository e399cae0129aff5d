# property: laws over random input. Each program takes [first seed] [number of seeds] and prints the seed that fails.
property_resp = executable('property_resp', files('resp.c'), include_directories: inc,
  dependencies: [base_dep, resp_dep])
test('property_resp', property_resp, args: ['1', '4000'], suite: 'property', timeout: 300)
# --wrap: messages between members are lost, late and doubled.
property_consensus = executable('property_consensus', files('consensus.c'),
  link_args: ['-Wl,--wrap=hf_link_send', '-Wl,--wrap=hf_link_free', '-Wl,--wrap=hf_log_write'],
  dependencies: [consensus_member_dep, members_dep, raft_dep, base_dep, entry_dep, journal_dep, peer_dep, sim_world_dep])
test('property_consensus', property_consensus, args: ['1', '200'], suite: 'property', timeout: 300)
property_assignor = executable('property_assignor', files('assignor.c'), dependencies: [base_dep, group_dep])
test('property_assignor', property_assignor, args: ['1', '1000'], suite: 'property', timeout: 300)
property_rebalance = executable('property_rebalance', files('rebalance.c'), objects: rebalance_plan_objects,
  dependencies: [map_dep])
test('property_rebalance', property_rebalance, args: ['1', '200'], suite: 'property', timeout: 300)
property_meter = executable('property_meter', files('meter.c'), link_args: '-Wl,--wrap=hf_store_swap_meter',
  dependencies: [apply_dep, local_dep])
test('property_meter', property_meter, suite: 'property', timeout: 300)
property_fast_paths = executable('property_fast_paths', files('fast_paths.c'), dependencies: [apply_dep, local_dep])
test('property_fast_paths', property_fast_paths, suite: 'property', timeout: 300)
