/* request.c: converts the JSON of a request to a pipeline. A request that violates the protocol is refused as a whole,
 * before any of it runs. Unknown members are ignored, as the specification requires. */
#include "hrana/exchange.h"

#include "base/base64.h"
#include "base/sql_token.h"
#include "base/util.h"
#include "hrana/scan.h"
#include "http/http.h"

#include <stdio.h>

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

const char *const hf_hrana_kinds[HF_HRANA_KINDS] = {"execute",        "batch",     "sequence",  "describe",
                                                    "get_autocommit", "store_sql", "close_sql", "close"};

struct parser {
    struct hf_hrana_exchange *x;
    struct hf_buf name, text, blob; /* scratch */
    struct hf_buf condition, args;  /* of the next step */
    size_t body_bytes;
    uint32_t first_step;      /* of the current request */
    bool may_end_transaction; /* that of the baton */
};

static bool fail_as(struct parser *p, const char *code, const char *fault)
{
    p->x->code = code;
    snprintf(p->x->fault, sizeof p->x->fault, "%s", fault);
    return false;
}

static bool fail(struct parser *p, const char *fault)
{
    return fail_as(p, "PROTOCOL_ERROR", fault);
}

/* ---- statements -------------------------------------------------------------------------------------- */

static bool read_blob(struct parser *p, struct hf_slice base64, struct hf_sql_value *value)
{
    struct hf_slice text;

    p->blob.len = 0;
    if (!hf_scan_string(base64, &p->text, &text) || !hf_base64_decode(&p->blob, text))
        return fail(p, "a blob must have a valid `base64`");
    *value = (struct hf_sql_value){.type = HF_SQL_BLOB, .bytes = hf_buf_slice(&p->blob)};
    return true;
}

static bool read_value(struct parser *p, struct hf_slice json, struct hf_sql_value *value)
{
    enum { TYPE, VALUE, BASE64 };
    static const char *const names[] = {"type", "value", "base64"};
    struct hf_slice m[COUNT(names)], text;

    (void)hf_scan_members(json, names, m, COUNT(names));
    *value = (struct hf_sql_value){.type = HF_SQL_NULL};
    if (hf_scan_is(m[TYPE], "text")) {
        value->type = HF_SQL_TEXT;
        return hf_scan_string(m[VALUE], &p->text, &value->bytes) || fail(p, "a value of type text must be a string");
    }
    if (hf_scan_is(m[TYPE], "integer")) {
        value->type = HF_SQL_INTEGER;
        return hf_parse_int64(hf_scan_string(m[VALUE], &p->text, &text) ? text : m[VALUE], &value->integer) ||
               fail(p, "the value of an integer must be a 64-bit decimal number");
    }
    if (hf_scan_is(m[TYPE], "float") || hf_scan_is(m[TYPE], "real")) { /* the latter from django-libsql-backend */
        value->type = HF_SQL_FLOAT;
        return hf_scan_double(m[VALUE], &p->text, &value->real) || fail(p, "the value of a float must be a number");
    }
    if (hf_scan_is(m[TYPE], "blob"))
        return read_blob(p, m[BASE64], value);
    return hf_scan_is(m[TYPE], "null") ||
           fail(p, "a value must be an object whose `type` is null, integer, float, text or blob");
}

static bool read_args(struct parser *p, struct hf_slice json, bool is_named)
{
    enum { NAME, VALUE };
    static const char *const names[] = {"name", "value"};
    struct hf_reader items;
    struct hf_slice item;

    if (!hf_scan_array(json, &items))
        return fail(p, "`args` and `named_args` must be arrays");
    while (hf_scan_next(&items, &item)) {
        struct hf_slice m[] = {[VALUE] = item}, name = {0};
        struct hf_sql_value value;

        if (is_named && !(hf_scan_members(item, names, m, COUNT(names)) && hf_scan_string(m[NAME], &p->name, &name) &&
                          name.len != 0))
            return fail(p, "a named argument must have a `name`");
        if (!read_value(p, m[VALUE], &value))
            return false;
        hf_sql_arg_put(&p->args, name, &value);
    }
    return true;
}

