# unit tests of src/shard/proxy
unit_proxy = executable('unit_proxy', files('main.c'),
  dependencies: [propose_doubles_dep, proxy_dep, apply_dep, consensus_dep, resp_dep, base_dep, check_dep])
test('proxy', unit_proxy, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
