/* table_rows.c: compares the rows of the source with those of the cluster, and writes those that it lacks. Only the
 * writing holds the cluster's writer, for one batch at a time. See table.h. */
#include "import/table.h"

#include "base/crashpoint.h"
#include "base/mem.h"

#include <inttypes.h>

#define BATCH_ROWS      2000u
#define BATCH_BYTES     (4u << 20) /* with the texts of the statements */
#define KEY_BYTES_SHOWN 100u
#define NAMED_MAX       20u /* of the rows that fail; of those that differ, only the first is named */

enum action { SKIP, INSERT, UPDATE };

struct batch {
    struct table_import *t;
    struct hf_buf args;
    struct row {
        size_t start, len; /* in `args` */
        enum action action;
        uint32_t step;
    } rows[BATCH_ROWS];
    uint32_t n;
    bool is_fresh; /* this import has created the table, so a comparison would find nothing */
    bool is_ok;
    struct hf_buf name, first_different;
    struct hf_tool_progress progress;
};

static struct hf_slice args_of(const struct batch *b, const struct row *row)
{
    return hf_slice(b->args.data + row->start, row->len);
}

/* Returns the name of the table and the values of the key. */
static struct hf_slice name_of(struct batch *b, const struct row *row)
{
    struct hf_reader in = hf_reader(args_of(b, row));
    struct hf_sql_value v;
    struct hf_slice none;

    b->name.len = 0;
    hf_buf_printf(&b->name, "%s", b->t->to);
    for (size_t i = 0; hf_sql_arg_next(&in, &none, &v); i++) {
        if (!b->t->sql.is_key.data[i])
            continue;
        hf_buf_put_u8(&b->name, ' ');
        if (v.type == HF_SQL_INTEGER)
            hf_buf_printf(&b->name, "%" PRId64, v.integer);
        else if (v.type == HF_SQL_FLOAT)
            hf_buf_printf(&b->name, "%.17g", v.real);
        else if (v.type == HF_SQL_NULL)
            hf_buf_printf(&b->name, "NULL");
        else
            hf_buf_put(&b->name, v.bytes.ptr, v.bytes.len < KEY_BYTES_SHOWN ? v.bytes.len : KEY_BYTES_SHOWN);
    }
    return hf_buf_slice(&b->name);
}

/* ---- comparing ------------------------------------------------------------------------------------------- */

static enum action decide(struct batch *b, const struct row *row, struct hf_step_result *result)
{
    struct table_import *t = b->t;
    bool exists = result->row_count != 0;

    if (exists && hf_sql_value_read(&result->rows).integer != 0) {
        t->im->counts[IMPORT_KEPT]++;
        return SKIP;
    }
    if (exists && t->im->plan->existing != IMPORT_REPLACE) {
        t->im->counts[IMPORT_KEPT]++;
        if (t->n_different++ == 0) {
            struct hf_slice name = name_of(b, row);

            hf_tool_print_quoted(&b->first_different, (const char *)name.ptr, name.len);
        }
        return SKIP;
    }
    if (import_decide(t->im, IMPORT_ROWS, name_of(b, row), exists))
        return exists ? UPDATE : INSERT;
    t->n_written++; /* a dry run */
    return SKIP;
}

static bool compare(struct batch *b)
{
    struct hf_step_result result;
    struct hf_results results;
    struct steps steps = {0};
    redisReply *reply;
    bool is_ok;

    for (uint32_t i = 0; i < b->n; i++)
        table_put_step(&steps, hf_buf_slice(&b->t->sql.compare), args_of(b, &b->rows[i]), true);
    reply = table_send(b->t, &steps, &results);
    is_ok = reply != NULL;
    for (uint32_t i = 0; is_ok && hf_result_next(&results.steps, &result); i++) {
        if (result.status == HF_STEP_OK)
            b->rows[i].action = decide(b, &b->rows[i], &result);
        else
            is_ok = table_fail_step(b->t, &result);
    }
    freeReplyObject(reply);
    return is_ok;
}

/* ---- writing --------------------------------------------------------------------------------------------- */

static void put_statement(struct steps *steps, struct hf_slice sql)
{
    table_put_step(steps, sql, hf_slice(NULL, 0), true);
}

static void put_statements(struct steps *steps, const struct hf_buf *list)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(list)); hf_reader_left(&in) != 0;)
        put_statement(steps, hf_read_slice(&in));
}

