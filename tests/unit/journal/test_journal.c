/* test_journal.c: the journal's interface, one guarantee per test. */
#include "fixture.h"

#include "base/mem.h"

#include <inttypes.h>

START_TEST(new_journal_is_empty)
{
    struct fixture f;

    fixture_init(&f, 1, 65536);
    fixture_must_open(&f);
    ck_assert_uint_eq(f.state.term, 0);
    ck_assert_uint_eq(f.state.vote, 0);
    ck_assert_uint_eq(f.state.first_index, 1);
    ck_assert_uint_eq(f.state.next_index, 1);
    ck_assert(!f.state.torn_tail);
    ck_assert_uint_eq(hf_journal_durable_index(f.journal), 0);
    ck_assert_uint_eq(hf_journal_bytes_after(f.journal, 0), 0);
    fixture_free(&f);
}
END_TEST

START_TEST(appended_entries_become_durable_and_survive)
{
    struct fixture f;

    fixture_init(&f, 2, 65536);
    fixture_must_open(&f);
    fixture_append(&f, 1, 10, 100);
    ck_assert_uint_eq(hf_journal_next_index(f.journal), 11);
    ck_assert_uint_eq(hf_journal_durable_index(f.journal), 0);
    fixture_wait_durable(&f, 10);
    ck_assert_uint_eq(hf_journal_durable_index(f.journal), 10);
    ck_assert_uint_gt(hf_journal_bytes_after(f.journal, 0), 1000);
    ck_assert_uint_eq(hf_journal_bytes_after(f.journal, 9), 128);
    fixture_crash(&f, LOSS_ALL);
    fixture_must_open(&f);
    ck_assert_uint_eq(f.state.next_index, 11);
    ck_assert_uint_eq(f.state.term, 1);
    fixture_check_scan(&f, 1, 11);
    fixture_check_scan(&f, 7, 11);
    fixture_free(&f);
}
END_TEST

START_TEST(what_waits_goes_into_one_write)
{
    struct fixture f;
    uint64_t syncs;

    fixture_init(&f, 3, 1 << 20);
    fixture_must_open(&f);
    fixture_run_ms(&f, 3000);
    fixture_append(&f, 1, 1, 10);
    fixture_end_turn(&f); /* the pump: write of entry 1 is on its way */
    syncs = hf_sim_disk_syncs(f.disk);
    fixture_append(&f, 1, 500, 10);
    fixture_wait_durable(&f, 501);
    ck_assert_uint_eq(hf_sim_disk_syncs(f.disk) - syncs, 2);
    ck_assert_int_eq(f.durable_calls, 2);
    fixture_free(&f);
}
END_TEST

/* Payloads of 48 KiB are written in place. These fill a whole write, and then alternate with copied ones. */
START_TEST(copied_and_uncopied_entries_share_a_write)
{
    struct fixture f;

    fixture_init(&f, 3, 8 << 20);
    fixture_must_open(&f);
    fixture_append(&f, 1, 200, (48 << 10) + 1);
    for (uint32_t i = 0; i < 24; i++)
        fixture_append(&f, 1, 1, i % 3 == 0 ? i : (48 << 10) - 2 + i);
    fixture_wait_durable(&f, 224);
    fixture_crash(&f, LOSS_ALL);
    fixture_must_open(&f);
    fixture_check_scan(&f, 1, 225);
    fixture_free(&f);
}
END_TEST

START_TEST(close_keeps_what_was_appended)
{
    struct fixture f;

    fixture_init(&f, 4, 65536);
    fixture_must_open(&f);
    fixture_append(&f, 3, 20, 50);
    fixture_close(&f);
    fixture_must_open(&f);
    ck_assert_uint_eq(f.state.next_index, 21);
    ck_assert(!f.state.torn_tail);
    fixture_free(&f);
}
END_TEST

START_TEST(vote_is_durable_in_both_slots)
{
    struct fixture f;
    uint64_t syncs;

    fixture_init(&f, 5, 65536);
    fixture_must_open(&f);
    fixture_run_ms(&f, 3000);
    syncs = hf_sim_disk_syncs(f.disk);
    hf_journal_set_vote(f.journal, 7, 2);
    ck_assert_int_eq(f.vote_calls, 0);
    fixture_run_ms(&f, 100);
    ck_assert_int_eq(f.vote_calls, 1);
    ck_assert_uint_eq(hf_sim_disk_syncs(f.disk) - syncs, 2);
    fixture_crash(&f, LOSS_ALL);
    /* Either slot alone is current. */
    for (uint64_t slot = 0; slot < 2; slot++) {
        ck_assert(hf_sim_disk_flip(f.disk, "/j/vote", slot * 4096 + 24, 3));
        fixture_must_open(&f);
        ck_assert_uint_eq(f.state.term, 7);
        ck_assert_uint_eq(f.state.vote, 2);
        fixture_crash(&f, LOSS_ALL);
    }
    ck_assert(hf_sim_disk_flip(f.disk, "/j/vote", 24, 3));
    ck_assert(hf_sim_disk_flip(f.disk, "/j/vote", 4096 + 24, 3));
    ck_assert_int_eq(fixture_open(&f), HF_E_CORRUPT);
    ck_assert_ptr_nonnull(strstr(f.why, "vote"));
    fixture_free(&f);
}
END_TEST