static bool read_id(struct parser *p, struct hf_slice json, uint32_t *id)
{
    int64_t number = 0;
    bool is_valid = hf_parse_int64(json, &number) && number >= INT32_MIN && number <= INT32_MAX;

    *id = (uint32_t)number;
    return is_valid || fail(p, "`sql_id` must be an integer of 32 bits");
}

static bool read_sql(struct parser *p, struct hf_slice sql, struct hf_slice sql_id, struct hf_slice *out)
{
    uint32_t id;

    if ((sql.len == 0) == (sql_id.len == 0))
        return fail(p, "a statement must have either `sql` or `sql_id`");
    if (sql.len != 0)
        return hf_scan_string(sql, &p->text, out) || fail(p, "`sql` must be a string");
    return read_id(p, sql_id, &id) && (hf_hrana_text_find(&p->x->baton, id, out) ||
                                       fail_as(p, "SQL_NOT_FOUND", "no SQL text is stored under this `sql_id`"));
}

/* Reports whether the text is just COMMIT, END or ROLLBACK, without a savepoint. */
static bool ends_transaction(struct hf_slice sql)
{
    struct hf_slice word = hf_sql_token(&sql);

    if (!hf_slice_is(word, "COMMIT") && !hf_slice_is(word, "END") && !hf_slice_is(word, "ROLLBACK"))
        return false;
    do
        word = hf_sql_token(&sql);
    while (hf_slice_is(word, "TRANSACTION") || hf_slice_is(word, ";"));
    return word.len == 0;
}

static void note_end(struct parser *p, const struct hf_step *step)
{
    struct hf_slice rest = step->sql, word = hf_sql_token(&rest);
    bool ends = step->kind != HF_STEP_DESCRIBE && ends_transaction(step->sql);

    p->x->ends_transaction = ends && step->condition.len == 0;
    p->may_end_transaction |=
        ends || hf_slice_is(word, "COMMIT") || hf_slice_is(word, "END") || hf_slice_is(word, "RELEASE");
}

static bool add_step(struct parser *p, struct hf_step step)
{
    struct hf_hrana_exchange *x = p->x;

    step.condition = hf_buf_slice(&p->condition);
    step.args = hf_buf_slice(&p->args);
    if (x->step_count == HF_PIPELINE_STEPS_MAX)
        return fail_as(p, "REQUEST_TOO_LARGE", "the request has more than 1000000 statements");
    if (x->pipeline.len + step.sql.len + step.args.len > HF_HRANA_PIPELINE_BYTES_MAX)
        return fail_as(p, "REQUEST_TOO_LARGE", "the statements of the request exceed 256 MiB");
    if (x->expansion_bytes_max != 0 && x->pipeline.len + step.sql.len > p->body_bytes + x->expansion_bytes_max)
        return fail_as(p, "REQUEST_TOO_LARGE",
                       "the stored SQL texts that the request repeats exceed maxmemory-clients");
    if (x->baton.stream.transaction != HF_SQL_AUTOCOMMIT && step.kind != HF_STEP_AUTOCOMMIT)
        note_end(p, &step);
    hf_step_put(&x->pipeline, &step);
    x->step_count++;
    p->condition.len = p->args.len = 0;
    return true;
}

static bool read_statement(struct parser *p, struct hf_slice json)
{
    enum { SQL, SQL_ID, ARGS, NAMED_ARGS, WANT_ROWS };
    static const char *const names[] = {"sql", "sql_id", "args", "named_args", "want_rows"};
    struct hf_step step = {.kind = HF_STEP_EXECUTE};
    struct hf_slice m[COUNT(names)];

    if (!hf_scan_members(json, names, m, COUNT(names)))
        return fail(p, "`stmt` must be an object");
    step.omits_rows = hf_slice_is(m[WANT_ROWS], "false");
    if (m[WANT_ROWS].len != 0 && !step.omits_rows && !hf_slice_is(m[WANT_ROWS], "true"))
        return fail(p, "`want_rows` must be true or false");
    return read_args(p, m[ARGS], false) && read_args(p, m[NAMED_ARGS], true) &&
           read_sql(p, m[SQL], m[SQL_ID], &step.sql) && add_step(p, step);
}

