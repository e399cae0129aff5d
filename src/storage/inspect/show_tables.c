/* show_tables.c: the user tables of show.h, as SQLite virtual tables over table `keys`.
 *
 * A new type needs one row in show_tables[], which names its key types and a function for each column. A constraint on
 * the key or on an item's name becomes a lookup by hash, so it needs no scan of the file. */
#include "inspect/show_internal.h"

#include "base/hash.h"
#include "base/mem.h"

#include <stdckdint.h>
#include <string.h>

/* The bits of idxNum, which passes the query plan to the cursor. */
#define PLAN_KEY   1 /* the first argument is the key */
#define PLAN_ITEM  2 /* the second one is the name of the item */
#define PLAN_VALUE 4 /* the value of the key's row is needed */

struct table_of_sqlite {
    sqlite3_vtab base;
    struct hf_show *show;
    const struct show_table *table;
};

/* Columns of the statement over the rows. */
enum { ROW_KEY, ROW_TYPE, ROW_VERSION, ROW_EXPIRES, ROW_LEASE_END, ROW_LENGTH, ROW_VALUE, ROW_DATABASE };

static struct table_of_sqlite *table_of(sqlite3_vtab_cursor *base)
{
    return (struct table_of_sqlite *)base->pVtab;
}

static struct show_cursor *cursor_of(sqlite3_vtab_cursor *base)
{
    return (struct show_cursor *)base;
}

/* ---- values -------------------------------------------------------------------------------------------- */

/* Length of the character at p (RFC 3629), or 0. */
static size_t character_length(const uint8_t *p, size_t n)
{
    size_t length = p[0] < 0x80 ? 1 : p[0] < 0xc2 ? 0 : p[0] < 0xe0 ? 2 : p[0] < 0xf0 ? 3 : p[0] < 0xf5 ? 4 : 0;
    uint8_t low = p[0] == 0xe0 ? 0xa0 : p[0] == 0xf0 ? 0x90 : 0x80; /* of the second byte */
    uint8_t high = p[0] == 0xed ? 0x9f : p[0] == 0xf4 ? 0x8f : 0xbf;

    if (length > n)
        return 0;
    for (size_t i = 1; i < length; i++, low = 0x80, high = 0xbf)
        if (p[i] < low || p[i] > high)
            return 0;
    return length;
}

bool show_is_text(struct hf_slice bytes)
{
    size_t length;

    for (size_t i = 0; i < bytes.len; i += length) {
        length = bytes.ptr[i] == 0 ? 0 : character_length(bytes.ptr + i, bytes.len - i);
        if (length == 0)
            return false;
    }
    return true;
}

void show_put_bytes(sqlite3_context *cx, struct hf_slice bytes)
{
    const void *ptr = bytes.len != 0 ? (const void *)bytes.ptr : "";

    if (show_is_text(bytes))
        sqlite3_result_text64(cx, ptr, bytes.len, SQLITE_TRANSIENT, SQLITE_UTF8);
    else
        sqlite3_result_blob64(cx, ptr, bytes.len, SQLITE_TRANSIENT);
}

static struct hf_slice bytes_at(sqlite3_stmt *st, int column)
{
    const void *ptr = sqlite3_column_blob(st, column);

    return hf_slice(ptr, (size_t)sqlite3_column_bytes(st, column));
}

void show_put_time(const struct show_cursor *c, sqlite3_context *cx, int64_t log_time_ms)
{
    int64_t ms;

    if (log_time_ms != 0 && !ckd_add(&ms, log_time_ms, c->show->wall_offset_ms))
        sqlite3_result_int64(cx, ms);
}

static enum hf_type type_of(const struct show_cursor *c)
{
    return (enum hf_type)sqlite3_column_int(c->rows, ROW_TYPE);
}

/* ---- columns of all keys --------------------------------------------------------------------------------- */

void show_key(struct show_cursor *c, sqlite3_context *cx)
{
    show_put_bytes(cx, bytes_at(c->rows, ROW_KEY));
}

void show_database(struct show_cursor *c, sqlite3_context *cx)
{
    sqlite3_result_int(cx, c->show->numbers[sqlite3_column_int(c->rows, ROW_DATABASE)]);
}

