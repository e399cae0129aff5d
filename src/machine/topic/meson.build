topic_dep = declare_dependency(include_directories: inc, dependencies: [batch_dep, types_dep])
