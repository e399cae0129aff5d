# unit tests of src/server/server
foreach name : ['config', 'config_file', 'keep']
  test(name, executable('test_' + name, files('test_' + name + '.c'),
    dependencies: [config_dep, sim_world_dep, base_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
endforeach
foreach name : ['cores', 'descriptors', 'memory']
  test(name, executable('test_' + name, files('test_' + name + '.c', '../../../src/server/server' / name + '.c'),
    dependencies: [config_dep, base_dep, jansson_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'])
endforeach
