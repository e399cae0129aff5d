check_dep = declare_dependency(dependencies: check_dep, sources: files('unit/mark_point.c'),
  link_args: '-Wl,--wrap=_mark_point')
# Each suite folder lists its own programs. The top of the source has the harness in jepsen.
foreach dir : ['sim', 'schedules', 'unit', 'property', 'clients', 'lint', 'defects', 'fuzz', 'cluster']
  subdir(dir)
endforeach
