/* request.c: converts the commands of Redis clients to pipelines, and results to their replies. */
#include "sql/internal.h"

#include "base/sql_token.h"
#include "base/util.h"
#include "command/args.h"
#include "command/nest.h"
#include "pipeline/call.h"
#include "pipeline/pipeline.h"
#include "sql/pages.h"
#include "types/collection.h"

#include <ctype.h>
#include <inttypes.h>

/* ---- the database -------------------------------------------------------------------------------- */

/* No statement begins with this word, and a statement precedes its arguments. */
bool hf_sql_names_database(const struct hf_args *args)
{
    return args->n > 3 && hf_arg_is(args, 1, "DATABASE");
}

struct hf_slice hf_sql_database_name(const struct hf_args *args)
{
    return hf_sql_is_pages(args) || hf_sql_names_database(args) ? args->at[2] : hf_slice_str(HF_SQL_DEFAULT_DATABASE);
}

struct hf_slice hf_sql_run_pipeline(const struct hf_args *args)
{
    return args->at[args->n - 1];
}

struct database_search {
    struct hf_slice name;
    bool is_found;
};

static bool is_second_database(void *data, const struct hf_command *row, const struct hf_args *args)
{
    struct database_search *search = data;

    if (!(row->flags & HF_CMD_SQL))
        return false;
    if (search->is_found)
        return !hf_slice_eq(search->name, hf_sql_database_name(args));
    *search = (struct database_search){hf_sql_database_name(args), true};
    return false;
}

bool hf_sql_find_database(const struct hf_command *row, const struct hf_args *args, struct hf_slice *name)
{
    struct database_search search = {.name = hf_slice_str(HF_SQL_DEFAULT_DATABASE)};
    bool has_second = hf_nested_find(row, args, is_second_database, &search);

    *name = search.name;
    return !has_second;
}

/* ---- the first words of a statement -------------------------------------------------------------- */

enum kind { KIND_WRITE, KIND_READ, KIND_MAY_READ, KIND_BEGIN, KIND_BEGIN_READ, KIND_END };

static enum kind kind_of(struct hf_slice sql)
{
    static const struct {
        const char *word;
        enum kind kind;
    } kinds[] = {
        {"INSERT", KIND_WRITE},    {"SELECT", KIND_READ},     {"VALUES", KIND_READ}, {"EXPLAIN", KIND_READ},
        {"WITH", KIND_MAY_READ},   {"PRAGMA", KIND_MAY_READ}, {"COMMIT", KIND_END},  {"END", KIND_END},
        {"SAVEPOINT", KIND_BEGIN}, {"ROLLBACK", KIND_END},    {"RELEASE", KIND_END},
    };
    struct hf_slice word = hf_sql_verb(&sql);

    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        if (hf_slice_is(word, kinds[i].word))
            return kinds[i].kind;
    if (!hf_slice_is(word, "BEGIN"))
        return KIND_WRITE;
    word = hf_sql_token(&sql);
    if (hf_slice_is(word, "DEFERRED"))
        word = hf_sql_token(&sql);
    return hf_slice_is(word, "TRANSACTION") && hf_slice_is(hf_sql_token(&sql), "READONLY") ? KIND_BEGIN_READ
                                                                                           : KIND_BEGIN;
}

static bool has_statement(const struct hf_step *step)
{
    return step->kind == HF_STEP_EXECUTE || step->kind == HF_STEP_SEQUENCE;
}

static bool seems_to_read(const struct hf_args *args, bool defers)
{
    struct hf_pipeline pipeline;
    struct hf_step step;
    bool is_read_only = false;

    if (hf_pipeline_parse(hf_sql_run_pipeline(args), &pipeline) != NULL)
        return true; /* any node can report that */
    /* The statements of an aborted transaction fail, so they need not wait for the writer. */
    if (pipeline.stream.transaction != HF_SQL_AUTOCOMMIT)
        return pipeline.stream.transaction != HF_SQL_OPEN_WRITE;
    while (!(pipeline.flags & HF_PIPELINE_READ_ONLY) && hf_step_next(&pipeline.steps, &step)) {
        enum kind kind = has_statement(&step) ? kind_of(step.sql) : KIND_READ;

        /* Only its transaction shows that a call does not write. */
        is_read_only = kind == KIND_BEGIN_READ || (is_read_only && kind != KIND_END);
        if ((kind == KIND_WRITE && !(is_read_only && hf_is_call(step.sql))) || (kind == KIND_BEGIN && !defers))
            return false;
    }
    return true;
}

