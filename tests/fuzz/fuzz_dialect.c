/* fuzz_dialect.c: the lines of the input are the arguments of the supplied SQL functions. The whole input is also a
 * statement, which is scanned for newer features. */
#include "fuzz.h"

#include "dialect/dialect.h"

#include <sqlite3.h>
#include <stdlib.h>

#define N_LINES 4

static const char *const queries[] = {
    "SELECT datetime(?1, ?2, ?3, ?4), unixepoch(?1, 'subsec', ?2), strftime(?4, ?1, ?2, 'floor'), timediff(?1, ?2)",
    "SELECT unhex(?1, ?2), unistr_quote(?1), concat_ws(?1, ?2, ?3), if(?1, ?2, ?3, ?4), unistr(?3)",
    "SELECT substr(?1, 1, 8) REGEXP substr(?2, 1, 12)",
};

static void call_functions(sqlite3 *db, const char *query, struct hf_slice text)
{
    sqlite3_stmt *stmt;

    if (sqlite3_prepare_v2(db, query, -1, &stmt, NULL) != SQLITE_OK)
        abort();
    for (int i = 1; i <= N_LINES && text.len != 0; i++) {
        const uint8_t *end = memchr(text.ptr, '\n', text.len);
        size_t len = end != NULL ? (size_t)(end - text.ptr) : text.len, skipped = len + (end != NULL);

        sqlite3_bind_text(stmt, i, (const char *)text.ptr, (int)len, SQLITE_STATIC);
        text = hf_slice(text.ptr + skipped, text.len - skipped);
    }
    (void)sqlite3_step(stmt);
    sqlite3_finalize(stmt);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const errors[] = {"syntax error", "unrecognized option", "wrong number of arguments"};
    const struct hf_dialect_members members = {.oldest_id = 1, .newest = 3054000};
    struct hf_slice input = hf_slice(data, size);
    struct hf_buf message = {0};
    sqlite3_stmt *stmt;
    sqlite3 *db;

    if (sqlite3_open(":memory:", &db) != SQLITE_OK || hf_dialect_add(db, NULL) != SQLITE_OK ||
        sqlite3_prepare_v2(db, "SELECT 1", -1, &stmt, NULL) != SQLITE_OK)
        abort();
    for (size_t i = 0; i < sizeof queries / sizeof queries[0]; i++)
        call_functions(db, queries[i], input);
    (void)hf_dialect_check_statement(stmt, input, &members, &message);
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        message.len = 0;
        hf_buf_printf(&message, "%s", errors[i]);
        hf_dialect_explain(input, &message);
    }
    hf_buf_free(&message);
    sqlite3_finalize(stmt);
    sqlite3_close(db);
    return 0;
}