START_TEST(vote_goes_ahead_of_waiting_appends)
{
    struct fixture f;

    fixture_init(&f, 6, 1 << 20);
    fixture_must_open(&f);
    fixture_append(&f, 1, 1, 10);
    fixture_end_turn(&f);
    fixture_append(&f, 1, 100, 1000);
    hf_journal_set_vote(f.journal, 1, 1);
    while (f.vote_calls == 0)
        ck_assert(fixture_step(&f));
    ck_assert_uint_le(f.durable, 1);
    fixture_wait_durable(&f, 101);
    fixture_free(&f);
}
END_TEST

START_TEST(truncated_entries_do_not_come_back)
{
    struct fixture f;

    fixture_init(&f, 7, 65536);
    fixture_must_open(&f);
    fixture_append(&f, 1, 10, 100);
    fixture_wait_durable(&f, 10);
    hf_journal_truncate_suffix(f.journal, 6);
    ck_assert_uint_eq(hf_journal_durable_index(f.journal), 5);
    ck_assert_uint_eq(hf_journal_next_index(f.journal), 6);
    f.durable = 5;
    fixture_append(&f, 2, 2, 40);
    fixture_wait_durable(&f, 7);
    fixture_crash(&f, LOSS_ALL);
    fixture_must_open(&f);
    ck_assert_uint_eq(f.state.next_index, 8);
    fixture_check_scan(&f, 1, 8);
    fixture_free(&f);
}
END_TEST

/* R12: the write of 5..10 is in flight, they are replaced; its completion may not report 10. */
START_TEST(completion_of_truncated_write_is_not_reported)
{
    struct fixture f;

    fixture_init(&f, 8, 65536);
    fixture_must_open(&f);
    fixture_append(&f, 1, 4, 10);
    fixture_wait_durable(&f, 4);
    fixture_append(&f, 1, 6, 10);
    fixture_end_turn(&f); /* on its way */
    hf_journal_truncate_suffix(f.journal, 5);
    fixture_append(&f, 2, 6, 10);
    f.durable_calls = 0;
    hf_sim_disk_fail(f.disk, HF_SIM_SYNC, 2, HF_E_IO, true);
    fixture_run_ms(&f, 500);
    ck_assert_int_ne(f.failed, 0);
    ck_assert_int_eq(f.durable_calls, 0);
    fixture_free(&f);
}
END_TEST

START_TEST(crash_at_every_step_of_a_truncation)
{
    for (uint64_t n = 1; n < 60; n++) {
        struct fixture f;
        bool died;

        fixture_init(&f, 900 + n, 16384);
        fixture_must_open(&f);
        fixture_append(&f, 1, 10, 300);
        fixture_wait_durable(&f, 10);
        fixture_crash_at(&f, CHANGES, n, LOSS_RANDOM);
        hf_journal_truncate_suffix(f.journal, 5);
        f.durable = f.durable_calls = 0;
        fixture_append(&f, 2, 3, 200);
        fixture_run_ms(&f, 5000);
        died = fixture_is_dead(&f);
        n = died ? n : 100;
        if (died) {
            uint64_t reported = f.durable;

            fixture_crash(&f, LOSS_RANDOM);
            fixture_must_open(&f);
            if (reported > 0)
                ck_assert_uint_gt(f.state.next_index, reported);
            /* the old log, or the cut one with some of the new entries */
            ck_assert(f.state.next_index == 11 || (f.state.next_index >= 5 && f.state.next_index <= 8));
            if (reported >= 5)
                ck_assert_uint_le(f.state.next_index, 8);
            fixture_check_scan(&f, 1, f.state.next_index);
        } else {
            ck_assert_uint_eq(f.durable, 7);
        }
        fixture_free(&f);
    }
}
END_TEST

