kafka_dep = declare_dependency(include_directories: inc, dependencies: [broker_dep, client_dep, local_dep])
