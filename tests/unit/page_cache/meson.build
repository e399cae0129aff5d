# unit tests of the cache and the read-ahead in src/extension/extension
test('page_cache', executable('test_page_cache', files('test_page_cache.c'), link_with: extension_lib,
  dependencies: [base_dep, check_dep]), suite: 'unit', env: ['CK_FORK=no'], timeout: 120)