START_TEST(reset_forgets_the_log_and_keeps_the_vote)
{
    struct fixture f;
    struct hf_log_entry *e;

    fixture_init(&f, 10, 16384);
    fixture_must_open(&f);
    hf_journal_set_vote(f.journal, 3, 1);
    fixture_append(&f, 3, 100, 400);
    fixture_wait_durable(&f, 100);
    f.durable_calls = 0;
    hf_journal_reset(f.journal, 501);
    ck_assert_uint_eq(hf_journal_first_index(f.journal), 501);
    ck_assert_uint_eq(hf_journal_next_index(f.journal), 501);
    ck_assert_int_eq(hf_journal_get(f.journal, 50, &e), HF_E_NOENT);
    while (f.durable_calls == 0)
        ck_assert(fixture_step(&f));
    ck_assert_uint_eq(f.durable, 500);
    fixture_crash(&f, LOSS_ALL);
    fixture_must_open(&f);
    ck_assert_uint_eq(f.state.first_index, 501);
    ck_assert_uint_eq(f.state.next_index, 501);
    ck_assert_uint_eq(f.state.vote, 1);
    fixture_append(&f, 3, 5, 10);
    fixture_wait_durable(&f, 505);
    fixture_run_ms(&f, 3000);
    ck_assert_uint_le(hf_journal_disk_bytes(f.journal), 4 * 16384);
    fixture_crash(&f, LOSS_ALL);
    fixture_must_open(&f);
    ck_assert_uint_eq(f.state.next_index, 506);
    fixture_check_scan(&f, 501, 506);
    fixture_free(&f);
}
END_TEST

START_TEST(prefix_truncation_frees_whole_segments)
{
    struct fixture f;
    uint64_t first, before;

    fixture_init(&f, 11, 16384);
    fixture_must_open(&f);
    fixture_append(&f, 1, 500, 400);
    fixture_wait_durable(&f, 500);
    before = hf_journal_disk_bytes(f.journal);
    ck_assert_uint_gt(before, 500 * 400);
    hf_journal_truncate_prefix(f.journal, 250);
    first = hf_journal_first_index(f.journal);
    ck_assert_uint_le(first, 251);
    ck_assert_uint_gt(first, 200);
    fixture_run_ms(&f, STOCK_GONE_MS);
    ck_assert_uint_lt(hf_journal_disk_bytes(f.journal), before * 7 / 10);
    fixture_crash(&f, LOSS_ALL);
    fixture_must_open(&f);
    ck_assert_uint_eq(f.state.first_index, first);
    fixture_check_scan(&f, first, 501);
    fixture_free(&f);
}
END_TEST

START_TEST(large_segments_are_deleted_with_rests_between)
{
    const uint64_t segment_bytes = 4u << 20;
    struct fixture f;
    uint64_t before;

    fixture_init(&f, 11, segment_bytes);
    fixture_must_open(&f);
    fixture_append(&f, 1, 60, 500000);
    fixture_wait_durable(&f, 60);
    fixture_run_ms(&f, STOCK_GONE_MS);
    fixture_set_job_ms(&f, 1);
    before = hf_journal_disk_bytes(f.journal);
    hf_journal_truncate_prefix(f.journal, 59);
    fixture_run_ms(&f, 150);
    ck_assert_uint_ge(hf_journal_disk_bytes(f.journal), before - 2 * segment_bytes);
    fixture_run_ms(&f, 1000);
    ck_assert_uint_le(hf_journal_disk_bytes(f.journal), before - 5 * segment_bytes);
    fixture_free(&f);
}
END_TEST

/* The end of the log is cut away, and then its beginning, up to there. As long as the disk has not heard of the first,
 * what is on it is the old log, and a power loss must not find that one with a hole. */
START_TEST(crash_while_both_ends_are_cut)
{
    for (uint64_t n = 1; n < 60; n++) {
        struct fixture f;

        fixture_init(&f, 950 + n, 16384);
        fixture_must_open(&f);
        fixture_append(&f, 1, 79, 400);
        fixture_wait_durable(&f, 79);
        fixture_close(&f);
        fixture_must_open(&f); /* begins a segment */
        fixture_crash_at(&f, CHANGES, n, LOSS_RANDOM);
        hf_journal_truncate_suffix(f.journal, 72);
        hf_journal_truncate_prefix(f.journal, 71);
        fixture_run_ms(&f, 1000);
        if (!fixture_is_dead(&f)) {
            n = 100;
            ck_assert_uint_gt(hf_journal_first_index(f.journal), 1); /* and it was cut */
        }
        fixture_crash(&f, LOSS_RANDOM);
        fixture_must_open(&f);
        ck_assert_uint_le(f.state.first_index, 72);
        ck_assert(f.state.next_index == 72 || f.state.next_index == 80);
        fixture_free(&f);
    }
}
END_TEST

