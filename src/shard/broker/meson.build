broker_dep = declare_dependency(include_directories: inc, dependencies: [dispatch_dep, records_dep, transaction_dep])
