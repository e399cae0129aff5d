/* run.c: sends the statements of the SQL shell and reports their results. Consecutive writes are sent as one request,
 * so that a script does not wait for a round trip and a commit per line. See internal.h. */
#include "shell/internal.h"

#include "base/line.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "base/util.h"

#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdlib.h>
#include <time.h>

#define QUOTE_BYTES 60u
#define BATCH_BYTES (512u << 10)

void shell_fail(struct shell *sh, int code, uint64_t line, const char *format, ...)
{
    char text[HF_LINE_BYTES];
    struct hf_line out = {0};
    va_list args;

    if (line > 0) {
        const char *name = sh->input->name;

        snprintf(text, sizeof text, "%s%sline %" PRIu64 ": ", name ? name : "", name ? ", " : "", line);
        hf_line_put_escaped(&out, text, strlen(text), false);
    }
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    hf_line_put_escaped(&out, text, strlen(text), false);
    hf_tool_error("%.*s%s", (int)out.len, out.text, out.is_cut ? "..." : "");
    sh->code = code > sh->code ? code : sh->code;
    sh->is_stopping |= sh->bails;
}

/* ---- rows ------------------------------------------------------------------------------------------------ */

struct number {
    char text[40];
};

/* The shortest form that reads back as the same number, with a decimal point as in SQLite. */
static struct hf_slice format_real(double value, struct number *to)
{
    char digits[32];
    int precision = 15, mantissa;

    if (isinf(value))
        return hf_slice_str(value < 0 ? "-Inf" : "Inf");
    do
        snprintf(digits, sizeof digits, "%.*g", precision, value);
    while (strtod(digits, NULL) != value && ++precision <= 17);
    mantissa = (int)strcspn(digits, "e");
    snprintf(to->text, sizeof to->text, "%.*s%s%.5s", mantissa, digits, strchr(digits, '.') ? "" : ".0",
             digits + mantissa);
    return hf_slice_str(to->text);
}

static struct hf_show_value convert(struct hf_sql_value v, struct number *number)
{
    switch (v.type) {
    case HF_SQL_INTEGER:
        return (struct hf_show_value){HF_SHOW_INTEGER,
                                      hf_slice(number->text, hf_format_int64(number->text, v.integer))};
    case HF_SQL_FLOAT:
        return (struct hf_show_value){HF_SHOW_REAL, format_real(v.real, number)};
    case HF_SQL_TEXT:
        return (struct hf_show_value){hf_utf8_valid_len(v.bytes) == v.bytes.len ? HF_SHOW_TEXT : HF_SHOW_BYTES,
                                      v.bytes};
    case HF_SQL_BLOB:
        return (struct hf_show_value){HF_SHOW_BYTES, v.bytes};
    case HF_SQL_NULL:
        break;
    }
    return (struct hf_show_value){.kind = HF_SHOW_NULL};
}

/* Returns false if the output cannot be written. */
static bool print_rows(struct hf_printer *printer, struct hf_step_result *r)
{
    const struct hf_show_rows to = hf_printer_rows(printer);
    uint32_t n = r->column_count;
    char **names = hf_calloc(n, sizeof *names);
    struct hf_show_value *values = hf_calloc(n, sizeof *values);
    struct number *numbers = hf_calloc(n, sizeof *numbers);
    bool is_written;

    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice name = hf_read_slice(&r->columns);

        names[i] = hf_asprintf("%.*s", (int)name.len, name.ptr);
        (void)hf_read_slice(&r->columns);
    }
    is_written = to.begin(to.data, n, (const char *const *)names);
    for (uint64_t row = 0; row < r->row_count && is_written && !session_is_interrupted; row++) {
        for (uint32_t i = 0; i < n; i++)
            values[i] = convert(hf_sql_value_read(&r->rows), &numbers[i]);
        is_written = to.row(to.data, n, values);
    }
    for (uint32_t i = 0; i < n; i++)
        hf_free(names[i]);
    hf_free(names);
    hf_free(values);
    hf_free(numbers);
    return is_written && to.end(to.data);
}

/* ---- outcomes -------------------------------------------------------------------------------------------- */

/* A line may have several statements, so their beginning is quoted unless the input has only one. */
static void report_failure(struct shell *sh, uint64_t line, struct hf_slice sql, const struct hf_step_result *r)
{
    bool is_unknown = hf_slice_is(r->code, HF_SQL_UNKNOWN), is_quoted = sh->input->statements > 1;
    size_t shown = is_quoted ? hf_utf8_valid_len(hf_slice(sql.ptr, sql.len < QUOTE_BYTES ? sql.len : QUOTE_BYTES)) : 0;

    shell_fail(sh, is_unknown ? HF_TOOL_NO_ANSWER : HF_TOOL_FAILED, line, "%.*s (%.*s)%s%s%.*s%s", (int)r->message.len,
               r->message.ptr, (int)r->code.len, r->code.ptr,
               is_unknown ? "; the statement may or may not have taken effect" : "", is_quoted ? " in: " : "",
               (int)shown, sql.ptr, is_quoted && shown < sql.len ? "..." : "");
}

static bool contains(struct hf_slice text, const char *part)
{
    return text.len != 0 && memmem(text.ptr, text.len, part, strlen(part)) != NULL;
}

/* Some dumps write to the schema, create hf_code, or insert a row before the one to which it refers. */
static void advise_on_dump(const struct shell *sh, struct hf_slice sql, const struct hf_step_result *r)
{
    if (contains(r->message, "PRAGMA writable_schema") || hf_has_prefix_str(sql, "CREATE TABLE hf_code") ||
        (sh->input->defers_keys &&
         (contains(r->message, "no such table: main.") || contains(r->message, "FOREIGN KEY"))))
        hf_tool_error("if this is a dump, load it with `holdfast import FILE.sql`; --add keeps the existing tables");
}

