group_dep = declare_dependency(include_directories: inc, dependencies: [topic_dep])
