/* test_space.c: the journal's use of disk space and memory, and how it reports them. */
#include "fixture.h"
#include "journal/format.h"
#include "journal/internal.h"

#define VOTE_BYTES 8192u

static void check_counted(struct fixture *f)
{
    fixture_run_ms(f, 2000); /* until preparing, sealing and deleting is done */
    ck_assert_uint_eq(hf_journal_disk_bytes(f->journal) + VOTE_BYTES + HF_JSYNCED_BYTES, hf_sim_disk_used(f->disk));
}

/* Every file in the directory is counted, whatever the log went through. */
START_TEST(bytes_on_disk_are_those_of_the_files)
{
    struct fixture f;

    fixture_init(&f, 41, 16384);
    fixture_must_open(&f);
    check_counted(&f);
    fixture_append(&f, 1, 300, 400);
    fixture_wait_durable(&f, 300);
    check_counted(&f);
    hf_journal_truncate_prefix(f.journal, 200); /* one file is kept for reuse now */
    check_counted(&f);
    fixture_append(&f, 1, 3, 40000); /* segments of their own size */
    fixture_wait_durable(&f, 303);
    check_counted(&f);
    hf_journal_truncate_suffix(f.journal, 302);
    check_counted(&f);
    fixture_append(&f, 1, 1, 30000); /* the segment before it is left nearly empty */
    check_counted(&f);
    ck_assert_uint_eq(hf_journal_disk_bytes(f.journal) % 4096, 0); /* as a file system counts them */
    fixture_close(&f);
    fixture_must_open(&f);
    check_counted(&f);
    hf_journal_reset(f.journal, 1000);
    check_counted(&f);
    fixture_free(&f);
}
END_TEST

static void check_bound(struct fixture *f, uint64_t kept, uint32_t len, uint64_t rounds)
{
    uint64_t bound = hf_journal_bytes_bound(f->journal, kept, 0, len), most = 0;

    if (hf_journal_first_within(f->journal, kept) > 1)
        hf_journal_truncate_prefix(f->journal, hf_journal_first_within(f->journal, kept) - 1);
    fixture_run_ms(f, STOCK_GONE_MS);
    for (uint64_t i = 0; i < rounds; i++) {
        uint64_t first;

        fixture_append(f, 1, 1, len);
        fixture_wait_durable(f, hf_journal_next_index(f->journal) - 1);
        first = hf_journal_first_within(f->journal, kept);
        if (first > 1)
            hf_journal_truncate_prefix(f->journal, first - 1);
        if (hf_journal_disk_bytes(f->journal) > most)
            most = hf_journal_disk_bytes(f->journal);
        ck_assert_uint_le(hf_journal_disk_bytes(f->journal), bound);
        ck_assert_uint_le(hf_sim_disk_used(f->disk), bound + VOTE_BYTES);
    }
    /* The cut does not throw away more than it must, and there was something to cut. */
    ck_assert_uint_ge(most + 2 * (16384 + len), kept);
    ck_assert_uint_gt(hf_journal_first_index(f->journal), 1);
}

/* Entries written one by one take several times the bytes of their records, and those that fill half a segment leave
 * the other half empty: a journal that is cut by bytes of files stays within the bound all the same. */
START_TEST(a_journal_cut_by_files_stays_within_its_bound)
{
    static const uint32_t lens[] = {0, 10, 400, 8300, 16000, 40000};
    static const uint64_t rounds[] = {3000, 3000, 900, 60, 40, 30};
    struct fixture f;

    fixture_init(&f, 42 + (uint64_t)_i, 16384);
    fixture_must_open(&f);
    check_bound(&f, 100000, lens[_i], rounds[_i]);
    check_bound(&f, 60000, 10, 1000); /* of another size from here on */
    fixture_free(&f);
}
END_TEST

START_TEST(a_cut_within_no_bytes_keeps_the_active_segment)
{
    struct fixture f;

    fixture_init(&f, 50, 16384);
    fixture_must_open(&f);
    ck_assert_uint_eq(hf_journal_first_within(f.journal, 0), 1);
    fixture_append(&f, 1, 100, 400);
    fixture_wait_durable(&f, 100);
    ck_assert_uint_eq(hf_journal_first_within(f.journal, UINT64_MAX), 1);
    ck_assert_uint_gt(hf_journal_first_within(f.journal, 0), 50);
    ck_assert_uint_le(hf_journal_first_within(f.journal, 0), 100);
    fixture_free(&f);
}
END_TEST