/* ---- batches ----------------------------------------------------------------------------------------- */

static bool read_condition(struct parser *p, struct hf_slice json, unsigned depth)
{
    enum { TYPE, STEP, COND, CONDS };
    static const char *const names[] = {"type", "step", "cond", "conds"};
    static const char *const types[] = {"ok", "error", "not", "and", "or", "is_autocommit"}; /* enum hf_condition */
    struct hf_slice m[COUNT(names)], item;
    struct hf_reader items;
    enum hf_condition op = HF_IF_OK;
    int64_t number = 0;

    if (depth == HF_CONDITION_DEPTH_MAX)
        return fail(p, "a condition is nested too deeply");
    (void)hf_scan_members(json, names, m, COUNT(names));
    while (!hf_scan_is(m[TYPE], types[op]))
        if (op++ == HF_IF_AUTOCOMMIT)
            return fail(p, "the `type` of a condition must be ok, error, not, and, or or is_autocommit");
    if (op == HF_IF_OK || op == HF_IF_ERROR) {
        if (!hf_parse_int64(m[STEP], &number) || number < 0 || number >= p->x->step_count - p->first_step)
            return fail(p, "the `step` of a condition must be an earlier step of its batch");
        hf_condition_put(&p->condition, op, p->first_step + (uint32_t)number);
        return true;
    }
    if (op == HF_IF_NOT || op == HF_IF_AUTOCOMMIT) {
        hf_condition_put(&p->condition, op, 0);
        return op == HF_IF_AUTOCOMMIT || read_condition(p, m[COND], depth + 1);
    }
    if (m[CONDS].len == 0 || !hf_scan_array(m[CONDS], &items))
        return fail(p, "`conds` must be an array");
    for (struct hf_reader counted = items; hf_scan_next(&counted, &item);)
        number++;
    hf_condition_put(&p->condition, op, (uint32_t)number);
    while (hf_scan_next(&items, &item))
        if (!read_condition(p, item, depth + 1))
            return false;
    return true;
}

static bool read_batch(struct parser *p, struct hf_slice json)
{
    enum { CONDITION, STMT };
    static const char *const batch_names[] = {"steps"}, *const names[] = {"condition", "stmt"};
    struct hf_slice steps, item, m[COUNT(names)];
    struct hf_reader items;

    if (!hf_scan_members(json, batch_names, &steps, 1) || steps.len == 0 || !hf_scan_array(steps, &items))
        return fail(p, "`batch` must be an object with an array `steps`");
    while (hf_scan_next(&items, &item)) {
        (void)hf_scan_members(item, names, m, COUNT(names));
        if ((m[CONDITION].len != 0 && !read_condition(p, m[CONDITION], 0)) || !read_statement(p, m[STMT]))
            return false;
    }
    return true;
}

/* ---- requests ---------------------------------------------------------------------------------------- */

static bool store_sql(struct parser *p, struct hf_slice sql, struct hf_slice sql_id)
{
    struct hf_slice text;
    uint32_t id;

    if (!read_id(p, sql_id, &id))
        return false;
    if (hf_hrana_text_find(&p->x->baton, id, &text))
        return fail(p, "an SQL text is already stored under this `sql_id`");
    if (!hf_scan_string(sql, &p->text, &text))
        return fail(p, "`sql` must be a string");
    return hf_hrana_text_store(&p->x->baton, id, text) ||
           fail_as(p, "SQL_STORE_TOO_MANY", "a stream can store at most 1024 SQL texts, with a total of 8 MiB");
}

static void add_request(struct parser *p, enum hf_hrana_kind kind)
{
    hf_buf_put_u8(&p->x->requests, (uint8_t)kind);
    hf_buf_put_u32(&p->x->requests, p->x->step_count - p->first_step);
    p->first_step = p->x->step_count;
}

