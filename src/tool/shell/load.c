/* load.c: see load.h. */
#include "shell/load.h"

#include "base/crashpoint.h"
#include "base/line.h"
#include "base/mem.h"

#include <holdfast/errors.h>
#include <inttypes.h>

#define BATCH_STEPS  4096u
#define BATCH_BYTES  (1u << 20)
#define ATTEMPTS_MAX 3u
#define SAVEPOINT    "holdfast_import"

struct load {
    struct session *session;
    bool is_nested, is_committing;
    struct hf_buf steps, condition;
    struct load_place places[BATCH_STEPS];
    bool is_counted[BATCH_STEPS];
    uint32_t n;
    uint64_t changes;
    /* After a failure. */
    int exit;
    bool is_lost; /* the transaction has ended through no fault of its statements */
    char why[HF_WHY_BYTES];
};

void load_report(const char *format, ...)
{
    char text[HF_LINE_BYTES];
    struct hf_line out = {0};
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    hf_line_put_escaped(&out, text, strlen(text), false);
    hf_tool_error("%.*s%s", (int)out.len, out.text, out.is_cut ? "..." : "");
}

void load_put_name(struct hf_buf *out, const char *before, const char *name)
{
    hf_buf_printf(out, "%s\"", before);
    for (; *name; name++) {
        hf_buf_put(out, name, *name == '"');
        hf_buf_put(out, name, 1);
    }
    hf_buf_put_u8(out, '"');
}

static bool is_interrupted(void)
{
    return session_is_interrupted || hf_tool_is_stopped();
}

/* ---- batches --------------------------------------------------------------------------------------------- */

static void fail_step(struct load *l, struct load_place place, const struct hf_step_result *r)
{
    bool is_unknown = hf_slice_is(r->code, HF_SQL_UNKNOWN), is_late = hf_slice_is(r->code, HF_SQL_TRANSACTION_TIMEOUT);
    char line[40] = "";

    l->is_lost =
        is_unknown || hf_slice_is(r->code, HF_SQL_TRANSACTION_ABORTED) || hf_slice_is(r->code, HOLDFAST_NOLEADER);
    l->exit = is_unknown && l->is_committing ? HF_TOOL_NO_ANSWER : HF_TOOL_FAILED;
    if (l->is_lost || is_late)
        place = (struct load_place){0};
    if (place.line != 0)
        snprintf(line, sizeof line, ", line %" PRIu64, place.line);
    snprintf(l->why, sizeof l->why, "%.500s%s%s%.*s (%.*s)", place.name ? place.name : "", line, place.name ? ": " : "",
             (int)r->message.len, r->message.ptr, (int)r->code.len, r->code.ptr);
}

static bool flush(struct load *l)
{
    struct hf_step_result r;
    struct hf_results results;
    enum session_outcome outcome;

    if (is_interrupted()) {
        snprintf(l->why, sizeof l->why, "interrupted");
        l->exit = HF_TOOL_FAILED;
        return false;
    }
    outcome = session_run(l->session, hf_buf_slice(&l->steps), false, &results, l->why, sizeof l->why);
    if (outcome != SESSION_ANSWERED) {
        l->is_lost = outcome == SESSION_UNKNOWN || l->session->stream.transaction != HF_SQL_AUTOCOMMIT;
        l->exit = outcome == SESSION_UNKNOWN && l->is_committing ? HF_TOOL_NO_ANSWER
                  : outcome == SESSION_UNREACHABLE               ? HF_TOOL_NO_SERVER
                                                                 : HF_TOOL_FAILED;
    }
    for (uint32_t i = 0; l->exit == HF_TOOL_OK && i < l->n && hf_result_next(&results.steps, &r); i++) {
        if (r.status == HF_STEP_FAILED)
            fail_step(l, l->places[i], &r);
        else if (r.status == HF_STEP_OK && l->is_counted[i])
            l->changes += (uint64_t)r.changes;
    }
    l->steps.len = l->n = 0;
    hf_crash_point("import-batch");
    return l->exit == HF_TOOL_OK;
}