START_TEST(entries_that_wait_for_the_disk_are_counted)
{
    struct fixture f;

    fixture_init(&f, 51, 16384);
    fixture_must_open(&f);
    ck_assert_uint_eq(hf_journal_waiting_bytes(f.journal), 0);
    fixture_append(&f, 1, 10, 400);
    ck_assert_uint_eq(hf_journal_waiting_bytes(f.journal), 10 * hf_jrecord_size(400));
    fixture_wait_durable(&f, 10);
    ck_assert_uint_eq(hf_journal_waiting_bytes(f.journal), 0);
    fixture_append(&f, 1, 5, 100);
    hf_journal_truncate_suffix(f.journal, 13);
    ck_assert_uint_eq(hf_journal_waiting_bytes(f.journal), 2 * hf_jrecord_size(100));
    fixture_free(&f);
}
END_TEST

/* A hung write of entries or of term and vote is seen, and only while it lasts. */
START_TEST(a_write_that_does_not_end_is_seen)
{
    struct fixture f;

    fixture_init(&f, 52, 16384);
    fixture_must_open(&f);
    fixture_run_ms(&f, 3000);
    ck_assert_uint_eq(hf_journal_stall_ms(f.journal), 0);
    fixture_set_job_ms(&f, 5000);
    fixture_append(&f, 1, 1, 10);
    fixture_run_ms(&f, 2000);
    ck_assert_uint_ge(hf_journal_stall_ms(f.journal), 1900);
    fixture_run_ms(&f, 10000);
    ck_assert_uint_eq(hf_journal_stall_ms(f.journal), 0);
    hf_journal_set_vote(f.journal, 7, 1);
    fixture_run_ms(&f, 2000);
    ck_assert_uint_ge(hf_journal_stall_ms(f.journal), 1900);
    fixture_run_ms(&f, 10000);
    ck_assert_uint_eq(hf_journal_stall_ms(f.journal), 0);
    fixture_free(&f);
}
END_TEST

/* A file kept for reuse that has the size of segments of an earlier configuration would never be used. */
START_TEST(files_without_use_are_removed_at_start)
{
    struct fixture f;

    fixture_init(&f, 53, 16384);
    fixture_must_open(&f);
    fixture_append(&f, 1, 200, 400);
    fixture_wait_durable(&f, 200);
    hf_journal_truncate_prefix(f.journal, 150);
    fixture_run_ms(&f, 2000);
    ck_assert_uint_ne(fixture_file_size(&f, "/j/recycle.tmp"), NO_FILE);
    fixture_close(&f);
    f.config.segment_bytes = 32768;
    fixture_must_open(&f);
    ck_assert_uint_eq(fixture_file_size(&f, "/j/recycle.tmp"), NO_FILE);
    check_counted(&f);
    fixture_free(&f);
}
END_TEST

START_TEST(a_damaged_file_for_reuse_is_removed)
{
    struct fixture f;
    struct hf_file *file;
    struct hf_fs *fs;

    fixture_init(&f, 55, 16384);
    fixture_must_open(&f);
    fixture_append(&f, 1, 200, 400);
    fixture_wait_durable(&f, 200);
    hf_journal_truncate_prefix(f.journal, 150);
    fixture_run_ms(&f, STOCK_GONE_MS);
    fs = f.journal->fs;
    ck_assert_int_eq(fs->open(fs, "/j/recycle.tmp", HF_FS_WRITE, &file), HF_OK);
    ck_assert_int_eq(fs->truncate(fs, file, 4096), HF_OK);
    fs->close(fs, file);
    fixture_append(&f, 1, 100, 400);
    fixture_wait_durable(&f, 300);
    fixture_run_ms(&f, 2000);
    ck_assert_uint_eq(fixture_file_size(&f, "/j/recycle.tmp"), NO_FILE);
    check_counted(&f);
    fixture_free(&f);
}
END_TEST

/* Fills ten segments and then cuts them at once, as a commit of the state does. Returns the bytes of the entries. */
static uint64_t fill_and_cut(struct fixture *f)
{
    for (unsigned i = 0; i < 40; i++) {
        fixture_append(f, 1, 1, 15000);
        fixture_wait_durable(f, hf_journal_next_index(f->journal) - 1);
        fixture_run_ms(f, 50);
    }
    hf_journal_truncate_prefix(f->journal, hf_journal_next_index(f->journal) - 2);
    return 40 * UINT64_C(15000);
}

