# unit tests of src/common/object: a simulated disk, and a scripted HTTP server
test('object', executable('test_object', files('test_object.c'),
  link_args: ['-Wl,--wrap=object_boot_ms'], dependencies: [object_dep, sim_world_dep, check_dep]),
  suite: 'unit', timeout: 120)
