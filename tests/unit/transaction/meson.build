# unit tests of src/machine/transaction; its rules are tested in tests/schedules/test_transactions.c
test('transaction', executable('test_transaction', files('test_transaction.c'), dependencies: [local_dep, check_dep]),
  suite: 'unit', env: ['CK_FORK=no'])
