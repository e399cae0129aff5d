/* nested.c: SQL statements inside other commands. See nested.h.
 *
 * Only apply knows whether a condition (WATCH, a comparison, a fence, a repeated HF.ONCE) is true, and apply runs no
 * SQL. The leader therefore runs each statement for every path through the conditions that leads to it. The entry has
 * all these results in place of the statement, and apply takes the one that was built on the current pages.
 *
 * The error of a statement is a result like any other, not a refusal: a repeated HF.ONCE, whose INSERT now fails, must
 * receive the reply of the first attempt. An error that the client cannot prevent, such as a full disk, refuses the
 * whole command, because the other commands would take effect without the statement.
 *
 * An atomic list may be undone by any of its commands, so it counts as a condition. */
#include "tables/nested.h"

#include "base/mem.h"
#include "command/carrier.h"
#include "command/nest.h"
#include "coord/coord.h"
#include "dispatch/meter.h"
#include "sql/ops.h"
#include "store/page_set.h"
#include "tables/fingerprints.h"
#include "tables/summaries.h"

#define REPLY_BYTES_MIN 1024u /* that a statement may return after the others have reached the limit */

/* The statements and conditions of a command, in order. */
struct instruction {
    enum { STATEMENT, BRANCH, ATOMIC, JUMP } kind;
    uint32_t target;             /* BRANCH: if the condition is false. ATOMIC: the end of the list */
    bool is_atomic;              /* STATEMENT: its failure undoes the list of the last ATOMIC */
    struct hf_sql_demand demand; /* STATEMENT */
    struct hf_slice pipeline;    /* STATEMENT */
    struct hf_buf results;       /* STATEMENT: the alternatives of HF_OP_SQL_RESULTS */
    struct hf_buf summaries;     /* STATEMENT: one slice for each of them */
    bool is_call;                /* STATEMENT: the engine has described a call */
};

struct nested {
    struct hf_engine *engine;
    struct hf_engine_caller caller;
    struct instruction *program;
    uint32_t n, cap;
    uint32_t n_statements;
    uint32_t end;        /* after the last statement */
    uint32_t next;       /* the next instruction that `rewrite` looks at */
    uint64_t reply_room; /* what remains of NESTED_REPLY_BYTES_MAX */
    uint64_t change_bytes, page_bytes;
    struct hf_buf pages; /* the set of those that the statements have changed */
    uint32_t scripts_hash;
    struct fingerprints fingerprints;
    bool has_alternatives;  /* a statement can run on a path other than the main one */
    bool has_atomic_branch; /* an atomic list that fails on the main path can succeed on another */
    bool grows, is_barrier, may_have_debts;
    bool is_atomic; /* `compile` is inside such a list */
    struct hf_reply *refusal;
    struct hf_buf results;
    struct hf_reply reply;
};

/* ---- the structure of a planned command ---------------------------------------------------------- */

struct shape {
    struct hf_slice head; /* the bytes before the commands */
    unsigned n_lists;     /* of commands, each after its count; 0 = a single command */
    bool is_conditional;  /* the first list or the single command may be skipped; a second list then runs */
};

/* Reads the head of the payload. Returns false if SQL cannot be inside this op. */
static bool read_shape(uint16_t op, struct hf_reader *in, struct shape *shape)
{
    const uint8_t *start = in->p;

    *shape = (struct shape){.is_conditional = op != HF_OP_IN};
    switch (op) {
    case HF_OP_IN:
        shape->is_conditional = hf_carrier_read(in).claim != 0;
        break;
    case HF_OP_ONCE:
        (void)hf_read_bytes(in, 5 * sizeof(uint64_t));
        break;
    case HF_OP_FENCED:
        (void)hf_read_slice(in);
        (void)hf_read_u64(in);
        break;
    case HF_OP_EXEC:
    case HF_OP_TXN:
        shape->n_lists = op == HF_OP_TXN ? 2 : 1;
        shape->is_conditional = hf_txn_skip_conditions(op, in) != 0 || op == HF_OP_TXN;
        break;
    default:
        return false;
    }
    shape->head = hf_slice(start, (size_t)(in->p - start));
    return true;
}

