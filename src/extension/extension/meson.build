# The SQLite extension. It runs in other programs, so it is linked with the C library only.
sources = files(
  'answer.c',
  'bytes.c',
  'cache.c',
  'catalog.c',
  'channel.c',
  'client.c',
  'cluster.c',
  'commands.c',
  'commit.c',
  'decode.c',
  'dial.c',
  'draft.c',
  'drivers.c',
  'entry.c',
  'file.c',
  'foresight.c',
  'indexes.c',
  'interrupt.c',
  'journal.c',
  'link.c',
  'links.c',
  'locks.c',
  'login.c',
  'pool.c',
  'pragmas.c',
  'prefetch.c',
  'probe.c',
  'report.c',
  'request.c',
  'returning.c',
  'router.c',
  'secure.c',
  'session.c',
  'settings.c',
  'snapshot.c',
  'spill.c',
  'uri.c',
  'wire.c',
)
sources += reach_files + base_plain_files + engine_plain_files
extension_options = {
  'include_directories': inc,
  'implicit_include_directories': false,
  'gnu_symbol_visibility': 'hidden',
  'dependencies': [sqlite_dep.partial_dependency(compile_args: true, includes: true), threads_dep, dependency('dl')],
}
extension_lib = static_library('hf_extension', sources, pic: true, override_options: ['b_lto=false'],
  c_args: ['-fno-lto', '-ffunction-sections', '-fdata-sections'], kwargs: extension_options)
extension_preload = files('preload.c')
extension_node_script = files('node.cjs')
extension_exports = meson.current_source_dir() / 'exports.map'

# The static library has one object, whose only global symbol is the entry point.
extension_joined = custom_target(input: extension_lib, output: 'joined.o',
  command: [cc.cmd_array(), '-r', '-nostdlib', '-o', '@OUTPUT@', '-Wl,--whole-archive', '@INPUT@'])
objcopy = run_command(cc.cmd_array(), '-print-prog-name=objcopy', check: true).stdout().strip()
extension_object = custom_target(input: extension_joined, output: 'holdfast-sqlite.o',
  command: [objcopy, '--localize-hidden', '@INPUT@', '@OUTPUT@'])