static void close_stream(struct hf_hrana_exchange *x)
{
    x->is_closed = true;
    hf_pipeline_set_flags(x->pipeline.data, HF_PIPELINE_CLOSE);
}

static bool read_request(struct parser *p, struct hf_slice json, enum hf_hrana_kind *kind)
{
    enum { TYPE, STMT, BATCH, SQL, SQL_ID };
    static const char *const names[] = {"type", "stmt", "batch", "sql", "sql_id"};
    struct hf_slice m[COUNT(names)];
    struct hf_step step = {.kind = HF_STEP_AUTOCOMMIT};
    uint32_t id;

    (void)hf_scan_members(json, names, m, COUNT(names));
    for (*kind = 0; *kind < HF_HRANA_KINDS && !hf_scan_is(m[TYPE], hf_hrana_kinds[*kind]);)
        ++*kind;
    switch (*kind) {
    case HF_HRANA_EXECUTE:
        return read_statement(p, m[STMT]);
    case HF_HRANA_BATCH:
        return read_batch(p, m[BATCH]);
    case HF_HRANA_SEQUENCE:
    case HF_HRANA_DESCRIBE:
        step.kind = *kind == HF_HRANA_SEQUENCE ? HF_STEP_SEQUENCE : HF_STEP_DESCRIBE;
        return read_sql(p, m[SQL], m[SQL_ID], &step.sql) && add_step(p, step);
    case HF_HRANA_GET_AUTOCOMMIT:
        return add_step(p, step);
    case HF_HRANA_STORE_SQL:
        return store_sql(p, m[SQL], m[SQL_ID]);
    case HF_HRANA_CLOSE_SQL:
        if (!read_id(p, m[SQL_ID], &id))
            return false;
        hf_hrana_text_delete(&p->x->baton, id);
        return true;
    case HF_HRANA_CLOSE:
        close_stream(p->x);
        return true;
    case HF_HRANA_KINDS:
        break;
    }
    return fail(p, "the `type` of a request is missing or unknown");
}

/* libSQL's Rust core sends these three requests for a statement that was prepared outside a transaction, even if it
 * runs inside one. After a success it would continue without the transaction, whereas after an error it keeps the
 * stream. */
static void check_for_dropped_transaction(const struct parser *p)
{
    static const uint8_t kinds[] = {HF_HRANA_BATCH, HF_HRANA_GET_AUTOCOMMIT, HF_HRANA_CLOSE};
    struct hf_hrana_exchange *x = p->x;
    struct hf_reader requests = hf_reader(hf_buf_slice(&x->requests));

    if (x->baton.stream.transaction == HF_SQL_AUTOCOMMIT || p->may_end_transaction || x->step_count < 2)
        return;
    for (size_t i = 0; i < COUNT(kinds); i++) {
        if (hf_read_u8(&requests) != kinds[i])
            return;
        (void)hf_read_u32(&requests);
    }
    x->drops_transaction = true;
    x->is_closed = false;
}

static bool read_requests(struct parser *p, struct hf_slice json)
{
    enum hf_hrana_kind kind;
    struct hf_reader items;
    struct hf_slice item;

    if (json.len == 0 || !hf_scan_array(json, &items))
        return fail(p, "`requests` must be an array");
    for (uint32_t count = 0; hf_scan_next(&items, &item); count++) {
        if (p->x->is_closed)
            return fail(p, "`close` must be the last request");
        if (count == HF_PIPELINE_STEPS_MAX)
            return fail_as(p, "REQUEST_TOO_LARGE", "the pipeline has more than 1000000 requests");
        if (!read_request(p, item, &kind))
            return false;
        add_request(p, kind);
    }
    check_for_dropped_transaction(p);
    return true;
}

/* ---- POST / ------------------------------------------------------------------------------------------ */

