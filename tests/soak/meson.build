shared_module('heap_shim', files('heap_shim.c'), dependencies: [threads_dep],
  override_options: ['b_sanitize=none', 'b_lundef=false'])
