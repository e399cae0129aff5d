/* call.c: the statement CALL. A savepoint encloses the statements of the function, which the interpreter passes back
 * one at a time. Each has returned all its rows before the function continues, so neither a preemption nor an error of
 * the interpreter unwinds the frames of the other. */
#include "engine/run.h"

#include "base/mem.h"
#include "base/sql_token.h"
#include "base/util.h"
#include "engine/commands.h"
#include "pipeline/call.h"

#include <inttypes.h>

#define SAVEPOINT       "hf_call"
#define SPARE_BYTES_MAX (2u << 20) /* of the results' buffer, after the rows of inner statements */

struct call {
    struct hf_call call;
    struct run *r;
    struct hf_sql_rights rights; /* of the user; the statements have all */
    struct hf_call_text text;
    char function[HF_CALL_NAME_MAX + 1];
    struct hf_buf args;
    int64_t version;
    bool is_deployment, is_list, may_queue;
};

static struct call *call_of(struct hf_call *call)
{
    return HF_CONTAINER_OF(call, struct call, call);
}

static bool run_text(struct run *r, const char *sql)
{
    struct hf_step_result result;

    return run_inner(r, &(struct hf_step){.sql = hf_slice_str(sql), .omits_rows = true}, 0, &result);
}

/* ---- callbacks of the interpreter -------------------------------------------------------------------- */

/* Reports whether the statement itself, or its data, has caused the error. */
static bool is_own_error(const struct run *r)
{
    uint32_t rc = r->extended_code & 0xff;

    return r->e->vfs.message == NULL && (rc == SQLITE_OK || rc == SQLITE_ERROR || rc == SQLITE_CONSTRAINT ||
                                         rc == SQLITE_MISMATCH || rc == SQLITE_TOOBIG);
}

static enum hf_call_step end_step(struct run *r, struct hf_step_result *result)
{
    if (r->code == NULL)
        return HF_CALL_STEP_DONE;
    if (!is_own_error(r) || r->needs_writer || r->e->interruption != NOT_INTERRUPTED || !hf_engine_in_transaction(r->e))
        return HF_CALL_STEP_FATAL;
    result->code = hf_slice_str(r->code);
    result->message = hf_buf_slice(&r->message);
    r->code = NULL;
    return HF_CALL_STEP_FAILED;
}

static enum hf_call_step on_statement(struct hf_call *call, struct hf_slice sql, struct hf_slice args,
                                      uint64_t rows_max, struct hf_step_result *result)
{
    struct run *r = call_of(call)->r;

    if (statement_kind(sql) == STATEMENT_DATA) {
        (void)run_inner(r, &(struct hf_step){.sql = sql, .args = args, .omits_rows = rows_max == 0}, rows_max, result);
    } else {
        struct hf_slice verb = hf_sql_verb(&sql);

        run_fail(r, SQLITE_ERROR, "a function can run only SELECT, INSERT, UPDATE and DELETE, not \"");
        hf_buf_put(&r->message, verb.ptr, hf_min_u64(verb.len, HF_CALL_NAME_MAX));
        hf_buf_put_u8(&r->message, '"');
    }
    return end_step(r, result);
}

static enum hf_call_step on_command(struct hf_call *call, const struct hf_slice *words, size_t n,
                                    struct hf_step_result *result)
{
    struct call *c = call_of(call);
    struct run *r = c->r;

    /* It is checked like any write, and makes the table follow the transaction and its savepoints. */
    c->may_queue = c->may_queue || run_text(r, "DELETE FROM " COMMANDS_TABLE " WHERE 0");
    if (c->may_queue) {
        int rc;

        r->message.len = 0;
        rc = commands_add(r->e->commands, words, n, &r->message);
        r->extended_code = (uint32_t)rc;
        r->code = rc != SQLITE_OK ? connection_code_name(rc) : NULL;
    }
    return end_step(r, result);
}

static bool allows(const struct call *c, const char *function, enum hf_sql_access access)
{
    return c->rights.allows == NULL || c->rights.allows(&c->rights, function, access);
}

static bool may_call(struct hf_call *call, const char *function)
{
    return allows(call_of(call), function, HF_SQL_ACCESS_READING_CALL) ||
           allows(call_of(call), function, HF_SQL_ACCESS_WRITING_CALL);
}

static bool may_go_on(struct hf_call *call)
{
    struct run *r = call_of(call)->r;
    bool must_stop;

    r->e->is_timed = true;
    must_stop = connection_must_stop(r->e);
    r->e->is_timed = false;
    if (must_stop)
        run_fail_interrupted(r);
    return !must_stop;
}

