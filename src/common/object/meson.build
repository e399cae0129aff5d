object_deps = [base_dep, ssl_dep, dependency('jansson')]
object_lib = static_library('hf_object',
  files('credentials.c', 'directory.c', 'http.c', 'issuer.c', 'keys.c', 'listing.c', 'object.c', 's3.c', 'sign.c', 'url.c'),
  include_directories: inc, dependencies: object_deps + [curl_dep])
object_dep = declare_dependency(link_with: object_lib, include_directories: inc, dependencies: object_deps)