START_TEST(segments_are_reused)
{
    struct fixture f;

    fixture_init(&f, 12, 16384);
    fixture_must_open(&f);
    for (int i = 0; i < 40; i++) {
        fixture_append(&f, 1, 20, 400);
        fixture_wait_durable(&f, hf_journal_next_index(f.journal) - 1);
        hf_journal_truncate_prefix(f.journal, hf_journal_next_index(f.journal) - 1);
        fixture_run_ms(&f, 20);
    }
    ck_assert_uint_le(hf_sim_disk_used(f.disk), 6 * 16384 + 3 * 8192);
    fixture_crash(&f, LOSS_EACH);
    fixture_must_open(&f);
    ck_assert_uint_eq(f.state.next_index, 801);
    fixture_check_scan(&f, f.state.first_index, 801);
    fixture_free(&f);
}
END_TEST

START_TEST(entry_larger_than_a_segment)
{
    struct fixture f;

    fixture_init(&f, 13, 16384);
    fixture_must_open(&f);
    fixture_append(&f, 1, 2, 10);
    fixture_append(&f, 1, 1, 300000);
    fixture_append(&f, 1, 50, 1000);
    fixture_wait_durable(&f, 53);
    fixture_crash(&f, LOSS_ALL);
    fixture_must_open(&f);
    fixture_check_scan(&f, 1, 54);
    fixture_free(&f);
}
END_TEST

/* A crash between two steps leaves the log as it was before that entry. */
START_TEST(large_entry_is_synced_in_steps)
{
    for (uint64_t crash_at = 0; crash_at <= 3; crash_at++) {
        struct fixture f;
        uint64_t syncs;

        fixture_init(&f, 13, 16u << 20);
        fixture_must_open(&f);
        fixture_append(&f, 1, 2, 600000); /* so that the next start prepares segments of the full size */
        fixture_wait_durable(&f, 2);
        fixture_crash(&f, LOSS_ALL);
        fixture_must_open(&f);
        fixture_run_ms(&f, 5000);
        syncs = hf_sim_disk_syncs(f.disk);
        if (crash_at != 0)
            fixture_crash_at(&f, HF_SIM_SYNC, crash_at, LOSS_ALL);
        fixture_append(&f, 1, 1, 9u << 20);
        while (f.durable < 3 && !fixture_is_dead(&f))
            ck_assert(fixture_step(&f));
        if (crash_at == 0)
            ck_assert_uint_eq(hf_sim_disk_syncs(f.disk) - syncs, 3);
        fixture_crash(&f, LOSS_ALL);
        fixture_must_open(&f);
        fixture_check_scan(&f, 1, crash_at == 0 ? 4 : 3);
        fixture_free(&f);
    }
}
END_TEST

/* With each length of padding. */
START_TEST(large_entry_stays_in_memory_only_while_it_is_awaited)
{
    struct fixture f;
    struct hf_log_entry *e;
    uint64_t n;

    fixture_init(&f, 13, 16384);
    fixture_must_open(&f);
    hf_journal_await(f.journal, 1);
    fixture_append(&f, 1, 1, HF_BUF_LARGE_BYTES + 1 + (uint32_t)_i);
    fixture_wait_durable(&f, 1);
    ck_assert_int_eq(hf_journal_get(f.journal, 1, &e), HF_OK);
    hf_log_entry_unref(e);
    fixture_append(&f, 1, 1, HF_BUF_LARGE_BYTES + 1);
    fixture_wait_durable(&f, 2);
    ck_assert_int_eq(hf_journal_get(f.journal, 1, &e), HF_E_AGAIN); /* one at most */
    hf_journal_await(f.journal, 2);
    ck_assert_uint_gt(hf_journal_tail_bytes(f.journal), HF_BUF_LARGE_BYTES);
    hf_journal_await(f.journal, 3);
    ck_assert_uint_eq(hf_journal_tail_bytes(f.journal), 0);
    ck_assert_int_eq(fixture_read(&f, 1, 1, 1, &n), HF_OK);
    ck_assert_uint_eq(n, 1);
    fixture_append(&f, 1, 1, 10);
    fixture_wait_durable(&f, 3);
    fixture_crash(&f, LOSS_ALL);
    fixture_must_open(&f);
    fixture_check_scan(&f, 1, 4);
    fixture_free(&f);
}
END_TEST

