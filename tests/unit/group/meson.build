# unit tests of src/machine/group
foreach name : ['group', 'consumers']
  test(name, executable('test_' + name, files('test_' + name + '.c'), include_directories: sim_inc,
    dependencies: [command_harness_dep, store_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
endforeach
test('pattern', executable('test_pattern', files('test_pattern.c'), dependencies: [base_dep, group_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
