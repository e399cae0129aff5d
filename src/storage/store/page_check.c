/* page_check.c: verifies the rows of table `pages` against the sums in its head, which the digest covers. */
#include "store/page_state.h"

#define PAGES_A_REPORT 4096u

static int add_between(const struct refusal *r, uint64_t from, uint64_t to, struct page_sums *sums,
                       int (*report)(void *data), void *data)
{
    sqlite3_stmt *st = NULL;
    int err = 0,
        rc = sqlite3_prepare_v2(r->db, "SELECT id, bytes FROM main.pages WHERE id >= ?1 AND id < ?2", -1, &st, NULL);

    if (st) {
        sqlite3_bind_int64(st, 1, (int64_t)from);
        sqlite3_bind_int64(st, 2, (int64_t)to);
    }
    while (st && err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        const uint8_t *bytes = sqlite3_column_blob(st, 1);

        if (sqlite3_column_bytes(st, 1) != PAGE_BYTES)
            continue; /* it is reported as missing */
        hf_pages_sum_change(&sums->sum, (uint32_t)sqlite3_column_int64(st, 0), NULL, bytes);
        if (++sums->n % PAGES_A_REPORT == 0 && report)
            err = report(data);
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(r, rc, "cannot read table pages");
    sqlite3_finalize(st);
    return err;
}

int pages_add_rows(const struct refusal *r, const struct page_head *head, unsigned share, unsigned n_shares,
                   struct page_sums *sums, int (*report)(void *data), void *data)
{
    int err = 0;

    for (enum page_run_kind kind = RUN_FILE; kind < PAGE_RUNS && err == 0; kind++) {
        uint64_t start = page_run_start(head, kind), n = head->runs[kind].n;

        if (n != 0)
            err = add_between(r, start + n * share / n_shares, start + n * (share + 1) / n_shares, sums, report, data);
    }
    return err;
}

int pages_check_sums(const struct refusal *r, const struct page_head *head, const struct page_sums *sums)
{
    struct page_sums expected = {0};

    for (size_t i = 0; i < PAGE_RUNS; i++) {
        expected.n += head->runs[i].n;
        expected.sum.half[0] += head->runs[i].sum[0];
        expected.sum.half[1] += head->runs[i].sum[1];
    }
    if (sums->n == expected.n && hf_pages_sum_eq(sums->sum, expected.sum))
        return 0;
    return disk_refuse(r, HF_E_CORRUPT, "damaged: the pages of the SQL database do not match their sum");
}
