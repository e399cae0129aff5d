transaction_dep = declare_dependency(include_directories: inc, dependencies: [group_dep])
