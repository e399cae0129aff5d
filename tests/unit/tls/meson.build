# unit tests of src/common/tls
unit_tls = executable('unit_tls', files('certs.c', 'main.c', 'test_context.c', 'test_loopback.c', 'test_stream.c'),
  dependencies: [tls_dep, uv_dep, base_dep, sim_world_dep, check_dep])
test('tls', unit_tls, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('tls_loopback', unit_tls, args: 'loopback', suite: ['unit', 'real-time', 'threaded'], env: ['CK_FORK=no'], timeout: 120)
