/* test_size.c: the size of keys and values equals a recount, whatever has changed it and wherever a crash or the
 * measurement of an older database has interrupted. */
#include "fixture.h"

#include "base/util.h"
#include "store/internal.h"
#include "store/long.h"
#include "store/size.h"

#include <check.h>
#include <stdio.h>

#define DATABASES 3u
#define KEYS      40u
#define ENTRIES   300u

static struct hf_slice key_of(uint64_t i)
{
    static char text[16];

    snprintf(text, sizeof text, "key %u", (unsigned)i);
    return hf_slice_str(text);
}

static void set_level(struct hf_store *s, const char *level)
{
    hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str(level));
}

static void change_key(struct hf_store *s, struct hf_prng *p)
{
    static const uint8_t bytes[1500] = {1};
    uint64_t what = hf_prng_below(p, 10), version = (hf_store_meta(s)->applied_index + 1) << 16;
    int64_t expires_at_ms = hf_prng_below(p, 4) == 0 ? hf_store_log_time_ms(s) + 20 : 0;
    struct hf_slice key = key_of(hf_prng_below(p, KEYS)), value = hf_slice(bytes, hf_prng_below(p, sizeof bytes));
    struct hf_item item = {
        .name = hf_slice(bytes, hf_prng_below(p, 8)), .value = value, .expires_at_ms = expires_at_ms};
    struct hf_row row = {0};
    enum hf_type type = hf_store_peek(s, key, &row) ? row.type : HF_TYPE_NONE;

    if (what == 0)
        (void)hf_store_del(s, key);
    else if (what == 1 && type != HF_TYPE_HASH)
        hf_store_write_string(s, key, version, HF_LONG_BYTES_MIN, hf_slice(bytes, 9));
    else if (what < 5 || type == HF_TYPE_STRING)
        hf_store_put(s, key, &(struct hf_row){HF_TYPE_STRING, version, expires_at_ms, 0, value});
    else
        hf_store_item_put(s, key, HF_TYPE_HASH, version, &item);
}

static void change(struct hf_store *s, struct hf_prng *p)
{
    uint64_t what = hf_prng_below(p, 600);

    hf_store_select(s, (unsigned)hf_prng_below(p, DATABASES));
    if (what == 0)
        hf_store_clear(s);
    else if (what < 3)
        ck_assert(hf_store_clear_selected(s, 0));
    else if (what < 8)
        hf_store_swap_databases(s, 0, 1 + what % (DATABASES - 1));
    else
        change_key(s, p);
}

/* The first quarter is at level 4, where a restart loses the size. */
static void apply(void *world, struct hf_store *s, uint64_t seed)
{
    uint64_t index = hf_store_meta(s)->applied_index + 1;
    struct hf_prng p;

    (void)world;
    hf_prng_seed(&p, seed * ENTRIES + index);
    begin(s, (int64_t)index);
    set_level(s, index < ENTRIES / 4 ? "4" : "5");
    hf_store_expire_each(s, 1000);
    hf_store_save(s);
    for (unsigned i = 0; i < 6; i++)
        change(s, &p);
    if (hf_prng_below(&p, 4) == 0)
        hf_store_undo(s);
    else
        hf_store_keep(s);
    hf_store_select(s, 0);
    end(s);
}

static void compare(const void *world, struct hf_store *s)
{
    struct hf_size size = hf_store_size(s);
    uint64_t bytes = 0;

    (void)world;
    for (unsigned i = 0; i < DATABASES * KEYS; i++) {
        hf_store_select(s, i / KEYS);
        bytes += hf_store_key_size(s, key_of(i % KEYS));
    }
    hf_store_select(s, 0);
    if (size.is_partial)
        ck_assert_uint_le(size.bytes, bytes);
    else
        ck_assert_uint_eq(size.bytes, bytes);
}

static void measure_all(struct hf_store *s)
{
    while (hf_store_size(s).is_partial)
        hf_store_size_some(s, 10);
}

START_TEST(test_size_equals_a_recount)
{
    struct history h = {.world_bytes = 1, .entries = ENTRIES, .apply = apply, .compare = compare};
    struct hf_store *s = run_history(&h, (uint64_t)_i);

    measure_all(s);
    compare(NULL, s);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_size_of_keys_and_items)
{
    struct hf_store *s = open_store();
    struct hf_item item = {.name = hf_slice_str("field"), .value = hf_slice_str("ab")};

    begin(s, 1);
    put(s, "key", "value", 0);
    ck_assert_uint_eq(hf_store_size(s).bytes, HF_SIZE_PER_KEY + 8);
    hf_store_item_put(s, hf_slice_str("h"), HF_TYPE_HASH, 1, &item);
    ck_assert_uint_eq(hf_store_key_size(s, hf_slice_str("h")), HF_SIZE_PER_KEY + 1 + HF_SIZE_PER_ITEM + 7);
    hf_store_select(s, HF_DATABASE_BROKER);
    put(s, "topic", "records", 0);
    end(s);
    ck_assert_uint_eq(hf_store_size(s).bytes, 2 * HF_SIZE_PER_KEY + HF_SIZE_PER_ITEM + 16);
    hf_store_close(s);
}
END_TEST

static struct hf_store *reopen(struct hf_store *s)
{
    hf_store_close(s);
    return open_store();
}

START_TEST(test_size_is_stored_from_level_5_and_omits_a_flushed_database)
{
    struct hf_store *s = open_store();
    uint64_t bytes;

    begin(s, 1);
    set_level(s, "4");
    for (unsigned i = 0; i < 1100; i++)
        put(s, (const char *)key_of(i).ptr, "v", 0);
    hf_store_select(s, 1);
    put(s, "k", "v", 0);
    end(s);
    bytes = hf_store_size(s).bytes;
    s = reopen(s);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM sizes"), 0);
    ck_assert(hf_store_size(s).is_partial);

    hf_store_size_some(s, 500);
    begin(s, 2);
    set_level(s, "5");
    end(s);
    s = reopen(s); /* the measurement continues where it was */
    ck_assert(hf_store_size(s).is_partial && hf_store_size(s).bytes > bytes / 4);
    measure_all(s);
    begin(s, 3);
    end(s);
    s = reopen(s);
    ck_assert(!hf_store_size(s).is_partial);
    ck_assert_uint_eq(hf_store_size(s).bytes, bytes);

    begin(s, 4);
    ck_assert(hf_store_clear_selected(s, 0));
    end(s);
    ck_assert_uint_gt(hf_store_meta(s)->keys, 1000);
    ck_assert_uint_eq(hf_store_size(s).bytes, HF_SIZE_PER_KEY + 2);
    hf_store_close(s);
}
END_TEST

Suite *suite_size(void)
{
    Suite *suite = suite_create("size");
    TCase *tc = tcase_create("size");
    TCase *seeded = add_seeded_case(suite, "size", make_dir, remove_dir);

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(seeded, test_size_equals_a_recount, 0, 2);
    tcase_add_test(tc, test_size_of_keys_and_items);
    tcase_add_test(tc, test_size_is_stored_from_level_5_and_omits_a_flushed_database);
    suite_add_tcase(suite, tc);
    return suite;
}
