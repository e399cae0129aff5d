/* test_sessions.c: sessions and their stored results: lookup, eviction, persistence across restarts, and the boundary
 * of every limit. */
#include "fixture.h"

#include "base/buf.h"
#include "base/mem.h"
#include "store/internal.h"

#include <stdio.h>
#include <string.h>

static bool open_session(struct hf_store *s, uint64_t id, int64_t expires_at_ms, uint64_t lowest)
{
    struct hf_session session = {.id = id, .ttl_ms = 100, .expires_at_ms = expires_at_ms, .lowest_seq = lowest};

    return hf_store_session_put(s, &session);
}

static void keep(struct hf_store *s, uint64_t id, uint64_t seq, const char *reply)
{
    struct hf_session_result result = {.seq = seq, .hash = {seq, ~seq}, .reply = hf_slice_str(reply)};

    ck_assert(hf_store_session_has_room(s, id));
    hf_store_session_keep(s, id, &result);
}

static bool is_kept(struct hf_store *s, uint64_t id, uint64_t seq, const char *reply)
{
    struct hf_session_result result;

    if (!hf_store_session_result(s, id, seq, &result))
        return false;
    ck_assert_uint_eq(result.seq, seq);
    ck_assert_uint_eq(result.hash[0], seq);
    ck_assert_uint_eq(result.hash[1], ~seq);
    ck_assert_int_eq(result.is_dropped, reply == NULL);
    ck_assert(hf_slice_eq(result.reply, hf_slice_str(reply ? reply : "")));
    return true;
}