/* It takes three writes and a sync. */
START_TEST(large_entry_is_whole_or_absent_after_a_crash)
{
    struct fixture f;

    fixture_init(&f, 100 + (uint64_t)_i, 2 * HF_BUF_LARGE_BYTES);
    fixture_must_open(&f);
    fixture_append(&f, 1, 1, 10);
    fixture_wait_durable(&f, 1);
    fixture_run_ms(&f, 5000); /* nothing else is left to write */
    fixture_crash_at(&f, CHANGES, 1 + (uint64_t)_i % 4, LOSS_EACH);
    fixture_append(&f, 1, 1, HF_BUF_LARGE_BYTES + 1);
    while (!fixture_is_dead(&f))
        ck_assert(fixture_step(&f));
    ck_assert_uint_eq(f.durable, 1);
    fixture_crash(&f, LOSS_EACH);
    fixture_must_open(&f);
    ck_assert_uint_ge(hf_journal_next_index(f.journal), 2);
    fixture_check_scan(&f, 1, hf_journal_next_index(f.journal));
    fixture_free(&f);
}
END_TEST

START_TEST(old_entries_leave_memory_and_are_read_from_disk)
{
    struct fixture f;
    struct hf_log_entry *e;
    uint64_t n;

    fixture_init(&f, 14, 16384);
    fixture_must_open(&f);
    fixture_append(&f, 1, 300, 200);
    ck_assert_uint_gt(hf_journal_tail_bytes(f.journal), 300 * 200); /* unwritten ones stay */
    fixture_wait_durable(&f, 300);
    ck_assert_uint_le(hf_journal_tail_bytes(f.journal), f.config.tail_bytes_max);
    ck_assert_int_eq(hf_journal_get(f.journal, 300, &e), HF_OK);
    ck_assert_uint_eq(e->index, 300);
    hf_log_entry_unref(e);
    ck_assert_int_eq(hf_journal_get(f.journal, 10, &e), HF_E_AGAIN);
    ck_assert_int_eq(hf_journal_get(f.journal, 0, &e), HF_E_NOENT);
    ck_assert_int_eq(hf_journal_get(f.journal, 301, &e), HF_E_NOENT);
    for (uint64_t at = 1; at <= 300; at += n) {
        ck_assert_int_eq(fixture_read(&f, at, 64, 100000, &n), HF_OK);
        ck_assert_uint_ge(n, 1);
        ck_assert_uint_le(n, 64);
    }
    ck_assert_int_eq(fixture_read(&f, 5, 100, 450, &n), HF_OK);
    ck_assert_uint_eq(n, 2);
    ck_assert_int_eq(fixture_read(&f, 5, 100, 1, &n), HF_OK);
    ck_assert_uint_eq(n, 1);
    ck_assert_int_eq(fixture_read(&f, 301, 1, 1, &n), HF_E_NOENT);
    fixture_free(&f);
}
END_TEST

struct slow_read {
    int rc;
    bool done;
    size_t n;
};

static void on_slow_read(struct hf_journal_read *req, int rc, struct hf_log_entry **entries, size_t n)
{
    struct slow_read *s = req->data;

    s->rc = rc;
    s->n = n;
    s->done = true;
    for (size_t i = 0; i < n; i++)
        hf_log_entry_unref(entries[i]);
}

START_TEST(read_meets_a_truncation_on_its_way)
{
    struct fixture f;
    struct slow_read s = {0};
    struct hf_journal_read req = {.data = &s, .cb = on_slow_read, .first = 10, .n_max = 50, .bytes_max = 100000};

    fixture_init(&f, 15, 65536);
    fixture_must_open(&f);
    fixture_append(&f, 1, 100, 200);
    fixture_wait_durable(&f, 100);
    hf_journal_read(f.journal, &req);
    hf_journal_truncate_suffix(f.journal, 15);
    fixture_run_ms(&f, 100);
    ck_assert(s.done);
    ck_assert_int_eq(s.rc, HF_OK);
    ck_assert_uint_eq(s.n, 5);
    s.done = false;
    hf_journal_read(f.journal, &req);
    hf_journal_truncate_suffix(f.journal, 10);
    fixture_run_ms(&f, 100);
    ck_assert(s.done);
    ck_assert_int_eq(s.rc, HF_E_NOENT);
    /* A read that runs when the journal closes is still answered. */
    s.done = false;
    req.first = 3;
    hf_journal_read(f.journal, &req);
    fixture_close(&f);
    ck_assert(s.done);
    ck_assert_int_eq(s.rc, HF_E_CLOSED);
    fixture_free(&f);
}
END_TEST