void nested_meter_rows(const struct hf_dispatch_req *req, uint16_t op, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    struct shape shape = {0};

    if (op == HF_OP_SQL_ONCE) {
        (void)hf_read_bytes(&in, HF_SQL_ONCE_BYTES);
        op = HF_OP_SQL;
    }
    if (op == HF_OP_SQL || op == HF_OP_SQL_RESULTS)
        (void)hf_read_slice(&in); /* the summary */
    if (op == HF_OP_SQL || op == HF_OP_SQL_AROUND) {
        (void)hf_read_slice(&in); /* the sender */
        (void)hf_read_u8(&in);
    }
    if (op == HF_OP_SQL || op == HF_OP_SQL_RESULTS) { /* one alternative stands for all */
        (void)hf_sql_read_change(&in);
        hf_dispatch_meter_rows(req, hf_read_slice(&in));
        return;
    }
    if (op == HF_OP_SQL_AROUND)
        (void)hf_read_bytes(&in, 2 * sizeof(struct hf_pages_sum));
    else if (!read_shape(op, &in, &shape))
        return;
    for (unsigned list = 0; list == 0 || list < shape.n_lists; list++) {
        for (uint32_t n = shape.n_lists != 0 ? hf_read_u32(&in) : 1; n > 0; n--) {
            uint16_t inner = hf_read_u16(&in);

            nested_meter_rows(req, inner, hf_read_slice(&in));
        }
    }
}

static uint32_t add(struct nested *x, struct instruction instruction)
{
    if (x->n == x->cap) {
        x->cap = x->cap ? 2 * x->cap : 8;
        x->program = hf_realloc(x->program, x->cap * sizeof *x->program);
    }
    x->program[x->n] = instruction;
    return x->n++;
}

static uint64_t compile(struct nested *x, uint16_t op, struct hf_slice payload);

/* These three return the number of paths, or any number above NESTED_PATHS_MAX. */
static uint64_t compile_list(struct nested *x, struct hf_reader *in, uint32_t n)
{
    uint64_t paths = 1;

    for (; n > 0 && paths <= NESTED_PATHS_MAX; n--) {
        uint16_t op = hf_read_u16(in);

        paths *= compile(x, op, hf_read_slice(in));
    }
    return paths <= NESTED_PATHS_MAX ? paths : NESTED_PATHS_MAX + 1;
}

static uint64_t compile_body(struct nested *x, struct hf_reader *in, bool is_list)
{
    uint32_t start;
    uint64_t paths;

    if (!is_list || x->is_atomic || !hf_txn_is_atomic(*in))
        return compile_list(x, in, is_list ? hf_read_u32(in) : 1);
    start = add(x, (struct instruction){.kind = ATOMIC});
    x->is_atomic = true;
    paths = compile_list(x, in, hf_read_u32(in));
    x->is_atomic = false;
    x->program[start].target = x->n;
    if (x->n == start + 1) /* it has no statement */
        x->n = start;
    return paths;
}

static uint64_t compile(struct nested *x, uint16_t op, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    struct shape shape;
    uint32_t branch, jump;
    uint64_t paths;

    if (op == HF_OP_SQL_STATEMENT) {
        struct instruction statement = {.kind = STATEMENT, .is_atomic = x->is_atomic, .pipeline = hf_read_slice(&in)};

        statement.demand = hf_sql_read_demand(&in);
        x->end = add(x, statement) + 1;
        x->n_statements++;
    }
    /* A repetition awaits the shards of the first attempt, whose statements may have queued other commands. */
    x->may_have_debts |= op == HF_OP_ONCE;
    if (!read_shape(op, &in, &shape))
        return 1;
    if (!shape.is_conditional)
        return compile_body(x, &in, shape.n_lists != 0);
    branch = add(x, (struct instruction){.kind = BRANCH});
    paths = compile_body(x, &in, shape.n_lists != 0);
    if (paths > NESTED_PATHS_MAX)
        return paths;
    jump = add(x, (struct instruction){.kind = JUMP});
    paths += shape.n_lists == 2 ? compile_body(x, &in, true) : 1;
    x->program[branch].target = jump + 1;
    x->program[jump].target = x->n;
    if (x->n != branch + 2) {
        x->has_atomic_branch |= x->is_atomic;
        return paths;
    }
    x->n = branch; /* no statement depends on this condition */
    return 1;
}

