trace_deps = [base_dep, entry_dep, threads_dep]
trace_lib = static_library('hf_trace', files('post.c', 'trace.c'), include_directories: inc,
  dependencies: trace_deps + [dependency('jansson'), curl_dep])
trace_dep = declare_dependency(link_with: trace_lib, include_directories: inc, dependencies: trace_deps)
