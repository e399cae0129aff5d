# unit tests of src/front/redis. The command table and the dispatcher are fakes, so the objects of net are taken alone, without
# the libraries that it stands on.
test_net = executable('test_net', files('fake.c', 'fake_commands.c', 'fake_feed.c', 'fake_load.c', 'fake_mesh.c', 'fake_rights.c', 'fake_route.c', '../../../src/machine/command/carrier.c', '../../../src/machine/command/errors.c', '../../../src/machine/command/feed.c', '../../../src/machine/command/secret.c', '../../../src/shard/dispatch/call.c', '../../../src/shard/proxy/outcome.c', '../../../src/front/local/route.c', '../../../src/front/local/sentinel_port.c', '../../../src/front/local/sentinel_tenant.c', 'test_endings.c', 'test_leader.c', 'test_listen.c', 'test_multi.c', 'test_queue.c', 'test_rates.c', 'test_session.c', 'test_tracking.c', 'test_net.c'),
  objects: [net_lib.extract_all_objects(recursive: false), notify_lib.extract_all_objects(recursive: false),
    client_lib.extract_objects(client_files)],
  include_directories: inc,
  dependencies: [base_dep, map_dep, resp_dep, audit_dep, pipeline_dep, tls_dep, uv_dep, check_dep])
test('net', test_net, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