static bool read_plain_value(struct parser *p, struct hf_slice json, struct hf_sql_value *value)
{
    static const char *const names[] = {"base64"};
    struct hf_slice base64;

    *value = (struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = hf_slice_is(json, "true")};
    if (hf_slice_is(json, "true") || hf_slice_is(json, "false") || hf_parse_int64(json, &value->integer))
        return true;
    if (hf_scan_members(json, names, &base64, 1))
        return read_blob(p, base64, value);
    if (hf_scan_double(json, &p->text, &value->real))
        value->type = HF_SQL_FLOAT;
    else if (hf_scan_string(json, &p->text, &value->bytes))
        value->type = HF_SQL_TEXT;
    else if (hf_slice_is(json, "null"))
        value->type = HF_SQL_NULL;
    else
        return fail(p, "a parameter cannot be an array");
    return true;
}

static bool read_params(struct parser *p, struct hf_slice json)
{
    struct hf_reader items;
    struct hf_slice item, name = {0};
    bool is_named = !hf_scan_array(json, &items);

    if (is_named && !hf_scan_object(json, &items))
        return fail(p, "`params` must be an array or an object");
    while (hf_scan_next(&items, &item)) {
        struct hf_sql_value value;

        if (is_named && !(hf_scan_string(item, &p->name, &name) && name.len != 0 && hf_scan_next(&items, &item)))
            return fail(p, "the name of a parameter is empty");
        if (!read_plain_value(p, item, &value))
            return false;
        hf_sql_arg_put(&p->args, name, &value);
    }
    return true;
}

/* The text is valid until the next string is read. */
static bool read_query(struct parser *p, struct hf_slice json, bool with_params, struct hf_slice *sql)
{
    enum { Q, PARAMS };
    static const char *const names[] = {"q", "params"};
    struct hf_slice m[COUNT(names)];

    if (!hf_scan_members(json, names, m, COUNT(names)))
        m[Q] = json;
    if (with_params && !read_params(p, m[PARAMS]))
        return false;
    return hf_scan_string(m[Q], &p->text, sql) || fail(p, "a statement must be a string, or an object with `q`");
}

static bool is_foreign_keys_pragma(struct hf_slice sql)
{
    return hf_slice_is(hf_sql_token(&sql), "PRAGMA") && hf_slice_is(hf_sql_token(&sql), "foreign_keys");
}

/* Finds the statement before which an implicit transaction begins, or UINT32_MAX if none is needed. A request that only
 * reads runs at one snapshot anyway, and PRAGMA foreign_keys would have no effect after BEGIN. */
static bool plan_transaction(struct parser *p, struct hf_reader items, uint32_t *begin)
{
    bool writes = false, is_explicit = false, is_open = false;
    uint32_t count = 0, pragmas = 0;

    for (struct hf_slice item; hf_scan_next(&items, &item); count++) {
        struct hf_slice sql, rest, word;
        bool ends;

        if (!read_query(p, item, false, &sql))
            return false;
        rest = sql;
        word = hf_sql_token(&rest);
        ends = ends_transaction(sql);
        if (pragmas == count && is_foreign_keys_pragma(sql))
            pragmas++;
        else if (!hf_slice_is(word, "SELECT") && !hf_slice_is(word, "VALUES") && !hf_slice_is(word, "EXPLAIN"))
            writes = true;
        is_explicit |= ends || hf_slice_is(word, "BEGIN");
        is_open = !ends && (is_open || hf_slice_is(word, "BEGIN") || hf_slice_is(word, "SAVEPOINT"));
    }
    *begin = writes && !is_explicit && count - pragmas > 1 ? pragmas : UINT32_MAX;
    return !is_open || *begin != UINT32_MAX ||
           fail(p, "a transaction must end in the same request; /v2/pipeline supports interactive transactions");
}

/* The step runs only if the previous one has succeeded. */
static bool chain_step(struct parser *p, struct hf_slice sql, enum hf_hrana_kind kind)
{
    if (p->x->step_count != 0)
        hf_condition_put(&p->condition, HF_IF_OK, p->x->step_count - 1);
    if (!add_step(p, (struct hf_step){.kind = HF_STEP_EXECUTE, .sql = sql}))
        return false;
    add_request(p, kind);
    return true;
}

