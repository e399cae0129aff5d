/* statement.c: classifies, caches and binds statements. See statement.h. */
#include "engine/statement.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/sql_token.h"
#include "base/util.h"
#include "engine/comparisons.h"
#include "engine/shape.h"
#include "pipeline/pipeline.h"

#define CACHE_COUNT_MAX     256u
#define CACHE_BYTES_MAX     (4u << 20)
#define STATEMENT_BYTES_MAX (CACHE_BYTES_MAX / 8)
#define NAME_SHOWN_MAX      100u

/* ---- first words ------------------------------------------------------------------------------------- */

/* Whether `word` is among the next three words or quoted names, before any other token. */
static bool is_followed_by(struct hf_slice sql, const char *word)
{
    for (int i = 0; i < 3; i++) {
        struct hf_slice token = hf_sql_token(&sql);

        if (hf_slice_is(token, word))
            return true;
        if (token.len == 1 && !hf_sql_is_word_byte(token.ptr[0]))
            break;
    }
    return false;
}

enum statement_kind statement_kind(struct hf_slice sql)
{
    static const struct {
        const char *word;
        enum statement_kind kind;
    } kinds[] = {
        {"select", STATEMENT_DATA},       {"insert", STATEMENT_DATA},       {"update", STATEMENT_DATA},
        {"delete", STATEMENT_DATA},       {"with", STATEMENT_DATA},         {"replace", STATEMENT_DATA},
        {"values", STATEMENT_DATA},       {"begin", STATEMENT_BEGIN},       {"commit", STATEMENT_COMMIT},
        {"end", STATEMENT_COMMIT},        {"rollback", STATEMENT_ROLLBACK}, {"savepoint", STATEMENT_SAVEPOINT},
        {"release", STATEMENT_SAVEPOINT}, {"pragma", STATEMENT_PRAGMA},     {"explain", STATEMENT_PRAGMA},
        {"vacuum", STATEMENT_VACUUM},     {"analyze", STATEMENT_ANALYZE},   {"call", STATEMENT_CALL},
    };
    struct hf_slice word = hf_sql_verb(&sql);

    if (word.len == 0)
        return STATEMENT_NONE;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (!hf_slice_is(word, kinds[i].word))
            continue;
        if (kinds[i].kind == STATEMENT_BEGIN && is_followed_by(sql, "readonly"))
            return STATEMENT_BEGIN_READ;
        if (kinds[i].kind == STATEMENT_ROLLBACK && is_followed_by(sql, "to"))
            return STATEMENT_SAVEPOINT;
        if (kinds[i].kind == STATEMENT_VACUUM && is_followed_by(sql, "into"))
            return STATEMENT_VACUUM_INTO;
        return kinds[i].kind;
    }
    return STATEMENT_OTHER;
}

bool statement_removes(struct hf_slice sql)
{
    struct hf_slice word = hf_sql_verb(&sql);

    return hf_slice_is(word, "delete") || hf_slice_is(word, "drop");
}

/* ---- the cache --------------------------------------------------------------------------------------- */

struct cached_statement {
    struct hf_table_link link;
    struct hf_list_node in_order;
    sqlite3_stmt *stmt;
    bool *is_compared; /* from comparisons_find, or NULL until it is needed */
    uint8_t *shape;    /* likewise */
    uint64_t shape_hash;
    size_t bytes, len, shape_len;
    uint8_t sql[];
};

sqlite3_stmt *statement_find(struct statement_cache *cache, struct hf_slice sql)
{
    struct cached_statement *s = hf_table_find(&cache->table, hf_hash64(sql.ptr, sql.len, 0));

    while (s != NULL && !hf_slice_eq(hf_slice(s->sql, s->len), sql))
        s = hf_table_find_next(&s->link);
    if (s == NULL)
        return NULL;
    hf_list_remove(&cache->order, &s->in_order);
    hf_list_append(&cache->order, &s->in_order);
    return s->stmt;
}

static void evict(struct statement_cache *cache, size_t count_max, size_t bytes_max)
{
    HF_LIST_EACH_SAFE (struct cached_statement, s, &cache->order, in_order) {
        sqlite3_stmt *stmt = s->stmt;
        bool *is_compared = s->is_compared;

        if (cache->table.n <= count_max && cache->bytes <= bytes_max)
            break;
        hf_list_remove(&cache->order, &s->in_order);
        hf_table_remove(&cache->table, &s->link);
        cache->bytes -= s->bytes;
        hf_free(s->shape);
        hf_free(s);
        sqlite3_finalize(stmt);
        sqlite3_free(is_compared);
    }
}

