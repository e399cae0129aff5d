pipeline_lib = static_library('hf_pipeline', files('call.c', 'ddl.c', 'pipeline.c', 'summary.c'),
  include_directories: inc, dependencies: base_dep)
pipeline_dep = declare_dependency(link_with: pipeline_lib, include_directories: inc, dependencies: base_dep)
