# fuzz: decoders of bytes from outside. A target is one file fuzz_<name>.c with LLVMFuzzerTestOneInput, a line below and
# a directory corpus/<name>. Every build runs the corpus through it (suite 'fuzz'); the fuzzers themselves, fuzz_<name>,
# come from a build of their own:
#
#   CC=clang meson setup build-fuzz -Dfuzz=true -Db_sanitize=address,undefined -Db_lundef=false \
#       -Dc_args=-fsanitize=fuzzer-no-link
#   ninja -C build-fuzz tests/fuzz/fuzz_resp
#   build-fuzz/tests/fuzz/fuzz_resp -max_total_time=60 NEW_CORPUS tests/fuzz/corpus/resp
#
# An input that crashed becomes a file of the corpus, and a unit test that tells what it showed.
check_names_dep = check_dep.partial_dependency(compile_args: true, includes: true)
fuzz_harness = files('check.c', '../unit/command/harness.c', '../unit/command/harness_listen.c', '../unit/command/harness_multi.c')
fuzz_harness_inc = include_directories('../unit/command')
fuzz_targets = {
  'acl': {'deps': [acl_dep, local_dep]},
  'aof': {'deps': [resp_dep], 'sources': files('../../src/programs/import/aof_format.c')},
  'archive': {'deps': [archive_dep], 'inc': [include_directories('..')], 'sources': memory_store},
  'backup': {'deps': [cipher_dep, zstd_dep, jansson_dep, hiredis_tool_dep],
    'sources': files('../../src/programs/data/backup_file.c', '../../src/programs/tool/progress.c', '../../src/programs/tool/new_file.c',
      '../../src/programs/tool/errors.c')},
  'batch': {'deps': [batch_dep]},
  'btree': {'deps': [engine_dep]},
  'catalog': {'deps': [store_dep]},
  'codec': {'deps': [consensus_dep, entry_dep, raft_dep]},
  'column': {'deps': [engine_dep]},
  'command': {'deps': [entry_dep, resp_dep, local_dep, check_names_dep], 'inc': [fuzz_harness_inc],
    'sources': [fuzz_harness, files('../unit/command/fake_hold.c', '../unit/command/fake_pages.c', '../unit/command/fake_size.c', '../unit/command/fake_store.c', '../unit/command/fake_subscribers.c', '../../src/storage/store/users.c')]},
  'compare': {'deps': [integrity_dep, sim_world_dep]},
  'config': {'deps': [config_dep, datadir_dep, sim_world_dep]},
  'dialect': {'deps': [dialect_dep]},
  'csv': {'deps': [pipeline_dep], 'sources': files('../../src/programs/shell/csv.c', '../../src/programs/shell/csv_layout.c',
    '../../src/programs/shell/csv_values.c')},
  'entry': {'deps': [entry_dep]},
  'frame': {'deps': [peer_dep]},
  'heal': {'deps': [integrity_dep, local_dep]},
  'history': {'deps': [jepsen_check_dep]},
  'hrana': {'deps': [hrana_dep, jansson_dep]},
  'journal': {'deps': [journal_dep, sim_world_dep]},
  'kafka': {'deps': [kafka_dep]},
  'peer': {'deps': [peer_dep, sim_world_dep]},
  'listing': {'deps': [object_dep]},
  'pattern': {'deps': [group_dep]},
  'pipeline': {'deps': [pipeline_dep]},
  'proxy': {'deps': [proxy_dep, resp_dep, apply_dep, consensus_dep], 'inc': [propose_doubles_inc],
    'sources': propose_doubles},
  'psync': {'deps': [], 'sources': files('../../src/programs/follow/psync.c')},
  'rdb': {'deps': [rdb_dep]},
  'redo': {'deps': [store_dep]},
  'render': {'deps': [local_dep, config_dep, datadir_dep, rdb_dep, batch_dep], 'sources': render_files},
  'reply': {'deps': [resp_dep]},
  'resp': {'deps': [resp_dep]},
  'runs': {'deps': [store_dep]},
  'scram': {'deps': [kafka_dep]},
  'script': {'deps': [script_dep, resp_dep]},
  'snapshot': {'deps': [snapshot_dep, sim_world_dep], 'sources': files('../unit/snapshot/no_blocks.c')},
  'state': {'deps': [entry_dep, resp_dep, inspect_dep, local_dep, check_names_dep], 'inc': [fuzz_harness_inc],
    'sources': fuzz_harness},
  'ui': {'deps': [ui_dep, jansson_dep]},
  'vacuum': {'deps': [engine_dep]},
}

foreach name, target : fuzz_targets
  sources = [files('fuzz_' + name + '.c'), target.get('sources', [])]
  all_inc = [inc, target.get('inc', [])]
  runner = executable('fuzz_' + name + '_corpus', sources, files('standalone.c'), include_directories: all_inc,
    dependencies: [base_dep] + target['deps'])
  test('fuzz_' + name, runner, args: [meson.current_source_dir() / 'corpus' / name], suite: 'fuzz', timeout: 120)
  if get_option('fuzz')
    executable('fuzz_' + name, sources, include_directories: all_inc, dependencies: [base_dep] + target['deps'],
      c_args: ['-fsanitize=fuzzer'], link_args: ['-fsanitize=fuzzer'])
  endif
endforeach
