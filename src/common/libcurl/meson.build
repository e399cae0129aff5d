# libcurl is not linked: only its header is needed.
curl_dep = dependency('libcurl', required: get_option('traces'))
libcurl_header_dep = declare_dependency(compile_args: curl_dep.found() ? ['-DHF_HAS_CURL'] : [],
  dependencies: curl_dep.partial_dependency(compile_args: true, includes: true))
libcurl_lib = static_library('hf_libcurl', files('libcurl.c'), include_directories: inc, dependencies: libcurl_header_dep)
libcurl_dep = declare_dependency(link_with: libcurl_lib, dependencies: [threads_dep, cc.find_library('dl', required: false)])
