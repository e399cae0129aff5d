/* dump.c: see dump.h. The dump is a state machine. Each stage appends a little text or asks for a query, and selects
 * the next stage.
 *
 * A table is read in pages, in the order of its key: the rowid, or the primary key if it has no rowid. A page begins
 * after the last row that was printed. The columns of a key can be sorted in different directions, so that is not one
 * comparison: a query demands that the first `depth` columns are equal to those of that row, and that the next one
 * follows it. When such a query is exhausted, the depth decreases.
 *
 * As in SQLite's shell, a virtual table is inserted into sqlite_schema, and its shadow tables are dumped as ordinary
 * ones. Nothing else reproduces a contentless FTS5 table. */
#include "hrana/dump.h"

#include "base/mem.h"
#include "base/sql_token.h"
#include "base/util.h"
#include "hrana/literal.h"

#include <inttypes.h>

#define PAGE_BYTES      (1u << 20) /* the aim; rows that grow suddenly can fill sql-result-bytes */
#define FIRST_PAGE_ROWS 4u
#define PAGE_ROWS_MAX   16384u
#define PAGE_GROWTH_MAX 8u
#define COLUMNS_MAX     2000u /* of a query */
#define ROWS_A_PAGE_MAX 1000u /* of the database file; a row takes at least 6 bytes */

/* In the order of the dump, except that virtual tables are among the tables. */
enum object_kind { VIRTUAL_TABLE, TABLE, SEQUENCES, STATISTICS, INDEX_OR_VIEW, TRIGGER };

static const char list_objects[] =
    "SELECT * FROM (SELECT CASE WHEN type = 'trigger' THEN 5 WHEN type <> 'table' THEN 4 WHEN name = 'sqlite_stat1' "
    "THEN 3 WHEN name = 'sqlite_sequence' THEN 2 ELSE rootpage <> 0 END AS kind, name, sql, rowid AS position "
    "FROM sqlite_schema WHERE sql NOT NULL) WHERE kind IN (2, 3) OR substr(name, 1, 7) <> 'sqlite_' "
    "ORDER BY max(kind, 1), position";

struct object {
    enum object_kind kind;
    struct hf_sql_value name, sql;
};

struct table {
    struct hf_buf name;    /* quoted */
    struct hf_buf columns; /* those that can be inserted, separated by commas */
    struct hf_buf keys;    /* for each column of the key: a slice with its expression, and u8 is_descending */
    struct hf_buf last;    /* the values of the key in the last row */
    uint32_t column_count, key_count, depth;
    const char *rowid;   /* its name, if it is the key and no column contains it; otherwise NULL */
    const char *prelude; /* precedes the first row */
    uint64_t next_rowid; /* that SQLite would choose */
    uint64_t row_count, page_rows;
};

struct dump;
typedef void dump_stage(struct dump *d);

struct dump {
    struct hf_hrana_dump base; /* first */
    dump_stage *next;
    struct hf_buf *out;
    bool has_output, has_virtual_table;
    uint64_t rows_left; /* a malformed table can return its rows without end */
    struct hf_buf sql;  /* of the next step */

    struct hf_buf schema;     /* the first reply */
    struct hf_reader objects; /* those that remain */
    struct hf_reader pragmas; /* their results */
    struct table table;

    struct hf_buf reply; /* the last one */
    struct hf_reader steps;
    struct hf_step_result page;
    uint64_t row;
    uint32_t column;
    struct hf_literal literal; /* precedes `next` */
};

static const char *const pragmas[] = {"user_version", "application_id"};

static dump_stage print_object, print_row, query_page;

static void put(struct hf_buf *out, const char *text)
{
    hf_buf_put(out, text, strlen(text));
}

static void put_buf(struct hf_buf *out, const struct hf_buf *text)
{
    hf_buf_put(out, text->data, text->len);
}

/* ---- queries ----------------------------------------------------------------------------------------- */

static void add_step(struct dump *d, struct hf_slice args)
{
    hf_step_put(&d->base.steps, &(struct hf_step){.kind = HF_STEP_EXECUTE, .sql = hf_buf_slice(&d->sql), .args = args});
    d->sql.len = 0;
}

static void add_statement(struct dump *d, const char *before, struct hf_slice name, const char *after)
{
    put(&d->sql, before);
    hf_buf_put(&d->sql, name.ptr, name.len);
    put(&d->sql, after);
    add_step(d, hf_slice(NULL, 0));
}

static void ask(struct dump *d, dump_stage *then)
{
    d->base.state = HF_HRANA_DUMP_QUERIES;
    d->next = then;
}

