/* probe_samples.c: the values with which an index is probed. They are what applications store, and include those for
 * which versions and builds of SQLite are known to differ. See probe.h. */
#include "base/sql_token.h"
#include "engine/preempt.h"
#include "engine/probe.h"

#define LITERAL_BYTES_MAX 200u
#define PATH_BYTES_MAX    400

enum {
    INTEGERS = 1 << SQLITE_INTEGER,
    REALS = 1 << SQLITE_FLOAT,
    TEXTS = 1 << SQLITE_TEXT,
    BLOBS = 1 << SQLITE_BLOB,
    NULLS = 1 << SQLITE_NULL,
};

/* The second list of characters has a letter from each recent version of Unicode. */
static const char general[] =
    "SELECT NULL, 0, 1, -1, 2, 7, 255, -1000, 2460000, 1700000000, 1700000000123, 9007199254740993, "
    "0.0, 1.0, 0.5, -2.5, 0.1 + 0.2, 1.0 / 3, 2.675, 1.005, 0.15, 1.0005, 0.00015, 19.99, 52.520008, 1e-7, 1e15, "
    "123456789.125, 2460000.25, 1700000000.5, x'', x'416263', x'c389', "
    "'', ' ', 'a', 'Z', ' Two  Words ', 'Ada.Lovelace@Example.COM', 'a_b%c''d\"e\\f/g,h', 'line' || char(10), "
    "char(201, 233, 223, 304, 305, 931, 962, 1046, 1078, 20013, 128512), "
    "char(0x1c90, 0x10d0, 0xa7ba, 0xa7bb, 0xa7c7, 0xa7c8, 0x2c2f, 0x2c5f, 0xa7cc, 0xa7cd, 0xa7ce, 0xa7cf), "
    "'0', '42', '-7', '007', '19.99', '2.675', '1e3', '12abc', 'c0ffee', "
    "'2024-02-29', '2023-01-31 12:34:56', '2024-12-30T23:30:00Z', '2021-01-03 01:02:03.456+05:30', "
    "'2024-06-15 08:15:42.123456', '2024-06-15 08:15:42.999999', '1969-07-20 20:17', '13:45:10', "
    "'{}', '[1, \"a\", 2.5, null]', '{\"a\": {\"b\": [true, \"\\u00e9\"]}}'";

/* A pattern matches its own text. As a date, some words mean the current time. */
static const char of_string[] = "SELECT ?1, upper(?1), lower(?1) WHERE lower(?1) NOT IN ('now', 'subsec', 'subsecond')";

static const char of_path[] =
    "SELECT json_set(iif(?1 GLOB '$[[]*', '[]', '{}'), ?1, json(column1)) FROM (VALUES ('null'), ('true'), ('42'), "
    "('2.675'), ('0.30000000000000004'), ('\"\"'), ('\"Ab \\u00c9\\u00e9\\n\\\"\\ud83d\\ude00\"'), "
    "('\"2023-01-31 12:34:56\"'), ('[1,{\"a\":\"\\/\"}]'))";

static bool contains(struct hf_slice text, const char *part)
{
    for (size_t i = 0, len = strlen(part); i + len <= text.len; i++)
        if (sqlite3_strnicmp((const char *)text.ptr + i, part, (int)len) == 0)
            return true;
    return false;
}

/* SQLite's rules of affinity, and then the names with numeric affinity that ORMs use. */
unsigned probe_column_types(const struct probe_column *column)
{
    static const struct {
        const char *part;
        unsigned types;
    } rules[] = {
        {"int", INTEGERS},
        {"char", TEXTS},
        {"clob", TEXTS},
        {"text", TEXTS},
        {"blob", BLOBS | TEXTS},
        {"real", REALS},
        {"floa", REALS},
        {"doub", REALS},
        {"bool", INTEGERS | TEXTS},
        {"date", INTEGERS | TEXTS},
        {"time", INTEGERS | TEXTS},
        {"json", INTEGERS | TEXTS},
        {"uuid", INTEGERS | TEXTS},
        {"dec", INTEGERS | REALS},
        {"num", INTEGERS | REALS},
        {"", INTEGERS | REALS | TEXTS | BLOBS},
    };
    size_t i = 0;

    while (i + 1 < sizeof rules / sizeof rules[0] && !contains(column->type, rules[i].part))
        i++;
    return rules[i].types | (column->is_not_null ? 0u : NULLS);
}