bool sql_seems_to_read(const struct hf_args *args)
{
    return seems_to_read(args, false);
}

bool hf_sql_seems_to_defer(const struct hf_args *args)
{
    return seems_to_read(args, true);
}

bool hf_sql_may_leave_transaction(struct hf_slice bytes)
{
    struct hf_pipeline pipeline;
    struct hf_step step;
    bool may_have_ended = false;

    if (hf_pipeline_parse(bytes, &pipeline) != NULL)
        return true;
    while (hf_step_next(&pipeline.steps, &step)) {
        enum kind kind = has_statement(&step) ? kind_of(step.sql) : KIND_READ;

        if (step.kind == HF_STEP_SEQUENCE || (may_have_ended && step.kind != HF_STEP_AUTOCOMMIT))
            return true;
        may_have_ended |= kind == KIND_END || kind == KIND_WRITE; /* the latter includes unrecognized text */
    }
    return false;
}

struct hf_slice hf_sql_first_write(struct hf_slice bytes)
{
    struct hf_slice found = {0};
    struct hf_pipeline pipeline;
    struct hf_step step;

    if (hf_pipeline_parse(bytes, &pipeline) != NULL)
        return found;
    while (hf_step_next(&pipeline.steps, &step)) {
        enum kind kind = has_statement(&step) ? kind_of(step.sql) : KIND_READ;

        if (kind == KIND_WRITE || (found.len == 0 && (kind == KIND_MAY_READ || step.kind == HF_STEP_SEQUENCE)))
            found = step.sql;
        if (kind == KIND_WRITE)
            break;
    }
    return found;
}

/* ---- requests ------------------------------------------------------------------------------------ */

/* Returns NULL, or what is wrong with the argument. */
static const char *parse_value(int type, struct hf_slice word, struct hf_sql_value *value)
{
    *value = (struct hf_sql_value){.bytes = word};
    switch (tolower(type)) {
    case 't':
        value->type = HF_SQL_TEXT;
        return NULL;
    case 'b':
        value->type = HF_SQL_BLOB;
        return NULL;
    case 'n':
        value->type = HF_SQL_NULL;
        return NULL;
    case 'i':
        value->type = HF_SQL_INTEGER;
        return hf_parse_int64(word, &value->integer) ? NULL : "is not an integer or out of range";
    case 'f':
        value->type = HF_SQL_FLOAT;
        return hf_parse_score(word, &value->real) ? NULL : "is not a valid float";
    default:
        return "has an unknown type; the types are t (text), i (integer), f (float), b (blob) and n (NULL)";
    }
}

struct options {
    struct hf_sql_demand demand;
    const struct hf_slice *types; /* NULL: all arguments are texts */
    uint32_t statement;           /* its position */
    const char *problem;
};

static struct options parse_options(const struct hf_args *args)
{
    struct options o = {.statement = hf_sql_names_database(args) ? 3 : 1};

    for (; o.statement + 2 < args->n && o.problem == NULL; o.statement += 2) {
        bool is_exact = hf_arg_is(args, o.statement, "CHANGES");

        if (o.types == NULL && hf_arg_is(args, o.statement, "TYPES"))
            o.types = &args->at[o.statement + 1];
        else if (hf_arg_is(args, o.statement, "DATABASE"))
            o.problem = "ERR DATABASE must directly follow the name of the command, and only once";
        else if (!is_exact && !hf_arg_is(args, o.statement, "MINCHANGES"))
            break;
        else if (o.demand.kind != HF_SQL_ANY_CHANGES || !hf_arg_is(args, 0, "sql.exec"))
            o.problem = "ERR only SQL.EXEC accepts CHANGES or MINCHANGES, and only once";
        else if (!hf_arg_int64(args, o.statement + 1, &o.demand.rows) || o.demand.rows < 0)
            o.problem = "ERR the number of changed rows must be a non-negative integer";
        else
            o.demand.kind = is_exact ? HF_SQL_EXACT_CHANGES : HF_SQL_MIN_CHANGES;
    }
    return o;
}

