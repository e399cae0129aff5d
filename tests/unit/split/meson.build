# unit tests of what src/shard/split and src/tool/rebalance read. The linker drops the code that they do not reach.
partial = {'c_args': ['-ffunction-sections', '-fdata-sections'], 'link_args': ['-Wl,--gc-sections']}
test('survey', executable('test_survey', files('test_survey.c'), dependencies: [split_dep, base_dep, map_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('recruit', executable('test_recruit', files('test_recruit.c'), dependencies: [split_dep, base_dep, map_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
test('listing', executable('test_listing', files('test_listing.c', '../../../src/tool/tool/connect.c',
    '../../../src/tool/tool/shards.c'), objects: rebalance_plan_objects, kwargs: partial,
  dependencies: [base_dep, map_dep, hiredis_tool_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
