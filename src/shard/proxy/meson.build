proxy_lib = static_library('hf_proxy', files('outcome.c', 'proxy.c', 'wire.c'), include_directories: inc, dependencies: [base_dep, command_dep, resp_dep, peer_dep])
proxy_dep = declare_dependency(link_with: proxy_lib, include_directories: inc, dependencies: [base_dep, command_dep, resp_dep, peer_dep])