bool statement_keep(struct statement_cache *cache, struct hf_slice sql, enum statement_kind kind, sqlite3_stmt *stmt)
{
    struct cached_statement *s;
    size_t bytes;

    if (kind != STATEMENT_DATA && !statement_controls_transaction(kind))
        return false;
    bytes = sql.len + (size_t)sqlite3_stmt_status(stmt, SQLITE_STMTSTATUS_MEMUSED, 0);
    if (bytes > STATEMENT_BYTES_MAX)
        return false;
    evict(cache, CACHE_COUNT_MAX - 1, CACHE_BYTES_MAX - bytes);
    s = hf_malloc(sizeof *s + sql.len);
    s->stmt = stmt;
    s->is_compared = NULL;
    s->shape = NULL;
    s->bytes = bytes;
    s->len = sql.len;
    memcpy(s->sql, sql.ptr, sql.len);
    hf_table_add(&cache->table, &s->link, hf_hash64(sql.ptr, sql.len, 0));
    hf_list_append(&cache->order, &s->in_order);
    cache->bytes += bytes;
    return true;
}

void statement_shape(struct statement_cache *cache, struct hf_engine_statement *out)
{
    struct cached_statement *s = HF_LIST_LAST(struct cached_statement, &cache->order, in_order);

    if (s->shape != NULL) {
        memcpy(out->text, s->shape, out->len = s->shape_len);
        out->hash = s->shape_hash;
        return;
    }
    shape_make(out, hf_slice(s->sql, s->len));
    s->shape = memcpy(hf_malloc(out->len + 1), out->text, s->shape_len = out->len);
    s->shape_hash = out->hash;
}

void statement_clear(struct statement_cache *cache)
{
    evict(cache, 0, 0);
    hf_table_free(&cache->table);
}

void statement_abandon(struct statement_cache *cache)
{
    HF_LIST_EACH (struct cached_statement, s, &cache->order, in_order) {
        s->stmt = NULL;
        s->is_compared = NULL;
    }
    statement_clear(cache);
}

/* ---- arguments --------------------------------------------------------------------------------------- */

static int bind_value(sqlite3_stmt *stmt, int index, const struct hf_sql_value *v)
{
    switch (v->type) {
    case HF_SQL_INTEGER:
        return sqlite3_bind_int64(stmt, index, v->integer);
    case HF_SQL_FLOAT:
        return sqlite3_bind_double(stmt, index, v->real);
    case HF_SQL_TEXT:
        return sqlite3_bind_text64(stmt, index, (const char *)v->bytes.ptr, v->bytes.len, SQLITE_STATIC, SQLITE_UTF8);
    case HF_SQL_BLOB:
        return sqlite3_bind_blob64(stmt, index, v->bytes.ptr, v->bytes.len, SQLITE_STATIC);
    case HF_SQL_NULL:
        break;
    }
    return sqlite3_bind_null(stmt, index);
}

/* Binds every parameter that has this name, with or without a prefix. */
static int bind_name(sqlite3_stmt *stmt, struct hf_slice name, const struct hf_sql_value *v, bool *is_bound,
                     struct hf_buf *error)
{
    static const char prefixes[] = ":@$?";
    char *text = sqlite3_malloc64(name.len + 2);
    int rc = SQLITE_RANGE;

    if (text == NULL)
        return SQLITE_NOMEM;
    memcpy(text + 1, name.ptr, name.len);
    text[name.len + 1] = '\0';
    for (size_t i = 0; i < sizeof prefixes && (rc == SQLITE_OK || rc == SQLITE_RANGE); i++) {
        int index;

        text[0] = prefixes[i];
        index = sqlite3_bind_parameter_index(stmt, text[0] != '\0' ? text : text + 1);
        if (index > 0) {
            rc = bind_value(stmt, index, v);
            is_bound[index - 1] = true;
        }
    }
    if (rc == SQLITE_RANGE)
        hf_buf_printf(error, "the statement has no parameter named %.*s", (int)NAME_SHOWN_MAX, text + 1);
    sqlite3_free(text);
    return rc;
}

