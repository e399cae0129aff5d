# unit tests of src/shard/mesh. The test defines what the mesh uses of its neighbors.
test('mesh', executable('test_mesh', files('test_mesh.c', '../../../src/machine/command/feed.c'),
  objects: mesh_lib.extract_all_objects(recursive: false), c_args: ['-ffunction-sections'], link_args: ['-Wl,--gc-sections'],
  dependencies: [mesh_dep.partial_dependency(includes: true, compile_args: true), base_dep, map_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