struct hf_sql_demand sql_demand_of(const struct hf_args *args)
{
    return parse_options(args).demand;
}

struct hf_sql_demand hf_sql_read_demand(struct hf_reader *in)
{
    struct hf_sql_demand demand = {0};

    if (hf_reader_left(in) != 0) {
        demand.kind = (enum hf_sql_demand_kind)hf_read_u8(in);
        demand.rows = (int64_t)hf_read_u64(in);
    }
    return demand;
}

/* Nothing shows how a function uses its arguments, and in Lua "10" is less than "9" and differs from 10. */
static bool check_words_of_call(const struct hf_args *args, uint32_t first, struct hf_reply *err)
{
    struct hf_buf letters = {0};
    struct hf_call_text call;
    uint32_t number = 0;
    int64_t integer;

    if (!hf_is_call(args->at[first - 1]) || hf_call_parse(args->at[first - 1], &call) != NULL ||
        hf_slice_is(call.name, HF_CALL_DEPLOY))
        return true;
    for (uint32_t i = first; i < args->n; i++) {
        bool is_number = hf_sql_looks_like_number(args->at[i]);

        hf_buf_put_u8(&letters, !is_number ? 't' : hf_parse_int64(args->at[i], &integer) ? 'i' : 'f');
        number = is_number && number == 0 ? i - first + 1 : number;
    }
    if (number != 0)
        hf_reply_errorf(err,
                        HF_SQL_ARGS_INVALID " argument %u looks like a number, but the function would receive a text; "
                                            "put TYPES %.*s before the statement (i is an integer, f a float, and t a "
                                            "text)",
                        number, (int)letters.len, (const char *)letters.data);
    hf_buf_free(&letters);
    return number == 0;
}

bool hf_sql_request(const struct hf_args *args, struct hf_buf *scratch, struct hf_slice *out, struct hf_reply *err)
{
    struct options options = parse_options(args);
    uint32_t first = options.statement + 1;
    struct hf_step step = {.kind = HF_STEP_EXECUTE, .sql = args->at[first - 1]};
    unsigned flags = HF_PIPELINE_CLOSE | (hf_arg_is(args, 0, "sql.query") ? HF_PIPELINE_READ_ONLY : 0);
    const char *problem = NULL;
    struct hf_buf values = {0};
    uint32_t n = 0;

    if (hf_slice_is(args->at[0], HF_COMMAND_SQL_RUN)) {
        *out = hf_sql_run_pipeline(args);
        if (args->n == (hf_sql_names_database(args) ? 4 : 2))
            return true;
        hf_reply_error(err, "ERR wrong number of arguments for '" HF_COMMAND_SQL_RUN "' command");
        return false;
    }
    if (options.problem != NULL) {
        hf_reply_error(err, options.problem);
        return false;
    }
    if (kind_of(step.sql) >= KIND_BEGIN) {
        hf_reply_error(err, "ERR each statement is a transaction of its own here; use MULTI, or open a transaction "
                            "over HTTP or in `holdfast sql`");
        return false;
    }
    if (options.types != NULL && options.types->len != args->n - first) {
        hf_reply_error(err, HF_SQL_ARGS_INVALID " TYPES must have one letter for each argument");
        return false;
    }
    if (options.types == NULL && first < args->n && !check_words_of_call(args, first, err))
        return false;
    for (; problem == NULL && first + n < args->n; n++) {
        struct hf_sql_value value;

        problem = parse_value(options.types != NULL ? options.types->ptr[n] : 't', args->at[first + n], &value);
        if (problem == NULL)
            hf_sql_arg_put(&values, hf_slice(NULL, 0), &value);
    }
    if (problem != NULL)
        hf_reply_errorf(err, HF_SQL_ARGS_INVALID " argument %u %s", n, problem);
    step.args = hf_buf_slice(&values);
    scratch->len = 0;
    flags |= options.types == NULL && n != 0 ? HF_PIPELINE_UNTYPED : 0;
    hf_pipeline_begin(scratch, flags, NULL);
    hf_step_put(scratch, &step);
    hf_buf_free(&values);
    *out = hf_buf_slice(scratch);
    return problem == NULL;
}