START_TEST(test_results_are_found_until_their_client_has_them)
{
    struct hf_store *s = open_store();
    struct hf_session session;

    begin(s, 1000);
    ck_assert(open_session(s, 7, 1100, 1));
    keep(s, 7, 1, "one");
    keep(s, 7, 3, "");
    keep(s, 7, UINT64_MAX, "last");
    end(s);
    ck_assert(is_kept(s, 7, 1, "one"));
    ck_assert(!is_kept(s, 7, 2, ""));
    ck_assert(is_kept(s, 7, 3, ""));
    ck_assert(is_kept(s, 7, UINT64_MAX, "last"));
    ck_assert(!is_kept(s, 8, 1, "one"));
    ck_assert(hf_store_session_get(s, 7, &session));
    ck_assert_uint_eq(session.n_results, 3);
    ck_assert(hf_store_digest_is_right(s));
    begin(s, 1001);
    ck_assert(open_session(s, 7, 1200, 3));
    end(s);
    ck_assert(!is_kept(s, 7, 1, "one"));
    ck_assert(is_kept(s, 7, 3, ""));
    ck_assert(hf_store_session_get(s, 7, &session));
    ck_assert_uint_eq(session.n_results, 2);
    ck_assert_uint_eq(session.lowest_seq, 3);
    ck_assert_int_eq(session.expires_at_ms, 1200);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
    s = open_store();
    ck_assert(!is_kept(s, 7, 1, "one"));
    ck_assert(is_kept(s, 7, 3, ""));
    ck_assert(is_kept(s, 7, UINT64_MAX, "last"));
    ck_assert(hf_store_digest_is_right(s));
    store_check(s);
    ck_assert_int_eq(hf_store_next_due_ms(s), 1200);
    begin(s, 1200);
    ck_assert(!is_kept(s, 7, 3, ""));
    ck_assert(!hf_store_session_get(s, 7, &session));
    ck_assert(!hf_store_session_close(s, 7));
    ck_assert_uint_eq(hf_store_session_count(s), 0);
    ck_assert_int_ne(hf_store_next_due_ms(s), 0);
    ck_assert_uint_eq(hf_store_expire(s, 20), 1);
    end(s);
    ck_assert_int_eq(hf_store_next_due_ms(s), 0);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

static bool add_id(void *data, const struct hf_session *session)
{
    hf_buf_printf(data, "%u ", (unsigned)session->id);
    return session->id != 99;
}

static void check_sessions(struct hf_store *s, uint64_t from, const char *expected)
{
    struct hf_buf list = {0};

    hf_store_session_visit(s, from, add_id, &list);
    ck_assert_msg(hf_slice_eq(hf_buf_slice(&list), hf_slice_str(expected)), "%.*s", (int)list.len, list.data);
    hf_buf_free(&list);
}

START_TEST(test_a_forgotten_result_stays_gone_when_all_keys_are_deleted)
{
    struct hf_store *s = open_store();

    begin(s, 1000);
    ck_assert(open_session(s, 7, 2000, 1));
    keep(s, 7, 1, "one");
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    begin(s, 1001);
    hf_store_session_forget(s, 7, 1);
    hf_store_clear(s);
    end(s);
    hf_store_close(s);
    s = open_store();
    ck_assert(!is_kept(s, 7, 1, "one"));
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_sessions_go_back_to_the_last_commit_with_their_results)
{
    struct hf_store *s = open_store();
    uint8_t digest[16];

    begin(s, 1000);
    ck_assert(open_session(s, 7, 2000, 1));
    ck_assert(open_session(s, 8, 2000, 1));
    keep(s, 7, 1, "one");
    keep(s, 7, 2, "two");
    keep(s, 8, 1, "eight");
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    memcpy(digest, hf_store_meta(s)->digest, 16);
    begin(s, 1001);
    ck_assert(open_session(s, 7, 3000, 2));
    keep(s, 7, 3, "three");
    ck_assert(hf_store_session_close(s, 8));
    ck_assert(open_session(s, 9, 3000, 1));
    end(s);
    hf_store_abandon(s);
    s = open_store();
    check_sessions(s, 0, "7 8 ");
    ck_assert(is_kept(s, 7, 1, "one"));
    ck_assert(is_kept(s, 7, 2, "two"));
    ck_assert(!is_kept(s, 7, 3, "three"));
    ck_assert(is_kept(s, 8, 1, "eight"));
    ck_assert_mem_eq(hf_store_meta(s)->digest, digest, 16);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

/* Only what differs from the last commit is written, and nothing of what came and went since. */
START_TEST(test_commit_writes_what_changed_and_stayed)
{
    struct hf_store *s = open_store();
    int changes;

    begin(s, 1000);
    ck_assert(open_session(s, 7, 2000, 0));
    ck_assert(open_session(s, 8, 2000, 0));
    keep(s, 7, 0, "zero");
    keep(s, 8, 0, "zero");
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    changes = sqlite3_total_changes(s->writer->c.db);
    begin(s, 1001);
    ck_assert(open_session(s, 9, 2000, 0));
    keep(s, 9, 1, "gone");
    ck_assert(hf_store_session_close(s, 9));
    for (unsigned seq = 1; seq < 500; seq++) {
        keep(s, 7, seq, "one of many");
        ck_assert(open_session(s, 7, 2000 + seq, seq));
    }
    end(s);
    ck_assert_uint_gt(hf_store_changed_bytes(s), 0);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_uint_eq(hf_store_changed_bytes(s), 0);
    ck_assert_int_eq(sqlite3_total_changes(s->writer->c.db),
                     changes + 4); /* meta, session 7, result 0 out, result 499 in */
    ck_assert_int_eq(query(s, "SELECT sum(seq) FROM results"), 499);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM results"), 2);
    begin(s, 1002);
    ck_assert(hf_store_session_close(s, 7));
    ck_assert(!hf_store_session_close(s, 7));
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_int_eq(query(s, "SELECT sum(session) FROM results"), 8);
    ck_assert_int_eq(query(s, "SELECT sum(id) FROM sessions"), 8);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

/* Results that are on their way into the database go with their session all the same. */
START_TEST(test_frozen_results_of_a_session_that_closes_are_deleted)
{
    struct hf_store *s = open_store();

    begin(s, 1000);
    ck_assert(open_session(s, 7, 2000, 1));
    for (unsigned seq = 1; seq <= 100; seq++)
        keep(s, 7, seq, "reply");
    end(s);
    ck_assert(hf_store_freeze(s));
    begin(s, 1001);
    ck_assert(open_session(s, 7, 2000, 10));
    end(s);
    store_check(s);
    ck_assert(hf_store_digest_is_right(s));
    ck_assert_int_eq(query(s, "SELECT count(*) FROM results"), 91);
    begin(s, 1001);
    ck_assert(open_session(s, 8, 2000, 1));
    for (unsigned seq = 1; seq <= 100; seq++)
        keep(s, 8, seq, "reply");
    end(s);
    ck_assert(hf_store_freeze(s));
    begin(s, 1001);
    ck_assert(hf_store_session_close(s, 7));
    ck_assert(hf_store_session_close(s, 8));
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM results"), 0);
    ck_assert_int_eq(query(s, "SELECT count(*) FROM sessions"), 0);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_sequence_numbers_go_up_to_the_greatest)
{
    struct hf_store *s = open_store();
    uint64_t half = 1ull << 63;

    begin(s, 1000);
    ck_assert(open_session(s, 7, 2000, 0));
    keep(s, 7, 0, "a");
    keep(s, 7, half - 1, "b");
    keep(s, 7, half, "c");
    keep(s, 7, half + 1, "d");
    keep(s, 7, UINT64_MAX, "e");
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    for (unsigned i = 0; i < 3; i++) {
        begin(s, 1001);
        ck_assert(open_session(s, 7, 2000, i == 0 ? half - 1 : i == 1 ? half + 1 : UINT64_MAX));
        end(s);
        ck_assert_int_eq(hf_store_commit(s), 0);
        ck_assert_int_eq(query(s, "SELECT count(*) FROM results"), i == 0 ? 4 : i == 1 ? 2 : 1);
        ck_assert_int_eq(is_kept(s, 7, half - 1, "b"), i == 0);
        ck_assert_int_eq(is_kept(s, 7, half + 1, "d"), i <= 1);
        ck_assert(is_kept(s, 7, UINT64_MAX, "e"));
        ck_assert(hf_store_digest_is_right(s));
        hf_store_close(s);
        s = open_store();
        ck_assert(is_kept(s, 7, UINT64_MAX, "e"));
    }
    hf_store_close(s);
}
END_TEST

START_TEST(test_clear_leaves_the_sessions)
{
    struct hf_store *s = open_store();

    begin(s, 1000);
    put(s, "key", "v", 0);
    ck_assert(open_session(s, 7, 2000, 0));
    keep(s, 7, 0, "a");
    hf_store_clear(s);
    end(s);
    ck_assert(is_kept(s, 7, 0, "a"));
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
    s = open_store();
    ck_assert(is_kept(s, 7, 0, "a"));
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_ended_sessions_are_removed_a_few_at_a_time)
{
    struct hf_store *s = open_store();
    static const char *const live[] = {"2 7 99 ", "1000 "};

    begin(s, 1000);
    ck_assert(open_session(s, 99, 1200, 0));
    ck_assert(open_session(s, 2, 1200, 0));
    ck_assert(open_session(s, 1000, 1200, 0));
    ck_assert(open_session(s, 50, 1010, 0));
    ck_assert(open_session(s, 60, 1009, 0));
    ck_assert(open_session(s, 7, 1200, 0));
    end(s);
    begin(s, 1010);
    check_sessions(s, 0, live[0]);
    check_sessions(s, 100, live[1]);
    ck_assert_uint_eq(hf_store_session_count(s), 4);
    ck_assert_uint_eq(hf_store_expire(s, 1), 1);
    end(s);
    ck_assert_ptr_null(grants_find(&s->sessions.t, 50));
    ck_assert_ptr_nonnull(grants_find(&s->sessions.t, 60));
    ck_assert_int_eq(hf_store_next_due_ms(s), 1010);
    hf_store_close(s);
    s = open_store();
    ck_assert_int_eq(hf_store_next_due_ms(s), 1010);
    begin(s, 1010);
    ck_assert_uint_eq(hf_store_expire(s, 20), 1);
    end(s);
    ck_assert_int_eq(hf_store_next_due_ms(s), 1200);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

/* ---- limits -------------------------------------------------------------------------------------- */

START_TEST(test_longest_reply_is_kept_and_a_longer_one_is_not)
{
    struct hf_store *s = open_store();
    char reply[HF_SESSION_RESULT_BYTES_MAX + 2];

    memset(reply, 'r', sizeof reply);
    reply[HF_SESSION_RESULT_BYTES_MAX + 1] = 0;
    begin(s, 1000);
    ck_assert(open_session(s, 7, 2000, 0));
    keep(s, 7, 1, reply);
    reply[HF_SESSION_RESULT_BYTES_MAX] = 0;
    keep(s, 7, 2, reply);
    end(s);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert(is_kept(s, 7, 1, NULL));
        ck_assert(is_kept(s, 7, 2, reply));
        ck_assert_uint_eq(s->sessions.bytes, HF_SESSION_RESULT_BYTES_MAX + 2 * HF_SESSION_RESULT_OVERHEAD);
        ck_assert(hf_store_digest_is_right(s));
        hf_store_close(s);
        s = open_store();
    }
    hf_store_close(s);
}
END_TEST

START_TEST(test_as_many_results_of_one_session_as_allowed)
{
    struct hf_store *s = open_store();
    struct hf_session session;

    begin(s, 1000);
    ck_assert(open_session(s, 7, 2000, 0));
    ck_assert(open_session(s, 8, 2000, 0));
    for (unsigned i = 0; i < HF_SESSION_RESULTS_MAX; i++)
        keep(s, 7, i * 1000u, "r");
    ck_assert(!hf_store_session_has_room(s, 7));
    ck_assert(hf_store_session_has_room(s, 8));
    end(s);
    hf_store_close(s);
    s = open_store();
    ck_assert(!hf_store_session_has_room(s, 7));
    ck_assert(is_kept(s, 7, 1000, "r"));
    begin(s, 1001);
    ck_assert(open_session(s, 7, 2000, 1000));
    ck_assert(!is_kept(s, 7, 0, "r"));
    ck_assert(is_kept(s, 7, 1000, "r"));
    keep(s, 7, 1001, "more");
    ck_assert(!hf_store_session_has_room(s, 7));
    end(s);
    ck_assert(hf_store_session_get(s, 7, &session));
    ck_assert_uint_eq(session.n_results, HF_SESSION_RESULTS_MAX);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

/* The largest results fill it exactly; what one of them gave up is free for another; what has ended does not count. */
START_TEST(test_as_many_bytes_of_results_as_allowed)
{
    enum { FIT = HF_SESSIONS_RESULT_BYTES_MAX / (HF_SESSION_RESULT_BYTES_MAX + HF_SESSION_RESULT_OVERHEAD) };
    struct hf_store *s = open_store();
    char reply[HF_SESSION_RESULT_BYTES_MAX + 1];

    memset(reply, 'r', sizeof reply);
    reply[HF_SESSION_RESULT_BYTES_MAX] = 0;
    begin(s, 1000);
    for (unsigned i = 0; i < 5; i++)
        ck_assert(open_session(s, i + 1, i == 0 ? 1100 : 2000, 0));
    for (unsigned i = 0; i < FIT; i++)
        keep(s, i % 4 + 1, i / 4, reply);
    for (unsigned i = 0; i < 5; i++)
        ck_assert(!hf_store_session_has_room(s, i + 1));
    ck_assert(open_session(s, 2, 2000, 1));
    ck_assert(hf_store_session_has_room(s, 5));
    keep(s, 5, 0, reply);
    ck_assert(!hf_store_session_has_room(s, 5));
    end(s);
    ck_assert_int_eq(hf_store_commit(s), 0);
    hf_store_close(s);
    s = open_store();
    ck_assert(!hf_store_session_has_room(s, 5));
    begin(s, 1100); /* ends session 1, which is still there */
    ck_assert(!hf_store_session_has_room(s, 1));
    ck_assert(hf_store_session_has_room(s, 5));
    ck_assert_ptr_nonnull(grants_find(&s->sessions.t, 1));
    keep(s, 5, 1, reply); /* ... until its memory is needed */
    ck_assert_ptr_null(grants_find(&s->sessions.t, 1));
    end(s);
    store_check(s);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

START_TEST(test_as_many_sessions_as_allowed)
{
    struct hf_store *s = open_store();

    begin(s, 1000);
    for (unsigned i = 1; i <= HF_SESSIONS_MAX; i++)
        ck_assert(open_session(s, (uint64_t)i << 16, i == 3 ? 1010 : 2000, 0));
    ck_assert(!open_session(s, 5, 2000, 0));
    ck_assert(open_session(s, 1u << 16, 3000, 0)); /* one that is there */
    end(s);
    ck_assert_uint_eq(hf_store_session_count(s), HF_SESSIONS_MAX);
    hf_store_close(s);
    s = open_store();
    ck_assert_uint_eq(hf_store_session_count(s), HF_SESSIONS_MAX);
    begin(s, 1009);
    ck_assert(!open_session(s, 5, 2000, 0));
    end(s);
    begin(s, 1010); /* the one that has ended does not count */
    ck_assert(open_session(s, 5, 2000, 0));
    ck_assert(!open_session(s, 6, 2000, 0));
    ck_assert(hf_store_session_close(s, 5));
    ck_assert(open_session(s, 6, 2000, 0));
    end(s);
    ck_assert_uint_eq(s->sessions.t.n, HF_SESSIONS_MAX);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

/* A session that was busy once gives the memory of its table back. */
START_TEST(test_table_of_results_shrinks_again)
{
    struct hf_store *s = open_store();

    begin(s, 1000);
    ck_assert(open_session(s, 7, 2000, 0));
    for (unsigned i = 0; i < HF_SESSION_RESULTS_MAX; i++)
        keep(s, 7, i, "r");
    for (unsigned i = 0; i < HF_SESSION_RESULTS_MAX; i++) {
        const struct session *session = (const struct session *)grants_find(&s->sessions.t, 7);

        ck_assert_uint_le(session->mask + 1, session->n_results * 16 + 8);
        ck_assert(open_session(s, 7, 2000, i));
        ck_assert(is_kept(s, 7, i, "r"));
    }
    end(s);
    ck_assert(hf_store_digest_is_right(s));
    hf_store_close(s);
}
END_TEST

Suite *suite_sessions(void)
{
    Suite *suite = suite_create("sessions");
    TCase *tc = tcase_create("sessions");

    tcase_add_checked_fixture(tc, make_dir, remove_dir);
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, test_results_are_found_until_their_client_has_them);
    tcase_add_test(tc, test_a_forgotten_result_stays_gone_when_all_keys_are_deleted);
    tcase_add_test(tc, test_sessions_go_back_to_the_last_commit_with_their_results);
    tcase_add_test(tc, test_commit_writes_what_changed_and_stayed);
    tcase_add_test(tc, test_frozen_results_of_a_session_that_closes_are_deleted);
    tcase_add_test(tc, test_sequence_numbers_go_up_to_the_greatest);
    tcase_add_test(tc, test_clear_leaves_the_sessions);
    tcase_add_test(tc, test_ended_sessions_are_removed_a_few_at_a_time);
    tcase_add_test(tc, test_longest_reply_is_kept_and_a_longer_one_is_not);
    tcase_add_test(tc, test_as_many_results_of_one_session_as_allowed);
    tcase_add_test(tc, test_as_many_bytes_of_results_as_allowed);
    tcase_add_test(tc, test_as_many_sessions_as_allowed);
    tcase_add_test(tc, test_table_of_results_shrinks_again);
    suite_add_tcase(suite, tc);
    return suite;
}
