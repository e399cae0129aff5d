/* test_invariants.c: a common log that contradicts its head breaks an invariant. */
#include "common/internal.h"
#include "common/invariants.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static struct hf_store *store;
static struct hf_common_head head;
static char dir[32], path[64];

static void begin_entry(void)
{
    hf_store_begin(store, hf_store_meta(store)->applied_index + 1, 1, 0);
}

static void end_entry(void)
{
    hf_store_end(store, hf_slice_str("entry"));
}

/* Appends a change that was made at this index, but does not store the head. */
static void append(uint64_t index)
{
    struct hf_buf notes = {0}, change = {0};

    begin_entry();
    common_note(&notes, COMMON_SETTING, hf_slice_str("config.a"));
    common_put_change(store, index, hf_buf_slice(&notes), &change);
    common_append(store, &head, hf_buf_slice(&change));
    end_entry();
    hf_buf_free(&notes);
    hf_buf_free(&change);
}

/* Stores the head without common_finish, which would abort in a test build. */
static const char *broken_with(struct hf_common_head h)
{
    struct hf_buf value = {0};

    hf_common_head_encode(&h, &value);
    begin_entry();
    hf_store_select(store, HF_DATABASE_BROKER);
    hf_store_put(store, HF_COMMON_HEAD_KEY,
                 &(struct hf_row){.type = HF_TYPE_STRING, .version = 1, .value = hf_buf_slice(&value)});
    hf_store_select(store, 0);
    end_entry();
    hf_buf_free(&value);
    return hf_common_broken_invariant(store);
}

static void assert_breaks(struct hf_common_head h, const char *words)
{
    const char *broken = broken_with(h);

    ck_assert_msg(broken && strstr(broken, words), "expected %s, found %s", words, broken ? broken : "nothing");
}

#define ASSERT_BREAKS(change, words)                                                                                   \
    do {                                                                                                               \
        struct hf_common_head h = head;                                                                                \
                                                                                                                       \
        change;                                                                                                        \
        assert_breaks(h, (words));                                                                                     \
    } while (0)

/* Shard 0 with three changes. */
static void setup(void)
{
    char why[256];

    strcpy(dir, "/tmp/hf-invariants-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/state.db", dir);
    ck_assert_msg(hf_store_open(&(struct hf_store_config){.path = path, .memory_max = 64 << 20}, NULL, &store, why,
                                sizeof why) == 0,
                  "%s", why);
    head = (struct hf_common_head){0};
    for (uint64_t index = 1; index <= 3; index++)
        append(index);
    ck_assert_ptr_null(broken_with(head));
}

static void teardown(void)
{
    hf_store_abandon(store);
    for (const char *const *suffix = (const char *const[]){"", "-wal", "-shm", "-synced", NULL}; *suffix; suffix++) {
        snprintf(path, sizeof path, "%s/state.db%s", dir, *suffix);
        (void)unlink(path);
    }
    ck_assert_int_eq(rmdir(dir), 0);
}

START_TEST(a_wrong_head_is_found)
{
    ASSERT_BREAKS(h.position++, "&last");
    ASSERT_BREAKS(h.confirmed = h.position + 1, "confirmed <=");
    ASSERT_BREAKS(h.hash++, "last.hash");
    ASSERT_BREAKS(h.bytes++, "last.bytes");
    ASSERT_BREAKS(h.index++, "== head->index");
    ASSERT_BREAKS(h.trimmed_hash++, "common_next_hash");
    ASSERT_BREAKS(h.trimmed_bytes++, "HF_COMMON_KEPT_BYTES");
    ASSERT_BREAKS(h.confirmed++, "confirmed_bytes");
}
END_TEST

START_TEST(a_wrong_change_is_found)
{
    struct hf_common_head before = head;

    append(head.index);
    assert_breaks(before, "&next");
    assert_breaks(head, "index_before");
    append(1000);
    assert_breaks(head, "applied_index");
}
END_TEST

int main(void)
{
    Suite *s = suite_create("invariants");
    TCase *t = tcase_create("invariants");
    SRunner *r;
    int failed;

    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_test(t, a_wrong_head_is_found);
    tcase_add_test(t, a_wrong_change_is_found);
    suite_add_tcase(s, t);
    r = srunner_create(s);
    srunner_run_all(r, CK_NORMAL);
    failed = srunner_ntests_failed(r);
    srunner_free(r);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