/* ---- replies ------------------------------------------------------------------------------------- */

static void reply_value(struct hf_sql_value value, bool marks_blobs, struct hf_reply *out)
{
    if (marks_blobs && value.type == HF_SQL_BLOB)
        hf_reply_array(out, 1);
    switch (value.type) {
    case HF_SQL_NULL:
        hf_reply_null(out);
        break;
    case HF_SQL_INTEGER:
        hf_reply_int(out, value.integer);
        break;
    case HF_SQL_FLOAT:
        hf_reply_double(out, value.real, HF_LEVEL_SQL);
        break;
    case HF_SQL_TEXT:
    case HF_SQL_BLOB:
        hf_reply_bulk(out, value.bytes);
        break;
    }
}

static void reply_statement(struct hf_slice bytes, uint64_t bytes_max, bool marks_blobs, struct hf_reply *out)
{
    size_t start = out->buf.len;
    struct hf_results results;
    struct hf_step_result r;

    if (hf_results_parse(bytes, &results) != NULL || !hf_result_next(&results.steps, &r)) {
        hf_reply_error(out, HF_SQL_UNKNOWN " the result of the statement is malformed");
        return;
    }
    if (r.status != HF_STEP_OK) {
        hf_reply_errorf(out, "%.*s %.*s", (int)r.code.len, (const char *)r.code.ptr, (int)r.message.len,
                        (const char *)r.message.ptr);
        return;
    }
    hf_reply_map(out, 4);
    hf_reply_bulk_str(out, "columns");
    hf_reply_array(out, r.column_count);
    for (uint32_t i = 0; i < r.column_count; i++) {
        hf_reply_bulk(out, hf_read_slice(&r.columns));
        (void)hf_read_slice(&r.columns);
    }
    hf_reply_bulk_str(out, "rows");
    hf_reply_array(out, (uint32_t)r.row_count);
    for (uint64_t row = 0; row < r.row_count; row++) {
        if (bytes_max != 0 && (r.flags & HF_RESULT_READONLY) && out->buf.len - start > bytes_max) {
            out->buf.len = start;
            hf_reply_error(out, HF_SQL_RESPONSE_TOO_LARGE " the reply exceeds maxmemory-clients or "
                                                          "client-output-buffer-limit; select fewer rows at a time");
            return;
        }
        hf_reply_array(out, r.column_count);
        for (uint32_t i = 0; i < r.column_count; i++)
            reply_value(hf_sql_value_read(&r.rows), marks_blobs, out);
    }
    hf_reply_bulk_str(out, "changes");
    hf_reply_int(out, r.changes);
    hf_reply_bulk_str(out, "last-rowid");
    hf_reply_int(out, r.last_rowid);
}

void hf_sql_reply_statement(struct hf_slice results, struct hf_reply *out)
{
    reply_statement(results, 0, false, out);
}

void hf_sql_reply_marking_blobs(struct hf_slice results, struct hf_reply *out)
{
    reply_statement(results, 0, true, out);
}

bool hf_sql_meets(struct hf_sql_demand demand, struct hf_slice bytes, struct hf_reply *out)
{
    bool is_minimum = demand.kind == HF_SQL_MIN_CHANGES;
    struct hf_results results;
    struct hf_step_result r;

    if (demand.kind == HF_SQL_ANY_CHANGES)
        return true;
    if (hf_results_parse(bytes, &results) != NULL || !hf_result_next(&results.steps, &r) || r.status != HF_STEP_OK)
        reply_statement(bytes, 0, false, out);
    else if (r.changes == demand.rows || (is_minimum && r.changes > demand.rows))
        return true;
    else
        hf_reply_errorf(out, "SQL_CHANGES the statement would change %" PRId64 " row%s instead of %s%" PRId64,
                        r.changes, r.changes == 1 ? "" : "s", is_minimum ? "at least " : "", demand.rows);
    return false;
}

void hf_sql_reply(const struct hf_command *row, struct hf_slice results, uint64_t bytes_max, struct hf_reply *out)
{
    if (strcmp(row->name, HF_COMMAND_SQL_RUN) == 0)
        hf_reply_bulk(out, results);
    else
        reply_statement(results, bytes_max, false, out);
}