static bool may_use_memory(struct hf_call *call, uint64_t heap_bytes)
{
    struct run *r = call_of(call)->r;
    bool is_granted;

    r->e->is_timed = true;
    is_granted = budget_set_function(&r->e->budget, heap_bytes);
    r->e->is_timed = false;
    if (!is_granted)
        run_fail_for_memory(r);
    return is_granted;
}

static bool may_return(struct hf_call *call, size_t more_bytes)
{
    return run_check_room(call_of(call)->r, more_bytes) == SQLITE_OK;
}

/* ---- before the function ----------------------------------------------------------------------------- */

static bool parse(struct call *c, struct statement *s)
{
    const char *fault = hf_call_parse(s->sql, &c->text);

    if (c->r->e->caller.interpret == NULL)
        fault = "CALL needs feature level 9: finalize the upgrade first";
    else if (fault == NULL && !hf_call_fold_name(c->text.name, c->function))
        fault = "the name of a function consists of up to 64 letters, digits and underscores";
    if (fault != NULL)
        run_fail(c->r, SQLITE_ERROR, fault);
    else if (s->step->kind != HF_STEP_SEQUENCE && statement_kind(c->text.rest) != STATEMENT_NONE)
        run_refuse(c->r, HF_SQL_MANY_STATEMENTS, "the SQL text contains more than one statement");
    else
        s->sql = c->text.rest;
    c->is_deployment = strcmp(c->function, HF_CALL_DEPLOY) == 0;
    c->is_list = strcmp(c->function, HF_CALL_LIST) == 0;
    return c->r->code == NULL;
}

static bool are_positions(struct hf_slice args, uint32_t n)
{
    struct hf_reader in = hf_reader(args);
    struct hf_sql_value value;
    struct hf_slice name = {0};

    while (n != 0 && hf_sql_arg_next(&in, &name, &value) && name.len == 0)
        n--;
    return n == 0 && hf_reader_left(&in) == 0;
}

/* SQLite reads the literals and binds the parameters. */
static bool evaluate_arguments(struct call *c, const struct hf_step *step)
{
    bool has_none = c->text.has_only_marks && c->text.n_marks == 0;
    struct hf_step values = {.kind = step->kind == HF_STEP_DESCRIBE ? HF_STEP_DESCRIBE : HF_STEP_EXECUTE,
                             .args = step->args};
    struct hf_step_result result;
    bool is_done;

    c->call.args = step->args;
    if (values.kind == HF_STEP_EXECUTE && c->text.has_only_marks && are_positions(step->args, c->text.n_marks))
        return true;
    hf_buf_printf(&c->args, "VALUES(%s", has_none ? "0" : "");
    hf_buf_put(&c->args, c->text.arguments.ptr, c->text.arguments.len);
    hf_buf_put_u8(&c->args, ')');
    values.sql = hf_buf_slice(&c->args);
    is_done = run_inner(c->r, &values, 0, &result);
    c->args.len = 0;
    while (is_done && !has_none && hf_reader_left(&result.rows) != 0) {
        struct hf_sql_value value = hf_sql_value_read(&result.rows);

        hf_sql_arg_put(&c->args, hf_slice(NULL, 0), &value);
    }
    if (is_done && values.kind == HF_STEP_DESCRIBE) {
        hf_buf_put(&c->args, result.parameters.p, hf_reader_left(&result.parameters));
        for (struct hf_reader in = hf_reader(hf_buf_slice(&c->args)); hf_reader_left(&in) != 0;)
            hf_result_parameter(c->r->out, c->r->step_start, hf_read_slice(&in));
    }
    c->call.args = hf_buf_slice(&c->args);
    return is_done;
}

/* The messages have the form of the guard's, from which the audit log takes the name. */
static bool admit(struct call *c)
{
    struct run *r = c->r;

    if (r->e->open_summary.bytes.len + r->e->committed_summary.bytes.len > HF_SUMMARY_BYTES_MAX) {
        run_fail(r, SQLITE_TOOBIG, "the history of the transaction's calls exceeds 64 MiB; split the work");
    } else if (c->is_deployment) {
        if (!allows(c, "", HF_SQL_ACCESS_ALL))
            run_fail(r, SQLITE_AUTH, "no access to all tables and the whole schema to call \"" HF_CALL_DEPLOY "\"");
    } else if (!c->is_list && !allows(c, c->function, HF_SQL_ACCESS_WRITING_CALL)) {
        r->read_only_function = c->function;
        if (!allows(c, c->function, HF_SQL_ACCESS_READING_CALL)) {
            run_fail(r, SQLITE_AUTH, "no permission to call ");
            hf_buf_printf(&r->message, "\"%s\"", c->function);
        }
    }
    return r->code == NULL;
}

