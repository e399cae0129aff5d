tier_deps = [broker_dep, object_dep]
tier_lib = static_library('hf_tier', files('cache.c', 'keys.c', 'read.c', 'sweep.c', 'tier.c', 'upload.c'),
  include_directories: inc, dependencies: tier_deps)
tier_dep = declare_dependency(link_with: tier_lib, include_directories: inc, dependencies: tier_deps)