static struct hf_step_result next_result(struct hf_reader *steps)
{
    struct hf_step_result result = {0};

    (void)hf_result_next(steps, &result);
    return result;
}

/* Reads the first n values of the next row. Returns false at the end. */
static bool next_row(struct hf_step_result *result, struct hf_sql_value *values, uint32_t n)
{
    if (hf_reader_left(&result->rows) == 0 || result->column_count < n)
        return false;
    for (uint32_t i = 0; i < result->column_count; i++) {
        struct hf_sql_value value = hf_sql_value_read(&result->rows);

        if (i < n)
            values[i] = value;
    }
    return true;
}

static bool next_object(struct hf_reader *objects, struct object *o)
{
    if (hf_reader_left(objects) == 0)
        return false;
    o->kind = (enum object_kind)hf_sql_value_read(objects).integer;
    o->name = hf_sql_value_read(objects);
    o->sql = hf_sql_value_read(objects);
    (void)hf_sql_value_read(objects);
    return true;
}

/* ---- the end ----------------------------------------------------------------------------------------- */

static void print_end(struct dump *d)
{
    if (d->base.error.len == 0) {
        put(d->out, d->has_virtual_table ? "PRAGMA writable_schema=OFF;\nCOMMIT;\n" : "COMMIT;\n");
        d->base.state = HF_HRANA_DUMP_COMPLETE;
    } else if (d->has_output) {
        put(d->out, "ROLLBACK; -- ");
        for (size_t i = 0; i < d->base.error.len; i++)
            hf_buf_put_u8(d->out, d->base.error.data[i] < ' ' ? ' ' : d->base.error.data[i]);
        put(d->out, "\nSELECT * FROM \"the dump is incomplete\";\n"); /* so that a program that loads it fails */
        d->base.state = HF_HRANA_DUMP_BROKEN;
    } else {
        d->base.state = HF_HRANA_DUMP_REFUSED;
    }
}

static void close_stream(struct dump *d)
{
    d->base.closes = true;
    ask(d, print_end);
}

/* ---- rows -------------------------------------------------------------------------------------------- */

static void put_keys(struct hf_buf *sql, const struct table *t, bool with_directions)
{
    struct hf_reader keys = hf_reader(hf_buf_slice(&t->keys));

    for (uint32_t i = 0; i < t->key_count; i++) {
        struct hf_slice key = hf_read_slice(&keys);

        put(sql, i == 0 ? "" : ",");
        hf_buf_put(sql, key.ptr, key.len);
        put(sql, hf_read_u8(&keys) != 0 && with_directions ? " DESC" : "");
    }
}

static void put_condition(struct hf_buf *sql, struct hf_buf *args, const struct table *t)
{
    struct hf_reader keys = hf_reader(hf_buf_slice(&t->keys)), last = hf_reader(hf_buf_slice(&t->last));

    for (uint32_t i = 0; i <= t->depth; i++) {
        struct hf_slice key = hf_read_slice(&keys);
        bool is_descending = hf_read_u8(&keys) != 0;
        struct hf_sql_value value = hf_sql_value_read(&last);

        put(sql, i == 0 ? " WHERE " : " AND ");
        hf_buf_put(sql, key.ptr, key.len);
        put(sql, i < t->depth ? " = ?" : is_descending ? " < ?" : " > ?");
        hf_sql_arg_put(args, hf_slice(NULL, 0), &value);
    }
}

static void on_page(struct dump *d)
{
    d->page = next_result(&d->steps);
    d->row = 0;
    d->next = print_row;
    if (d->page.row_count <= d->rows_left) {
        d->rows_left -= d->page.row_count;
        return;
    }
    put(&d->base.error, "SQLITE_CORRUPT the database is malformed: a table repeats its rows");
    d->next = close_stream;
}

/* A table whose key cannot be selected is read with OFFSET, which is slow. */
static void query_page(struct dump *d)
{
    const struct table *t = &d->table;
    struct hf_buf args = {0};

    put(&d->sql, "SELECT ");
    put_keys(&d->sql, t, false);
    put(&d->sql, t->key_count != 0 ? "," : "");
    put_buf(&d->sql, &t->columns);
    put(&d->sql, " FROM ");
    put_buf(&d->sql, &t->name);
    if (t->key_count != 0 && t->row_count != 0)
        put_condition(&d->sql, &args, t);
    put(&d->sql, t->key_count != 0 ? " ORDER BY " : " NOT INDEXED");
    put_keys(&d->sql, t, true);
    put(&d->sql, " LIMIT ? OFFSET ?");
    hf_sql_arg_put(&args, hf_slice(NULL, 0),
                   &(struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = (int64_t)t->page_rows});
    hf_sql_arg_put(
        &args, hf_slice(NULL, 0),
        &(struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = t->key_count != 0 ? 0 : (int64_t)t->row_count});
    add_step(d, hf_buf_slice(&args));
    hf_buf_free(&args);
    ask(d, on_page);
}