/* ---- the function ------------------------------------------------------------------------------------ */

static void interpret(struct call *c, struct hf_slice source, struct hf_hash128 hash)
{
    struct run *r = c->r;
    struct hf_call *call = &c->call;
    enum hf_call_outcome outcome;

    call->source = source;
    call->source_hash = hash;
    call->function = c->is_deployment ? NULL : c->function;
    sqlite3_randomness(sizeof call->seed, &call->seed);
    outcome = r->e->caller.interpret(call);
    (void)budget_set_function(&r->e->budget, 0);
    if (outcome == HF_CALL_OK || r->code != NULL)
        return;
    run_refuse(r, outcome == HF_CALL_REFUSED ? HF_SQL_REFUSED : HF_SQL_FUNCTION_ERROR, "");
    hf_buf_move(&r->message, &call->error);
}

static void deploy(struct call *c)
{
    struct run *r = c->r;
    struct hf_reader in = hf_reader(c->call.args);
    struct hf_sql_value label = {0}, source = {0};
    struct hf_slice name;

    if (!hf_sql_arg_next(&in, &name, &label) || !hf_sql_arg_next(&in, &name, &source) || hf_reader_left(&in) != 0 ||
        label.type != HF_SQL_TEXT || source.type < HF_SQL_TEXT)
        run_refuse(r, HF_SQL_FUNCTION_ERROR, "the arguments are two texts: a label and the source");
    else if (label.bytes.len > HF_CALL_LABEL_BYTES_MAX)
        run_refuse(r, HF_SQL_FUNCTION_ERROR, "the label is longer than 256 bytes");
    else if (source.bytes.len > HF_CALL_SOURCE_BYTES_MAX)
        run_refuse(r, HF_SQL_FUNCTION_ERROR, "the source is longer than 1 MiB");
    else if (run_check_write(r) == SQLITE_OK)
        interpret(c, source.bytes, hf_hash128(source.bytes.ptr, source.bytes.len));
    if (r->code != NULL || !code_deploy(r, label.bytes, source.bytes))
        return;
    c->version = r->e->code.version;
    if (c->call.out == NULL)
        return;
    hf_result_column(r->out, r->step_start, hf_slice_str("version"), hf_slice_str("INTEGER"));
    hf_sql_value_put(r->out, &(struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = c->version});
    c->call.n_rows = 1;
}

static void call_current_version(struct call *c)
{
    const struct code *code = &c->r->e->code;

    if (!code_load(c->r))
        return;
    c->version = code->version;
    if (code->version != 0)
        interpret(c, hf_buf_slice(&code->source), code->hash);
    else if (!c->is_list)
        run_refuse(c->r, HF_SQL_FUNCTION_ERROR, "no such function: no code has been deployed to this database");
}

/* ---- after the function ------------------------------------------------------------------------------ */

/* A limit may have stopped the call, so this is the engine's own work. */
static void undo(struct hf_engine *e, bool was_open)
{
    if (!hf_engine_in_transaction(e))
        return;
    e->work_began_ms = 0;
    if (!was_open ||
        sqlite3_exec(e->db, "ROLLBACK TO " SAVEPOINT "; RELEASE " SAVEPOINT, NULL, NULL, NULL) != SQLITE_OK)
        hf_engine_rollback(e);
}

/* Clients repeat a request, or report it to an operator, by these codes, so they stay: those of a full or failing disk,
 * of a node that is short of memory, of a canceled request, and of a write that the caller may not make. */
static bool keeps_code(const struct run *r)
{
    uint32_t rc = r->extended_code & 0xff;

    return r->e->vfs.message != NULL || r->e->interruption == INTERRUPTED_BY_CALLER || rc == SQLITE_CORRUPT ||
           rc == SQLITE_READONLY || hf_slice_eq(hf_buf_slice(&r->message), hf_slice_str(BUDGET_SHORT_TEXT));
}

