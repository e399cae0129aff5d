/* test_cipher.c: key files, and the detection of every change to sealed data. */
#include "base/util.h"
#include "cipher/cipher.h"

#include <check.h>
#include <openssl/crypto.h>

#define KEY   "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define OTHER "ff0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define CHUNK ((size_t)HF_CIPHER_CHUNK_BYTES)
#define FRAME (CHUNK + HF_CIPHER_CHUNK_OVERHEAD)

static struct hf_keys *keys;
static struct hf_buf plain, sealed, opened;
static char why[256];

static struct hf_keys *keys_of(const char *text)
{
    struct hf_keys *out = NULL;

    return hf_keys_parse(hf_slice_str(text), "FILE", &out, why, sizeof why) == 0 ? out : NULL;
}

static void set_up(void)
{
    keys = keys_of(KEY);
}

static void tear_down(void)
{
    hf_keys_free(keys);
    hf_buf_free(&plain);
    hf_buf_free(&sealed);
    hf_buf_free(&opened);
}

static void seal(size_t n)
{
    plain.len = sealed.len = 0;
    while (plain.len < n)
        hf_buf_put_u8(&plain, (uint8_t)(plain.len % 251));
    hf_seal(keys, hf_slice_str("name"), hf_buf_slice(&plain), &sealed);
}

static void expect_with(const struct hf_keys *with, const char *context, int err, const char *text)
{
    opened.len = 0;
    *why = 0;
    ck_assert_int_eq(hf_unseal(with, hf_slice_str(context), hf_buf_slice(&sealed), &opened, why, sizeof why), err);
    ck_assert_msg(strstr(why, text), "%s", why);
    ck_assert(err != 0 ? opened.len == 0 : hf_slice_eq(hf_buf_slice(&opened), hf_buf_slice(&plain)));
}

static void expect(int err, const char *text)
{
    expect_with(keys, "name", err, text);
}

START_TEST(key_files_are_read_as_people_save_them)
{
    static const char *const good[] = {
        KEY "\n",
        "\xef\xbb\xbf# the key\r\n\r\n  " KEY "  # since May\r\n" OTHER "\r\n",
        "000102030405060708090A0B0C0D0E0F101112131415161718191A1B1C1D1E1F",
        "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n",
    };
    static const char *const bad[][2] = {
        {"", "contains no key"},      {"# " KEY, "contains no key"}, {KEY "00", "line 1"},
        {KEY "\n\nhidden", "line 3"}, {KEY " " OTHER, "line 1"},
    };

    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        struct hf_keys *read = keys_of(good[i]);

        ck_assert_msg(read && strcmp(hf_keys_id(read), hf_keys_id(keys)) == 0, "file %zu", i);
        hf_keys_free(read);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(!keys_of(bad[i][0]) && strstr(why, bad[i][1]) && !strstr(why, "0a0b") && !strstr(why, "hidden"),
                      "%s", why);
    ck_assert_int_eq(hf_keys_read(KEY, &keys, why, sizeof why), HF_E_INVALID);
    ck_assert_ptr_null(strstr(why, "0a0b"));
}
END_TEST

START_TEST(data_may_arrive_in_any_pieces)
{
    static const size_t sizes[] = {0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK};
    struct hf_unsealer *u = hf_unsealer_new(keys, hf_slice_str("name"));
    struct hf_sealer *s;
    int err = 0;

    seal(sizes[_i]);
    expect(0, "");
    sealed.len = opened.len = 0;
    s = hf_sealer_new(keys, hf_slice_str("name"), &sealed);
    for (size_t at = 0; at < plain.len; at += 1000)
        hf_sealer_write(s, hf_slice(plain.data + at, plain.len - at < 1000 ? plain.len - at : 1000), &sealed);
    hf_sealer_finish(s, &sealed);
    hf_sealer_free(s);
    ck_assert_uint_eq(sealed.len, HF_SEALED_BYTES(plain.len));
    for (size_t at = 0; err == 0 && at < sealed.len; at++)
        err = hf_unsealer_write(u, hf_slice(sealed.data + at, 1), &opened, why, sizeof why);
    ck_assert(err == 0 && hf_unsealer_finish(u, why, sizeof why) == 0);
    ck_assert(hf_slice_eq(hf_buf_slice(&opened), hf_buf_slice(&plain)));
    hf_unsealer_free(u);
}
END_TEST

