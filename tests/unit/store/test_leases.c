/* test_leases.c: leases: when they and their keys expire, the order of removal, persistence across restarts, and the
 * limit. */
#include "fixture.h"

#include "base/buf.h"
#include "base/mem.h"
#include "store/internal.h"

#include <stdio.h>
#include <string.h>

static bool grant(struct hf_store *s, uint64_t id, int64_t ttl_ms)
{
    struct hf_lease lease = {.id = id, .ttl_ms = ttl_ms, .expires_at_ms = hf_store_log_time_ms(s) + ttl_ms};

    return hf_store_lease_put(s, &lease);
}

static void attach(struct hf_store *s, const char *key, uint64_t lease)
{
    struct hf_row row = {.type = HF_TYPE_STRING, .version = 7, .lease = lease, .value = hf_slice_str("v")};

    hf_store_put(s, hf_slice_str(key), &row);
}

static void add_key(void *data, struct hf_slice key)
{
    hf_buf_put(data, key.ptr, key.len);
    hf_buf_put(data, " ", 1);
}

static void check_keys(struct hf_store *s, uint64_t lease, uint32_t n_max, const char *expected)
{
    struct hf_buf list = {0};

    hf_store_lease_keys(s, lease, n_max, add_key, &list);
    ck_assert_msg(hf_slice_eq(hf_buf_slice(&list), hf_slice_str(expected)), "%.*s", (int)list.len, list.data);
    hf_buf_free(&list);
}

static bool add_id(void *data, const struct hf_lease *lease)
{
    hf_buf_printf(data, "%u ", (unsigned)lease->id);
    return lease->id != 99;
}

static void check_leases(struct hf_store *s, uint64_t from, const char *expected)
{
    struct hf_buf list = {0};

    hf_store_lease_visit(s, from, add_id, &list);
    ck_assert_msg(hf_slice_eq(hf_buf_slice(&list), hf_slice_str(expected)), "%.*s", (int)list.len, list.data);
    hf_buf_free(&list);
}

