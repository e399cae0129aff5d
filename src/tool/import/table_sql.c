/* table_sql.c: runs SQL on the source and on the cluster, and reports errors. See table.h. */
#include "import/table.h"

#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>

/* ---- texts ----------------------------------------------------------------------------------------------- */

static void put_quoted(struct hf_buf *out, const char *before, const char *text, uint8_t quote)
{
    hf_buf_put(out, before, strlen(before));
    hf_buf_put_u8(out, quote);
    for (; *text != '\0'; text++) {
        hf_buf_put(out, &quote, (uint8_t)*text == quote);
        hf_buf_put_u8(out, (uint8_t)*text);
    }
    hf_buf_put_u8(out, quote);
}

/* SQLite would read an unknown name in double quotes as a string. */
void table_put_name(struct hf_buf *out, const char *before, const char *name)
{
    put_quoted(out, before, name, '`');
}

void table_put_string(struct hf_buf *out, const char *before, const char *text)
{
    put_quoted(out, before, text, '\'');
}

const char *table_text(struct hf_buf *buf)
{
    *hf_buf_reserve(buf, 1) = '\0';
    return (const char *)buf->data;
}

/* ---- messages -------------------------------------------------------------------------------------------- */

/* Names and messages must not control the terminal. */
__attribute__((format(printf, 2, 0))) static void put_message(struct hf_buf *out, const char *format, va_list args)
{
    char text[4096];

    vsnprintf(text, sizeof text, format, args);
    hf_tool_put_printable(out, W(text));
}

void table_note(const struct table_import *t, const char *format, ...)
{
    struct hf_buf line = {0};
    va_list args;

    hf_tool_print_quoted(&line, t->to, strlen(t->to));
    hf_buf_printf(&line, ": ");
    va_start(args, format);
    put_message(&line, format, args);
    va_end(args);
    if (t->im->pass != IMPORT_CHECKING)
        hf_tool_error("table %s", table_text(&line));
    hf_buf_free(&line);
}

bool table_fail(struct table_import *t, const char *format, ...)
{
    struct hf_buf why = {0};
    va_list args;

    va_start(args, format);
    put_message(&why, format, args);
    va_end(args);
    if (t->n_written != 0)
        hf_buf_printf(&why, "; %" PRIu64 " rows were imported before, and the same command continues", t->n_written);
    import_fail(t->im, IMPORT_TABLES, hf_slice_str(t->to), table_text(&why));
    hf_buf_free(&why);
    return false;
}

bool table_fail_step(struct table_import *t, const struct hf_step_result *result)
{
    return table_fail(t, "%.*s %.*s", (int)result->code.len, (const char *)result->code.ptr, (int)result->message.len,
                      (const char *)result->message.ptr);
}

/* ---- requests -------------------------------------------------------------------------------------------- */

void table_put_step(struct steps *steps, struct hf_slice sql, struct hf_slice args, bool is_required)
{
    struct hf_buf condition = {0};

    if (steps->n_required != 0)
        hf_condition_put(&condition, HF_IF_OK, steps->n_required - 1);
    hf_step_put(
        &steps->bytes,
        &(struct hf_step){.kind = HF_STEP_EXECUTE, .condition = hf_buf_slice(&condition), .sql = sql, .args = args});
    steps->n++;
    if (is_required)
        steps->n_required = steps->n;
    hf_buf_free(&condition);
}

void table_put_text_arg(struct hf_buf *args, struct hf_slice text)
{
    hf_sql_arg_put(args, hf_slice(NULL, 0), &(struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = text});
}

/* With foreign keys, the order of the rows would matter, and a replaced row could run actions. */
redisReply *table_send(struct table_import *t, struct steps *steps, struct hf_results *results)
{
    struct hf_buf pipeline = {0};
    redisReply *reply;

    hf_pipeline_begin(&pipeline, HF_PIPELINE_CLOSE, &(struct hf_sql_stream){.foreign_keys_off = true});
    hf_buf_move(&pipeline, &steps->bytes);
    reply = import_call_sql(t->im, WORDS(W("SQL.RUN"), hf_buf_slice(&pipeline)));
    hf_buf_free(&pipeline);
    hf_buf_free(&steps->bytes);
    if (reply == NULL || (reply->type == REDIS_REPLY_STRING &&
                          hf_results_parse(hf_tool_bytes(reply), results) == NULL && results->count == steps->n))
        return reply;
    table_fail(t, "%s", hf_tool_is_error(reply, NULL) ? reply->str : "the reply of the cluster is malformed");
    freeReplyObject(reply);
    return NULL;
}