/* Adds the place to the message of an error. */
static void explain(struct call *c)
{
    struct run *r = c->r;
    struct hf_buf text = {0};

    if (strcmp(r->code, HF_SQL_REFUSED) == 0 || (r->extended_code == SQLITE_AUTH && r->read_only_function != NULL))
        return;
    hf_buf_put(&text, c->text.name.ptr, c->text.name.len);
    if (c->version != 0)
        hf_buf_printf(&text, " v%" PRId64, c->version);
    if (c->call.line > 0)
        hf_buf_printf(&text, " line %d", c->call.line);
    hf_buf_printf(&text, ": ");
    if (!keeps_code(r)) {
        if (strcmp(r->code, HF_SQL_FUNCTION_ERROR) != 0)
            hf_buf_printf(&text, "%s: ", r->code);
        r->code = HF_SQL_FUNCTION_ERROR;
        r->extended_code = 0;
    }
    hf_buf_move(&text, &r->message);
    if (c->call.stack.len != 0)
        hf_buf_printf(&text, " (stack: %.*s)", (int)c->call.stack.len, (const char *)c->call.stack.data);
    hf_buf_take_over(&r->message, &text);
    hf_buf_free(&text);
}

static uint64_t now_ns(const struct hf_engine *e)
{
    return e->config.monotonic_ns != NULL && e->caller.on_call != NULL ? e->config.monotonic_ns(e->config.data) : 0;
}

static void transact(struct call *c, struct statement *s)
{
    struct run *r = c->r;
    struct hf_engine *e = r->e;
    const struct hf_sql_stream stream = e->stream;
    bool was_open = hf_engine_in_transaction(e), has_savepoint;
    uint64_t start_ns = now_ns(e);

    has_savepoint = run_text(r, "SAVEPOINT " SAVEPOINT);
    if (has_savepoint)
        (c->is_deployment ? deploy : call_current_version)(c);
    if (r->code == NULL && run_text(r, "RELEASE " SAVEPOINT)) {
        s->n_rows = c->call.n_rows;
        e->stream.changes = s->changes;
    } else {
        explain(c);
        if (has_savepoint)
            undo(e, was_open);
        s->changes = 0;
        e->stream = stream;
        if (e->db != NULL)
            sqlite3_set_last_insert_rowid(e->db, stream.last_rowid);
    }
    if (c->call.has_function && e->caller.on_call != NULL && !r->needs_writer && !e->reads.is_repeating &&
        e->interruption != INTERRUPTED_BY_CALLER)
        e->caller.on_call(e->caller.data, hf_slice_str(c->function),
                          r->code == NULL                        ? HF_CALL_OK
                          : strcmp(r->code, HF_SQL_REFUSED) == 0 ? HF_CALL_REFUSED
                                                                 : HF_CALL_FAILED,
                          (now_ns(e) - start_ns) / 1000);
}

void call_run(struct run *r, struct statement *s)
{
    struct hf_engine *e = r->e;
    struct call c = {.call = {.user = e->caller.user_name,
                              .database = e->caller.database,
                              .now_ms = e->caller.wall_ms,
                              .steps_max = hf_sql_call_steps(&e->caller.limits, e->caller.rights.max_steps),
                              .run = on_statement,
                              .queue = on_command,
                              .may_call = may_call,
                              .may_go_on = may_go_on,
                              .may_use_memory = may_use_memory,
                              .may_return = may_return,
                              .out = s->step->kind == HF_STEP_EXECUTE && !s->step->omits_rows ? r->out : NULL,
                              .start = r->step_start},
                     .r = r,
                     .rights = e->caller.rights};

    if (!parse(&c, s))
        return;
    if (e->config.monotonic_ms != NULL)
        e->deadline_ms = e->config.monotonic_ms(e->config.data) + e->caller.limits.statement_ms;
    e->caller.rights = (struct hf_sql_rights){0};
    s->flags = s->step->kind != HF_STEP_DESCRIBE ? HF_RESULT_READONLY : 0;
    r->call = s;
    s->has_started = evaluate_arguments(&c, s->step) && s->step->kind != HF_STEP_DESCRIBE;
    if (s->has_started && admit(&c))
        transact(&c, s);
    r->call = NULL;
    r->read_only_function = NULL;
    e->caller.rights = c.rights;
    if (s->has_started && e->config.is_writer)
        hf_summary_describe_call(&e->call_summary, c.text.name, c.call.args, c.version, r->code,
                                 hf_buf_slice(&r->message));
    if (r->out->cap - r->out->len > r->out->len + SPARE_BYTES_MAX) {
        r->out->cap = r->out->len;
        r->out->data = hf_realloc(r->out->data, r->out->cap);
    }
    budget_end_statement(&e->budget, r->out->len - r->results_start);
    hf_buf_free(&c.args);
    hf_buf_free(&c.call.error);
    hf_buf_free(&c.call.stack);
}
