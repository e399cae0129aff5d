#Lua goes into the programs as it was compiled here : what a script does may not depend on the machine's own library.
lua_dep = dependency('lua5.1', static: true)
lua_json_dep = cc.find_library('lua5.1-cjson', static: true)
lua_bit_dep = cc.find_library('lua5.1-bitop', static: true)
lua_wraps = []
foreach name : ['strcoll', 'strtod', 'exp', 'log', 'log10', 'pow', 'sin', 'cos', 'tan', 'asin', 'acos', 'atan', 'atan2', 'sinh',
                'cosh', 'tanh', # libc.c
                'luaS_newlstr', 'luaH_next', 'luaH_set', 'luaH_setnum', 'luaC_step', # core.c
                'luaH_get', 'luaH_getnum', 'luaH_getstr', 'luaH_getn', # chains.c
                'luaV_execute', 'luaD_callhook', 'luaE_newthread', # interpreter.c
                'luaK_posfix', 'lua_tointeger', # numbers.c
                'strbuf_new', 'strbuf_init', 'strbuf_free', 'strbuf_resize', 'lua_next', 'lua_createtable'] # json.c
  lua_wraps += '-Wl,--wrap=' + name
endforeach
# Optimised in every build, like the library whose loop it replaces: a script may take 500 million steps. Lua's memory
# is one block, in which a sanitizer finds nothing.
interpreter_lib = static_library('hf_interpreter', files('interpreter.c'),
  c_args: ['-ffp-contract=off', '-O2', '-fno-sanitize=all'], include_directories: inc,
  dependencies: lua_dep.partial_dependency(compile_args: true))
script_lib = static_library('hf_script', files('api.c', 'call.c', 'chains.c', 'commands.c', 'core.c', 'costs.c', 'exact.c', 'format.c', 'functions.c',
    'json.c', 'libc.c', 'machine.c', 'memory.c', 'msgpack.c', 'numbers.c', 'pack.c', 'pattern.c', 'probe.c', 'program.c', 'program_api.c', 'program_value.c',
    'readers.c', 'returned.c', 'rights.c',
    'sandbox.c', 'search.c', 'spellings.c', 'value.c'),
  objects: interpreter_lib.extract_all_objects(recursive: false), c_args: '-ffp-contract=off', include_directories: inc,
  dependencies: [common_dep, types_dep, acl_dep, pipeline_dep, rdb_dep, lua_dep, dependency('libcrypto', version: '>=3.0')])
script_dep = declare_dependency(link_with: script_lib, link_args: lua_wraps, include_directories: inc,
  dependencies: [common_dep, types_dep, pipeline_dep, lua_json_dep, lua_bit_dep, lua_dep, dependency('libcrypto', version: '>=3.0')])
