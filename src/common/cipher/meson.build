cipher_deps = [base_dep, ssl_dep]
cipher_lib = static_library('hf_cipher', files('cipher.c', 'keys.c'), include_directories: inc, dependencies: cipher_deps)
cipher_dep = declare_dependency(link_with: cipher_lib, include_directories: inc, dependencies: cipher_deps)