static void end_page(struct dump *d)
{
    struct table *t = &d->table;
    bool is_full = d->page.row_count == t->page_rows;

    d->next = query_page;
    if (is_full) {
        uint64_t rows = t->page_rows * PAGE_BYTES / d->reply.len;

        rows = rows < t->page_rows * PAGE_GROWTH_MAX ? rows : t->page_rows * PAGE_GROWTH_MAX;
        t->page_rows = rows == 0 ? 1 : rows < PAGE_ROWS_MAX ? rows : PAGE_ROWS_MAX;
        t->depth = t->key_count != 0 ? t->key_count - 1 : 0;
    } else if (t->depth != 0) {
        t->depth--;
    } else {
        d->next = print_object;
    }
}

static void print_value(struct dump *d)
{
    if (d->column == d->table.column_count) {
        put(d->out, ");\n");
        d->next = print_row;
        return;
    }
    put(d->out, d->column++ == 0 ? "" : ",");
    hf_literal_begin(&d->literal, d->out, hf_sql_value_read(&d->page.rows));
}

/* A full-text index can refer to rowids, so a rowid is written unless SQLite would choose the same one. */
static void print_row(struct dump *d)
{
    struct table *t = &d->table;
    const uint8_t *start = d->page.rows.p;
    struct hf_sql_value key = {0};

    if (d->row++ == d->page.row_count) {
        end_page(d);
        return;
    }
    for (uint32_t i = 0; i < t->key_count; i++)
        key = hf_sql_value_read(&d->page.rows);
    t->last.len = 0;
    hf_buf_put(&t->last, start, (size_t)(d->page.rows.p - start));
    put(d->out, t->row_count++ == 0 ? t->prelude : "");
    put(d->out, "INSERT INTO ");
    put_buf(d->out, &t->name);
    if (t->rowid != NULL && (uint64_t)key.integer != t->next_rowid) {
        hf_buf_printf(d->out, "(%s,", t->rowid);
        put_buf(d->out, &t->columns);
        hf_buf_printf(d->out, ") VALUES(%" PRId64 ",", key.integer);
    } else {
        put(d->out, " VALUES(");
    }
    t->next_rowid = (uint64_t)key.integer + 1;
    d->column = 0;
    d->next = print_value;
}

/* ---- tables ------------------------------------------------------------------------------------------ */

/* Takes the expression from d->sql. */
static void add_key(struct dump *d, bool is_descending)
{
    hf_buf_put_slice(&d->table.keys, hf_buf_slice(&d->sql));
    hf_buf_put_u8(&d->table.keys, is_descending);
    d->table.key_count++;
    d->sql.len = 0;
}

/* Returns a name of the rowid that no column hides, or NULL. */
static const char *read_columns(struct table *t, struct hf_step_result columns, bool *has_primary_key)
{
    enum { NAME = 1, PRIMARY_KEY = 5, HIDDEN, N };
    const char *rowids[] = {"rowid", "_rowid_", "oid"};
    struct hf_sql_value row[N];

    while (next_row(&columns, row, N)) {
        for (size_t i = 0; i < 3; i++)
            if (rowids[i] != NULL && hf_slice_is(row[NAME].bytes, rowids[i]))
                rowids[i] = NULL;
        *has_primary_key |= row[PRIMARY_KEY].integer != 0;
        if (row[HIDDEN].integer != 0) /* generated */
            continue;
        put(&t->columns, t->column_count++ == 0 ? "" : ",");
        hf_literal_put_name(&t->columns, row[NAME].bytes);
    }
    return rowids[0] != NULL ? rowids[0] : rowids[1] != NULL ? rowids[1] : rowids[2];
}

static void read_primary_key(struct dump *d, struct hf_step_result columns)
{
    enum { NAME = 2, IS_DESCENDING, COLLATION, IS_KEY, N };
    struct hf_sql_value row[N];

    while (next_row(&columns, row, N) && row[IS_KEY].integer != 0) {
        hf_literal_put_name(&d->sql, row[NAME].bytes);
        put(&d->sql, " COLLATE ");
        hf_literal_put_name(&d->sql, row[COLLATION].bytes);
        add_key(d, row[IS_DESCENDING].integer != 0);
    }
}

