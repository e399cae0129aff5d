# fuzz: decoders of bytes from outside. A target is one file fuzz_<name>.c with LLVMFuzzerTestOneInput, a line below and
# a directory corpus/<name>. Every build can run the corpus through it (`tests/run corpus`). The fuzzers themselves,
# fuzz_<name>, come from a build of their own (`tests/run fuzz`):
#
#   build-fuzzers/tests/fuzz/fuzz_resp -max_total_time=60 NEW_CORPUS tests/fuzz/corpus/resp
#
# An input that crashed becomes a file of the corpus, and a unit test that tells what it showed.
fuzz_harness_dep = declare_dependency(dependencies: command_harness_dep,
  link_whole: static_library('fuzz_check', files('check.c'), dependencies: [base_dep, check_library_dep]))
check_names_dep = check_library_dep.partial_dependency(compile_args: true, includes: true)
standalone_lib = static_library('fuzz_standalone', files('standalone.c'), dependencies: base_dep)
fuzz_targets = {
  'acl': {'deps': [acl_dep, local_dep]},
  'answer': {'deps': [reach_dep],
    'objects': extension_lib.extract_objects('answer.c', 'bytes.c', 'client.c', 'cluster.c', 'decode.c', 'settings.c')},
  'aof': {'deps': [resp_dep], 'objects': import_lib.extract_objects('aof_format.c')},
  'archive': {'deps': [memory_store_dep, archive_dep], 'inc': [sim_inc]},
  'backup': {'deps': [cipher_dep, zstd_dep, jansson_dep, hiredis_tool_dep],
    'objects': [data_lib.extract_objects('backup_file.c'), tool_lib.extract_objects('errors.c', 'new_file.c', 'progress.c')]},
  'batch': {'deps': [batch_dep]},
  'btree': {'deps': [engine_dep]},
  'call': {'deps': [engine_dep, script_dep]},
  'catalog': {'deps': [store_dep]},
  'codec': {'deps': [consensus_dep, entry_dep, raft_dep]},
  'column': {'deps': [engine_dep]},
  'command': {'deps': [declare_dependency(link_whole: store_model_lib), fuzz_harness_dep, check_names_dep]},
  'compare': {'deps': [integrity_dep, sim_world_dep]},
  'config': {'deps': [config_dep, datadir_dep, sim_world_dep]},
  'dialect': {'deps': [dialect_dep]},
  'csv': {'deps': [pipeline_dep], 'objects': shell_lib.extract_objects('csv.c', 'csv_layout.c', 'csv_values.c')},
  'entry': {'deps': [entry_dep]},
  'frame': {'deps': [peer_dep]},
  'heal': {'deps': [integrity_dep, local_dep]},
  'history': {'deps': [jepsen_check_dep]},
  'hrana': {'deps': [hrana_dep, jansson_dep]},
  'indexes': {'deps': [engine_dep], 'objects': extension_lib.extract_objects('bytes.c', 'catalog.c')},
  'journal': {'deps': [journal_dep, sim_world_dep]},
  'kafka': {'deps': [kafka_dep]},
  'peer': {'deps': [peer_dep, sim_world_dep]},
  'link': {'deps': [], 'objects': extension_lib.extract_objects('bytes.c', 'link.c', 'uri.c')},
  'listing': {'deps': [object_dep]},
  'patch': {'deps': [engine_dep]},
  'pattern': {'deps': [group_dep]},
  'pipeline': {'deps': [pipeline_dep]},
  'proxy': {'deps': [propose_doubles_dep, proxy_dep, resp_dep, apply_dep, consensus_dep]},
  'psync': {'deps': [], 'objects': follow_lib.extract_objects('psync.c')},
  'rdb': {'deps': [rdb_dep]},
  'redo': {'deps': [store_dep]},
  'render': {'deps': [local_dep, config_dep, datadir_dep, rdb_dep, batch_dep], 'objects': render_objects},
  'reply': {'deps': [resp_dep]},
  'resp': {'deps': [resp_dep]},
  'runs': {'deps': [store_dep]},
  'scram': {'deps': [kafka_dep]},
  'script': {'deps': [script_dep, resp_dep]},
  'snapshot': {'deps': [snapshot_dep, sim_world_dep], 'sources': files('../unit/snapshot/no_blocks.c')},
  'state': {'deps': [fuzz_harness_dep, inspect_dep, check_names_dep]},
  'ui': {'deps': [ui_dep, jansson_dep]},
  'vacuum': {'deps': [engine_dep]},
}

foreach name, target : fuzz_targets
  sources = [files('fuzz_' + name + '.c'), target.get('sources', [])]
  parts = {'include_directories': [inc, target.get('inc', [])], 'objects': target.get('objects', []),
    'dependencies': [base_dep] + target['deps']}
  runner = executable('fuzz_' + name + '_corpus', sources, link_whole: standalone_lib, kwargs: parts)
  test('fuzz_' + name, runner, args: [meson.current_source_dir() / 'corpus' / name], suite: 'fuzz', timeout: 120)
  if get_option('fuzz')
    executable('fuzz_' + name, sources, c_args: ['-fsanitize=fuzzer'], link_args: ['-fsanitize=fuzzer'], kwargs: parts)
  endif
endforeach
