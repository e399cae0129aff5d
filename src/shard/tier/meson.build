tier_dep = declare_dependency(include_directories: inc, dependencies: [broker_dep, object_dep])