/* After an error, the end of the stream rolls the transaction back. */
static bool read_queries(struct parser *p, struct hf_slice json)
{
    struct hf_reader items;
    struct hf_slice item, sql;
    uint32_t begin;

    if (json.len == 0 || !hf_scan_array(json, &items))
        return fail(p, "`statements` must be an array");
    if (!plan_transaction(p, items, &begin))
        return false;
    while (hf_scan_next(&items, &item)) {
        if (p->x->step_count == begin && !chain_step(p, hf_slice_str("BEGIN"), HF_HRANA_SEQUENCE))
            return false;
        if (!read_query(p, item, true, &sql) || !chain_step(p, sql, HF_HRANA_EXECUTE))
            return false;
    }
    return begin == UINT32_MAX || chain_step(p, hf_slice_str("COMMIT"), HF_HRANA_SEQUENCE);
}

/* ---- the body ---------------------------------------------------------------------------------------- */

static bool read_baton(struct parser *p, struct hf_slice json)
{
    struct hf_slice text;

    if (json.len == 0 || (hf_scan_string(json, &p->text, &text) &&
                          (text.len == 0 || hf_hrana_baton_read(&p->x->baton, text, hf_buf_slice(&p->x->database)))))
        return true;
    return fail_as(p, "BATON_INVALID", "the baton is not valid, or belongs to another database");
}

static bool read_body(struct parser *p, struct hf_slice body)
{
    enum { BATON, CONTENT };
    static const char *const contents[HF_HRANA_FORMS] = {"requests", "batch", "stmt", "batch", "statements"};
    struct hf_hrana_exchange *x = p->x;
    const char *const names[] = {"baton", contents[x->form]};
    struct hf_slice m[COUNT(names)], root;
    char fault[80];
    size_t offset;

    if (!hf_scan_open(body, &root, &offset)) {
        snprintf(fault, sizeof fault, "the body is not valid JSON at offset %zu", offset);
        return fail(p, fault);
    }
    if (!hf_scan_members(root, names, m, COUNT(names)))
        return fail(p, "the body must be a JSON object");
    if (!hf_hrana_is_stateless(x) && !read_baton(p, m[BATON]))
        return false;
    hf_pipeline_begin(&x->pipeline, 0, &x->baton.stream);
    if (hf_hrana_is_stateless(x))
        close_stream(x);
    if (x->form == HF_HRANA_PIPELINE)
        return read_requests(p, m[CONTENT]);
    if (x->form == HF_HRANA_STATEMENTS)
        return read_queries(p, m[CONTENT]);
    if (!(x->form == HF_HRANA_V1_EXECUTE ? read_statement : read_batch)(p, m[CONTENT]))
        return false;
    add_request(p, x->form == HF_HRANA_V1_EXECUTE ? HF_HRANA_EXECUTE : HF_HRANA_BATCH);
    return true;
}

bool hf_hrana_read_request(struct hf_hrana_exchange *x, struct hf_slice body)
{
    struct parser p = {.x = x, .body_bytes = body.len};
    bool is_valid = read_body(&p, body);

    hf_buf_free(&p.name);
    hf_buf_free(&p.text);
    hf_buf_free(&p.blob);
    hf_buf_free(&p.condition);
    hf_buf_free(&p.args);
    return is_valid;
}

void hf_hrana_exchange_reset(struct hf_hrana_exchange *x)
{
    hf_buf_free(&x->baton.texts);
    hf_buf_free(&x->database);
    hf_http_recycle(&x->pipeline);
    hf_http_recycle(&x->requests);
    *x = (struct hf_hrana_exchange){.pipeline = x->pipeline, .requests = x->requests};
}

void hf_hrana_exchange_free(struct hf_hrana_exchange *x)
{
    hf_buf_free(&x->baton.texts);
    hf_buf_free(&x->database);
    hf_buf_free(&x->pipeline);
    hf_buf_free(&x->requests);
}