static bool has_alternatives(const struct nested *x)
{
    uint32_t first_target = UINT32_MAX;

    for (uint32_t i = 0; i < x->n; i++) {
        if (x->program[i].kind == STATEMENT && i >= first_target)
            return true;
        if (x->program[i].kind != STATEMENT && x->program[i].target < first_target)
            first_target = x->program[i].target;
    }
    return false;
}

static uint16_t op_of_results(const struct instruction *statement)
{
    struct hf_pipeline pipeline;

    return statement->is_atomic && hf_pipeline_parse(statement->pipeline, &pipeline) == NULL &&
                   (pipeline.flags & HF_PIPELINE_READ_ONLY)
               ? HF_OP_SQL_QUERY_RESULTS
               : HF_OP_SQL_RESULTS;
}

/* The text of any other statement is the same for all alternatives, and for none. */
static void put_summary(const struct instruction *statement, struct hf_buf *out)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&statement->summaries));
    struct hf_slice first = hf_read_slice(&in);

    if (!statement->is_call) {
        summary_of_request(statement->pipeline, out);
    } else if (hf_reader_left(&in) == 0) {
        hf_buf_put(out, first.ptr, first.len);
    } else {
        hf_buf_put_u8(out, HF_SQL_SUMMARIES);
        hf_buf_put(out, statement->summaries.data, statement->summaries.len);
    }
}

/* Appends the `command`, with the results in place of its statements. */
static void rewrite(struct nested *x, uint16_t op, struct hf_slice payload, struct hf_buf *out)
{
    struct hf_reader in = hf_reader(payload);
    struct shape shape;
    size_t start;

    while (op == HF_OP_SQL_STATEMENT && x->program[x->next].kind != STATEMENT)
        x->next++;
    hf_buf_put_u16(out, op == HF_OP_SQL_STATEMENT ? op_of_results(&x->program[x->next]) : op);
    hf_buf_put_u32(out, 0);
    start = out->len;
    if (op == HF_OP_SQL_STATEMENT) {
        hf_buf_put_u32(out, 0);
        put_summary(&x->program[x->next], out);
        hf_store_u32(out->data + start, (uint32_t)(out->len - start - 4));
        hf_buf_move(out, &x->program[x->next++].results);
    } else if (read_shape(op, &in, &shape)) {
        hf_buf_put(out, shape.head.ptr, shape.head.len);
        while (hf_reader_left(&in) != 0) {
            uint32_t n = shape.n_lists != 0 ? hf_read_u32(&in) : 1;

            if (shape.n_lists != 0)
                hf_buf_put_u32(out, n);
            for (; n > 0; n--) {
                uint16_t inner = hf_read_u16(&in);

                rewrite(x, inner, hf_read_slice(&in), out);
            }
        }
    } else {
        hf_buf_put(out, payload.ptr, payload.len);
    }
    hf_store_u32(out->data + start - 4, (uint32_t)(out->len - start));
}

/* ---- running ------------------------------------------------------------------------------------- */

/* The state on one path. The stream carries last_insert_rowid() from one statement to the next. */
struct path {
    struct hf_pages_sum sum;
    struct fingerprint fingerprint; /* only with has_alternatives */
    struct hf_sql_stream stream;
};

static bool has_result(const struct instruction *statement, struct hf_pages_sum sum)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&statement->results));

    while (hf_reader_left(&in) != 0) {
        if (hf_pages_sum_eq(hf_sql_read_change(&in).before, sum))
            return true;
        (void)hf_read_slice(&in);
        (void)hf_read_slice(&in);
    }
    return false;
}

static int refuse(struct nested *x, const char *code, const char *reason)
{
    hf_reply_errorf(x->refusal, "%s the request was not executed: %s", code, reason);
    return HF_E_LIMIT;
}

/* These depend on the load or the resources of the leader. */
static bool is_unpreventable(struct hf_slice code)
{
    static const char *const codes[] = {"SQLITE_FULL", "SQLITE_INTERRUPT", "SQLITE_IOERR", "SQLITE_NOMEM"};

    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        if (hf_slice_eq(code, hf_slice_str(codes[i])))
            return true;
    return false;
}