/* The names are those of the command TYPE. */
static void show_type(struct show_cursor *c, sqlite3_context *cx)
{
    static const char *const words[] = {
        [HF_TYPE_STRING] = "string", [HF_TYPE_LOCK] = "hf-lock", [HF_TYPE_HASH] = "hash",    [HF_TYPE_SET] = "set",
        [HF_TYPE_LIST] = "list",     [HF_TYPE_ZSET] = "zset",    [HF_TYPE_STREAM] = "stream"};
    unsigned type = type_shown(type_of(c));

    if (type < sizeof words / sizeof words[0] && words[type])
        sqlite3_result_text(cx, words[type], -1, SQLITE_STATIC);
}

static bool sum_of_row(const struct show_cursor *c, struct item_sum *sum)
{
    struct hf_slice value = bytes_at(c->rows, ROW_VALUE);

    if (!type_has_items(type_of(c)) || type_of(c) == HF_TYPE_LONG || value.len < SUM_BYTES)
        return false;
    sum_read(value.ptr, sum);
    return true;
}

static void show_elements(struct show_cursor *c, sqlite3_context *cx)
{
    struct item_sum sum;
    int rc = SQLITE_OK;

    if (!sum_of_row(c, &sum))
        return;
    if (type_of(c) == HF_TYPE_STREAM) /* its items include the groups */
        rc = show_items_count(&c->items, HF_TYPE_STREAM, bytes_at(c->rows, ROW_VALUE), HF_STREAM_ENTRIES, &sum.count);
    if (rc == SQLITE_OK)
        sqlite3_result_int64(cx, (int64_t)sum.count);
    else
        sqlite3_result_error_code(cx, rc);
}

static void show_size(struct show_cursor *c, sqlite3_context *cx)
{
    struct item_sum sum;
    uint64_t len = 0;
    int rc;

    if (type_of(c) == HF_TYPE_LONG) {
        rc = show_items_length(&c->items, bytes_at(c->rows, ROW_VALUE), &len);
        if (rc == SQLITE_OK)
            sqlite3_result_int64(cx, (int64_t)len);
        else
            sqlite3_result_error_code(cx, rc);
    } else if (sum_of_row(c, &sum)) {
        sqlite3_result_int64(cx, (int64_t)sum.bytes);
    } else {
        sqlite3_result_int64(cx, sqlite3_column_int64(c->rows, ROW_LENGTH));
    }
}

static void show_version(struct show_cursor *c, sqlite3_context *cx)
{
    sqlite3_result_int64(cx, sqlite3_column_int64(c->rows, ROW_VERSION));
}

static void show_key_expiry(struct show_cursor *c, sqlite3_context *cx)
{
    show_put_time(c, cx, c->expires_at_ms);
}

static void show_lease(struct show_cursor *c, sqlite3_context *cx)
{
    int64_t expires = sqlite3_column_int64(c->rows, ROW_EXPIRES);

    if (expires < 0)
        sqlite3_result_int64(cx, -expires);
}

static void show_row_value(struct show_cursor *c, sqlite3_context *cx)
{
    show_put_bytes(cx, bytes_at(c->rows, ROW_VALUE));
}

static void show_string(struct show_cursor *c, sqlite3_context *cx)
{
    struct hf_buf bytes = {0};
    int rc;

    if (type_of(c) != HF_TYPE_LONG) {
        show_row_value(c, cx);
        return;
    }
    rc = show_items_string(&c->items, bytes_at(c->rows, ROW_VALUE), &bytes);
    if (rc == SQLITE_OK)
        show_put_bytes(cx, hf_buf_slice(&bytes));
    else
        sqlite3_result_error_code(cx, rc);
    hf_buf_free(&bytes);
}

/* ---- columns of items ------------------------------------------------------------------------------------ */

static int open_item(struct show_cursor *c)
{
    int rc = c->is_open ? SQLITE_OK : show_items_open(&c->items, &c->name, &c->value);

    c->is_open = rc == SQLITE_OK;
    return rc;
}

static void show_item_name(struct show_cursor *c, sqlite3_context *cx)
{
    int rc = open_item(c);

    if (rc == SQLITE_OK)
        show_put_bytes(cx, c->name);
    else
        sqlite3_result_error_code(cx, rc);
}

static void show_item_value(struct show_cursor *c, sqlite3_context *cx)
{
    int rc = open_item(c);

    if (rc == SQLITE_OK)
        show_put_bytes(cx, c->value);
    else
        sqlite3_result_error_code(cx, rc);
}

