proxy_lib = static_library('hf_proxy', files('proxy.c'), include_directories: inc, dependencies: [base_dep, resp_dep, peer_dep])
proxy_dep = declare_dependency(link_with: proxy_lib, include_directories: inc, dependencies: [base_dep, resp_dep, peer_dep])
