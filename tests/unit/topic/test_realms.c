/* test_realms.c: topics in realms, where no duty of a leader intervenes. */
#include "base/mem.h"
#include "suites.h"
#include "topic/lost.h"
#include "topic/realm.h"

static void use_new_realm(uint64_t realm, uint64_t max_bytes)
{
    const struct hf_realm_note note = {
        .is_complete = true, .max_bytes = max_bytes, .counts = {1000, 1000}, .tenant = hf_slice_str("acme")};

    entry_begin();
    hf_store_setting_put(fx.store, hf_slice_str("level"), hf_slice_str("7"));
    hf_realm_put(fx.store, realm, HF_REALM_LIVE, &note);
    entry_end();
    fx.realm = realm;
}

static void fill(uint64_t realm, unsigned n_segments)
{
    use_new_realm(realm, 0);
    expect("OK", "HF.TOPIC CREATE t SET segment.bytes 1024");
    for (unsigned i = 0; i < n_segments; i++)
        append("%01024u", i);
}

/* R627 */
START_TEST(the_first_write_applies_all_restores_once)
{
    fill(1, 1);
    expect_part("[0 ", "_txn-init x -1 -1 1000");
    fill(2, 1);
    expect_part("[0 ", "_txn-init x -1 -1 1000");
    fx.realm = 0;
    expect("OK", "_restored 0");
    expect("OK", "_restored-gap 100");
    expect("OK", "_restored-gap 20");

    fx.realm = 1;
    expect_part("[\\x00\\x00", "HF.FETCH t 0 50"); /* no error */
    expect("[0 121]", "HF.PRODUCE t VALUE a");
    expect("[]", "_txn-list 0 -1");
    expect("OK", "_realm-restored");
    expect("[0 122]", "HF.PRODUCE t VALUE b");
    fx.realm = 2;
    expect("OK", "HF.GROUP COMMIT g t 0 1");
    expect("[]", "_txn-list 0 -1");
    fill(3, 1);
    expect("[0 1]", "HF.PRODUCE t VALUE a");
}
END_TEST

START_TEST(offsets_stay_apart_from_a_history_that_is_ahead_of_the_clock)
{
    fill(1, 1);
    fx.realm = 0;
    expect("[0 0]", "HF.PRODUCE t VALUE a");
    expect("OK", "_other-history 7 0 4000000000000 1");
    expect("[0 4000000000000000]", "HF.PRODUCE t VALUE b");
    expect("OK", "_other-history 7 0 5000000000000 1"); /* a repetition */
    expect("[0 4000000000000001]", "HF.PRODUCE t VALUE c");
    expect("OK", "_other-history 0 0 1 1"); /* the clock is wrong */
    expect("[0 4001000000000002]", "HF.PRODUCE t VALUE d");
    fx.realm = 1;
    expect("[0 4032000000000000]", "HF.PRODUCE t VALUE b");
}
END_TEST

static bool release(uint64_t realm)
{
    bool is_done;

    entry_begin();
    is_done = hf_broker_realm_release(&fx.cx, realm, false);
    entry_end();
    return is_done;
}

START_TEST(segments_are_released_in_steps)
{
    fill(1, 300);
    fill(2, 3);
    ck_assert(!release(1));
    ck_assert_uint_eq(count_segments(), 303 - 256);
    ck_assert(release(1));
    ck_assert_uint_eq(count_segments(), 3);
    ck_assert_uint_eq(hf_store_realm_size(fx.store, 1).charged[HF_CHARGE_RECORDS], 0);
}
END_TEST

START_TEST(a_lost_segment_is_found_in_its_realm)
{
    const uint8_t third[8] = {3};
    char text[HF_LOST_TEXT_MIN];

    fill(1, 2);
    fill(2, 2);
    hf_lost_describe(fx.store, hf_slice(third, sizeof third), text, sizeof text);
    ck_assert_str_eq(text, "offsets 0 to 0 of topic t, partition 0, of tenant acme");
    entry_begin();
    hf_lost_drop(&fx.cx, hf_slice(third, sizeof third));
    entry_end();
    expect_part("first 1 ", "HF.TOPIC OFFSETS t");
    ck_assert_uint_eq(count_segments(), 3);
}
END_TEST

static uint64_t count_rows(void)
{
    return hf_store_realm_size(fx.store, fx.realm).broker_rows;
}

START_TEST(producers_and_transactional_ids_are_bounded)
{
    uint64_t n_rows;

    use_new_realm(1, 0);
    for (unsigned i = 0; i < HF_TENANT_TRANSACTIONAL_IDS_MAX; i++)
        expect_part("[0 ", "_txn-init %u -1 -1 1000", i);
    for (unsigned i = HF_TENANT_TRANSACTIONAL_IDS_MAX; i < HF_TENANT_PRODUCERS_MAX; i++)
        (void)new_producer();
    n_rows = count_rows();
    expect_part("[0 ", "_txn-init another -1 -1 1000");
    ck_assert_uint_eq(count_rows(), n_rows);
}
END_TEST

START_TEST(groups_cannot_exceed_the_size_limit_without_end)
{
    struct hf_row row = {.type = HF_TYPE_STRING, .value.len = HF_TENANT_BROKER_EXCESS_BYTES};
    uint8_t *filler = hf_malloc(row.value.len);

    use_new_realm(1, 1);
    expect("[0 0]", "HF.PRODUCE t VALUE overshoots");
    expect_part("NOSPACE", "HF.PRODUCE t VALUE refused");
    expect("OK", "HF.GROUP COMMIT g t 0 1");
    entry_begin();
    row.value.ptr = memset(filler, 'x', row.value.len);
    (void)hf_store_enter(fx.store, 1);
    hf_store_put(fx.store, hf_slice_str("filler"), &row);
    entry_end();
    hf_free(filler);
    expect_part("NOSPACE", "HF.GROUP COMMIT g t 0 2");
    expect_part("[81 ", "_group-join h '' '' client host type 0 10000 10000 range metadata");
    expect("1", "HF.GROUP DELETE g");
}
END_TEST

