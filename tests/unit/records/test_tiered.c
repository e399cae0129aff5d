/* test_tiered.c: the format of encrypted objects in the tier. */
#include "../archive/memory_store.h"
#include "base/mem.h"
#include "records/tiered.h"

#include <check.h>
#include <stdio.h>

#define KEY          "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define OTHER        "ff0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define PIECE        ((size_t)HF_TIERED_PIECE_BYTES)
#define SEALED_PIECE HF_SEALED_BYTES(PIECE)
#define LENGTH       (11 * PIECE + 100)

static struct memory_store memory;
static struct hf_object_call call;
static struct hf_keys *keys, *other, *both;
static char name[64];
static uint8_t segment[LENGTH], got[LENGTH];

static struct hf_keys *keys_of(const char *text)
{
    struct hf_keys *out = NULL;

    ck_assert_int_eq(hf_keys_parse(hf_slice_str(text), "FILE", &out, call.why, sizeof call.why), 0);
    return out;
}

static void set_up(void)
{
    memory_store_init(&memory);
    keys = keys_of(KEY);
    other = keys_of(OTHER);
    both = keys_of(OTHER "\n" KEY);
    snprintf(name, sizeof name, "owner/1-0-1-1.%s.seg", hf_keys_id(keys));
    for (size_t i = 0; i < LENGTH; i++)
        segment[i] = (uint8_t)(i % 251);
}

static void tear_down(void)
{
    memory.store.close(&memory.store);
    hf_keys_free(keys);
    hf_keys_free(other);
    hf_keys_free(both);
}

/* In blocks that do not end where pieces do. */
static int read_blocks(void *data, uint64_t offset, struct hf_slice *out)
{
    size_t left = *(const size_t *)data - offset;

    *out = hf_slice(segment + offset, left < 50000 ? left : 50000);
    return 0;
}

static struct hf_buf *put(const char *object, size_t length)
{
    struct hf_object_source source = {length, read_blocks, &length};

    ck_assert_int_eq(hf_tiered_put(&memory.store, both, object, &source, &call), 0);
    return memory_store_find(&memory, object, false);
}

static int get(const struct hf_keys *with, size_t position, size_t n)
{
    memset(got, 0, sizeof got);
    return hf_tiered_get(&memory.store, with, name, position, got + position, n, &call);
}

static bool has_got(size_t position, size_t n)
{
    return memcmp(got + position, segment + position, n) == 0;
}

START_TEST(a_range_is_read_with_one_request)
{
    static const size_t lengths[] = {1, HF_CIPHER_CHUNK_BYTES, PIECE - 1, PIECE, PIECE + 1, 2 * PIECE, LENGTH};
    size_t length = lengths[_i];

    ck_assert_uint_eq(put(name, length)->len, hf_tiered_bytes(name, length));
    for (int first = -1; first < _i; first++) {
        for (int last = first + 1; last <= _i; last++) {
            size_t position = first < 0 ? 0 : lengths[first], n = lengths[last] - position;
            unsigned n_reads = memory.n_reads;

            ck_assert(get(keys, position, n) == 0 && has_got(position, n));
            ck_assert_uint_eq(memory.n_reads, n_reads + 1);
        }
    }
    ck_assert_int_eq(get(keys, length - 1, 1), 0);
    ck_assert_int_eq(hf_tiered_get(&memory.store, keys, name, length, got, 1, &call), HF_E_CORRUPT);
}
END_TEST

/* Releases must agree on these. */
START_TEST(the_name_determines_the_format)
{
    char id[HF_KEY_ID_SIZE];

    ck_assert(hf_tiered_key_id("owner/1-0-1-1.0123456789abcdef.seg", id));
    ck_assert_str_eq(id, "0123456789abcdef");
    ck_assert(!hf_tiered_key_id("owner/1-0-1-0123456789012345.seg", id) && !hf_tiered_key_id("owner/1", id));
    ck_assert_uint_eq(hf_tiered_bytes(name, 65537), 65656 + 81);
    ck_assert_mem_eq(put("owner/1-0-1-1.seg", LENGTH)->data, segment, LENGTH);
    ck_assert_uint_eq(hf_tiered_bytes("owner/1-0-1-1.seg", LENGTH), LENGTH);
}
END_TEST

START_TEST(a_piece_is_sealed_with_its_position_and_the_name)
{
    const struct hf_buf *object = put(name, LENGTH);
    struct hf_buf context = {0}, plain = {0};

    hf_buf_put_u64(&context, PIECE);
    hf_buf_put(&context, name, strlen(name));
    ck_assert_int_eq(hf_unseal(keys, hf_buf_slice(&context), hf_slice(object->data + SEALED_PIECE, SEALED_PIECE),
                               &plain, call.why, sizeof call.why),
                     0);
    ck_assert(hf_slice_eq(hf_buf_slice(&plain), hf_slice(segment + PIECE, PIECE)));
    hf_buf_free(&context);
    hf_buf_free(&plain);
}
END_TEST

START_TEST(a_repeated_upload_has_another_key_stream)
{
    uint8_t *first = hf_memdup(put(name, PIECE)->data, SEALED_PIECE);

    ck_assert_mem_ne(put(name, PIECE)->data + 100, first + 100, 32);
    ck_assert(get(keys, 0, PIECE) == 0 && has_got(0, PIECE));
    hf_free(first);
}
END_TEST

START_TEST(a_missing_key_is_not_damage)
{
    struct hf_slice bytes = hf_slice(segment, 10);
    struct hf_object_source source = hf_object_source_of(&bytes);

    ck_assert_int_eq(hf_tiered_put(&memory.store, _i == 0 ? NULL : other, name, &source, &call), HF_E_LOCKED);
    ck_assert_uint_eq(memory.n, 0);
    (void)put(name, LENGTH);
    ck_assert_int_eq(get(_i == 0 ? NULL : other, 0, 1), HF_E_LOCKED);
    ck_assert_ptr_nonnull(strstr(call.why, "is encrypted with the key"));
}
END_TEST

START_TEST(damage_affects_only_its_piece)
{
    struct hf_buf *object = put(name, LENGTH);
    uint8_t *second = object->data + SEALED_PIECE;

    if (_i == 0)
        second[1000] ^= 1;
    else if (_i == 1)
        second[8] ^= 1; /* the ID of the key */
    else if (_i == 2)
        memcpy(second, object->data, SEALED_PIECE);
    else
        memcpy(second, segment + PIECE, PIECE);
    ck_assert_int_eq(get(keys, 0, LENGTH), HF_E_CORRUPT);
    ck_assert(has_got(0, PIECE) && !has_got(PIECE, 16) && has_got(2 * PIECE, PIECE + 100));
    ck_assert_int_eq(get(keys, 2 * PIECE, PIECE), 0);
    object->len = 3 * SEALED_PIECE;
    ck_assert_int_eq(get(keys, 2 * PIECE, PIECE + 1), HF_E_CORRUPT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tiered");
    TCase *c = tcase_create("tiered");
    SRunner *runner = srunner_create(suite);
    int failed;

    tcase_add_checked_fixture(c, set_up, tear_down);
    tcase_add_loop_test(c, a_range_is_read_with_one_request, 0, 7);
    tcase_add_test(c, the_name_determines_the_format);
    tcase_add_test(c, a_piece_is_sealed_with_its_position_and_the_name);
    tcase_add_test(c, a_repeated_upload_has_another_key_stream);
    tcase_add_loop_test(c, a_missing_key_is_not_damage, 0, 2);
    tcase_add_loop_test(c, damage_affects_only_its_piece, 0, 4);
    suite_add_tcase(suite, c);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