static void report_results(struct shell *sh, struct hf_results *results)
{
    struct hf_reader steps = hf_reader(hf_buf_slice(&sh->batch.steps));
    struct hf_step_result r;
    struct hf_step step;

    for (uint32_t i = 0; !sh->is_quitting && hf_step_next(&steps, &step) && hf_result_next(&results->steps, &r); i++) {
        if (r.status == HF_STEP_FAILED) {
            report_failure(sh, sh->batch.lines[i], step.sql, &r);
            advise_on_dump(sh, step.sql, &r);
        } else if (r.status == HF_STEP_OK && r.column_count > 0 && !print_rows(sh->printer, &r)) {
            sh->is_stopping = sh->is_quitting = true;
            sh->code = sh->code > HF_TOOL_FAILED ? sh->code : HF_TOOL_FAILED;
        } else if (r.status == HF_STEP_OK && sh->shows_changes && !(r.flags & HF_RESULT_READONLY)) {
            fprintf(stderr, "changes: %" PRId64 "\n", r.changes);
        }
    }
}

/* Reports what has become of a batch without results. `was_open`: it began inside a transaction. */
static void report_loss(struct shell *sh, enum session_outcome outcome, bool was_open, const char *why)
{
    const struct shell_batch *b = &sh->batch;
    int code = outcome == SESSION_REFUSED || session_is_interrupted ? HF_TOOL_FAILED : HF_TOOL_NO_SERVER;
    char which[80] = "the statement";

    if (b->n > 1 && b->lines[0] > 0)
        snprintf(which, sizeof which, "the %u statements from here to line %" PRIu64, b->n, b->lines[b->n - 1]);
    else if (b->n > 1)
        snprintf(which, sizeof which, "the %u statements", b->n);
    if (outcome != SESSION_UNKNOWN)
        shell_fail(sh, code, b->lines[0], "%s; %s did not take effect", why, which);
    else if (b->may_commit)
        shell_fail(sh, HF_TOOL_NO_ANSWER, b->lines[0], "%s; %s may or may not have %s", why,
                   was_open ? "the transaction" : which, was_open ? "been committed" : "taken effect");
    else if (was_open || b->is_open)
        shell_fail(sh, code, b->lines[0], "%s; the transaction was rolled back", why);
    else
        shell_fail(sh, code, b->lines[0], "%s", why);
    /* The rest of a transaction whose BEGIN was lost must not commit statement by statement. */
    if (b->is_open && (outcome == SESSION_UNKNOWN || (!was_open && !sh->is_interactive)))
        sh->session.stream.transaction = HF_SQL_ABORTED;
    else if (outcome == SESSION_UNKNOWN)
        sh->session.stream.transaction = HF_SQL_AUTOCOMMIT;
    /* Even with .bail off: the following statements would run after a gap. */
    sh->is_stopping = true;
}

static double seconds_now(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

void shell_flush(struct shell *sh)
{
    struct shell_batch *b = &sh->batch;
    bool was_open = sh->session.stream.transaction != HF_SQL_AUTOCOMMIT;
    enum session_outcome outcome;
    struct hf_results results;
    char why[1024];
    double seconds;

    if (b->n == 0)
        return;
    seconds = seconds_now();
    outcome = session_run(&sh->session, hf_buf_slice(&b->steps), !b->may_write, &results, why, sizeof why);
    seconds = seconds_now() - seconds;
    signal(SIGPIPE, SIG_DFL); /* a reader such as head(1) ends the program without a message */
    if (outcome == SESSION_ANSWERED)
        report_results(sh, &results);
    else
        report_loss(sh, outcome, was_open, why);
    signal(SIGPIPE, SIG_IGN);
    if (sh->shows_time)
        fprintf(stderr, "Run Time: %.3f ms\n", seconds * 1000);
    b->steps.len = b->n = 0;
}

void shell_add(struct shell *sh, struct hf_slice sql, struct hf_slice args, enum hf_statement_kind kind)
{
    struct shell_batch *b = &sh->batch;
    struct hf_buf condition = {0};
    bool is_end = kind == HF_STATEMENT_COMMIT || kind == HF_STATEMENT_ROLLBACK;

    if (b->steps.len + sql.len > BATCH_BYTES)
        shell_flush(sh);
    if (sh->is_stopping)
        return;
    if (b->n == 0) {
        b->may_write = b->may_commit = false;
        b->is_open = sh->session.stream.transaction != HF_SQL_AUTOCOMMIT;
    } else if (sh->bails) {
        hf_condition_put(&condition, HF_IF_OK, b->n - 1);
    }
    hf_step_put(&b->steps, &(struct hf_step){.condition = hf_buf_slice(&condition), .sql = sql, .args = args});
    hf_buf_free(&condition);
    sh->input->defers_keys |= kind == HF_STATEMENT_OTHER && !b->is_open && contains(sql, "defer_foreign_keys");
    b->lines[b->n++] = sh->input->first;
    b->may_write |= kind != HF_STATEMENT_READ;
    b->may_commit |= kind == HF_STATEMENT_COMMIT || kind == HF_STATEMENT_RELEASE ||
                     (!b->is_open && (kind == HF_STATEMENT_WRITE || kind == HF_STATEMENT_OTHER));
    b->is_open = kind == HF_STATEMENT_BEGIN || (b->is_open && !is_end);
    /* The results of a request share one size limit, and its outcome should concern one explicit transaction. */
    if ((kind != HF_STATEMENT_WRITE && kind != HF_STATEMENT_BEGIN) || b->n == SHELL_BATCH_MAX || sh->shows_time)
        shell_flush(sh);
}
