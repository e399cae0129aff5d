/* output.c: text, tables and JSON on standard output. */
#include "topics/internal.h"

#include "base/err.h"
#include "base/json.h"
#include "tool/table.h"

#include <ctype.h>
#include <errno.h>

void topics_put_json(struct hf_buf *out, struct hf_slice bytes)
{
    if (bytes.ptr)
        hf_json_string(out, bytes, HF_JSON_TOOL);
    else
        hf_buf_printf(out, "null");
}

bool topics_flush(struct hf_buf *out)
{
    size_t n = out->len;
    int error;

    out->len = 0;
    if (n == 0 || (fwrite(out->data, 1, n, stdout) == n && fflush(stdout) == 0))
        return true;
    error = errno;
    if (error != EPIPE)
        hf_tool_error("cannot write to standard output: %s", hf_strerror(hf_err_from_errno(error)));
    errno = error;
    return false;
}

int topics_print(struct hf_buf *out)
{
    bool is_ok = topics_flush(out) || errno == EPIPE;

    hf_buf_free(out);
    return is_ok ? HF_TOOL_OK : HF_TOOL_FAILED;
}

/* ---- tables -------------------------------------------------------------------------------------- */

/* The cells are stored as the text of table.h without its titles, or as the elements of a JSON array. */
static void begin_cell(struct topics_table *t, bool is_number)
{
    if (t->tool->style == HF_TOOL_JSON)
        hf_buf_printf(&t->cells, "%s\"%s\":",
                      t->column != 0      ? ","
                      : t->cells.len != 0 ? "},{"
                                          : "{",
                      t->columns[t->column]);
    else
        hf_buf_put_u8(&t->cells, t->column != 0 ? '\t' : '\n');
    t->numbers |= (unsigned)is_number << t->column;
    t->column = t->columns[t->column + 1] ? t->column + 1 : 0;
}

static void put_text(struct hf_buf *out, const struct hf_tool *tool, struct hf_slice text)
{
    if (tool->style == HF_TOOL_JSON)
        topics_put_json(out, text);
    else
        hf_tool_put_printable(out, text.len != 0 ? text : hf_slice_str("-"));
}

void topics_cell_text(struct topics_table *t, struct hf_slice text)
{
    begin_cell(t, false);
    put_text(&t->cells, t->tool, text);
}

void topics_cell_int(struct topics_table *t, int64_t value)
{
    begin_cell(t, true);
    hf_buf_printf(&t->cells, "%lld", (long long)value);
}

void topics_cell(struct topics_table *t, const redisReply *value)
{
    if (value && value->type == REDIS_REPLY_INTEGER)
        topics_cell_int(t, value->integer);
    else
        topics_cell_text(t, topics_bytes(value));
}

static const redisReply *known_field(const redisReply *map, const char *name)
{
    const redisReply *value = hf_tool_field(map, name);
    bool is_position = strcmp(name, "lag") == 0 || strcmp(name, "end") == 0 || strcmp(name, "offset") == 0;

    return is_position && topics_int(value) < 0 ? NULL : value;
}

void topics_cell_field(struct topics_table *t, const redisReply *map, const char *name)
{
    topics_cell(t, known_field(map, name));
}

void topics_row(struct topics_table *t, const redisReply *map)
{
    for (const char *const *column = t->columns; *column; column++)
        topics_cell_field(t, map, *column);
}

static void put_lines(struct hf_buf *out, const struct topics_table *t)
{
    struct hf_buf text = {0};

    for (unsigned i = 0; t->columns[i]; i++)
        hf_buf_printf(&text, "%s%s%s", i != 0 ? "\t" : "", t->numbers >> i & 1 ? ">" : "", t->columns[i]);
    for (size_t i = 0; i < text.len; i++)
        text.data[i] = (uint8_t)toupper(text.data[i]);
    hf_buf_put(&text, t->cells.data, t->cells.len);
    hf_buf_put_u8(&text, '\n');
    hf_table_put(out, &text);
}

void topics_put_table(struct hf_buf *out, struct topics_table *t)
{
    bool is_whole = out->len == 0;

    if (t->tool->style != HF_TOOL_JSON) {
        put_lines(out, t);
    } else {
        hf_buf_put_u8(out, '[');
        hf_buf_put(out, t->cells.data, t->cells.len);
        hf_buf_printf(out, "%s]%s", t->cells.len != 0 ? "}" : "", is_whole ? "\n" : "");
    }
    hf_buf_free(&t->cells);
}

/* ---- descriptions -------------------------------------------------------------------------------- */

void topics_put_fields(struct hf_buf *out, const struct hf_tool *tool, const redisReply *map, const char *const *names)
{
    bool is_json = tool->style == HF_TOOL_JSON;

    for (size_t i = 0; names[i]; i++) {
        const redisReply *value = known_field(map, names[i]);

        if (is_json)
            hf_buf_printf(out, "%c\"%s\":", i == 0 ? '{' : ',', names[i]);
        else
            hf_buf_printf(out, "%-12s", names[i]);
        if (value && value->type == REDIS_REPLY_INTEGER)
            hf_buf_printf(out, "%lld", value->integer);
        else
            put_text(out, tool, topics_bytes(value));
        hf_buf_put(out, "\n", !is_json);
    }
}

void topics_put_part(struct hf_buf *out, const char *name, struct topics_table *t)
{
    if (t->tool->style == HF_TOOL_JSON)
        hf_buf_printf(out, ",\"%s\":", name);
    else if (t->cells.len != 0)
        hf_buf_put_u8(out, '\n');
    else
        return;
    topics_put_table(out, t);
}

int topics_print_parts(struct hf_buf *out, const struct hf_tool *tool)
{
    if (tool->style == HF_TOOL_JSON)
        hf_buf_printf(out, "}\n");
    return topics_print(out);
}
