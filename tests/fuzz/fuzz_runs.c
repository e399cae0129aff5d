/* fuzz_runs.c: arbitrary rows in the tables of the sorted runs. A scan either reports damage, or returns ascending
 * rowids that include those of table `keys`.
 *
 * The input is a list of rows: u8 table, u64 id, u64 cursor, u8 length, bytes. */
#include "fuzz.h"

#include "disk/runs.h"

static const char schema[] = "CREATE TABLE keys (slot INTEGER PRIMARY KEY, key, type, version, expires_at, value);"
                             "CREATE TABLE runs (id INTEGER PRIMARY KEY, cursor, entries);"
                             "CREATE TABLE run_blocks (id INTEGER PRIMARY KEY, bytes)";
static const char *const inserts[] = {"REPLACE INTO keys VALUES (?1, ?3, 1, 1, 0, ?3)",
                                      "REPLACE INTO runs VALUES (?1, ?2, ?3)",
                                      "REPLACE INTO run_blocks VALUES (?1, ?3)"};

static void insert_row(sqlite3 *db, struct hf_reader *in)
{
    sqlite3_stmt *st;
    size_t len;

    HF_ASSERT(sqlite3_prepare_v2(db, inserts[hf_read_u8(in) % 3], -1, &st, NULL) == SQLITE_OK);
    sqlite3_bind_int64(st, 1, (int64_t)hf_read_u64(in));
    sqlite3_bind_int64(st, 2, (int64_t)hf_read_u64(in));
    len = hf_read_u8(in);
    bind_slice(st, 3, hf_read_bytes(in, len < hf_reader_left(in) ? len : hf_reader_left(in)));
    HF_ASSERT(sqlite3_step(st) == SQLITE_DONE);
    sqlite3_finalize(st);
}

static void scan(sqlite3 *db, const char *table)
{
    char *sql = sqlite3_mprintf("SELECT slot IN (SELECT slot FROM keys), * FROM %s", table);
    int64_t n_missing = 0, previous = 0;
    sqlite3_stmt *st;
    int rc;

    HF_ASSERT(disk_query_int(db, "SELECT count(*) FROM keys", &n_missing) == SQLITE_OK);
    HF_ASSERT(sqlite3_prepare_v2(db, sql, -1, &st, NULL) == SQLITE_OK);
    for (bool is_first = true; (rc = sqlite3_step(st)) == SQLITE_ROW; is_first = false) {
        HF_ASSERT(is_first || sqlite3_column_int64(st, 1) > previous);
        previous = sqlite3_column_int64(st, 1);
        n_missing -= sqlite3_column_int(st, 0);
    }
    HF_ASSERT(rc == SQLITE_CORRUPT || (rc == SQLITE_DONE && n_missing == 0));
    sqlite3_finalize(st);
    sqlite3_free(sql);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_reader in = hf_reader(hf_slice(data, size));
    char why[256];
    struct refusal r = {.path = ":memory:", .why = why, .why_size = sizeof why};
    const char *table;
    int err;

    HF_ASSERT(sqlite3_open(r.path, &r.db) == SQLITE_OK && sqlite3_exec(r.db, schema, NULL, NULL, NULL) == SQLITE_OK);
    while (hf_reader_left(&in) >= 18)
        insert_row(r.db, &in);
    err = run_view_open(&r, &table);
    HF_ASSERT(err == 0 || err == HF_E_CORRUPT);
    if (err == 0)
        scan(r.db, table);
    HF_ASSERT(sqlite3_close(r.db) == SQLITE_OK);
    return 0;
}
