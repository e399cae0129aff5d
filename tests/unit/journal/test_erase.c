/* test_erase.c: erasing the journal: no file keeps an old entry, and no later one is lost. */
#include "fixture.h"

#include <string.h>

#define SEGMENT_BYTES 16384u
#define ENTRY_BYTES   400u

struct search {
    struct fixture *f;
    uint64_t last;
    unsigned n_found;
};

static void search_file(void *data, const char *path, uint64_t size)
{
    struct search *s = data;
    struct hf_buf bytes = size != 0 ? fixture_file(s->f, path) : (struct hf_buf){0};

    for (uint64_t index = 1; index <= s->last && size != 0; index++) {
        struct hf_log_entry *e = fixture_entry(index, 1, ENTRY_BYTES);

        s->n_found += memmem(bytes.data, bytes.len, e->data, 16) != NULL;
        hf_log_entry_unref(e);
    }
    hf_buf_free(&bytes);
}

/* The number of places on the disk that have one of the entries up to `last`. */
static unsigned count_on_disk(struct fixture *f, uint64_t last)
{
    struct search s = {f, last, 0};

    hf_sim_disk_each(f->disk, search_file, &s);
    return s.n_found;
}

/* Afterwards the active segment, the spare and the file for reuse all have entries that were cut. */
static void write_and_recycle(struct fixture *f)
{
    for (unsigned round = 0; round < 12; round++) {
        fixture_append(f, 1, 20, ENTRY_BYTES);
        fixture_wait_durable(f, hf_journal_next_index(f->journal) - 1);
        fixture_run_ms(f, 200);
        hf_journal_truncate_prefix(f->journal, hf_journal_next_index(f->journal) - 1);
        fixture_run_ms(f, 200);
    }
}

/* Acts as the owner, and appends n_entries meanwhile. Ends early when the disk has died. */
static void erase(struct fixture *f, unsigned n_entries)
{
    enum hf_erasure step;
    uint64_t index = 0;

    hf_journal_erase(f->journal);
    while (!fixture_is_dead(f) && (step = hf_journal_erase_step(f->journal, &index)) != HF_ERASURE_DONE) {
        ck_assert_int_ne(step, HF_ERASURE_NO_SPACE);
        if (step == HF_ERASURE_CUT)
            hf_journal_truncate_prefix(f->journal, index);
        if (n_entries != 0) {
            fixture_append(f, 1, 1, 8);
            n_entries--;
        }
        (void)fixture_step(f);
    }
}

START_TEST(test_r63_no_file_keeps_an_erased_entry)
{
    struct fixture f;
    uint64_t last, first, next;

    fixture_init(&f, 630 + (uint64_t)_i, SEGMENT_BYTES);
    fixture_must_open(&f);
    write_and_recycle(&f);
    fixture_append(&f, 1, 7 * (uint64_t)_i, ENTRY_BYTES);
    last = hf_journal_next_index(f.journal) - 1;
    fixture_wait_durable(&f, last);
    ck_assert_uint_gt(count_on_disk(&f, hf_journal_first_index(f.journal) - 1), 0);
    erase(&f, _i % 2 == 0 ? 0 : 100);
    ck_assert_uint_eq(count_on_disk(&f, last), 0);
    erase(&f, 0);
    fixture_append(&f, 1, 3, 8);
    first = hf_journal_first_index(f.journal);
    next = hf_journal_next_index(f.journal);
    fixture_wait_durable(&f, next - 1);
    fixture_crash(&f, LOSS_ALL);
    fixture_must_open(&f);
    ck_assert_uint_eq(count_on_disk(&f, last), 0);
    fixture_check_scan(&f, first, next);
    fixture_free(&f);
}
END_TEST

START_TEST(test_a_crash_during_an_erasure_loses_no_entry)
{
    bool has_crashed = true;

    for (uint64_t n = 1; has_crashed; n++) {
        struct fixture f;
        uint64_t durable;

        fixture_init(&f, 6300 + n, SEGMENT_BYTES);
        fixture_must_open(&f);
        write_and_recycle(&f);
        fixture_crash_at(&f, CHANGES, n, LOSS_RANDOM);
        erase(&f, 5);
        has_crashed = fixture_is_dead(&f);
        durable = f.durable;
        fixture_crash(&f, LOSS_RANDOM);
        fixture_must_open(&f);
        ck_assert_uint_gt(f.state.next_index, durable);
        fixture_check_scan(&f, f.state.first_index, f.state.next_index);
        fixture_free(&f);
    }
}
END_TEST

Suite *erase_suite(void)
{
    Suite *s = suite_create("erase");
    TCase *t = tcase_create("erase");

    tcase_add_loop_test(t, test_r63_no_file_keeps_an_erased_entry, 0, 8);
    tcase_add_test(t, test_a_crash_during_an_erasure_loses_no_entry);
    tcase_set_timeout(t, 60);
    suite_add_tcase(s, t);
    return s;
}