/* Fails with an overflow unless the table and its triggers are as they were described. A new trigger would fire. */
static void put_guard(const struct table_import *t, struct steps *steps)
{
    static const char guard[] = "SELECT abs(-9223372036854775807 - (?2 IS NOT (SELECT ifnull(group_concat(sql, ''), '')"
                                " FROM (SELECT sql FROM sqlite_schema WHERE tbl_name = ?1 COLLATE NOCASE"
                                "  AND type <> 'index' ORDER BY type = 'trigger', rowid))))";
    const struct grid *objects = &t->target.objects;
    struct hf_buf expected = {0}, args = {0};

    for (uint32_t i = 0; !t->is_new && i < objects->n_rows; i++)
        if (strcmp(grid_at(objects, i, OBJECT_TYPE), "index") != 0)
            hf_buf_printf(&expected, "%s", grid_at(objects, i, OBJECT_SQL));
    table_put_text_arg(&args, hf_slice_str(t->to));
    table_put_text_arg(&args, hf_buf_slice(&expected));
    table_put_step(steps, hf_slice_str(guard), hf_buf_slice(&args), true);
    hf_buf_free(&expected);
    hf_buf_free(&args);
}

/* All triggers are created again in their order, which determines the order in which they fire. */
static void put_triggers(const struct table_import *t, struct steps *steps, bool drops)
{
    const struct grid *objects = &t->target.objects;
    struct hf_buf drop = {0};

    for (uint32_t i = 0; !t->is_new && i < objects->n_rows; i++) {
        if (strcmp(grid_at(objects, i, OBJECT_TYPE), "trigger") != 0)
            continue;
        drop.len = 0;
        table_put_name(&drop, "DROP TRIGGER ", grid_at(objects, i, OBJECT_NAME));
        put_statement(steps, drops ? hf_buf_slice(&drop) : hf_slice_str(grid_at(objects, i, OBJECT_SQL)));
    }
    hf_buf_free(&drop);
}

static void put_rows(struct batch *b, struct steps *steps, enum action action, const struct hf_buf *sql)
{
    for (struct row *row = b->rows; row < b->rows + b->n; row++) {
        if (row->action != action)
            continue;
        row->step = steps->n;
        table_put_step(steps, hf_buf_slice(sql), args_of(b, row), false);
    }
}

static bool concerns_only_row(const struct hf_step_result *result)
{
    return hf_slice_is(result->code, "SQLITE_CONSTRAINT") || hf_slice_is(result->code, "SQLITE_MISMATCH");
}

static void count_row(struct batch *b, const struct row *row, const struct hf_step_result *result)
{
    struct table_import *t = b->t;
    struct hf_buf why = {0};

    if (result->status == HF_STEP_OK) {
        t->im->counts[result->changes != 0 ? IMPORT_ROWS : IMPORT_KEPT]++;
        t->n_written += result->changes != 0;
    } else if (t->n_failed++ < NAMED_MAX) {
        hf_tool_put_printable(&why, result->message);
        import_fail(t->im, IMPORT_ROWS, name_of(b, row), table_text(&why));
        hf_buf_free(&why);
    } else {
        t->im->counts[IMPORT_FAILED]++;
    }
}

/* The steps of the rows are those from `first` to before `end`; the guard is step 1, and COMMIT the last. */
static bool read_results(struct batch *b, struct hf_results results, uint32_t first, uint32_t end)
{
    struct hf_step_result *all = hf_calloc(results.count, sizeof *all);
    uint32_t failed = results.count;
    bool is_ok;

    for (uint32_t i = 0; i < results.count && hf_result_next(&results.steps, &all[i]); i++)
        if (failed == results.count && all[i].status != HF_STEP_OK &&
            !(i >= first && i < end && concerns_only_row(&all[i])))
            failed = i;
    if (all[results.count - 1].status == HF_STEP_OK)
        for (const struct row *row = b->rows; row < b->rows + b->n; row++)
            if (row->action != SKIP)
                count_row(b, row, &all[row->step]);
    is_ok = failed == results.count;
    b->t->is_stale = failed == 1 && hf_slice_is(all[1].code, "SQLITE_ERROR");
    if (!is_ok && !b->t->is_stale)
        table_fail_step(b->t, &all[failed]);
    hf_free(all);
    return is_ok;
}