#define LIMIT  100000u
#define MARGIN (LIMIT / 8 + (256u << 10))
#define JOIN   "_group-join %s '' '' client host type 0 10000 10000 range %s"

static void raise_level(void)
{
    entry_begin();
    hf_store_setting_put(fx.store, hf_slice_str("level"), hf_slice_str("8"));
    entry_end();
}

static uint64_t realm_bytes(void)
{
    return hf_store_realm_size(fx.store, fx.realm).bytes;
}

static bool commit_large(unsigned partition)
{
    return strcmp(run("HF.GROUP COMMIT g t %u 1 METADATA %04000u", partition, 0u), "OK") == 0;
}

/* R847 */
START_TEST(only_commits_that_grow_beyond_the_margin_are_refused)
{
    unsigned n = 0;

    use_new_realm(1, LIMIT);
    raise_level();
    expect("OK", "HF.TOPIC CREATE t PARTITIONS 200");
    while (commit_large(n))
        n++;
    expect_part("NOSPACE", "HF.GROUP COMMIT g t %u 1 METADATA %04000u", n, 0u);
    expect("[28]", "_group-commit g '' '' -1 -1 t %u 1 -1 %04000u", n, 0u);
    ck_assert(realm_bytes() <= LIMIT + MARGIN && realm_bytes() > LIMIT + MARGIN - 5000);
    ck_assert(commit_large(0));
    expect_part("[-2 ", JOIN, "h", "metadata");
    expect("OK", "HF.GROUP COMMIT g t 0 2");
    ck_assert(commit_large(n));
}
END_TEST

START_TEST(offsets_of_the_previous_level_count_and_can_advance)
{
    uint64_t before;

    use_new_realm(1, LIMIT);
    expect("OK", "HF.TOPIC CREATE t PARTITIONS 300");
    before = realm_bytes();
    for (unsigned i = 0; i < 250; i++)
        ck_assert(commit_large(i));
    raise_level();
    ck_assert(!commit_large(250) && commit_large(0));
    expect_part("[81 ", JOIN, "h", "metadata");
    expect("1", "HF.GROUP DELETE g");
    ck_assert_uint_lt(realm_bytes(), before + 1000);
    ck_assert(commit_large(250));
}
END_TEST

START_TEST(a_tenant_that_records_have_overfilled_can_begin_to_consume)
{
    use_new_realm(1, 0);
    raise_level();
    expect("OK", "HF.TOPIC CREATE t PARTITIONS 10");
    for (unsigned i = 0; i < 10 * 100; i++)
        (void)run("HF.PRODUCE t PARTITION %u VALUE %01000u", i % 10, 0u);
    use_new_realm(1, LIMIT);
    raise_level();
    ck_assert_uint_gt(hf_store_realm_size(fx.store, 1).broker_bytes, LIMIT + 2 * MARGIN);
    expect_part("[-2 ", JOIN, "h", "metadata");
    ck_assert(commit_large(0));
}
END_TEST

/* R848 */
START_TEST(a_segment_counts_with_its_file)
{
    fill(1, 3);
    raise_level();
    for (unsigned i = 0; i < 3; i++)
        append("%01024u", i);
    ck_assert_uint_eq(hf_store_realm_size(fx.store, 1).charged[HF_CHARGE_RECORDS] / HF_SEGMENT_FILE_BYTES, 3 + 1);
    expect("3", "HF.TOPIC TRIM t 0 3");
    ck_assert_uint_gt(hf_store_realm_size(fx.store, 1).charged[HF_CHARGE_RECORDS], 3 * (HF_SEGMENT_FILE_BYTES + 1024));
    expect("4", "HF.TOPIC TRIM t 0 4");
    expect("1", "HF.TOPIC DELETE t");
    ck_assert_uint_eq(hf_store_realm_size(fx.store, 1).charged[HF_CHARGE_RECORDS], 0);
}
END_TEST

START_TEST(trimmed_blocks_do_not_accumulate_in_a_file)
{
    use_new_realm(1, LIMIT);
    raise_level();
    set_cluster("topic-block-bytes", "1024");
    expect("OK", "HF.TOPIC CREATE t");
    for (unsigned i = 0; i < LIMIT / 2 / 1024; i++)
        append("%01024u", i);
    ck_assert_uint_gt(count_segments(), 1);
}
END_TEST

void add_realm_tests(TCase *tc)
{
    tcase_add_test(tc, only_commits_that_grow_beyond_the_margin_are_refused);
    tcase_add_test(tc, offsets_of_the_previous_level_count_and_can_advance);
    tcase_add_test(tc, a_tenant_that_records_have_overfilled_can_begin_to_consume);
    tcase_add_test(tc, a_segment_counts_with_its_file);
    tcase_add_test(tc, trimmed_blocks_do_not_accumulate_in_a_file);
    tcase_add_test(tc, the_first_write_applies_all_restores_once);
    tcase_add_test(tc, offsets_stay_apart_from_a_history_that_is_ahead_of_the_clock);
    tcase_add_test(tc, segments_are_released_in_steps);
    tcase_add_test(tc, a_lost_segment_is_found_in_its_realm);
    tcase_add_test(tc, producers_and_transactional_ids_are_bounded);
    tcase_add_test(tc, groups_cannot_exceed_the_size_limit_without_end);
}
