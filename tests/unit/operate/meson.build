# unit tests of src/shard/operate: everything around it is a double
unit_operate = executable('unit_operate', files('main.c'), dependencies: [propose_doubles_dep, operate_dep, local_dep, entry_dep, base_dep, check_dep])
test('operate', unit_operate, suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