bool load_add(struct load *l, struct hf_slice sql, struct hf_slice args, struct load_place place)
{
    if ((l->n == BATCH_STEPS || l->steps.len >= BATCH_BYTES) && !flush(l))
        return false;
    l->condition.len = 0;
    if (l->n != 0)
        hf_condition_put(&l->condition, HF_IF_OK, l->n - 1);
    hf_step_put(&l->steps, &(struct hf_step){.condition = hf_buf_slice(&l->condition), .sql = sql, .args = args});
    l->is_counted[l->n] = args.len != 0;
    l->places[l->n++] = place;
    return true;
}

/* ---- the transaction ------------------------------------------------------------------------------------- */

static bool add_control(struct load *l, const char *sql)
{
    return load_add(l, W(sql), hf_slice(NULL, 0), (struct load_place){0});
}

/* COMMIT has a request of its own, so that the loss of any other reply leaves no doubt. */
static bool attempt(struct load *l, load_fill_cb fill, void *data)
{
    l->steps.len = l->n = 0;
    l->changes = 0;
    l->exit = HF_TOOL_OK;
    l->is_lost = l->is_committing = false;
    if (!add_control(l, l->is_nested ? "SAVEPOINT " SAVEPOINT : "BEGIN IMMEDIATE") || !fill(l, data) || !flush(l))
        return false;
    l->is_committing = !l->is_nested;
    return add_control(l, l->is_nested ? "RELEASE " SAVEPOINT : "COMMIT") && flush(l);
}

static bool send_rollback(const struct load *l)
{
    const char *sql = l->is_nested ? "ROLLBACK TO " SAVEPOINT "; RELEASE " SAVEPOINT : "ROLLBACK";
    sig_atomic_t was_interrupted = session_is_interrupted;
    struct hf_buf step = {0};
    struct hf_step_result r;
    struct hf_results results;
    char why[256];
    bool is_done;

    hf_step_put(&step, &(struct hf_step){.kind = HF_STEP_SEQUENCE, .sql = W(sql)});
    session_is_interrupted = 0;
    is_done = session_run(l->session, hf_buf_slice(&step), false, &results, why, sizeof why) == SESSION_ANSWERED &&
              hf_result_next(&results.steps, &r) && r.status == HF_STEP_OK;
    session_is_interrupted |= was_interrupted;
    hf_buf_free(&step);
    return is_done;
}

/* The server rolls back the transaction of a connection that closes. */
static void roll_back(const struct load *l)
{
    struct session *s = l->session;

    if (!l->is_lost && s->tool->link && (s->stream.transaction == HF_SQL_AUTOCOMMIT || send_rollback(l)))
        return;
    hf_tool_disconnect(s->tool);
    s->stream.transaction = l->is_nested ? HF_SQL_ABORTED : HF_SQL_AUTOCOMMIT;
}

int load_run(struct session *s, load_fill_cb fill, void *data, uint64_t *changes)
{
    struct load *l = hf_calloc(1, sizeof *l);
    int code = HF_TOOL_OK;

    l->session = s;
    l->is_nested = s->stream.transaction != HF_SQL_AUTOCOMMIT;
    for (unsigned i = 1; code == HF_TOOL_OK && !attempt(l, fill, data); i++) {
        roll_back(l);
        code = l->exit != HF_TOOL_OK ? l->exit : HF_TOOL_FAILED;
        if (code == HF_TOOL_NO_ANSWER) {
            load_report("%s; the import may have completed; query the tables to find out", l->why);
        } else if (l->is_lost && !l->is_nested && i < ATTEMPTS_MAX && !is_interrupted()) {
            load_report("%s; the import starts again", l->why);
            code = HF_TOOL_OK;
        } else if (l->exit != HF_TOOL_OK) {
            load_report("%s; nothing was imported%s", l->why,
                        s->stream.transaction == HF_SQL_ABORTED ? ", and the transaction was rolled back" : "");
        }
    }
    *changes = l->changes;
    hf_buf_free(&l->steps);
    hf_buf_free(&l->condition);
    hf_free(l);
    return code;
}
