# libcurl is loaded when a node sends traces, and not linked: only its header is needed here.
curl_dep = dependency('libcurl', required: get_option('traces'))
trace_args = curl_dep.found() ? ['-DHF_HAS_CURL'] : []
trace_lib = static_library('hf_trace', files('post.c', 'trace.c'), include_directories: inc, c_args: trace_args,
  dependencies: [base_dep, entry_dep, dependency('jansson'), curl_dep.partial_dependency(compile_args: true, includes: true), cc.find_library('dl', required: false)])
trace_dep = declare_dependency(link_with: trace_lib, include_directories: inc,
  dependencies: [base_dep, entry_dep, cc.find_library('dl', required: false)])