static int bind_names(sqlite3_stmt *stmt, struct hf_slice args, int n_positions, struct hf_buf *error)
{
    int count = sqlite3_bind_parameter_count(stmt), rc = SQLITE_OK;
    bool *is_bound = sqlite3_malloc64(((size_t)count + 1) * sizeof *is_bound);
    struct hf_reader r = hf_reader(args);
    struct hf_sql_value value;
    struct hf_slice name;

    if (is_bound == NULL)
        return SQLITE_NOMEM;
    memset(is_bound, 0, (size_t)count * sizeof *is_bound);
    while (rc == SQLITE_OK && hf_sql_arg_next(&r, &name, &value))
        if (name.len > 0)
            rc = bind_name(stmt, name, &value, is_bound, error);
    for (int i = n_positions; rc == SQLITE_OK && i < count && !sqlite3_stmt_isexplain(stmt); i++) {
        if (!is_bound[i]) {
            const char *missing = sqlite3_bind_parameter_name(stmt, i + 1);

            hf_buf_printf(error, "parameter %d (%.*s) has no value", i + 1, (int)NAME_SHOWN_MAX,
                          missing != NULL ? missing : "?");
            rc = SQLITE_RANGE;
        }
    }
    sqlite3_free(is_bound);
    return rc;
}

int statement_bind(sqlite3_stmt *stmt, struct hf_slice args, struct hf_buf *error)
{
    int count = sqlite3_bind_parameter_count(stmt), n_positions = 0, rc = SQLITE_OK;
    struct hf_reader r = hf_reader(args);
    struct hf_sql_value value;
    struct hf_slice name;
    bool has_names = false;

    while (rc == SQLITE_OK && hf_sql_arg_next(&r, &name, &value)) {
        if (name.len > 0)
            has_names = true;
        else if (++n_positions <= count)
            rc = bind_value(stmt, n_positions, &value);
    }
    if (rc != SQLITE_OK)
        return rc;
    /* EXPLAIN does not run its statement, so missing arguments can stay NULL. */
    if (n_positions > count || (n_positions < count && !has_names && !sqlite3_stmt_isexplain(stmt))) {
        hf_buf_printf(error, "wrong number of arguments: expected %d, got %d", count, n_positions);
        return SQLITE_RANGE;
    }
    return has_names ? bind_names(stmt, args, n_positions, error) : SQLITE_OK;
}

static int refuse_word(struct hf_slice args, int number, const bool *is_compared, struct hf_buf *error)
{
    struct hf_reader r = hf_reader(args);
    struct hf_sql_value value;
    struct hf_slice name;

    hf_buf_printf(error,
                  "argument %d looks like a number, but no column gives it a type where it is compared; put TYPES ",
                  number);
    for (int i = 0; hf_sql_arg_next(&r, &name, &value); i += name.len == 0) {
        bool is_number = name.len == 0 && is_compared[i] && hf_sql_looks_like_number(value.bytes);

        hf_buf_put_u8(error, !is_number ? 't' : hf_parse_int64(value.bytes, &value.integer) ? 'i' : 'f');
    }
    hf_buf_printf(error, " before the statement (i is an integer, f a float, and t a text)");
    return SQLITE_RANGE;
}

int statement_check_words(struct statement_cache *cache, sqlite3_stmt *stmt, struct hf_slice args, struct hf_buf *error)
{
    bool *own = NULL, **is_compared = &own;
    struct hf_reader r = hf_reader(args);
    struct hf_sql_value value;
    struct hf_slice name;
    int rc = SQLITE_OK;

    if (cache != NULL)
        is_compared = &HF_LIST_LAST(struct cached_statement, &cache->order, in_order)->is_compared;
    for (int i = 0; rc == SQLITE_OK && hf_sql_arg_next(&r, &name, &value); i += name.len == 0) {
        if (name.len != 0 || (*is_compared != NULL && !(*is_compared)[i]) || !hf_sql_looks_like_number(value.bytes))
            continue;
        if (*is_compared == NULL) {
            struct hf_slice sql = hf_slice_str(sqlite3_sql(stmt));

            rc = comparisons_find(stmt, (const char *)hf_sql_verb(&sql).ptr, is_compared);
        }
        if (rc == SQLITE_OK && (*is_compared)[i])
            rc = refuse_word(args, i + 1, *is_compared, error);
    }
    sqlite3_free(own);
    return rc;
}