/* Refuses the command if its last statement has failed in a way that the client cannot prevent. */
static int check_failure(struct nested *x)
{
    bool lacks_space;
    const char *problem = hf_engine_storage_error(x->engine, &lacks_space);
    struct hf_results results;
    struct hf_step_result r;

    if (problem != NULL)
        return refuse(x, lacks_space ? "NOSPACE" : "SQLITE_IOERR", problem);
    if (hf_results_parse(hf_buf_slice(&x->results), &results) != NULL || !hf_result_next(&results.steps, &r) ||
        r.status != HF_STEP_FAILED || !is_unpreventable(r.code))
        return 0;
    hf_reply_errorf(x->refusal, "%.*s the request was not executed: %.*s", (int)r.code.len, (const char *)r.code.ptr,
                    (int)r.message.len, (const char *)r.message.ptr);
    return HF_E_LIMIT;
}

/* The pages of small statements stay in the leader's memory, so it cannot leave this decision to apply. */
static bool fits_budget(struct nested *x, struct hf_slice diffs)
{
    uint64_t bytes_max = hf_sql_changes_max(&x->caller.limits);
    struct hf_slice runs;
    uint32_t number;

    for (struct hf_reader in = hf_reader(diffs); hf_pages_diff_next(&in, &number, &runs);) {
        x->page_bytes += page_set_has(&x->pages, number) ? 0 : HF_PAGE_SIZE;
        page_set_add(&x->pages, number);
    }
    return x->change_bytes <= bytes_max && x->page_bytes / 3 <= bytes_max;
}

static void note_summary(struct instruction *statement, struct hf_slice summary)
{
    bool is_call = summary_has_call(summary);

    statement->is_call |= is_call;
    hf_buf_put_slice(&statement->summaries, is_call ? summary : hf_slice_str(""));
}

/* Leaves the statement's reply in x->reply. */
static int run_statement(struct nested *x, struct instruction *statement, struct path *path, bool is_main)
{
    struct hf_engine_caller caller = x->caller;
    struct hf_engine_change change;
    struct hf_pipeline pipeline;
    struct hf_results results;
    const char *problem = hf_pipeline_parse(statement->pipeline, &pipeline);
    bool is_met;
    int err;

    if (problem != NULL)
        return refuse(x, "ERR", problem);
    pipeline.stream = path->stream;
    x->results.len = x->reply.buf.len = 0;
    if (caller.limits.result_bytes > x->reply_room + REPLY_BYTES_MIN)
        caller.limits.result_bytes = x->reply_room + REPLY_BYTES_MIN;
    /* The other commands must not be applied without the statements merely because their client has gone. */
    if (hf_engine_run(x->engine, &pipeline, &caller, &x->results) != HF_ENGINE_DONE)
        return refuse(x, "SQLITE_INTERRUPT", "the transaction was interrupted");
    err = check_failure(x);
    if (err != 0)
        return err;
    is_met = hf_sql_meets(statement->demand, hf_buf_slice(&x->results), &x->reply);
    if (!is_met)
        hf_engine_discard(x->engine);
    err = x->has_alternatives ? fingerprints_take(&x->fingerprints, x->engine, &path->fingerprint, &change)
                              : hf_engine_take(x->engine, &change);
    if (err != 0)
        return err;
    x->is_barrier |= !is_main && change.pages.diffs.len != 0;
    x->change_bytes += change.pages.diffs.len + change.commands.len;
    if (x->change_bytes > caller.limits.transaction_bytes)
        return refuse(x, "SQLITE_TOOBIG",
                      "the statements together change more than sql-transaction-bytes; split the work");
    if (!fits_budget(x, change.pages.diffs))
        return refuse(x, "SQLITE_NOMEM", "the changes need more memory than apply-memory allows; split the work");
    x->grows =
        x->grows || change.pages.after.n_pages > change.n_pages_before || hf_sql_commands_may_grow(change.commands);
    x->may_have_debts |= hf_sql_commands_may_have_debts(change.commands);
    x->scripts_hash = hf_sql_hash_scripts(x->scripts_hash, change.commands);
    if (is_met)
        hf_sql_reply_statement(hf_buf_slice(&x->results), &x->reply);
    hf_sql_put_result(&statement->results, &change.pages, change.commands, hf_buf_slice(&x->reply.buf));
    note_summary(statement, change.summary);
    x->reply_room -= x->reply.buf.len < x->reply_room ? x->reply.buf.len : x->reply_room;
    if (is_met && hf_results_parse(hf_buf_slice(&x->results), &results) == NULL)
        path->stream = results.stream;
    path->sum = change.pages.after.sum;
    return 0;
}

