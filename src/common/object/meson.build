# As in trace, libcurl is loaded on demand and not linked.
object_deps = [base_dep, ssl_dep, threads_dep, cc.find_library('dl', required: false)]
object_lib = static_library('hf_object', files('directory.c', 'object.c', 's3.c'), include_directories: inc,
  c_args: curl_dep.found() ? ['-DHF_HAS_CURL'] : [],
  dependencies: object_deps + [curl_dep.partial_dependency(compile_args: true, includes: true)])
object_dep = declare_dependency(link_with: object_lib, include_directories: inc, dependencies: object_deps)