static bool has_primary_index(struct hf_step_result indexes)
{
    enum { ORIGIN = 3, N };
    struct hf_sql_value row[N];

    while (next_row(&indexes, row, N))
        if (hf_slice_is(row[ORIGIN].bytes, "pk"))
            return true;
    return false;
}

static void on_table(struct dump *d)
{
    struct table *t = &d->table;
    bool has_primary_key = false;
    const char *rowid = read_columns(t, next_result(&d->steps), &has_primary_key);

    read_primary_key(d, next_result(&d->steps));
    if (t->key_count == 0 && rowid != NULL) {
        /* A primary key without an index is the rowid. */
        bool is_column = has_primary_key && !has_primary_index(next_result(&d->steps));

        t->rowid = is_column || t->prelude[0] != '\0' ? NULL : rowid;
        put(&d->sql, rowid);
        add_key(d, false);
    }
    if (t->key_count + t->column_count > COLUMNS_MAX) {
        t->key_count = 0;
        t->rowid = NULL;
    }
    d->next = query_page;
}

static void free_table(struct table *t)
{
    hf_buf_free(&t->name);
    hf_buf_free(&t->columns);
    hf_buf_free(&t->keys);
    hf_buf_free(&t->last);
}

static void begin_table(struct dump *d, struct hf_slice name, const char *prelude)
{
    struct table *t = &d->table;

    free_table(t);
    *t = (struct table){.prelude = prelude, .next_rowid = 1, .page_rows = FIRST_PAGE_ROWS};
    hf_literal_put_name(&t->name, name);
    add_statement(d, "PRAGMA table_xinfo(", hf_buf_slice(&t->name), ")");
    add_statement(d, "PRAGMA index_xinfo(", hf_buf_slice(&t->name), ")"); /* empty unless it is WITHOUT ROWID */
    add_statement(d, "PRAGMA index_list(", hf_buf_slice(&t->name), ")");
    ask(d, on_table);
}

/* ---- the schema -------------------------------------------------------------------------------------- */

/* Removes the next token. Reports whether a line break precedes it. */
static bool take_token(struct hf_slice *text, struct hf_slice *token)
{
    const uint8_t *start = text->ptr;

    *token = hf_sql_token(text);
    return memchr(start, '\n', (size_t)(token->ptr - start)) != NULL;
}

/* The stored text can end in a comment, which would hide the semicolon. SQLite's shell ends a statement at a line that
 * has only "go" or "/", and would run a following line that begins with a dot. An empty comment prevents that. */
static void put_definition(struct hf_buf *out, struct hf_slice sql)
{
    const uint8_t *copied = sql.ptr;
    struct hf_slice token, next;
    bool begins_line = take_token(&sql, &token);

    while (token.len != 0) {
        bool ends_line = take_token(&sql, &next);

        hf_buf_put(out, copied, (size_t)(token.ptr - copied));
        if (begins_line && ends_line && (hf_slice_is(token, "go") || hf_slice_is(token, "/")))
            put(out, "/**/");
        hf_buf_put(out, token.ptr, token.len);
        copied = token.ptr + token.len;
        token = next;
        begins_line = ends_line;
    }
    put(out, ";\n");
}

static void put_virtual_table(struct dump *d, const struct object *o)
{
    put(d->out, d->has_virtual_table ? "" : "PRAGMA writable_schema=ON;\n");
    d->has_virtual_table = true;
    put(d->out, "INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table',");
    hf_literal_put(d->out, o->name);
    put(d->out, ",");
    hf_literal_put(d->out, o->name);
    put(d->out, ",0,");
    hf_literal_put(d->out, o->sql);
    put(d->out, ");\n");
}

static void print_object(struct dump *d)
{
    struct object o;

    if (!next_object(&d->objects, &o)) {
        close_stream(d);
    } else if (o.kind == VIRTUAL_TABLE) {
        put_virtual_table(d, &o);
    } else if (o.kind == SEQUENCES) {
        begin_table(d, o.name.bytes, "DELETE FROM sqlite_sequence;\n");
    } else if (o.kind == STATISTICS) {
        begin_table(d, o.name.bytes, "ANALYZE sqlite_schema;\n");
    } else {
        put_definition(d->out, o.sql.bytes);
        if (o.kind == TABLE)
            begin_table(d, o.name.bytes, "");
    }
}

/* Newer versions of SQLite's shell allow writes to sqlite_schema only after exactly these two lines. */
static void print_beginning(struct dump *d)
{
    put(d->out, "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n");
    for (size_t i = 0; i < sizeof pragmas / sizeof pragmas[0]; i++) {
        struct hf_step_result result = next_result(&d->pragmas);
        struct hf_sql_value value;

        if (next_row(&result, &value, 1) && value.integer != 0)
            hf_buf_printf(d->out, "PRAGMA %s=%" PRId64 ";\n", pragmas[i], value.integer);
    }
    d->has_output = true;
    d->next = print_object;
}