/* Many reads queue up, and the files they need go out of the log meanwhile: each is answered from its file. */
START_TEST(prefix_truncation_waits_for_running_reads)
{
    struct fixture f;
    struct slow_read s[40] = {0};
    struct hf_journal_read req[40];

    fixture_init(&f, 16, 16384);
    fixture_must_open(&f);
    fixture_append(&f, 1, 300, 400);
    fixture_wait_durable(&f, 300);
    fixture_run_ms(&f, 100);
    for (int i = 0; i < 40; i++) {
        req[i] = (struct hf_journal_read){.data = &s[i], .cb = on_slow_read, .n_max = 5, .bytes_max = 100000};
        req[i].first = 1 + (uint64_t)i * 5;
        hf_journal_read(f.journal, &req[i]);
    }
    hf_journal_truncate_prefix(f.journal, 290);
    fixture_run_ms(&f, STOCK_GONE_MS);
    for (int i = 0; i < 40; i++) {
        ck_assert(s[i].done);
        ck_assert_int_eq(s[i].rc, HF_OK);
        ck_assert_uint_ge(s[i].n, 1);
    }
    ck_assert_uint_le(hf_journal_disk_bytes(f.journal), 4 * 16384 + 8192); /* with the hollow one that it has left */
    fixture_free(&f);
}
END_TEST

START_TEST(full_disk_uses_the_reserve_then_fails)
{
    struct fixture f;

    fixture_init(&f, 17, 16384);
    f.config.reserve_bytes = 32768;
    fixture_must_open(&f);
    fixture_run_ms(&f, 3000);
    ck_assert_uint_eq(fixture_file_size(&f, "/j/ballast"), 32768);
    hf_sim_disk_limit(f.disk, hf_sim_disk_used(f.disk) + 1000);
    fixture_append(&f, 1, 60, 400);
    fixture_wait_durable(&f, 60); /* needs a third and a fourth segment: the ballast made room */
    ck_assert_uint_eq(fixture_file_size(&f, "/j/ballast"), NO_FILE);
    fixture_append(&f, 1, 500, 400);
    fixture_run_ms(&f, 10000);
    ck_assert_int_eq(f.failed, HF_E_NOSPC);
    fixture_crash(&f, LOSS_ALL);
    hf_sim_disk_limit(f.disk, 0);
    fixture_must_open(&f);
    ck_assert_uint_ge(f.state.next_index, 61);
    fixture_check_scan(&f, 1, f.state.next_index);
    fixture_run_ms(&f, 3000);
    ck_assert_uint_ne(fixture_file_size(&f, "/j/ballast"), NO_FILE); /* and is back */
    fixture_free(&f);
}
END_TEST

START_TEST(nearly_empty_log_has_small_files_and_the_ballast_grows_first)
{
    const uint64_t small = 2u << 20, full = 4u << 20;
    struct fixture f;

    fixture_init(&f, 18, full);
    f.config.reserve_bytes = 0;
    for (int start = 0; start < 2; start++) {
        if (start != 0)
            fixture_crash(&f, LOSS_ALL);
        fixture_must_open(&f);
        fixture_run_ms(&f, 3000);
        ck_assert_uint_eq(fixture_file_size(&f, "/j/ballast"), small);
        ck_assert_uint_lt(hf_journal_disk_bytes(f.journal), 3 * small + 65536);
    }
    for (uint64_t n = 10; n <= 50; n += 10) {
        fixture_append(&f, 1, 10, 100000);
        fixture_wait_durable(&f, n);
        fixture_run_ms(&f, 3000);
    }
    ck_assert_uint_eq(fixture_file_size(&f, "/j/ballast"), full);
    ck_assert_uint_eq(fixture_file_size(&f, "/j/0000000000000004.seg"), small);
    ck_assert_uint_eq(fixture_file_size(&f, "/j/0000000000000005.seg"), full);
    fixture_check_scan(&f, 1, 51);
    fixture_free(&f);
}
END_TEST

START_TEST(full_disk_that_is_freed_in_time_is_survived)
{
    struct fixture f;

    fixture_init(&f, 18, 16384);
    f.config.reserve_bytes = HF_JOURNAL_NO_RESERVE;
    fixture_must_open(&f);
    fixture_run_ms(&f, 3000);
    hf_sim_disk_limit(f.disk, hf_sim_disk_used(f.disk) + 100);
    fixture_append(&f, 1, 40, 400); /* into the spare; no space for the one after it */
    fixture_wait_durable(&f, 40);
    fixture_run_ms(&f, 3000);
    ck_assert_int_eq(f.failed, 0);
    hf_sim_disk_limit(f.disk, 0);
    fixture_run_ms(&f, 3000);
    fixture_append(&f, 1, 200, 400);
    fixture_wait_durable(&f, 240);
    fixture_free(&f);
}
END_TEST

/* Fail the n-th change of the disk, for every n until nothing fails any more: reported once, never retried, and
 * what was reported durable before is there afterwards. */
