object_deps = [base_dep, ssl_dep, libcurl_dep]
object_lib = static_library('hf_object', files('directory.c', 'listing.c', 'object.c', 's3.c', 'url.c'),
  include_directories: inc, dependencies: object_deps + [libcurl_header_dep])
object_dep = declare_dependency(link_with: object_lib, include_directories: inc, dependencies: object_deps)