START_TEST(the_stock_is_reused_and_kept_for_a_minute_unless_space_is_short)
{
    struct fixture f;
    uint64_t bytes = 0;

    fixture_init(&f, 54, 65536);
    fixture_must_open(&f);
    (void)fill_and_cut(&f);
    (void)fill_and_cut(&f);
    (void)hf_sim_disk_take_synced(f.disk);
    for (unsigned i = 0; i < 4; i++)
        bytes += fill_and_cut(&f);
    ck_assert_uint_lt(hf_sim_disk_take_synced(f.disk).bytes, bytes * 3 / 2);
    fixture_run_ms(&f, 50000);
    ck_assert_uint_ge(hf_journal_disk_bytes(f.journal), 10 * UINT64_C(65536));
    if (_i == 0)
        fixture_run_ms(&f, 10000);
    else
        hf_journal_note_space(f.journal, true);
    check_counted(&f);
    ck_assert_uint_le(hf_journal_disk_bytes(f.journal), 5 * 65536);
    fixture_free(&f);
}
END_TEST

static bool has_hollow(const struct hf_journal *j)
{
    return j->segments[j->n_segments - 1]->is_hollow || (j->spare != NULL && j->spare->is_hollow);
}

START_TEST(a_burst_of_large_batches_writes_no_zeroes_until_it_ends)
{
    struct fixture f;
    uint64_t bytes;

    fixture_init(&f, 56, 65536);
    fixture_must_open(&f);
    fixture_append(&f, 1, 12, 15000);
    fixture_wait_durable(&f, 12);
    (void)hf_sim_disk_take_synced(f.disk);
    fixture_append(&f, 1, 80, 15000);
    fixture_wait_durable(&f, 92);
    bytes = hf_sim_disk_take_synced(f.disk).bytes;
    ck_assert_uint_lt(bytes, 80 * 15000 * 3 / 2);
    ck_assert(has_hollow(f.journal));
    check_counted(&f);
    ck_assert(!has_hollow(f.journal));

    for (uint64_t index = 93; index < 2000; index++) {
        fixture_append(&f, 1, 1, 50);
        fixture_wait_durable(&f, index);
        ck_assert(!has_hollow(f.journal));
    }
    fixture_free(&f);
}
END_TEST

/* The power fails at each change of the disk, in the burst and while its hollow segments are replaced. */
START_TEST(a_burst_survives_a_power_cut_at_any_step)
{
    for (uint64_t n = 1;; n++) {
        struct fixture f;
        uint64_t durable;
        bool has_crashed;

        fixture_init(&f, 57 + n, 65536);
        fixture_must_open(&f);
        fixture_crash_at(&f, CHANGES, n, LOSS_EACH);
        fixture_append(&f, 1, 22, 15000);
        fixture_run_ms(&f, 5000);
        has_crashed = fixture_is_dead(&f);
        durable = f.durable;
        fixture_crash(&f, LOSS_EACH);
        fixture_must_open(&f);
        ck_assert_uint_gt(hf_journal_next_index(f.journal), durable);
        fixture_check_scan(&f, 1, hf_journal_next_index(f.journal));
        fixture_free(&f);
        if (!has_crashed) {
            ck_assert_uint_eq(durable, 22);
            break;
        }
    }
}
END_TEST

Suite *space_suite(void)
{
    Suite *s = suite_create("space");
    TCase *t = tcase_create("space");

    tcase_add_test(t, bytes_on_disk_are_those_of_the_files);
    tcase_add_loop_test(t, a_journal_cut_by_files_stays_within_its_bound, 0, 6);
    tcase_add_test(t, a_cut_within_no_bytes_keeps_the_active_segment);
    tcase_add_test(t, entries_that_wait_for_the_disk_are_counted);
    tcase_add_test(t, a_write_that_does_not_end_is_seen);
    tcase_add_test(t, files_without_use_are_removed_at_start);
    tcase_add_test(t, a_damaged_file_for_reuse_is_removed);
    tcase_add_loop_test(t, the_stock_is_reused_and_kept_for_a_minute_unless_space_is_short, 0, 2);
    tcase_add_test(t, a_burst_of_large_batches_writes_no_zeroes_until_it_ends);
    tcase_add_test(t, a_burst_survives_a_power_cut_at_any_step);
    tcase_set_timeout(t, 60);
    suite_add_tcase(s, t);
    return s;
}