static void show_item_number(struct show_cursor *c, sqlite3_context *cx)
{
    sqlite3_result_int64(cx, (int64_t)c->items.n_seen - 1);
}

/* SQL has no literal for infinity, but SQLite compares infinite values correctly. */
static void show_item_score(struct show_cursor *c, sqlite3_context *cx)
{
    int rc = open_item(c);

    if (rc == SQLITE_OK && c->value.len == SCORE_BYTES)
        sqlite3_result_double(cx, hf_score_of(hf_load_u64(c->value.ptr)));
    else
        sqlite3_result_error_code(cx, rc == SQLITE_OK ? SQLITE_CORRUPT : rc);
}

static void show_item_expiry(struct show_cursor *c, sqlite3_context *cx)
{
    show_put_time(c, cx, c->items.item.expires_at_ms);
}

/* ---- the tables ------------------------------------------------------------------------------------------ */

static const char *const keys_indexes[] = {"UNIQUE INDEX plain.keys_by_key ON keys (key, database)",
                                           "INDEX plain.keys_by_expiry ON keys (expires_at) "
                                           "WHERE expires_at IS NOT NULL",
                                           NULL};
static const char *const strings_indexes[] = {"UNIQUE INDEX plain.strings_by_key ON strings (key, database)", NULL};
static const char *const hashes_indexes[] = {"UNIQUE INDEX plain.hashes_by_field ON hashes (key, field, database)",
                                             NULL};
static const char *const sets_indexes[] = {"UNIQUE INDEX plain.sets_by_member ON sets (key, member, database)", NULL};
static const char *const lists_indexes[] = {"UNIQUE INDEX plain.lists_by_position ON lists (key, position, database)",
                                            NULL};
static const char *const sorted_sets_indexes[] = {
    "UNIQUE INDEX plain.sorted_sets_by_member ON sorted_sets (key, member, database)",
    "INDEX plain.sorted_sets_by_score ON sorted_sets (key, score)", NULL};
static const char *const streams_indexes[] = {
    "UNIQUE INDEX plain.streams_by_id ON streams (key, id, position, database)", NULL};
static const char *const stream_groups_indexes[] = {
    "UNIQUE INDEX plain.stream_groups_by_name ON stream_groups (key, name, database)", NULL};
static const char *const stream_consumers_indexes[] = {
    "UNIQUE INDEX plain.stream_consumers_by_name ON stream_consumers (key, group_name, name, database)", NULL};
static const char *const stream_pending_indexes[] = {
    "UNIQUE INDEX plain.stream_pending_by_id ON stream_pending (key, group_name, id, database)", NULL};
static const char *const locks_indexes[] = {"UNIQUE INDEX plain.locks_by_key ON locks (key, database)", NULL};

