# unit tests of src/common/cipher
test('cipher', executable('test_cipher', files('test_cipher.c'), dependencies: [cipher_dep, check_dep]), suite: 'unit',
  env: ['CK_FORK=no'], timeout: 120)
