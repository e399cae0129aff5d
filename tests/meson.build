check_library_dep = check_dep
check_wrappers_lib = static_library('check_wrappers', files('unit/check_wrappers.c'), dependencies: check_library_dep)
# Test cases run once, so optimizing them takes longer than it saves. Models and checkers are in libraries of their own.
check_dep = declare_dependency(dependencies: check_library_dep, link_whole: check_wrappers_lib, compile_args: '-O0',
  link_args: ['-Wl,--wrap=_mark_point', '-Wl,--wrap=_tcase_add_test', '-Wl,--wrap=srunner_ntests_failed'])
# Each suite folder lists its own programs. The top of the source has the harness in jepsen.
foreach dir : ['sim', 'schedules', 'unit', 'jepsen/unit', 'property', 'clients', 'lint', 'defects', 'fuzz', 'cluster', 'soak']
  subdir(dir)
endforeach