const struct show_table show_tables[] = {
    {.name = "keys",
     .columns = {{"key", "TEXT", show_key, false},
                 {"type", "TEXT", show_type, false},
                 {"elements", "INTEGER", show_elements, true},
                 {"size", "INTEGER", show_size, true},
                 {"version", "INTEGER", show_version, false},
                 {"expires_at", "INTEGER", show_key_expiry, false},
                 {"lease", "INTEGER", show_lease, false},
                 {"database", "INTEGER", show_database, false}},
     .indexes = keys_indexes},
    {.name = "strings",
     .types = "1, 4",
     .columns = {{"key", "TEXT", show_key, false},
                 {"value", "TEXT", show_string, true},
                 {"database", "INTEGER", show_database, false}},
     .indexes = strings_indexes},
    {.name = "lists",
     .types = "6",
     .has_items = true,
     .columns = {{"key", "TEXT", show_key, true},
                 {"position", "INTEGER", show_item_number, true},
                 {"value", "TEXT", show_item_value, true},
                 {"database", "INTEGER", show_database, true}},
     .indexes = lists_indexes},
    {.name = "sets",
     .types = "5",
     .has_items = true,
     .has_names = true,
     .columns = {{"key", "TEXT", show_key, true},
                 {"member", "TEXT", show_item_name, true},
                 {"database", "INTEGER", show_database, true}},
     .indexes = sets_indexes},
    {.name = "sorted_sets",
     .types = "7",
     .has_items = true,
     .has_names = true,
     .columns = {{"key", "TEXT", show_key, true},
                 {"member", "TEXT", show_item_name, true},
                 {"score", "REAL", show_item_score, true},
                 {"database", "INTEGER", show_database, true}},
     .indexes = sorted_sets_indexes},
    {.name = "hashes",
     .types = "3",
     .has_items = true,
     .has_names = true,
     .columns = {{"key", "TEXT", show_key, true},
                 {"field", "TEXT", show_item_name, true},
                 {"value", "TEXT", show_item_value, true},
                 {"expires_at", "INTEGER", show_item_expiry, true},
                 {"database", "INTEGER", show_database, true}},
     .indexes = hashes_indexes},
    {.name = "streams",
     .types = "8",
     .has_items = true,
     .place = HF_STREAM_ENTRIES,
     .n_names = 2,
     .columns = {{"key", "TEXT", show_key, true},
                 {"id", "TEXT", show_stream_id, true},
                 {"position", "INTEGER", show_stream_number, true},
                 {"field", "TEXT", show_stream_name, true},
                 {"value", "TEXT", show_stream_value, true},
                 {"database", "INTEGER", show_database, true}},
     .indexes = streams_indexes},
    {.name = "stream_groups",
     .types = "8",
     .has_items = true,
     .place = HF_STREAM_GROUPS,
     .columns = {{"key", "TEXT", show_key, true},
                 {"name", "TEXT", show_stream_name, true},
                 {"last_id", "TEXT", show_stream_id, true},
                 {"entries_read", "INTEGER", show_stream_count, true},
                 {"database", "INTEGER", show_database, true}},
     .indexes = stream_groups_indexes},
    {.name = "stream_consumers",
     .types = "8",
     .has_items = true,
     .place = HF_STREAM_CONSUMERS,
     .n_names = 2,
     .columns = {{"key", "TEXT", show_key, true},
                 {"group_name", "TEXT", show_stream_group, true},
                 {"name", "TEXT", show_stream_name, true},
                 {"pending", "INTEGER", show_stream_count, true},
                 {"seen_at", "INTEGER", show_stream_time, true},
                 {"active_at", "INTEGER", show_stream_active, true},
                 {"database", "INTEGER", show_database, true}},
     .indexes = stream_consumers_indexes},
    {.name = "stream_pending",
     .types = "8",
     .has_items = true,
     .place = HF_STREAM_PENDING,
     .n_names = 2,
     .columns = {{"key", "TEXT", show_key, true},
                 {"group_name", "TEXT", show_stream_group, true},
                 {"id", "TEXT", show_stream_id, true},
                 {"consumer", "TEXT", show_stream_name, true},
                 {"delivered_at", "INTEGER", show_stream_time, true},
                 {"deliveries", "INTEGER", show_stream_count, true},
                 {"database", "INTEGER", show_database, true}},
     .indexes = stream_pending_indexes},
    {.name = "locks",
     .types = "2",
     .columns = {{"key", "TEXT", show_key, false},
                 {"owner", "TEXT", show_row_value, true},
                 {"token", "INTEGER", show_version, false},
                 {"expires_at", "INTEGER", show_key_expiry, false},
                 {"database", "INTEGER", show_database, false}},
     .indexes = locks_indexes},
    {.name = NULL},
};

void show_put_columns(struct hf_buf *out, const struct show_table *table)
{
    for (unsigned i = 0; i < SHOW_COLUMNS_MAX && table->columns[i].name; i++)
        hf_buf_printf(out, "%s%s %s", i ? ", " : "(", table->columns[i].name, table->columns[i].type);
}

/* ---- connecting and query planning ----------------------------------------------------------------------- */

static int connect_table(sqlite3 *db, void *show, int argc, const char *const *argv, sqlite3_vtab **out, char **why)
{
    const struct show_table *table = show_tables;
    struct table_of_sqlite *t;
    struct hf_buf sql = {0};
    int rc;

    (void)argc;
    (void)why;
    while (table->name && strcmp(table->name, argv[2]) != 0)
        table++;
    if (!table->name)
        return SQLITE_ERROR;
    hf_buf_printf(&sql, "CREATE TABLE t ");
    show_put_columns(&sql, table);
    hf_buf_printf(&sql, ", PRIMARY KEY (key");
    for (unsigned i = 1; i <= (table->n_names != 0 ? table->n_names : table->has_items); i++)
        hf_buf_printf(&sql, ", %s", table->columns[i].name);
    hf_buf_printf(&sql, ", database)) WITHOUT ROWID");
    rc = sqlite3_declare_vtab(db, (const char *)sql.data);
    hf_buf_free(&sql);
    if (rc != SQLITE_OK)
        return rc;
    t = hf_calloc(1, sizeof *t);
    t->show = show;
    t->table = table;
    *out = &t->base;
    return SQLITE_OK;
}