/* ---- queries --------------------------------------------------------------------------------------------- */

static char *cell_at(const struct grid *g, size_t i)
{
    char *cell;

    memcpy(&cell, g->cells.data + i * sizeof cell, sizeof cell);
    return cell;
}

const char *grid_at(const struct grid *g, uint32_t row, uint32_t column)
{
    return row < g->n_rows && column < g->width ? cell_at(g, (size_t)row * g->width + column) : "";
}

void grid_free(struct grid *g)
{
    for (size_t i = 0; i < g->cells.len / sizeof(char *); i++)
        hf_free(cell_at(g, i));
    hf_buf_free(&g->cells);
    *g = (struct grid){0};
}

static void add_cell(struct grid *g, const struct hf_sql_value *value)
{
    char *cell = value->type == HF_SQL_INTEGER ? hf_asprintf("%" PRId64, value->integer)
                 : value->bytes.len != 0 ? hf_asprintf("%.*s", (int)value->bytes.len, (const char *)value->bytes.ptr)
                                         : hf_strdup("");

    hf_buf_put(&g->cells, &cell, sizeof cell);
}

static bool add_row(void *data, const struct hf_sql_value *values, uint32_t n)
{
    struct grid *g = data;

    for (uint32_t i = 0; i < n; i++)
        add_cell(g, &values[i]);
    g->width = n;
    g->n_rows++;
    return true;
}

static bool query_cluster(struct table_import *t, const char *sql, const char *text, struct grid *out)
{
    struct hf_step_result result;
    struct hf_results results;
    struct steps steps = {0};
    struct hf_buf args = {0};
    redisReply *reply;
    bool is_ok;

    if (text != NULL)
        table_put_text_arg(&args, hf_slice_str(text));
    table_put_step(&steps, hf_slice_str(sql), hf_buf_slice(&args), true);
    hf_buf_free(&args);
    reply = table_send(t, &steps, &results);
    is_ok = reply != NULL && hf_result_next(&results.steps, &result) &&
            (result.status == HF_STEP_OK || table_fail_step(t, &result));
    for (; is_ok && out->n_rows < result.row_count; out->n_rows++) {
        out->width = result.column_count;
        for (uint32_t i = 0; i < out->width; i++) {
            struct hf_sql_value value = hf_sql_value_read(&result.rows);

            add_cell(out, &value);
        }
    }
    freeReplyObject(reply);
    return is_ok;
}

bool table_query(struct table_import *t, enum side side, const char *sql, const char *text, struct grid *out)
{
    const char *error;

    grid_free(out);
    if (side == CLUSTER)
        return query_cluster(t, sql, text, out);
    error = hf_pages_db_query(t->db, sql, text, add_row, out);
    return error == NULL || table_fail(t, "cannot read the source: %s", error);
}

bool table_count(struct table_import *t, enum side side, const char *sql, const char *text, uint64_t *out)
{
    struct grid g = {0};
    bool is_ok = table_query(t, side, sql, text, &g);
    int64_t n = 0;

    *out = is_ok && hf_parse_int64(hf_slice_str(grid_at(&g, 0, 0)), &n) && n > 0 ? (uint64_t)n : 0;
    grid_free(&g);
    return is_ok;
}

/* A malformed table can repeat its rows without end. A well-formed one has fewer rows than its database has bytes. */
bool table_count_rows(struct table_import *t, uint64_t *out)
{
    uint64_t n_pages, page_bytes;
    struct hf_buf sql = {0};
    bool is_ok;

    *out = 0;
    if (!table_has_rows(&t->source))
        return true;
    if (!table_count(t, SOURCE, "PRAGMA page_count", NULL, &n_pages) ||
        !table_count(t, SOURCE, "PRAGMA page_size", NULL, &page_bytes))
        return false;
    table_put_name(&sql, "SELECT count(*) FROM (SELECT 1 FROM ", t->from);
    hf_buf_printf(&sql, " LIMIT %" PRIu64 ")", n_pages * page_bytes);
    is_ok = table_count(t, SOURCE, table_text(&sql), NULL, out);
    hf_buf_free(&sql);
    return is_ok &&
           (*out < n_pages * page_bytes || table_fail(t, "the source is malformed: the table repeats its rows"));
}