START_TEST(every_failing_operation_is_reported_and_loses_nothing)
{
    static const int errors[] = {HF_E_IO, HF_E_NOSPC};

    for (size_t k = 0; k < 2; k++) {
        bool failed = true;

        for (uint64_t n = 1; failed; n++) {
            struct fixture f;
            uint64_t durable = 0;
            int rc;

            fixture_init(&f, 5000 + n, 16384);
            hf_sim_disk_fail(f.disk, CHANGES, n, errors[k], true);
            rc = fixture_open(&f);
            if (rc == HF_OK) {
                fixture_append(&f, 1, 30, 300);
                fixture_run_ms(&f, 200);
                hf_journal_set_vote(f.journal, 1, 1);
                fixture_append(&f, 1, 60, 300);
                fixture_run_ms(&f, 200);
                hf_journal_truncate_suffix(f.journal, 80);
                f.durable = f.durable < 80 ? f.durable : 79;
                fixture_append(&f, 2, 60, 300);
                fixture_run_ms(&f, 2000);
                hf_journal_truncate_prefix(f.journal, 50);
                fixture_run_ms(&f, 2000);
                durable = f.durable;
                failed = f.failed != 0;
                if (!failed)
                    ck_assert_uint_eq(durable, 139);
            } else {
                ck_assert_uint_gt(strlen(f.why), 0);
            }
            /* With the power lost as well: unsynced bytes are gone. */
            fixture_crash(&f, LOSS_RANDOM);
            fixture_must_open(&f);
            ck_assert_uint_gt(f.state.next_index, durable);
            fixture_check_scan(&f, f.state.first_index, f.state.next_index);
            fixture_free(&f);
            ck_assert_uint_lt(n, 1000);
        }
    }
}
END_TEST

static int stop_at_5(void *data, struct hf_log_entry *e)
{
    (void)data;
    return e->index == 5 ? 42 : 0;
}

START_TEST(scan_stops_when_told)
{
    struct fixture f;

    fixture_init(&f, 19, 65536);
    fixture_must_open(&f);
    fixture_append(&f, 1, 10, 10);
    fixture_close(&f);
    fixture_must_open(&f);
    ck_assert_int_eq(hf_journal_scan(f.journal, 1, HF_JOURNAL_WHOLE, stop_at_5, NULL), 42);
    fixture_free(&f);
}
END_TEST

struct outline {
    struct hf_buf lines;
    unsigned n_unread;
};

static int add_to_outline(void *data, struct hf_log_entry *e)
{
    struct outline *o = data;

    hf_buf_printf(&o->lines, "%" PRIu64 " %" PRIu64 " %d %u\n", e->index, e->term, (int)e->type,
                  e->type == HF_ENTRY_COMMAND ? 0 : e->len);
    o->n_unread += e->len == 0;
    return 0;
}

START_TEST(an_outline_has_all_terms_and_types)
{
    struct outline whole = {0}, outline = {0};
    struct fixture f;
    uint64_t term = 1, first;

    fixture_init(&f, (uint64_t)_i, 16384);
    fixture_must_open(&f);
    for (int i = 0; i < 600; i++) {
        uint64_t event = fixture_draw(&f, 100), index = hf_journal_next_index(f.journal);
        struct hf_log_entry *e;

        if (event == 0 && index > 20) {
            index -= 1 + fixture_draw(&f, 19);
            hf_journal_truncate_suffix(f.journal, index);
            f.durable = hf_journal_durable_index(f.journal);
        }
        term += event <= 1;
        e = fixture_entry(index, term, 900);
        e->type = event == 2 ? HF_ENTRY_BARRIER : event == 3 ? HF_ENTRY_CONFIGURATION : HF_ENTRY_COMMAND;
        hf_journal_append(f.journal, &e, 1);
        hf_log_entry_unref(e);
        if (i % 3 == 2)
            fixture_wait_durable(&f, index);
    }
    fixture_close(&f);
    fixture_must_open(&f);
    first = 1 + fixture_draw(&f, 30);
    ck_assert_int_eq(hf_journal_scan(f.journal, first, HF_JOURNAL_WHOLE, add_to_outline, &whole), 0);
    ck_assert_int_eq(hf_journal_scan(f.journal, first, HF_JOURNAL_OUTLINE, add_to_outline, &outline), 0);
    ck_assert(hf_slice_eq(hf_buf_slice(&whole.lines), hf_buf_slice(&outline.lines)));
    ck_assert_uint_eq(whole.n_unread, 0);
    ck_assert_uint_gt(outline.n_unread, 100);
    hf_buf_free(&whole.lines);
    hf_buf_free(&outline.lines);
    fixture_free(&f);
}
END_TEST

