check_dep = declare_dependency(dependencies: check_dep, sources: files('unit/check_wrappers.c'),
  link_args: ['-Wl,--wrap=_mark_point', '-Wl,--wrap=_tcase_add_test', '-Wl,--wrap=srunner_ntests_failed'])
# Each suite folder lists its own programs. The top of the source has the harness in jepsen.
foreach dir : ['sim', 'schedules', 'unit', 'property', 'clients', 'lint', 'defects', 'fuzz', 'cluster', 'soak']
  subdir(dir)
endforeach
