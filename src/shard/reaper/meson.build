reaper_deps = [apply_dep, dispatch_dep, mesh_dep, propose_dep, tenant_dep]
reaper_lib = static_library('hf_reaper', files('reaper.c'), include_directories: inc, dependencies: reaper_deps)
reaper_dep = declare_dependency(link_with: reaper_lib, include_directories: inc, dependencies: reaper_deps)