static int disconnect_table(sqlite3_vtab *base)
{
    hf_free(base);
    return SQLITE_OK;
}

/* Returns the index of a usable equality constraint on this column, or -1. */
static int find_equal(sqlite3_index_info *info, int column)
{
    for (int i = 0; i < info->nConstraint; i++)
        if (info->aConstraint[i].iColumn == column && info->aConstraint[i].op == SQLITE_INDEX_CONSTRAINT_EQ &&
            info->aConstraint[i].usable && strcmp(sqlite3_vtab_collation(info, i), "BINARY") == 0)
            return i;
    return -1;
}

static int choose_plan(sqlite3_vtab *base, sqlite3_index_info *info)
{
    const struct table_of_sqlite *t = (const struct table_of_sqlite *)base;
    int key = find_equal(info, 0), item = t->table->has_names ? find_equal(info, 1) : -1;
    double n_keys = (double)t->show->info.meta.keys + 10;

    for (unsigned i = 0; i < SHOW_COLUMNS_MAX; i++)
        if (t->table->columns[i].needs_value && (info->colUsed & 1ull << i))
            info->idxNum |= PLAN_VALUE;
    if (t->table->has_items)
        info->idxNum |= PLAN_VALUE;
    info->estimatedCost = t->table->has_items ? n_keys * 10 : n_keys;
    info->estimatedRows = (sqlite3_int64)info->estimatedCost;
    if (key < 0)
        return SQLITE_OK;
    /* SQLite rechecks the constraint, so its rules for text, BLOBs and numbers apply with or without this plan. */
    info->idxNum |= PLAN_KEY;
    info->aConstraintUsage[key].argvIndex = 1;
    info->estimatedCost = t->table->has_items ? 100 : 10;
    info->estimatedRows = t->table->has_items ? 100 : 1; /* in most files there is one database */
    if (item >= 0) {
        info->idxNum |= PLAN_ITEM;
        info->aConstraintUsage[item].argvIndex = 2;
        info->estimatedCost = 20;
        info->estimatedRows = 1;
    }
    return SQLITE_OK;
}

static int open_cursor(sqlite3_vtab *base, sqlite3_vtab_cursor **out)
{
    const struct table_of_sqlite *t = (const struct table_of_sqlite *)base;
    struct show_cursor *c = hf_calloc(1, sizeof *c);

    c->show = t->show;
    c->items.db = t->show->db;
    c->table = t->table;
    *out = &c->base;
    return SQLITE_OK;
}

static int close_cursor(sqlite3_vtab_cursor *base)
{
    struct show_cursor *c = cursor_of(base);

    sqlite3_finalize(c->rows);
    show_items_free(&c->items);
    hf_buf_free(&c->key);
    hf_buf_free(&c->wanted);
    hf_buf_free(&c->part.groups);
    hf_free(c);
    return SQLITE_OK;
}

/* ---- iteration -------------------------------------------------------------------------------------------- */

static int fail(struct show_cursor *c, int rc)
{
    sqlite3_vtab *t = &table_of(&c->base)->base;

    sqlite3_free(t->zErrMsg);
    t->zErrMsg = (rc & 0xff) == SQLITE_CORRUPT
                     ? sqlite3_mprintf("the file is damaged: table %s cannot be read to its end", c->table->name)
                     : sqlite3_mprintf("%s", sqlite3_errmsg(c->show->db));
    return rc;
}

