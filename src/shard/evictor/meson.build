evictor_deps = [apply_dep, dispatch_dep, propose_dep]
evictor_lib = static_library('hf_evictor', files('evictor.c', 'gate.c', 'share.c', 'tenants.c', 'victims.c'),
  include_directories: inc, dependencies: evictor_deps)
evictor_dep = declare_dependency(link_with: evictor_lib, include_directories: inc, dependencies: evictor_deps)