static bool write_batch(struct batch *b)
{
    struct table_import *t = b->t;
    struct hf_results results;
    struct steps steps = {0};
    bool has_rows = false, is_ok;
    uint32_t first, end;
    redisReply *reply;

    for (uint32_t i = 0; i < b->n; i++)
        has_rows = has_rows || b->rows[i].action != SKIP;
    if (t->im->pass != IMPORT_WRITING || (!has_rows && t->before.len == 0))
        return true;
    put_statement(&steps, W("BEGIN"));
    put_guard(t, &steps);
    put_statements(&steps, &t->before);
    put_triggers(t, &steps, true);
    first = steps.n;
    put_rows(b, &steps, UPDATE, &t->sql.update); /* first, because they can free unique values */
    put_rows(b, &steps, INSERT, &t->sql.insert);
    end = steps.n;
    put_triggers(t, &steps, false);
    put_statements(&steps, &t->after);
    put_statement(&steps, W("COMMIT"));
    reply = table_send(t, &steps, &results);
    is_ok = reply != NULL && read_results(b, results, first, end);
    freeReplyObject(reply);
    hf_crash_point("import-rows");
    t->before.len = t->after.len = 0;
    if (!is_ok || !t->is_new)
        return is_ok;
    t->im->counts[IMPORT_TABLES]++;
    t->is_new = false;
    return table_describe(t, CLUSTER, t->to, &t->target); /* for the triggers */
}

/* ---- batches --------------------------------------------------------------------------------------------- */

static bool flush(struct batch *b)
{
    b->is_ok = (b->is_fresh || b->n == 0 || compare(b)) && write_batch(b);
    hf_tool_progress_step(&b->progress, b->progress.done + b->n);
    b->args.len = b->n = 0;
    return b->is_ok;
}

static bool add_row(void *data, const struct hf_sql_value *values, uint32_t n)
{
    struct batch *b = data;
    struct row *row = &b->rows[b->n++];

    *row = (struct row){.start = b->args.len, .action = INSERT};
    for (uint32_t i = 0; i < n; i++)
        hf_sql_arg_put(&b->args, hf_slice(NULL, 0), &values[i]);
    row->len = b->args.len - row->start;
    return (b->n < BATCH_ROWS && b->args.len + b->n * b->t->sql.compare.len < BATCH_BYTES) || flush(b);
}

static bool copy_rows(struct batch *b, uint64_t n_rows)
{
    struct table_import *t = b->t;
    const char *error = NULL;

    hf_tool_progress_begin(&b->progress, "importing", n_rows, false,
                           t->im->plan->is_quiet || t->im->pass == IMPORT_LISTING || n_rows <= BATCH_ROWS);
    b->progress.unit = "rows";
    if (n_rows != 0) {
        table_plan_rows(t);
        error = hf_pages_db_query(t->db, table_text(&t->sql.select), NULL, add_row, b);
    }
    if (error == NULL && b->is_ok)
        flush(b);
    hf_tool_progress_end(&b->progress);
    if (t->n_failed > NAMED_MAX)
        table_note(t, "%" PRIu64 " further rows were not imported", t->n_failed - NAMED_MAX);
    if (t->n_different != 0 && !t->is_stale)
        table_note(t,
                   "%" PRIu64 " rows have other values now and are kept, such as %s. They were changed, or new rows "
                   "have taken their keys; see --existing replace and --table-prefix",
                   t->n_different, table_text(&b->first_different));
    return error == NULL ? b->is_ok : table_fail(t, "cannot read the source: %s", error);
}

bool table_copy(struct table_import *t)
{
    struct batch *b = hf_calloc(1, sizeof *b);
    uint64_t n_rows = 0;
    bool is_ok;

    b->t = t;
    b->is_fresh = t->is_new;
    b->is_ok = true;
    is_ok = table_count_rows(t, &n_rows);
    if (t->is_new && t->im->pass == IMPORT_LISTING) {
        t->im->counts[IMPORT_ROWS] += n_rows;
        t->n_written = n_rows;
    } else if (is_ok) {
        is_ok = copy_rows(b, n_rows);
    }
    hf_buf_free(&b->args);
    hf_buf_free(&b->name);
    hf_buf_free(&b->first_different);
    hf_free(b);
    return is_ok;
}
