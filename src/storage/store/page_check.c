/* page_check.c: verifies the rows of table `pages` against the sums in its head, which the digest covers, and against
 * those in the catalog, which the head covers. */
#include "store/page_state.h"

#include <string.h>

#define PAGES_A_REPORT 4096u

struct check {
    const struct refusal *r;
    sqlite3_stmt *rows, *page;
    unsigned share, n_shares;
    struct page_sums *sums;
    int (*report)(void *data);
    void *data;
    uint64_t n_read;
    int err;
};

static sqlite3_stmt *prepare(struct check *c)
{
    sqlite3_stmt *st = NULL;
    int rc = sqlite3_prepare_v2(c->r->db, "SELECT id, bytes FROM main.pages WHERE id >= ?1 AND id < ?2", -1, &st, NULL);

    if (rc != SQLITE_OK)
        c->err = disk_refuse_sqlite(c->r, rc, "cannot read table pages");
    return st;
}

static void select_between(sqlite3_stmt *st, uint64_t from, uint64_t to)
{
    sqlite3_reset(st);
    sqlite3_bind_int64(st, 1, (int64_t)from);
    sqlite3_bind_int64(st, 2, (int64_t)to);
}

/* Returns the bytes of the next row, or NULL. A row of another size is skipped, so it is reported as missing. */
static const uint8_t *next_row(struct check *c, sqlite3_stmt *st)
{
    int rc = SQLITE_DONE;

    while (c->err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        const uint8_t *bytes = sqlite3_column_blob(st, 1);

        if (++c->n_read % PAGES_A_REPORT == 0 && c->report)
            c->err = c->report(c->data);
        if (sqlite3_column_bytes(st, 1) == PAGE_BYTES)
            return bytes;
    }
    if (c->err == 0 && rc != SQLITE_DONE)
        c->err = disk_refuse_sqlite(c->r, rc, "cannot read table pages");
    return NULL;
}

/* The first share subtracts what the run should have. The odd weight reveals a page in the wrong file. */
static void add_run(struct check *c, uint64_t start, uint64_t n, const uint64_t expected[2])
{
    uint64_t weight = 2 * (start >> 32) + 1;
    struct hf_pages_sum sum = {0};
    const uint8_t *bytes;

    if (n != 0 && !c->rows)
        c->rows = prepare(c);
    if (n == 0 || c->err != 0)
        return;
    select_between(c->rows, start + n * c->share / c->n_shares, start + n * (c->share + 1) / c->n_shares);
    for (; (bytes = next_row(c, c->rows)) != NULL; c->sums->n++)
        hf_pages_sum_change(&sum, (uint32_t)sqlite3_column_int64(c->rows, 0), NULL, bytes);
    for (unsigned i = 0; i < 2; i++)
        c->sums->sum.half[i] += weight * (sum.half[i] - (c->share == 0 ? expected[i] : 0));
    c->sums->n -= c->share == 0 ? n : 0;
}

static bool add_database(void *data, const struct page_database *db)
{
    struct check *c = data;

    for (enum page_run_kind kind = RUN_FILE; kind < PAGE_RUNS; kind++)
        add_run(c, page_database_start(db, kind), db->runs[kind].n, db->runs[kind].sum);
    return c->err == 0;
}

static int read_catalog(struct catalog *catalog, uint32_t number, uint8_t *out)
{
    struct check *c = catalog->data;
    const uint8_t *bytes;

    if (!c->page && (c->page = prepare(c)) == NULL)
        return HF_E_IO;
    select_between(c->page, page_id(PAGE_FILE_CATALOG, number), page_id(PAGE_FILE_CATALOG, number) + 1);
    bytes = next_row(c, c->page);
    if (bytes)
        memcpy(out, bytes, PAGE_BYTES);
    return bytes ? 0 : HF_E_CORRUPT;
}

int pages_add_rows(const struct refusal *r, const struct page_head *head, unsigned share, unsigned n_shares,
                   struct page_sums *sums, int (*report)(void *data), void *data)
{
    struct check c = {.r = r, .share = share, .n_shares = n_shares, .sums = sums, .report = report, .data = data};
    struct catalog catalog = {.head = head->catalog, .read = read_catalog, .data = &c};
    struct page_database initial = page_database_default(head);

    add_run(&c, page_id(PAGE_FILE_CATALOG, 1), head->catalog.n_pages, head->catalog.sum);
    if (add_database(&c, &initial))
        page_catalog_visit(&catalog, hf_slice_str(""), add_database, &c);
    if (c.err == 0 && catalog.err != 0)
        c.err = disk_refuse(r, HF_E_CORRUPT, "damaged: " CATALOG_MALFORMED);
    sqlite3_finalize(c.rows);
    sqlite3_finalize(c.page);
    return c.err;
}

int pages_check_sums(const struct refusal *r, const struct page_sums *sums)
{
    if (sums->n == 0 && hf_pages_sum_eq(sums->sum, (struct hf_pages_sum){0}))
        return 0;
    return disk_refuse(r, HF_E_CORRUPT, "damaged: the pages of the SQL database do not match their sum");
}
