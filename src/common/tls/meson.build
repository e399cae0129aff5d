ssl_dep = dependency('openssl', version: '>=3.0')
tls_lib = static_library('hf_tls', files('bio.c', 'certificate.c', 'chain.c', 'context.c', 'handshake.c', 'names.c', 'pem.c', 'probe.c', 'stream.c'), include_directories: inc, dependencies: [base_dep, ssl_dep])
tls_dep = declare_dependency(link_with: tls_lib, include_directories: inc, dependencies: [base_dep, ssl_dep])
