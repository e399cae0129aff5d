project('holdfast', 'c',
  version: '0.7.0',
  license: 'MIT',
  meson_version: '>=1.0.0',
  # Meson 1.0 knows C23 only as c2x.
  default_options: ['c_std=c2x', 'warning_level=2', 'buildtype=debugoptimized', 'b_ndebug=false',
    'b_staticpic=false']) # ours go into programs only, where functions can be inlined

cc = meson.get_compiler('c')
if cc.version().version_compare(cc.get_id() == 'clang' ? '<22' : '<16')
  error('Holdfast needs GCC 16 or Clang 22, but the compiler is', cc.get_id(), cc.version() + '. CC selects another.')
endif
add_project_arguments(cc.get_supported_arguments(
  '-Wconversion', '-Wno-sign-conversion', '-Wshadow', '-Wstrict-prototypes', '-Wmissing-prototypes',
  '-Wswitch-enum', '-Wundef', '-Wvla', '-Wformat=2', '-Wcast-align', '-Wimplicit-fallthrough',
  '-fno-strict-aliasing', '-fsigned-char'), language: 'c')
if cc.get_id() == 'clang' # the rows of tables omit their last fields, and have strings of several lines
  add_project_arguments('-Wno-missing-field-initializers', '-Wno-string-concatenation', language: 'c')
endif
if get_option('optimization') != '3'
  add_project_arguments('-fno-omit-frame-pointer', language: 'c') # for profilers; it takes 3 % of the instructions
elif get_option('buildtype') == 'release'
  add_project_arguments('-O2', language: 'c') # the level of Debian's packages, so that all release builds are alike
endif
# Such a tree holds defects on purpose (tests/defects); no other tree has the file, and nothing of it is installed.
seeded_defects = get_option('seeded_defects')
if seeded_defects != import('fs').exists('src/common/base/defect.c')
  error('seeded_defects is for trees made by tests/defects/weave.py, and only for those')
endif
if seeded_defects
  meson.add_install_script('sh', '-c', 'echo "a build with seeded defects is not installed" >&2; exit 1')
endif
add_project_arguments('-D_GNU_SOURCE', '-DHF_VERSION="' + meson.project_version() +
  (seeded_defects ? '+seeded-defects' : '') + '"', language: 'c')

if get_option('b_coverage') and cc.has_argument('-fprofile-update=atomic')
  add_project_arguments('-fprofile-update=atomic', language: 'c') # the counters of a server with threads
endif

raft_dep = dependency('raft', version: '>=0.22.1', static: get_option('static_raft'))
libuv_dep = dependency('libuv', version: '>=1.44')
sqlite_dep = dependency('sqlite3', version: '>=3.40')
zstd_dep = dependency('libzstd', version: '>=1.4.0')
curl_dep = dependency('libcurl', version: '>=7.84') # curl_easy_init initializes the library, from 7.84 on any thread
isal_dep = dependency('libisal', version: '>=2.30')
threads_dep = dependency('threads')
check_dep = dependency('check', required: get_option('tests'))

# Each layer is an include path, and each of its folders a static library. docs/ARCHITECTURE.md has the picture.
layers = {
  'common': ['base', 'audit', 'entry', 'value', 'resp', 'uv', 'tls', 'trace', 'batch', 'object', 'cipher',
    'archive', 'pipeline', 'defaults', 'map'],
  'raft': ['journal', 'peer', 'datadir', 'consensus', 'members'],
  'storage': ['disk', 'store', 'records', 'dialect', 'inspect', 'engine'],
  'machine': ['rdb', 'command', 'acl', 'types', 'stream', 'dump', 'topic', 'common', 'coord', 'group', 'transaction', 'script',
    'sql', 'timer', 'placement', 'tenant', 'export', 'apply'],
  'shard': ['snapshot', 'integrity', 'propose', 'proxy', 'dispatch', 'mesh', 'distributor', 'route', 'operate', 'broker', 'compactor',
    'tier', 'archiver', 'evictor', 'quota', 'tables', 'split', 'reaper', 'scheduler', 'replica'],
  'front': ['local', 'client', 'load', 'notify', 'redis', 'kafka', 'http', 'ui', 'hrana'],
  'server': ['config', 'supervisor', 'server'],
  'extension': ['reach', 'extension'],
  'tool': ['tool', 'replay', 'shell', 'data', 'follow', 'import', 'database', 'tenants', 'timers', 'topics', 'bench',
    'rebalance', 'dev', 'setup', 'docgen'],
}
inc = include_directories('include', 'src/common', 'src/raft', 'src/storage', 'src/machine', 'src/shard', 'src/front',
  'src/server', 'src/extension', 'src/tool')
foreach layer, folders : layers
  foreach folder : folders
    subdir('src' / layer / folder)
  endforeach
endforeach
# The programs are built at the top of the build folder.
holdfastd_exe = executable('holdfastd', server_files, supervisor_files, include_directories: inc, install: true,
  dependencies: [audit_dep, trace_dep, replica_dep, config_dep, net_dep, kafka_dep, admin_dep, ui_dep, tls_dep, uv_dep,
    hrana_dep, local_dep, threads_dep])
holdfast_exe = executable('holdfast', tool_main, install: true, link_with: tool_libs, dependencies: tool_deps)
# `holdfast exec` expects the script beside the library, so building the library also copies it.
node_script = import('fs').copyfile(extension_node_script, 'holdfast-sqlite.cjs', install: true,
  install_dir: get_option('libdir'))
# SQLite keeps pointers into the extension, so it is never unloaded.
extension_so = shared_library('holdfast-sqlite', extension_preload, link_whole: extension_lib, install: true,
  link_args: ['-Wl,-z,nodelete', '-Wl,-Bsymbolic', '-Wl,--gc-sections', '-Wl,--version-script=' + extension_exports],
  link_depends: [extension_exports, node_script], kwargs: extension_options)
static_library('holdfast-sqlite', extension_object, install: true)
install_headers('include/holdfast/errors.h', 'include/holdfast/sqlite.h', subdir: 'holdfast')
# The fault harness is a tool of its own, which is installed as well. The tests need what it is made of.
if get_option('jepsen') or get_option('tests')
  subdir('tests/jepsen')
endif
subdir('deploy')
if get_option('tests')
  subdir('tests')
endif