START_TEST(test_keys_live_and_die_with_their_lease)
{
    struct hf_store *s = open_store();
    struct hf_row row;
    struct hf_lease lease;

    begin(s, 1000);
    ck_assert(grant(s, 5, 100));
    attach(s, "b", 5);
    attach(s, "a", 5);
    put(s, "own", "v", 1500);
    end(s);
    ck_assert(hf_store_get(s, hf_slice_str("a"), &row));
    ck_assert_uint_eq(row.lease, 5);
    ck_assert_int_eq(row.expires_at_ms, 1100);
    ck_assert_uint_eq(hf_store_count_expiring(s), 3);
    ck_assert_int_eq(hf_store_next_due_ms(s), 1100);
    check_keys(s, 5, 10, "a b ");
    check_keys(s, 5, 1, "a ");
    begin(s, 1050); /* kept alive: no key is touched */
    ck_assert(grant(s, 5, 100));
    end(s);
    ck_assert(hf_store_peek(s, hf_slice_str("b"), &row));
    ck_assert_int_eq(row.expires_at_ms, 1150);
    ck_assert_uint_eq(row.version, 7);
    begin(s, 1149);
    ck_assert_uint_eq(hf_store_expire(s, 20), 0);
    end(s);
    ck_assert(has(s, "a"));
    ck_assert(hf_store_lease_get(s, 5, &lease));
    ck_assert_int_eq(lease.ttl_ms, 100);
    ck_assert_int_eq(lease.expires_at_ms, 1150);
    begin(s, 1150);
    ck_assert(!has(s, "a"));
    ck_assert(!hf_store_peek(s, hf_slice_str("b"), &row));
    ck_assert(!hf_store_lease_get(s, 5, &lease));
    ck_assert(!hf_store_lease_end(s, 5));
    ck_assert_uint_eq(hf_store_lease_count(s), 0);
    ck_assert_uint_eq(hf_store_count(s), 3);
    check_keys(s, 5, 10, "");
    check_leases(s, 0, "");
    end(s);
    ck_assert_int_le(hf_store_next_due_ms(s), 1150);
    begin(s, 1150);
    ck_assert_uint_eq(hf_store_expire(s, 20), 2);
    end(s);
    ck_assert_int_eq(hf_store_next_due_ms(s), 1500);
    ck_assert_uint_eq(hf_store_count(s), 1);
    ck_assert_uint_eq(s->leases.t.n, 0);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

static bool is_present(struct hf_store *s, const char *name)
{
    struct hf_slice key = hf_slice_str(name);
    struct cell *cell = cache_find(&s->cache, hf_store_hash_key(s, key), key);
    struct row *r = cell ? NULL : store_load(s, hf_store_hash_key(s, key), key);
    bool is_there = cell ? cell->row->present : r != NULL;

    row_free(r);
    return is_there;
}

/* Keys due by themselves, then those of ended leases by lease and key, whatever of it is written back; a few a time. */
START_TEST(test_expiry_goes_by_time_then_by_lease_and_key_and_stops_at_the_limit)
{
    static const char *const order[] = {"own1", "own2", "3b", "3c", "3d", "5a", "5b", "5c"};
    struct hf_store *s = open_with("a.db", 0);

    begin(s, 1000);
    ck_assert(grant(s, 5, 10));
    ck_assert(grant(s, 3, 20));
    ck_assert(grant(s, 4, 1000)); /* lives */
    attach(s, "5b", 5);
    attach(s, "3b", 3);
    attach(s, "3d", 3);
    attach(s, "4a", 4);
    attach(s, "moves", 3);
    put(s, "own2", "v", 1015);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin(s, 1001);
    attach(s, "5c", 5);
    attach(s, "5a", 5);
    attach(s, "3c", 3);
    attach(s, "3d", 3); /* again, with other content than the database has */
    attach(s, "moves", 4);
    put(s, "own1", "v", 1012);
    end(s);
    begin(s, 1020);
    ck_assert_uint_eq(hf_store_lease_count(s), 1);
    end(s);
    for (unsigned gone = 0; gone < 8; gone++) {
        ck_assert_int_le(hf_store_next_due_ms(s), 1020);
        for (unsigned i = 0; i < 8; i++)
            ck_assert_msg(is_present(s, order[i]) == (i >= gone), "%u gone: %s", gone, order[i]);
        ck_assert_int_eq(grants_find(&s->leases.t, 3) != NULL, gone < 5);
        begin(s, 1020);
        ck_assert_uint_eq(hf_store_expire(s, 1), 1);
        end(s);
        ck_assert(hf_store_digest_is_right(s));
    }
    ck_assert(has(s, "4a"));
    ck_assert(has(s, "moves"));
    ck_assert_uint_eq(s->leases.t.n, 1);
    ck_assert_int_eq(hf_store_next_due_ms(s), 2000); /* quiet until then */
    begin(s, 1020);
    ck_assert_uint_eq(hf_store_expire(s, 20), 0);
    end(s);
    hf_store_close(s);
}
END_TEST

START_TEST(test_lease_that_is_ended_takes_its_keys_along_at_once)
{
    struct hf_store *s = open_store();

    begin(s, 1000);
    ck_assert(grant(s, 5, 100));
    ck_assert(grant(s, 6, 100));
    attach(s, "a", 5);
    attach(s, "b", 5);
    ck_assert(hf_store_lease_end(s, 6)); /* without keys nothing is left of it */
    ck_assert(!hf_store_lease_end(s, 6));
    ck_assert_uint_eq(s->leases.t.n, 1);
    ck_assert(hf_store_lease_end(s, 5));
    ck_assert(!hf_store_lease_end(s, 5));
    ck_assert(!has(s, "a"));
    put(s, "a", "new", 0); /* dead keys can be written again, and are deleted as absent ones */
    ck_assert(!hf_store_del(s, hf_slice_str("b")));
    end(s);
    ck_assert(has(s, "a"));
    ck_assert_int_eq(hf_store_next_due_ms(s), 1000);
    begin(s, 1000);
    ck_assert_uint_eq(hf_store_expire(s, 20), 1); /* the lease itself */
    ck_assert_uint_eq(hf_store_expire(s, 20), 0);
    end(s);
    ck_assert(has(s, "a"));
    ck_assert_int_eq(hf_store_next_due_ms(s), 0);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_touch_and_put_take_the_lease_away)
{
    struct hf_store *s = open_store();
    struct hf_row row;

    begin(s, 1000);
    ck_assert(grant(s, 5, 100));
    attach(s, "a", 5);
    attach(s, "b", 5);
    attach(s, "c", 5);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_int_eq(hf_store_next_due_ms(s), 1100);
    begin(s, 1001);
    hf_store_touch(s, hf_slice_str("a"), 9, 0);
    put(s, "b", "v", 5000);
    end(s);
    check_keys(s, 5, 10, "c ");
    begin(s, 2000);
    ck_assert_uint_eq(hf_store_expire(s, 20), 1);
    end(s);
    ck_assert(hf_store_get(s, hf_slice_str("a"), &row));
    ck_assert_uint_eq(row.lease, 0);
    ck_assert_int_eq(row.expires_at_ms, 0);
    ck_assert(has(s, "b"));
    ck_assert(!has(s, "c"));
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_leases_go_back_to_the_last_commit_with_their_keys)
{
    struct hf_store *s = open_store();
    struct hf_lease lease;
    uint8_t digest[16];

    begin(s, 1000);
    ck_assert(grant(s, 5, 100));
    ck_assert(grant(s, 6, 100));
    attach(s, "a", 5);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    memcpy(digest, hf_store_meta(s)->digest, 16);
    begin(s, 1001);
    ck_assert(grant(s, 7, 100));
    ck_assert(hf_store_lease_end(s, 5));
    ck_assert(hf_store_lease_end(s, 6));
    ck_assert_uint_eq(hf_store_expire(s, 20), 1);
    end(s);
    hf_store_abandon(s);
    s = open_store();
    check_leases(s, 0, "5 6 ");
    check_keys(s, 5, 10, "a ");
    ck_assert(has(s, "a"));
    ck_assert(!hf_store_lease_get(s, 7, &lease));
    ck_assert_mem_eq(hf_store_meta(s)->digest, digest, 16);
    ck_assert(hf_store_digest_is_right(s));
    begin(s, 1100); /* ended, not removed: so it is found again */
    end(s);
    hf_store_close(s);
    s = open_store();
    ck_assert(!has(s, "a"));
    ck_assert_int_le(hf_store_next_due_ms(s), 1100);
    begin(s, 1100);
    ck_assert_uint_eq(hf_store_expire(s, 20), 2);
    end(s);
    hf_store_close(s);
    s = open_store();
    ck_assert_uint_eq(s->leases.t.n, 0);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM leases"), 0);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_lease_that_comes_and_goes_between_commits_is_never_written)
{
    struct hf_store *s = open_store();
    int changes;

    begin(s, 1);
    put(s, "key", "v", 0);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    changes = sqlite3_total_changes(s->writer->c.db);
    begin(s, 1000);
    ck_assert(grant(s, 5, 100));
    attach(s, "a", 5);
    end(s);
    begin(s, 2000);
    ck_assert_uint_eq(hf_store_expire(s, 20), 1);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_int_eq(sqlite3_total_changes(s->writer->c.db), changes + 1); /* meta */
    hf_store_close(s);
}
END_TEST

START_TEST(test_clear_leaves_the_leases_without_keys)
{
    struct hf_store *s = open_store();

    begin(s, 1000);
    ck_assert(grant(s, 5, 100));
    ck_assert(grant(s, 6, 50));
    attach(s, "a", 5);
    attach(s, "b", 6);
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin(s, 1060);
    attach(s, "c", 5);
    hf_store_clear(s);
    attach(s, "d", 5);
    end(s);
    check_leases(s, 0, "5 ");
    check_keys(s, 5, 10, "d ");
    store_check(s);
    ck_assert(hf_store_digest_is_right(s));
    begin(s, 1060);
    ck_assert_uint_eq(hf_store_expire(s, 20), 1); /* 6, which has ended */
    end(s);
    hf_store_close(s);
    s = open_store();
    check_keys(s, 5, 10, "d ");
    ck_assert_uint_eq(s->leases.t.n, 1);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_leases_are_visited_by_id_from_any_of_them)
{
    struct hf_store *s = open_store();

    begin(s, 1000);
    ck_assert(grant(s, 99, 100));
    ck_assert(grant(s, 2, 100));
    ck_assert(grant(s, 1000, 100));
    ck_assert(grant(s, 50, 10));
    ck_assert(grant(s, 7, 100));
    end(s);
    begin(s, 1010);
    check_leases(s, 0, "2 7 99 ");
    check_leases(s, 3, "7 99 ");
    check_leases(s, 50, "99 ");
    check_leases(s, 100, "1000 ");
    check_leases(s, 1001, "");
    end(s);
    hf_store_close(s);
}
END_TEST

START_TEST(test_as_many_leases_as_allowed)
{
    struct hf_store *s = open_store();

    begin(s, 1000);
    for (unsigned i = 1; i <= HF_LEASES_MAX; i++)
        ck_assert(grant(s, (uint64_t)i << 16, i == 3 ? 10 : 1000));
    ck_assert(!grant(s, 5, 1000));
    ck_assert(grant(s, 1u << 16, 2000)); /* one that is there may still be kept alive */
    end(s);
    ck_assert_uint_eq(hf_store_lease_count(s), HF_LEASES_MAX);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
    s = open_store();
    ck_assert_uint_eq(hf_store_lease_count(s), HF_LEASES_MAX);
    begin(s, 1010);
    ck_assert(!grant(s, 5, 1000));
    ck_assert_uint_eq(hf_store_expire(s, 20), 1);
    ck_assert(grant(s, 5, 1000));
    ck_assert(!grant(s, 6, 1000));
    end(s);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

/* A file of a release without leases opens, gets the tables and the index, and keeps its schema number. */
START_TEST(test_database_without_the_tables_gets_them)
{
    struct hf_store *s = open_store();
    struct hf_store_info info;
    char why[600] = "";

    begin(s, 1000);
    put(s, "key", "v", 5000);
    end(s);
    hf_store_close(s);
    run_sql("DROP TABLE leases; DROP TABLE sessions; DROP TABLE results; DROP INDEX keys_by_lease");
    ck_assert_msg(hf_store_verify(path_of("a.db"), NULL, &info, NULL, NULL, why, sizeof why) == 0, "%s", why);
    hf_store_info_free(&info);
    s = open_store();
    ck_assert(hf_store_digest_is_right(s));
    begin(s, 1000);
    ck_assert(grant(s, 5, 100));
    attach(s, "a", 5);
    end(s);
    hf_store_close(s);
    s = open_store();
    check_keys(s, 5, 10, "a ");
    ck_assert_int_eq(query(s, "PRAGMA user_version"), 1);
    hf_store_close(s);
}
END_TEST

static void make_database(void)
{
    struct hf_store *s = open_store();
    struct hf_session session = {.id = 9, .ttl_ms = 100, .expires_at_ms = 1100, .lowest_seq = 2};
    struct hf_session_result result = {.seq = 3, .reply = hf_slice_str("reply")};

    begin(s, 1000);
    ck_assert(grant(s, 5, 100));
    ck_assert(grant(s, 6, 100));
    attach(s, "a", 5);
    attach(s, "b", 5);
    ck_assert(hf_store_session_put(s, &session));
    hf_store_session_keep(s, 9, &result);
    end(s);
    hf_store_close(s);
}

/* Each leaves a file that SQLite finds nothing wrong with. */
START_TEST(test_changes_behind_the_stores_back_are_found)
{
    static const char *const damage[] = {
        "UPDATE leases SET ttl_ms = 101",
        "UPDATE leases SET expires_at = expires_at + 1 WHERE id = 6",
        "UPDATE leases SET key_count = 1 WHERE id = 5",
        "UPDATE leases SET key_count = 1 WHERE id = 6",
        "DELETE FROM leases WHERE id = 5",
        "DELETE FROM leases WHERE id = 6",
        "UPDATE keys SET expires_at = -6",
        "UPDATE sessions SET lowest_seq = 3",
        "UPDATE sessions SET expires_at = 1101",
        "UPDATE results SET reply = x'00'",
        "UPDATE results SET reply = NULL",
        "UPDATE results SET hash = randomblob(16)",
        "UPDATE results SET seq = 4",
        "DELETE FROM results",
        "DROP TABLE leases",
        "DROP INDEX keys_by_lease",
        /* and what cannot be read at all */
        "UPDATE leases SET id = -5 WHERE id = 5",
        "UPDATE leases SET key_count = -1 WHERE id = 6",
        "UPDATE sessions SET id = 0",
        "UPDATE sessions SET lowest_seq = 4",
        "DELETE FROM sessions",
        "UPDATE results SET hash = x'00'",
        "UPDATE results SET reply = zeroblob(16385)",
        "UPDATE results SET session = 10",
        "ALTER TABLE sessions RENAME COLUMN ttl_ms TO ttl",
        "ALTER TABLE leases RENAME COLUMN ttl_ms TO ttl",
    };

    for (unsigned i = 0; i < sizeof damage / sizeof damage[0]; i++) {
        struct hf_store_info info;
        char why[600] = "";

        remove_file("a.db");
        make_database();
        ck_assert_msg(hf_store_verify(path_of("a.db"), NULL, &info, NULL, NULL, why, sizeof why) == 0, "%s", why);
        hf_store_info_free(&info);
        run_sql(damage[i]);
        ck_assert_msg(hf_store_verify(path_of("a.db"), NULL, &info, NULL, NULL, why, sizeof why) == HF_E_CORRUPT, "%s",
                      damage[i]);
        ck_assert_ptr_nonnull(strstr(why, "a.db"));
        if (i >= 16) {
            ck_assert_msg(try_open(why, sizeof why) == HF_E_CORRUPT, "%s", damage[i]);
            ck_assert_ptr_nonnull(strstr(why, "holdfast repair --dir "));
        } else if (i < 14) {
            struct hf_store *s = open_store();

            ck_assert_msg(!hf_store_digest_is_right(s), "%s", damage[i]);
            hf_store_close(s);
        }
    }
}
END_TEST

/* Met while it runs, a key whose lease is not there or does not count it stops the store and is never an answer. */
START_TEST(test_keys_and_leases_that_do_not_fit_stop_the_store)
{
    static const char *const damage[] = {"DELETE FROM leases WHERE id = 5", "UPDATE leases SET key_count = 0",
                                         "UPDATE leases SET key_count = 3 WHERE id = 5"};
    const char *text;

    for (unsigned i = 0; i < 3; i++) {
        struct hf_store *s;

        remove_file("a.db");
        make_database();
        run_sql(damage[i]);
        s = open_store();
        begin(s, 1100);
        if (i == 2)
            hf_store_expire(s, 20);
        else
            hf_store_del(s, hf_slice_str("a"));
        end(s);
        ck_assert_int_eq(hf_store_error(s, &text), HF_E_CORRUPT);
        ck_assert_ptr_nonnull(strstr(text, "damaged: "));
        ck_assert_ptr_nonnull(strstr(text, "holdfast repair --dir "));
        hf_store_close(s);
    }
}
END_TEST

Suite *suite_leases(void)
{
    Suite *suite = suite_create("leases");
    TCase *tc = tcase_create("leases");

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_keys_live_and_die_with_their_lease);
    tcase_add_test(tc, test_expiry_goes_by_time_then_by_lease_and_key_and_stops_at_the_limit);
    tcase_add_test(tc, test_lease_that_is_ended_takes_its_keys_along_at_once);
    tcase_add_test(tc, test_touch_and_put_take_the_lease_away);
    tcase_add_test(tc, test_leases_go_back_to_the_last_commit_with_their_keys);
    tcase_add_test(tc, test_lease_that_comes_and_goes_between_commits_is_never_written);
    tcase_add_test(tc, test_clear_leaves_the_leases_without_keys);
    tcase_add_test(tc, test_leases_are_visited_by_id_from_any_of_them);
    tcase_add_test(tc, test_as_many_leases_as_allowed);
    tcase_add_test(tc, test_database_without_the_tables_gets_them);
    tcase_add_test(tc, test_changes_behind_the_stores_back_are_found);
    tcase_add_test(tc, test_keys_and_leases_that_do_not_fit_stop_the_store);
    suite_add_tcase(suite, tc);
    return suite;
}
