/* test_bulk.c: copies and cuts of whole tree nodes, against a store that changes one item at a time. */
#include "fixture.h"

#include "base/util.h"
#include "store/bulk.h"
#include "store/internal.h"
#include "store/meter.h"

#define MEMBERS 3000u
#define FROM    hf_slice_str("from")
#define TO      hf_slice_str("to")

static const enum hf_type types[] = {HF_TYPE_ZSET, HF_TYPE_HASH, HF_TYPE_SET, HF_TYPE_LIST, HF_TYPE_STREAM};

static void add(struct hf_store *s, struct hf_slice key, enum hf_type type, unsigned i)
{
    struct hf_buf bytes = {0};
    struct hf_slice name;

    hf_buf_printf(&bytes, "%0*u", i % 97 == 5 ? 1500 : (int)(i % 9), i);
    name = hf_buf_slice(&bytes);
    if (type == HF_TYPE_ZSET)
        hf_store_score_put(s, key, 1, name, i % 7);
    else if (type == HF_TYPE_LIST)
        hf_store_list_insert(s, key, 1, UINT64_MAX, name);
    else if (type == HF_TYPE_STREAM)
        hf_store_stream_add(s, key, 1, i, name);
    else
        hf_store_item_put(s, key, type, 1, &(struct hf_item){.name = name, .value = {name.ptr, type == HF_TYPE_HASH}});
    hf_buf_free(&bytes);
}

static struct hf_store *fill(struct hf_store *s, const char *level, enum hf_type type)
{
    begin(s, 1);
    hf_store_setting_put(s, hf_slice_str("level"), hf_slice_str(level));
    for (unsigned i = 0; i < MEMBERS; i++)
        add(s, FROM, type, i);
    end(s);
    return s;
}

static void check_equal(struct hf_store *a, struct hf_store *b, struct hf_slice key)
{
    ck_assert_int_eq(hf_store_error(a, NULL), 0);
    ck_assert_mem_eq(hf_store_meta(a)->digest, hf_store_meta(b)->digest, 16);
    tree_check(a, store_fetch(a, key));
}

/* Deletes the key, which must leave no tree node, and verifies the file before and after. */
static void finish(struct hf_store *s, struct hf_slice key, unsigned position_bits)
{
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
    if (position_bits == 0)
        verify_file(0);
    s = open_with("a.db", 1u << 20);
    begin(s, 1);
    ck_assert(hf_store_del(s, key));
    end(s);
    free_all(s);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM nodes"), 0);
    hf_store_close(s);
}

START_TEST(test_a_copy_shares_nothing_with_its_source)
{
    struct hf_store *s = fill(open_small(0), "8", types[_i]),
                    *plain = fill(open_with("b.db", 1u << 24), "8", types[_i]);

    free_all(s);
    begin(s, 1);
    add(s, FROM, types[_i], MEMBERS); /* a patch */
    hf_store_save(s);
    ck_assert(hf_store_items_copy(s, FROM, TO, 1));
    hf_store_undo(s);
    ck_assert(!has(s, "to"));
    ck_assert(hf_store_items_copy(s, FROM, TO, 1));
    hf_store_del(s, FROM);
    end(s);
    free_all(s);
    begin(plain, 1);
    for (unsigned i = 0; i <= MEMBERS; i++)
        add(plain, TO, types[_i], i);
    hf_store_del(plain, FROM);
    end(plain);
    check_equal(s, plain, TO);
    hf_store_close(plain);
    finish(s, TO, 0);
}
END_TEST

static void remove_singly(struct hf_store *s, uint64_t rank, uint64_t n)
{
    struct hf_buf name = {0};
    struct hf_item item;

    for (; n != 0 && hf_store_item_at(s, FROM, rank, &item); n--) {
        name.len = 0;
        hf_buf_put(&name, item.name.ptr, item.name.len);
        hf_store_item_del(s, FROM, 1, hf_buf_slice(&name));
    }
    hf_buf_free(&name);
}

