# unit tests of src/common/base
test_base = executable('test_base', files('test_address.c', 'test_backoff.c', 'test_base.c', 'test_buf.c', 'test_cadence.c', 'test_crashpoint.c', 'test_errors.c', 'test_fs.c', 'test_heap.c', 'test_holders.c', 'test_json.c', 'test_list.c', 'test_log.c', 'test_open.c', 'test_shares.c', 'test_stats.c', 'test_table.c', 'test_text.c', 'test_timer.c', 'test_util.c', 'test_words.c', 'test_worker.c'),
  dependencies: [base_dep, check_dep, xxhash_dep])
test('base', test_base, suite: ['unit', 'real-time', 'threaded'], env: ['CK_FORK=no'], timeout: 120)