START_TEST(stall_is_seen_while_the_disk_hangs)
{
    struct fixture f;

    fixture_init(&f, 20, 65536);
    fixture_must_open(&f);
    fixture_run_ms(&f, 3000);
    ck_assert_uint_eq(hf_journal_stall_ms(f.journal), 0);
    fixture_set_job_ms(&f, 60000);
    fixture_append(&f, 1, 1, 10);
    fixture_run_ms(&f, 5000);
    ck_assert_uint_ge(hf_journal_stall_ms(f.journal), 4900);
    fixture_free(&f);
}
END_TEST

/* One slow sync counts for how long a vote may take, and not for how long it usually does; both go by again. */
START_TEST(the_time_of_a_vote_is_known)
{
    struct fixture f;

    fixture_init(&f, 21, 65536);
    fixture_must_open(&f);
    for (unsigned i = 0; i < 10; i++) {
        bool is_slow = i == 4 || i >= 6;

        fixture_set_job_ms(&f, is_slow ? 300 : 1);
        fixture_append(&f, 1, 1, 10);
        fixture_run_ms(&f, 400);
        if (i >= 4)
            ck_assert_uint_ge(hf_journal_vote_ms(f.journal), 600);
        else
            ck_assert_uint_lt(hf_journal_vote_ms(f.journal), 10);
        if (i < 9)
            ck_assert_uint_lt(hf_journal_vote_usual_ms(f.journal), 10);
    }
    ck_assert_uint_ge(hf_journal_vote_usual_ms(f.journal), 600);
    fixture_set_job_ms(&f, 1);
    fixture_run_ms(&f, 30000);
    ck_assert_uint_ge(hf_journal_vote_ms(f.journal), 600); /* nothing was written that would tell */
    hf_journal_probe(f.journal);
    fixture_run_ms(&f, 10);
    ck_assert_uint_lt(hf_journal_vote_ms(f.journal), 10);
    ck_assert_uint_lt(hf_journal_vote_usual_ms(f.journal), 10);
    fixture_free(&f);
}
END_TEST

Suite *journal_suite(void)
{
    Suite *s = suite_create("journal");
    TCase *t = tcase_create("journal");

    tcase_set_timeout(t, 120);
    tcase_add_test(t, new_journal_is_empty);
    tcase_add_test(t, appended_entries_become_durable_and_survive);
    tcase_add_test(t, what_waits_goes_into_one_write);
    tcase_add_test(t, copied_and_uncopied_entries_share_a_write);
    tcase_add_test(t, close_keeps_what_was_appended);
    tcase_add_test(t, vote_is_durable_in_both_slots);
    tcase_add_test(t, vote_goes_ahead_of_waiting_appends);
    tcase_add_test(t, truncated_entries_do_not_come_back);
    tcase_add_test(t, completion_of_truncated_write_is_not_reported);
    tcase_add_test(t, crash_at_every_step_of_a_truncation);
    tcase_add_test(t, reset_forgets_the_log_and_keeps_the_vote);
    tcase_add_test(t, prefix_truncation_frees_whole_segments);
    tcase_add_test(t, large_segments_are_deleted_with_rests_between);
    tcase_add_test(t, crash_while_both_ends_are_cut);
    tcase_add_test(t, segments_are_reused);
    tcase_add_test(t, entry_larger_than_a_segment);
    tcase_add_test(t, large_entry_is_synced_in_steps);
    tcase_add_loop_test(t, large_entry_stays_in_memory_only_while_it_is_awaited, 0, 8);
    tcase_add_loop_test(t, large_entry_is_whole_or_absent_after_a_crash, 0, 16);
    tcase_add_test(t, old_entries_leave_memory_and_are_read_from_disk);
    tcase_add_test(t, read_meets_a_truncation_on_its_way);
    tcase_add_test(t, prefix_truncation_waits_for_running_reads);
    tcase_add_test(t, full_disk_uses_the_reserve_then_fails);
    tcase_add_test(t, nearly_empty_log_has_small_files_and_the_ballast_grows_first);
    tcase_add_test(t, full_disk_that_is_freed_in_time_is_survived);
    tcase_add_test(t, every_failing_operation_is_reported_and_loses_nothing);
    tcase_add_test(t, scan_stops_when_told);
    tcase_add_loop_test(t, an_outline_has_all_terms_and_types, 0, 10);
    tcase_add_test(t, stall_is_seen_while_the_disk_hangs);
    tcase_add_test(t, the_time_of_a_vote_is_known);
    suite_add_tcase(s, t);
    return s;
}