START_TEST(test_cuts_match_single_removals)
{
    unsigned bits = _i % 4 == 3 ? 9 : 0, n_cuts = 0;
    struct hf_store *s = fill(open_small(bits), "8", HF_TYPE_ZSET), *plain = open_with("b.db", 1u << 24);
    struct hf_prng p;

    if (bits != 0)
        hf_store_narrow_groups(plain, bits);
    fill(plain, "8", HF_TYPE_ZSET);
    hf_prng_seed(&p, (uint64_t)_i);
    for (uint64_t count = MEMBERS, n; count > 10; count -= n) {
        uint64_t rank;

        n = hf_prng_below(&p, 2) == 0 ? 8 : count / 4 + hf_prng_below(&p, count / 2);
        rank = (uint64_t[]){0, count - n, hf_prng_below(&p, count - n)}[hf_prng_below(&p, 3)];
        if (hf_prng_below(&p, 2) == 0)
            free_all(s);
        begin(s, 1);
        if (hf_prng_below(&p, 2) == 0) {
            hf_store_save(s);
            ck_assert(hf_store_scores_cut(s, FROM, 2, 1, count - 1));
            hf_store_undo(s);
        }
        if (hf_store_scores_cut(s, FROM, 1, rank, n))
            n_cuts++;
        else
            remove_singly(s, rank, n);
        end(s);
        begin(plain, 1);
        remove_singly(plain, rank, n);
        end(plain);
        check_equal(s, plain, FROM);
    }
    ck_assert_uint_gt(n_cuts, 3);
    hf_store_close(plain);
    finish(s, FROM, bits);
}
END_TEST

START_TEST(test_a_cut_leaves_no_tiny_leaves)
{
    struct hf_store *s = fill(open_store(), "8", HF_TYPE_ZSET);

    begin(s, 1);
    ck_assert(hf_store_scores_cut(s, FROM, 1, 0, MEMBERS - 50));
    end(s);
    free_all(s);
    ck_assert_int_le(query(s, "SELECT count(*) FROM nodes"), 6);
    hf_store_close(s);
}
END_TEST

/* R865 */
START_TEST(test_bulk_counts_do_not_depend_on_the_tree)
{
    struct hf_store *stores[] = {open_small(0), open_with("b.db", 1u << 24)};
    uint64_t work[2], bytes[2];

    for (unsigned i = 0; i < 2; i++) {
        struct hf_store *s = fill(stores[i], "8", HF_TYPE_ZSET);

        if (i == 0)
            free_all(s);
        begin(s, 1);
        work[i] = hf_store_work(s);
        (void)hf_store_swap_meter(s, (struct hf_meter){.limit_bytes = 1u << 30});
        ck_assert(hf_store_items_copy(s, FROM, TO, 1) && hf_store_scores_cut(s, FROM, 1, 5, MEMBERS / 2));
        ck_assert(!hf_store_scores_cut(s, FROM, 1, 5, 2) && hf_store_scores_cut(s, FROM, 1, 5, 10));
        bytes[i] = hf_store_swap_meter(s, (struct hf_meter){.limit_bytes = 10000}).bytes;
        work[i] = hf_store_work(s) - work[i];
        hf_store_save(s);
        ck_assert(hf_store_items_copy(s, FROM, hf_slice_str("third"), 1));
        hf_store_undo(s);
        ck_assert(hf_store_swap_meter(s, (struct hf_meter){0}).is_exceeded);
        end(s);
        hf_store_close(s);
    }
    ck_assert_uint_eq(work[0], work[1]);
    ck_assert_uint_eq(bytes[0], bytes[1]);
    ck_assert_uint_gt(work[0], MEMBERS * 10);
    ck_assert_uint_gt(bytes[0], MEMBERS * 200);
}
END_TEST

/* R865 */
START_TEST(test_bulk_changes_need_level_8)
{
    struct hf_store *s = fill(open_store(), "7", HF_TYPE_ZSET);
    uint64_t work = hf_store_work(s);

    begin(s, 1);
    ck_assert(!hf_store_items_copy(s, FROM, TO, 1) && !hf_store_scores_cut(s, FROM, 1, 0, MEMBERS / 2));
    ck_assert_uint_eq(hf_store_work(s), work);
    end(s);
    hf_store_close(s);
}
END_TEST

Suite *suite_bulk(void)
{
    Suite *suite = suite_create("bulk");
    TCase *tc = tcase_create("bulk");

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 120);
    tcase_add_loop_test(tc, test_a_copy_shares_nothing_with_its_source, 0, sizeof types / sizeof types[0]);
    tcase_add_loop_test(tc, test_cuts_match_single_removals, 0, 8);
    tcase_add_test(tc, test_a_cut_leaves_no_tiny_leaves);
    tcase_add_test(tc, test_bulk_counts_do_not_depend_on_the_tree);
    tcase_add_test(tc, test_bulk_changes_need_level_8);
    suite_add_tcase(suite, tc);
    return suite;
}