/* Where a path continues if its atomic list is undone. */
struct fallback {
    uint64_t mark;
    struct path path;
    uint32_t at;
};

/* Runs all paths from this instruction on. The main one has true conditions, is the last, and stays in the overlay.
 *
 * A mark adds a layer to the overlay, and a rewind empties SQLite's cache, so a single statement needs neither. If it
 * fails and yet changes pages, as with OR FAIL, apply undoes it, and the writer treats that like any decline. */
static int run_paths(struct nested *x, uint32_t at, struct path *path, bool is_main)
{
    struct fallback undone = {0};
    bool may_undo = x->n_statements > 1;
    int err = 0;

    while (at < x->n && err == 0) {
        struct instruction *instruction = &x->program[at++];

        if (instruction->kind == ATOMIC && is_main && may_undo)
            undone = (struct fallback){hf_engine_mark(x->engine), *path, instruction->target};
        if (instruction->kind == JUMP) {
            at = instruction->target;
        } else if (instruction->kind == STATEMENT) {
            if (has_result(instruction, path->sum)) /* another path has continued from here */
                break;
            err = run_statement(x, instruction, path, is_main);
            if (err != 0 || !instruction->is_atomic || !may_undo ||
                hf_reply_first_tag(hf_buf_slice(&x->reply.buf)) != HF_REPLY_ERROR)
                continue;
            if (!is_main) /* the path that skips the list has run */
                break;
            if (!hf_pages_sum_eq(path->sum, undone.path.sum))
                hf_engine_rewind(x->engine, undone.mark);
            x->is_barrier |= x->has_atomic_branch;
            *path = undone.path;
            at = undone.at;
        } else if (instruction->target < x->end) {
            uint64_t mark = hf_engine_mark(x->engine);
            struct path other = *path;

            err = run_paths(x, instruction->target, &other, false);
            if (err == 0)
                hf_engine_rewind(x->engine, mark);
        }
    }
    return err;
}

static int run_all(struct nested *x, const struct hf_sql_sender *sender, struct hf_plan *plan)
{
    struct hf_engine_change base;
    struct hf_buf command = {0};
    struct path path;
    int err = hf_engine_take(x->engine, &base);

    if (err != 0)
        return err;
    path = (struct path){.sum = base.pages.after.sum};
    x->has_alternatives = has_alternatives(x);
    err = run_paths(x, 0, &path, true);
    if (err != 0)
        return err;
    rewrite(x, plan->op, hf_buf_slice(&plan->payload), &command);
    hf_sql_plan_around(plan, sender, base.pages.after.sum, path.sum, hf_buf_slice(&command));
    plan->scripts_hash = x->scripts_hash;
    hf_buf_free(&command);
    return 0;
}

int nested_run(struct hf_engine *engine, const struct hf_engine_caller *caller, const struct hf_sql_sender *sender,
               struct hf_plan *plan, struct nested_result *out)
{
    struct nested x = {
        .engine = engine, .caller = *caller, .reply_room = NESTED_REPLY_BYTES_MAX, .refusal = &plan->refusal};
    int err = HF_E_LIMIT;

    x.caller.is_nested = true;
    if (compile(&x, plan->op, hf_buf_slice(&plan->payload)) <= NESTED_PATHS_MAX)
        err = run_all(&x, sender, plan);
    else
        hf_reply_errorf(&plan->refusal,
                        "ERR the request was not executed: the SQL statements depend on more than %u combinations of "
                        "conditions; put them in one HF.TXN or HF.FENCED",
                        NESTED_PATHS_MAX);
    *out = (struct nested_result){x.grows, x.is_barrier, x.may_have_debts};
    fingerprints_free(&x.fingerprints);
    for (uint32_t i = 0; i < x.n; i++) {
        hf_buf_free(&x.program[i].results);
        hf_buf_free(&x.program[i].summaries);
    }
    hf_free(x.program);
    hf_buf_free(&x.pages);
    hf_buf_free(&x.results);
    hf_reply_free(&x.reply);
    return err;
}