START_TEST(every_changed_byte_and_every_cut_is_named)
{
    size_t n;

    seal(10);
    n = sealed.len;
    for (size_t i = 0; i < n; i++) {
        sealed.data[i] ^= 2;
        expect(HF_E_CORRUPT, "has changed");
        sealed.data[i] ^= 2;
    }
    for (sealed.len = 0; sealed.len < n; sealed.len++)
        expect(HF_E_CORRUPT, "is truncated");
    hf_buf_put_u8(&sealed, 0);
    expect(HF_E_CORRUPT, "after its end");
}
END_TEST

START_TEST(chunks_cannot_be_dropped_or_moved)
{
    seal(2 * CHUNK);
    sealed.len -= HF_CIPHER_CHUNK_OVERHEAD;
    expect(HF_E_CORRUPT, "is truncated");
    sealed.len += HF_CIPHER_CHUNK_OVERHEAD;
    memcpy(sealed.data + HF_CIPHER_HEADER_BYTES + FRAME, sealed.data + HF_CIPHER_HEADER_BYTES, FRAME);
    expect(HF_E_CORRUPT, "between offsets 32848 and 65635");
}
END_TEST

START_TEST(a_wrong_key_and_a_wrong_name_are_not_damage)
{
    struct hf_keys *other = keys_of(OTHER), *rotated = keys_of(OTHER "\n" KEY);
    char id[HF_KEY_ID_SIZE];

    seal(100);
    ck_assert(hf_is_sealed(hf_buf_slice(&sealed), id) && !hf_is_sealed(hf_buf_slice(&plain), NULL));
    ck_assert_str_eq(id, hf_keys_id(keys));
    expect_with(NULL, "name", HF_E_PERM, "no key file");
    expect_with(other, "name", HF_E_PERM, "FILE contains the wrong key");
    expect_with(rotated, "name", 0, "");
    expect_with(keys, "other", HF_E_FOREIGN, "another name");
    sealed.data[7] = 2;
    hf_store_u32(sealed.data + 56, hf_crc32c(0, sealed.data, 56));
    expect(HF_E_VERSION, "later release");
    memset(sealed.data, 'x', sealed.len);
    expect(HF_E_INVALID, "not encrypted");
    hf_keys_free(other);
    hf_keys_free(rotated);
}
END_TEST

START_TEST(no_two_streams_share_a_key)
{
    seal(32);
    hf_seal(keys, hf_slice_str("name"), hf_buf_slice(&plain), &opened);
    ck_assert_mem_ne(sealed.data + HF_CIPHER_HEADER_BYTES, opened.data + HF_CIPHER_HEADER_BYTES, 32);
}
END_TEST

/* An independent program produced these bytes from the description of the format. */
START_TEST(version_1_stays_readable)
{
    static const char hex[] =
        "48465345414c00015cb83a91cf5f8ad48a9a3c9c4c3b59ec0707070707070707070707070707070707070707"
        "0707070707070707070707072dc3429f0800f7ff11229621f550d84dd13f999c2623d2d8c6606b864adfd65a";

    ck_assert(OPENSSL_hexstr2buf_ex(hf_buf_reserve(&sealed, sizeof hex), sizeof hex, &sealed.len, hex, 0));
    hf_buf_put(&plain, "holdfast", 8);
    expect(0, "");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cipher");
    TCase *c = tcase_create("cipher");
    SRunner *runner = srunner_create(suite);
    int failed;

    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_test(c, key_files_are_read_as_people_save_them);
    tcase_add_loop_test(c, data_may_arrive_in_any_pieces, 0, 6);
    tcase_add_test(c, every_changed_byte_and_every_cut_is_named);
    tcase_add_test(c, chunks_cannot_be_dropped_or_moved);
    tcase_add_test(c, a_wrong_key_and_a_wrong_name_are_not_damage);
    tcase_add_test(c, no_two_streams_share_a_key);
    tcase_add_test(c, version_1_stays_readable);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