/* Reads only the necessary columns, because values may be large. */
static int prepare_rows(struct show_cursor *c, int plan)
{
    const char *value = "NULL", *types = c->table->types;
    struct hf_buf sql = {0};
    int rc;

    if (c->rows && c->plan == plan) {
        sqlite3_reset(c->rows);
        return SQLITE_OK;
    }
    sqlite3_finalize(c->rows);
    c->rows = NULL;
    c->plan = plan;
    if (plan & PLAN_VALUE)
        value = types ? "value" : "CASE WHEN (type & 15) >= 3 THEN value END"; /* only roots of trees */
    hf_buf_printf(&sql,
                  "SELECT key, type & 15, version, expires_at, %s, length(value), %s, "
                  "CASE WHEN " SQL_IS_BROKER_ROW " THEN 16 ELSE type >> 4 END "
                  "FROM %s AS k NOT INDEXED",
                  c->show->has_leases ? "CASE WHEN expires_at < 0 THEN "
                                        "(SELECT l.expires_at FROM main.leases AS l WHERE l.id = -k.expires_at) END"
                                      : "NULL",
                  value, c->show->keys);
    if (plan & PLAN_KEY)
        hf_buf_printf(&sql, " WHERE slot BETWEEN ?1 AND ?2 AND key = ?3");
    if (types)
        hf_buf_printf(&sql, " %s (type & 15) IN (%s)", plan & PLAN_KEY ? "AND" : "WHERE", types);
    rc = sqlite3_prepare_v2(c->show->db, (const char *)sql.data, (int)sql.len, &c->rows, NULL);
    hf_buf_free(&sql);
    return rc;
}

static void look_for_key(struct show_cursor *c, unsigned database)
{
    struct hf_slice key = hf_buf_slice(&c->key);
    uint64_t group = hash_group(key_hash(c->show->key_seed, database, key), group_bits_in(STORE_GROUP_BITS, database));

    c->database = database;
    sqlite3_reset(c->rows);
    sqlite3_bind_int64(c->rows, 1, rowid_at(database, group, 0));
    sqlite3_bind_int64(c->rows, 2, rowid_at(database, group, STORE_ORDINAL_MAX));
    sqlite3_bind_blob64(c->rows, 3, key.len != 0 ? (const void *)key.ptr : "", key.len, SQLITE_TRANSIENT);
}

static void want_item(struct show_cursor *c, struct hf_slice name)
{
    uint64_t position = hf_hash64(name.ptr, name.len, c->show->key_seed) >> (64u - POSITION_BITS);

    c->wanted_position = position ? position : 1;
    c->wanted.len = 0;
    hf_buf_put(&c->wanted, name.ptr, name.len);
}

/* Whether clients see the row. Expiry is judged by log time, as on a node. */
static bool is_live(struct show_cursor *c)
{
    unsigned place = (unsigned)sqlite3_column_int(c->rows, ROW_DATABASE);

    if (place >= HF_DATABASES_MAX || c->show->numbers[place] < 0)
        return false;
    c->expires_at_ms = sqlite3_column_int64(c->rows, ROW_EXPIRES);
    if (c->expires_at_ms == 0)
        return true;
    if (c->expires_at_ms < 0) /* the end is 0 if the lease no longer exists */
        c->expires_at_ms = sqlite3_column_int64(c->rows, ROW_LEASE_END);
    return c->expires_at_ms > c->show->info.meta.log_time_ms;
}

/* Advances to the next live row. Returns SQLITE_ROW, SQLITE_DONE or an error. */
static int next_row(struct show_cursor *c)
{
    int rc;

    for (;;) {
        do
            rc = sqlite3_step(c->rows);
        while (rc == SQLITE_ROW && !is_live(c));
        if (rc != SQLITE_DONE || !(c->plan & PLAN_KEY) || c->database + 1 == HF_DATABASES_MAX)
            return rc;
        look_for_key(c, c->database + 1);
    }
}

/* Advances to the next live item of this row, with the same results. */
static int next_item(struct show_cursor *c)
{
    const struct item *item = &c->items.item;
    int rc;

    if (c->table->place != 0)
        return show_stream_next(c);
    while ((rc = show_items_next(&c->items)) == SQLITE_ROW) {
        c->is_open = false;
        if (item->expires_at_ms != 0 && item->expires_at_ms <= c->show->info.meta.log_time_ms)
            continue;
        if (!(c->plan & PLAN_ITEM))
            break;
        if (item->position > c->wanted_position)
            return SQLITE_DONE;
        rc = open_item(c);
        if (rc != SQLITE_OK)
            return rc;
        if (hf_slice_eq(c->name, hf_buf_slice(&c->wanted)))
            return SQLITE_ROW;
    }
    return rc;
}