static int add_results(struct probe_samples *s, sqlite3 *db, const char *query, struct hf_slice argument)
{
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(db, query, -1, &stmt, NULL);

    if (rc == SQLITE_OK && argument.len != 0)
        rc = sqlite3_bind_text(stmt, 1, (const char *)argument.ptr, (int)argument.len, SQLITE_STATIC);
    while ((rc == SQLITE_OK || rc == SQLITE_ROW) && (rc = sqlite3_step(stmt)) == SQLITE_ROW) {
        for (int i = 0; i < sqlite3_column_count(stmt) && s->n < PROBE_SAMPLES_MAX; i++)
            if ((s->values[s->n++] = sqlite3_value_dup(sqlite3_column_value(stmt, i))) == NULL)
                rc = SQLITE_NOMEM;
    }
    sqlite3_finalize(stmt);
    return rc == SQLITE_DONE || (rc == SQLITE_ERROR && query == of_path) ? SQLITE_OK : rc;
}

/* Adds the strings of an expression, and JSON documents that have its paths. */
static int add_literals(struct probe_samples *s, sqlite3 *db, struct hf_slice text)
{
    char path[PATH_BYTES_MAX] = "$";
    bool is_after_arrow = false;
    int rc = SQLITE_OK;

    for (struct hf_slice token;
         rc == SQLITE_OK && s->n < PROBE_SAMPLES_MAX && (token = hf_sql_token(&text)).len != 0;) {
        bool is_string = token.ptr[0] == '\'' && token.len > 2 && token.len < LITERAL_BYTES_MAX;
        bool is_path = is_string && token.ptr[1] == '$';
        int len = (int)strlen(path);

        preempt_point();
        if (is_path || (is_string && is_after_arrow)) {
            sqlite3_snprintf(PATH_BYTES_MAX - len, path + len, is_path ? "%.*s" : ".\"%.*s\"",
                             (int)token.len - 2 - is_path, (const char *)token.ptr + 1 + is_path);
            rc = add_results(s, db, of_path, hf_slice_str(path));
        } else if (is_string) {
            rc = add_results(s, db, of_string, hf_slice(token.ptr + 1, token.len - 2));
        }
        is_after_arrow = token.ptr[0] == '-' || (is_after_arrow && token.ptr[0] == '>');
        if (!is_after_arrow && !is_string)
            path[1] = '\0';
    }
    return rc;
}

int probe_samples_collect(struct probe_samples *s, sqlite3 *db, const struct probe_index *x)
{
    int rc = add_results(s, db, general, hf_slice(NULL, 0));

    if (rc == SQLITE_OK)
        rc = add_literals(s, db, x->definition);
    for (uint32_t i = 0; i < x->n_used && rc == SQLITE_OK; i++)
        rc = add_literals(s, db, x->used[i]->expression);
    return rc;
}

sqlite3_value *probe_sample(const struct probe_samples *s, unsigned types, uint32_t i)
{
    sqlite3_value *fitting[PROBE_SAMPLES_MAX];
    uint32_t n = 0;

    for (uint32_t k = 0; k < s->n; k++)
        if (types >> sqlite3_value_type(s->values[k]) & 1)
            fitting[n++] = s->values[k];
    return n != 0 ? fitting[i % n] : s->values[0];
}

void probe_samples_free(struct probe_samples *s)
{
    while (s->n != 0)
        sqlite3_value_free(s->values[--s->n]);
}
