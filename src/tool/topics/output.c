/* output.c: text, tables and JSON on standard output. */
#include "topics/internal.h"

#include "base/assert.h"
#include "base/err.h"
#include "base/json.h"
#include "base/util.h"

#include <ctype.h>
#include <errno.h>

#define COLUMNS_MAX 10
#define PADDING_MAX 80 /* a longer cell does not widen its column */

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

/* A cell is stored as a byte that is 1 for a number, and its final text with a length. */
static size_t begin_cell(struct topics_table *t, bool is_number)
{
    hf_buf_put_u8(&t->cells, is_number);
    hf_buf_put_u32(&t->cells, 0);
    return t->cells.len;
}

static void end_cell(struct topics_table *t, size_t start)
{
    hf_store_u32(t->cells.data + start - 4, (uint32_t)(t->cells.len - start));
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
    size_t start = begin_cell(t, false);

    put_text(&t->cells, t->tool, text);
    end_cell(t, start);
}

void topics_cell_int(struct topics_table *t, int64_t value)
{
    size_t start = begin_cell(t, true);

    hf_buf_printf(&t->cells, "%lld", (long long)value);
    end_cell(t, start);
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

    return topics_int(value) < 0 && (strcmp(name, "lag") == 0 || strcmp(name, "end") == 0) ? NULL : value;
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

static void put_objects(struct hf_buf *out, const struct topics_table *t)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&t->cells));

    hf_buf_put_u8(out, '[');
    while (hf_reader_left(&in) != 0) {
        for (size_t i = 0; t->columns[i]; i++) {
            struct hf_slice cell;

            (void)hf_read_u8(&in);
            cell = hf_read_slice(&in);
            hf_buf_printf(out, "%c\"%s\":", i == 0 ? '{' : ',', t->columns[i]);
            hf_buf_put(out, cell.ptr, cell.len);
        }
        hf_buf_printf(out, hf_reader_left(&in) != 0 ? "}," : "}");
    }
    hf_buf_put_u8(out, ']');
}

struct layout {
    size_t n, widths[COLUMNS_MAX];
    bool is_number[COLUMNS_MAX];
};

static size_t width_of(struct hf_slice text)
{
    size_t n = 0;

    for (size_t i = 0; i < text.len; i++)
        n += (text.ptr[i] & 0xc0) != 0x80;
    return n;
}

static void put_padded(struct hf_buf *out, const struct layout *l, size_t i, struct hf_slice text)
{
    size_t width = width_of(text);
    int padding = width < l->widths[i] ? (int)(l->widths[i] - width) : 0;

    hf_buf_printf(out, "%*s", l->is_number[i] ? padding : 0, "");
    hf_buf_put(out, text.ptr, text.len);
    if (i + 1 == l->n)
        hf_buf_put_u8(out, '\n');
    else
        hf_buf_printf(out, "%*s", 2 + (l->is_number[i] ? 0 : padding), "");
}

static void put_lines(struct hf_buf *out, const struct topics_table *t)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&t->cells));
    struct layout l = {0};
    size_t start = out->len;

    for (; t->columns[l.n]; l.n++)
        l.widths[l.n] = strlen(t->columns[l.n]);
    HF_ASSERT(l.n != 0);
    for (size_t i = 0; hf_reader_left(&in) != 0; i = (i + 1) % l.n) {
        size_t width;

        l.is_number[i] |= hf_read_u8(&in) != 0;
        width = width_of(hf_read_slice(&in));
        if (width > l.widths[i] && width <= PADDING_MAX)
            l.widths[i] = width;
    }
    for (size_t i = 0; i < l.n; i++)
        put_padded(out, &l, i, hf_slice_str(t->columns[i]));
    for (; start < out->len; start++)
        out->data[start] = (uint8_t)toupper(out->data[start]);
    in = hf_reader(hf_buf_slice(&t->cells));
    for (size_t i = 0; hf_reader_left(&in) != 0; i = (i + 1) % l.n) {
        (void)hf_read_u8(&in);
        put_padded(out, &l, i, hf_read_slice(&in));
    }
}

void topics_put_table(struct hf_buf *out, struct topics_table *t)
{
    bool is_whole = out->len == 0;

    if (t->tool->style != HF_TOOL_JSON) {
        put_lines(out, t);
    } else {
        put_objects(out, t);
        hf_buf_put(out, "\n", is_whole);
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