/* Counts rows for the progress of an export: one per key in table `keys`, and one per element in another table. */
static void count_row(const struct show_cursor *c)
{
    struct item_sum sum;

    c->show->rows++;
    if (!c->table->types && (c->plan & PLAN_VALUE))
        c->show->rows_ahead += sum_of_row(c, &sum) ? sum.count : 1;
}

static int next(sqlite3_vtab_cursor *base)
{
    struct show_cursor *c = cursor_of(base);
    int rc = SQLITE_DONE;

    for (;;) {
        if (c->is_in_row && c->table->has_items)
            rc = next_item(c);
        c->is_in_row = rc == SQLITE_ROW;
        if (rc != SQLITE_DONE)
            break;
        rc = next_row(c);
        c->is_in_row = rc == SQLITE_ROW;
        if (rc != SQLITE_ROW || !c->table->has_items)
            break;
        if (c->table->place != 0)
            rc = show_stream_start(c, bytes_at(c->rows, ROW_VALUE));
        else
            rc = show_items_start(&c->items, type_of(c), bytes_at(c->rows, ROW_VALUE),
                                  c->plan & PLAN_ITEM ? c->wanted_position : 0);
        if (rc != SQLITE_OK)
            break;
        rc = SQLITE_DONE;
    }
    c->is_at_end = rc != SQLITE_ROW;
    if (rc == SQLITE_ROW)
        count_row(c);
    return rc == SQLITE_ROW || rc == SQLITE_DONE ? SQLITE_OK : fail(c, rc);
}

static struct hf_slice argument(sqlite3_value *v)
{
    const void *ptr = sqlite3_value_type(v) == SQLITE_BLOB ? sqlite3_value_blob(v) : sqlite3_value_text(v);

    return hf_slice(ptr, (size_t)sqlite3_value_bytes(v));
}

static int filter(sqlite3_vtab_cursor *base, int plan, const char *text, int argc, sqlite3_value **argv)
{
    struct show_cursor *c = cursor_of(base);
    int rc;

    (void)text;
    c->is_in_row = false;
    for (int i = 0; i < argc; i++)
        if (sqlite3_value_type(argv[i]) == SQLITE_NULL) { /* nothing equals NULL */
            c->is_at_end = true;
            return SQLITE_OK;
        }
    rc = prepare_rows(c, plan);
    if (rc != SQLITE_OK)
        return fail(c, rc);
    if (plan & PLAN_KEY) {
        struct hf_slice key = argument(argv[0]);

        c->key.len = 0;
        hf_buf_put(&c->key, key.ptr, key.len);
        look_for_key(c, 0);
    }
    if (plan & PLAN_ITEM)
        want_item(c, argument(argv[1]));
    return next(base);
}

static int is_at_end(sqlite3_vtab_cursor *base)
{
    return cursor_of(base)->is_at_end;
}

static int show_column(sqlite3_vtab_cursor *base, sqlite3_context *cx, int i)
{
    struct show_cursor *c = cursor_of(base);

    c->table->columns[i].show(c, cx);
    return SQLITE_OK;
}

/* The tables are declared WITHOUT ROWID. */
static int no_rowid(sqlite3_vtab_cursor *base, sqlite3_int64 *out)
{
    (void)base;
    *out = 0;
    return SQLITE_ERROR;
}

int show_create_tables(struct hf_show *s)
{
    static const sqlite3_module module = {
        .xCreate = connect_table,
        .xConnect = connect_table,
        .xBestIndex = choose_plan,
        .xDisconnect = disconnect_table,
        .xDestroy = disconnect_table,
        .xOpen = open_cursor,
        .xClose = close_cursor,
        .xFilter = filter,
        .xNext = next,
        .xEof = is_at_end,
        .xColumn = show_column,
        .xRowid = no_rowid,
    };
    int rc = sqlite3_create_module(s->db, "holdfast", &module, s);

    for (const struct show_table *t = show_tables; t->name && rc == SQLITE_OK; t++) {
        char *sql = hf_asprintf("CREATE VIRTUAL TABLE temp.%s USING holdfast", t->name);

        rc = sqlite3_exec(s->db, sql, NULL, NULL, NULL);
        hf_free(sql);
    }
    return rc;
}