/* Checks the permission for each table, so that a refusal precedes the output. */
static void on_schema(struct dump *d)
{
    struct hf_step_result size;
    struct object o;

    d->schema = d->reply;
    d->reply = (struct hf_buf){0};
    (void)next_result(&d->steps);
    d->objects = next_result(&d->steps).rows;
    size = next_result(&d->steps);
    d->rows_left = (uint64_t)hf_sql_value_read(&size.rows).integer * ROWS_A_PAGE_MAX;
    d->pragmas = d->steps;
    for (struct hf_reader objects = d->objects; next_object(&objects, &o);) {
        if (o.kind != TABLE)
            continue;
        put(&d->sql, "SELECT 1 FROM ");
        hf_literal_put_name(&d->sql, o.name.bytes);
        add_statement(d, "", hf_slice(NULL, 0), " LIMIT 0");
    }
    ask(d, print_beginning);
}

/* ---- interface --------------------------------------------------------------------------------------- */

struct hf_hrana_dump *hf_hrana_dump_new(void)
{
    struct dump *d = hf_calloc(1, sizeof *d);

    add_statement(d, "BEGIN TRANSACTION READONLY", hf_slice(NULL, 0), "");
    add_statement(d, list_objects, hf_slice(NULL, 0), "");
    add_statement(d, "PRAGMA page_count", hf_slice(NULL, 0), "");
    for (size_t i = 0; i < sizeof pragmas / sizeof pragmas[0]; i++)
        add_statement(d, "PRAGMA ", hf_slice_str(pragmas[i]), "");
    ask(d, on_schema);
    return &d->base;
}

/* A page that is too large is read again with fewer rows. */
static void check_results(struct dump *d, struct hf_results results)
{
    struct hf_step_result r;

    for (struct hf_reader steps = results.steps; hf_result_next(&steps, &r);) {
        if (r.status != HF_STEP_FAILED)
            continue;
        if (d->next == on_page && d->table.page_rows > 1 &&
            (hf_slice_is(r.code, HF_SQL_RESPONSE_TOO_LARGE) || hf_slice_is(r.code, "SQLITE_NOMEM"))) {
            d->table.page_rows = (d->table.page_rows + PAGE_GROWTH_MAX - 1) / PAGE_GROWTH_MAX;
            d->next = query_page;
        } else {
            hf_buf_printf(&d->base.error, "%.*s %.*s", (int)r.code.len, (const char *)r.code.ptr, (int)r.message.len,
                          (const char *)r.message.ptr);
        }
        return;
    }
    d->steps = results.steps;
}

void hf_hrana_dump_take(struct hf_hrana_dump *dump, struct hf_buf reply, struct hf_slice error, struct hf_slice results)
{
    struct dump *d = (struct dump *)dump;
    struct hf_results parsed;

    hf_buf_free(&d->reply);
    d->reply = reply;
    dump->steps.len = 0;
    dump->state = HF_HRANA_DUMP_PRINTS;
    if (dump->closes)
        return;
    if (error.len != 0)
        hf_buf_put(&dump->error, error.ptr, error.len);
    else if (hf_results_parse(results, &parsed) != NULL)
        put(&dump->error, "ERR the results of a query are malformed");
    else
        check_results(d, parsed);
    if (dump->error.len != 0)
        d->next = d->schema.len == 0 && error.len != 0 ? print_end : close_stream;
}

void hf_hrana_dump_print(struct hf_hrana_dump *dump, struct hf_buf *out, size_t bytes)
{
    struct dump *d = (struct dump *)dump;
    size_t start = out->len;

    d->out = out;
    while (dump->state == HF_HRANA_DUMP_PRINTS && out->len - start < bytes) {
        if (d->literal.end != NULL)
            hf_literal_continue(&d->literal, out);
        else
            d->next(d);
    }
}

size_t hf_hrana_dump_bytes(const struct hf_hrana_dump *dump)
{
    const struct dump *d = (const struct dump *)dump;

    return d->schema.len + d->reply.len + d->table.last.len;
}

void hf_hrana_dump_free(struct hf_hrana_dump *dump)
{
    struct dump *d = (struct dump *)dump;

    if (d == NULL)
        return;
    free_table(&d->table);
    hf_buf_free(&d->sql);
    hf_buf_free(&d->schema);
    hf_buf_free(&d->reply);
    hf_buf_free(&dump->steps);
    hf_buf_free(&dump->error);
    hf_free(d);
}
