/* fixture.c: see fixture.h. */
#include "fixture.h"
#include "redo_disk.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "store/internal.h"
#include "store/runs.h"
#include "store/size.h"

#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

char dir[64];

void make_dir(void)
{
    /* In memory where that is possible: what is tested here does not depend on how fast a disk syncs. */
    strcpy(dir, access("/dev/shm", W_OK) == 0 ? "/dev/shm/hf-store-XXXXXX" : "/tmp/hf-store-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    hf_log_silence(true);
    uses_runs = false;
}

const char *path_of(const char *name)
{
    static char paths[4][160];
    static unsigned next;
    char *path = paths[next++ % 4];

    snprintf(path, sizeof paths[0], "%s/%s", dir, name);
    return path;
}

void remove_file(const char *name)
{
    static const char *const suffix[] = {"", "-wal", "-shm", "-journal", "-synced"};
    char path[128];

    for (unsigned i = 0; i < sizeof suffix / sizeof suffix[0]; i++) {
        snprintf(path, sizeof path, "%s/%s%s", dir, name, suffix[i]);
        unlink(path);
    }
}

void remove_dir(void)
{
    static const char *const names[] = {"a.db", "b.db", "c.db"};

    for (unsigned i = 0; i < 3; i++)
        remove_file(names[i]);
    ck_assert_int_eq(rmdir(dir), 0);
}

bool file_exists(const char *name)
{
    return access(path_of(name), F_OK) == 0;
}

uint64_t file_size(const char *name)
{
    struct stat st;

    return stat(path_of(name), &st) == 0 ? (uint64_t)st.st_size : 0;
}

void copy_file(const char *from, const char *to)
{
    FILE *in = fopen(path_of(from), "r"), *out = fopen(path_of(to), "w");

    for (int c = fgetc(in); c != EOF; c = fgetc(in))
        fputc(c, out);
    fclose(in);
    fclose(out);
}

bool uses_runs;

void allow_runs(struct hf_store *s)
{
    hf_store_allow_runs(s, UINT64_MAX, 0);
    s->runs.keys_min = s->runs.rows_min = 0;
    s->runs.takes_expiring = true;
}

struct hf_store *open_with(const char *name, uint64_t memory_max)
{
    char why[512] = "";
    struct hf_store_config config = {
        .path = path_of(name), .memory_max = memory_max, .page_cache_bytes = 256u << 10, .filter_rows_min = 1};
    struct hf_store *s;
    int rc = hf_store_open(&config, NULL, &s, why, sizeof why);

    ck_assert_msg(rc == 0, "%s", why);
    if (uses_runs)
        allow_runs(s);
    return s;
}

struct hf_store *open_store(void)
{
    return open_with("a.db", 0);
}

/* The models generate values for each comparison, so a check of each byte would take most of their time. */
__attribute__((no_sanitize("address", "undefined"))) static void write_pattern(uint8_t *to, uint64_t version,
                                                                               size_t len)
{
    for (size_t i = 0; i < len; i++)
        to[i] = (uint8_t)(version * 31 + i * 7 + (i >> 8));
}

void put_pattern(struct hf_buf *out, uint64_t version, size_t len)
{
    write_pattern(hf_buf_reserve(out, len), version, len);
    out->len += len;
}

int try_open(char *why, size_t why_size)
{
    struct hf_store_config config = {.path = path_of("a.db")};
    struct hf_store *s;
    int rc = hf_store_open(&config, NULL, &s, why, why_size);

    if (rc == 0)
        hf_store_close(s);
    else
        ck_assert_ptr_null(s);
    return rc;
}

void run_sql(const char *sql)
{
    sqlite3 *db;
    char *text = NULL;

    ck_assert_int_eq(sqlite3_open(path_of("a.db"), &db), SQLITE_OK);
    ck_assert_msg(sqlite3_exec(db, sql, NULL, NULL, &text) == SQLITE_OK, "%s", text);
    sqlite3_close(db);
}

void begin(struct hf_store *s, int64_t now_ms)
{
    hf_store_begin(s, hf_store_meta(s)->applied_index + 1, 1, now_ms);
}

void end(struct hf_store *s)
{
    hf_store_end(s, hf_slice_str("entry"));
}

void put(struct hf_store *s, const char *key, const char *value, int64_t expires_at_ms)
{
    struct hf_row row = {.type = HF_TYPE_STRING,
                         .version = (hf_store_meta(s)->applied_index + 1) << 16,
                         .expires_at_ms = expires_at_ms,
                         .value = hf_slice_str(value)};

    hf_store_put(s, hf_slice_str(key), &row);
}

bool has(struct hf_store *s, const char *key)
{
    struct hf_row row;

    return hf_store_get(s, hf_slice_str(key), &row);
}

void damage_byte(const char *table, const char *column, int64_t rowid, uint64_t rnd, struct hf_buf *old)
{
    sqlite3 *db;
    sqlite3_blob *blob;
    uint8_t byte;
    int n, at;

    ck_assert_int_eq(sqlite3_open(path_of("a.db"), &db), SQLITE_OK);
    ck_assert_int_eq(sqlite3_blob_open(db, "main", table, column, rowid, 1, &blob), SQLITE_OK);
    n = sqlite3_blob_bytes(blob);
    if (old->len != 0) {
        ck_assert_int_eq(sqlite3_blob_write(blob, old->data, n, 0), SQLITE_OK);
        old->len = 0;
    } else {
        ck_assert_int_eq(sqlite3_blob_read(blob, hf_buf_reserve(old, (size_t)n), n, 0), SQLITE_OK);
        old->len = (size_t)n;
        at = (int)(rnd % 4 == 0 ? rnd / 4 % 120 : rnd / 4) % n;
        at = at < 0 ? 0 : at;
        byte = old->data[at] ^ (uint8_t)(1u << (rnd >> 40) % 8);
        ck_assert_int_eq(sqlite3_blob_write(blob, &byte, 1, at), SQLITE_OK);
    }
    sqlite3_blob_close(blob);
    sqlite3_close(db);
}

enum wrote step_writer(struct hf_store *s, uint64_t n)
{
    struct hf_writer *w = s->writer;
    bool was_committed = w->is_committed;

    if (w->phase == PHASE_IDLE && !w->is_committed)
        return hf_store_freeze(s) ? WROTE_FROZEN : WROTE_NOTHING;
    if (w->is_committed && (w->phase == PHASE_IDLE || n % 2 == 0)) {
        hf_store_settle(s, n);
        return WROTE_SOME;
    }
    ck_assert_int_ne(hf_writer_work(w, n), HF_WRITE_FAILED);
    return w->is_committed && !was_committed ? WROTE_COMMIT : WROTE_SOME;
}

/* ---- collections --------------------------------------------------------------------------------- */

void verify_file(int expected)
{
    struct hf_store_info info;
    char why[600] = "";
    struct hf_store_digest *d;

    ck_assert_msg(hf_store_verify(path_of("a.db"), NULL, &info, NULL, NULL, why, sizeof why) == expected, "%s", why);
    hf_store_info_free(&info);
    d = hf_store_digest_new(path_of("a.db"), NULL, NULL, NULL);
    if (hf_store_digest_work(d, why, sizeof why) == 0)
        ck_assert_msg(hf_store_digest_check(d, &info, why, sizeof why) == expected, "%s", why);
    else
        ck_assert_int_ne(expected, 0);
    hf_store_digest_free(d);
    if (expected == 0)
        hf_store_info_free(&info);
}

struct hf_store *open_small(unsigned position_bits)
{
    struct hf_store *s = open_with("a.db", 96u << 10);

    hf_store_shrink_nodes(s, NODE_BYTES_MIN);
    if (position_bits != 0)
        s->position_mask = (1ull << position_bits) - 1;
    return s;
}

int64_t query(struct hf_store *s, const char *sql)
{
    int64_t n = -1;

    ck_assert_int_eq(disk_query_int(s->c.db, sql, &n), SQLITE_OK);
    return n;
}

/* As the node does when nothing else is to be done. */
void free_all(struct hf_store *s)
{
    while (!hf_store_commit_some(s, 100))
        ;
    ck_assert_int_eq(hf_store_error(s, NULL), 0);
}

/* ---- a state beside a model ------------------------------------------------------------------------ */

struct hf_store *run_history(const struct history *h, uint64_t seed)
{
    uint8_t *world = hf_calloc(1, h->world_bytes);
    uint8_t *worlds = hf_calloc(h->entries + 1, h->world_bytes); /* as of each entry */
    uint32_t redo_rows_min = seed % 2 == 1 ? 0 : UINT32_MAX;
    struct redo_disk disk = {0};
    uint8_t (*digests)[16] = hf_calloc(h->entries + 1, sizeof digests[0]);
    struct hf_store *s = open_small(h->position_bits);
    uint64_t known = 0, frozen = 0, committed = 0, index;
    struct hf_prng p;

    uses_runs = seed % 2 == 1; /* from the first restart on */
    hf_prng_seed(&p, seed + 76);
    s->redo.rows_min = redo_rows_min;
    while ((index = hf_store_meta(s)->applied_index) < h->entries) {
        uint64_t what = hf_prng_below(&p, 100);

        h->apply(world, s, seed);
        index++;
        ck_assert_int_eq(hf_store_error(s, NULL), 0);
        if (index <= known)
            ck_assert_mem_eq(hf_store_meta(s)->digest, digests[index], 16);
        memcpy(digests[index], hf_store_meta(s)->digest, 16);
        memcpy(worlds + index * h->world_bytes, world, h->world_bytes);
        known = index > known ? index : known;
        if (what % 3 == 0)
            hf_store_size_some(s, 2);
        if (what % 2 == 0)
            redo_disk_complete(&disk, s);
        else
            redo_disk_save(&disk, s);
        if (what < 10) {
            ck_assert_int_eq(hf_store_commit(s), 0);
            committed = index;
        } else if (what < 40) {
            for (uint64_t n = hf_prng_below(&p, 4); n != 0; n--) {
                enum wrote wrote = redo_disk_step_writer(&disk, s, 1 + hf_prng_below(&p, 100));

                frozen = wrote == WROTE_FROZEN ? index : frozen;
                committed = wrote == WROTE_COMMIT ? frozen : committed;
            }
        } else if (what < 43) { /* a crash: what follows is applied again */
            hf_store_abandon(s);
            s = open_small(h->position_bits);
            ck_assert_uint_eq(hf_store_durable_index(s), committed);
            index = redo_disk_restore(&disk, s, redo_rows_min, known);
            memcpy(world, worlds + index * h->world_bytes, h->world_bytes);
        } else if (what < 44) {
            hf_store_close(s);
            if (h->position_bits == 0)
                verify_file(0);
            s = open_small(h->position_bits);
            s->redo.rows_min = redo_rows_min;
            committed = index;
        } else if (what < 50) {
            h->compare(world, s);
        } else if (what < 52) {
            ck_assert_msg(hf_store_digest_is_right(s), "%s", s->err_text);
            committed = index;
        }
    }
    h->compare(world, s);
    ck_assert_int_eq(disk.n_restored != 0, seed % 2 == 1);
    redo_disk_free(&disk);
    hf_free(worlds);
    hf_free(digests);
    hf_free(world);
    return s;
}

TCase *add_seeded_case(Suite *suite, const char *name, SFun set_up, SFun tear_down)
{
    TCase *tc = tcase_create(name);

    tcase_set_tags(tc, "seeded");
    tcase_set_timeout(tc, 300);
    tcase_add_checked_fixture(tc, set_up, tear_down);
    suite_add_tcase(suite, tc);
    return tc;
}
