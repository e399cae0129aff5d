/* print.c: see print.h. */
#include "shell/print.h"

#include "base/json.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "base/util.h"
#include "shell/csv.h"
#include "tool/tools.h"

#include <errno.h>
#include <locale.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <wchar.h>

#define OUTPUT_BYTES (64u << 10) /* written at once */
#define KEEP_BYTES   (4u << 20)  /* a buffer that a long value made larger is freed */
#define TABLE_BYTES  (16u << 20) /* of rows that are aligned together; more rows begin a new table */
#define WIDTH_MAX    120u        /* a longer value is printed in full, but does not widen its column */

bool hf_printer_flush(struct hf_printer *p)
{
    char reason[128];
    size_t at = 0;

    while (at < p->out.len) {
        ssize_t n = write(STDOUT_FILENO, p->out.data + at, p->out.len - at);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return hf_tool_fail(false, "cannot write the rows: %s", strerror_r(errno, reason, sizeof reason));
        at += (size_t)n;
    }
    p->out.len = 0;
    if (p->out.cap > KEEP_BYTES)
        hf_buf_free(&p->out);
    return true;
}

/* Escapes the characters that a terminal would interpret. */
static void put_visible(struct hf_buf *out, struct hf_slice text, bool keeps_layout)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i], after = i + 1 < text.len ? text.ptr[i + 1] : 0;

        if (keeps_layout && (c == '\n' || c == '\t'))
            hf_buf_put_u8(out, c);
        else if (c == '\n')
            hf_buf_put(out, "\\n", 2);
        else if (c < 32 || c == 127)
            hf_buf_printf(out, "\\x%02x", c);
        else if (c == 0xc2 && after >= 0x80 && after < 0xa0) /* U+0080 to U+009F */
            hf_buf_printf(out, "\\x%02x\\x%02x", c, text.ptr[++i]);
        else
            hf_buf_put_u8(out, c);
    }
}

static void put_text(struct hf_printer *p, struct hf_slice text, bool is_binary)
{
    if (!p->is_terminal || p->is_raw)
        hf_buf_put(&p->out, text.ptr, text.len);
    else if (!is_binary)
        put_visible(&p->out, text, p->mode == HF_PRINT_TEXT);
    else
        for (size_t i = 0; i < text.len; i++)
            hf_buf_printf(&p->out, text.ptr[i] >= 32 && text.ptr[i] < 127 ? "%c" : "\\x%02x", text.ptr[i]);
}

static void put_blob(struct hf_buf *out, struct hf_slice bytes)
{
    hf_buf_put(out, "x'", 2);
    hf_format_hex((char *)hf_buf_reserve(out, 2 * bytes.len + 1), bytes.ptr, bytes.len);
    out->len += 2 * bytes.len;
    hf_buf_put_u8(out, '\'');
}

/* Quotes are where sqlite3 puts them, around the other separators that readers detect, and around a text that looks
 * like a number. */
static void put_csv(struct hf_printer *p, const struct hf_show_value *v)
{
    struct hf_slice text = v->text;
    bool is_binary = v->kind == HF_SHOW_BYTES;
    bool is_text = !p->is_raw && v->kind == HF_SHOW_TEXT, is_guarded = is_text && csv_needs_guard(text);
    bool needs_quotes = text.len == 0 || is_guarded || (is_text && csv_is_number(text));

    if (is_binary && !p->is_raw) {
        put_blob(&p->out, text);
        return;
    }
    for (size_t i = 0; i < text.len && !needs_quotes; i++)
        needs_quotes = text.ptr[i] <= ' ' || text.ptr[i] >= 127 || text.ptr[i] == (uint8_t)p->separator ||
                       strchr(p->is_raw ? "\"'," : "\"',;|", text.ptr[i]);
    if (!needs_quotes) {
        hf_buf_put(&p->out, text.ptr, text.len);
        return;
    }
    hf_buf_put_u8(&p->out, '"');
    if (is_guarded)
        hf_buf_put_u8(&p->out, '\'');
    while (text.len != 0) {
        const uint8_t *quote = memchr(text.ptr, '"', text.len);
        size_t n = quote ? (size_t)(quote - text.ptr) + 1 : text.len;

        put_text(p, hf_slice(text.ptr, n), is_binary);
        if (quote)
            hf_buf_put_u8(&p->out, '"');
        text = hf_slice(text.ptr + n, text.len - n);
    }
    hf_buf_put_u8(&p->out, '"');
}

static void put_json(struct hf_buf *out, const struct hf_show_value *v)
{
    switch (v->kind) {
    case HF_SHOW_NULL:
        hf_buf_printf(out, "null");
        break;
    case HF_SHOW_INTEGER:
        hf_buf_put(out, v->text.ptr, v->text.len);
        break;
    case HF_SHOW_REAL: /* JSON has no word for infinity: readers make one of this */
        if (hf_slice_is(v->text, "Inf") || hf_slice_is(v->text, "-Inf"))
            hf_buf_printf(out, v->text.ptr[0] == '-' ? "-1e999" : "1e999");
        else
            hf_buf_put(out, v->text.ptr, v->text.len);
        break;
    case HF_SHOW_TEXT:
        hf_json_string(out, v->text, HF_JSON_TOOL);
        break;
    case HF_SHOW_BYTES:
        hf_json_hex(out, v->text);
        break;
    }
}

static uint8_t separator_of(const struct hf_printer *p)
{
    if (p->separator && p->mode != HF_PRINT_JSON)
        return (uint8_t)p->separator;
    return p->mode == HF_PRINT_JSON || p->mode == HF_PRINT_CSV ? ',' : '|';
}

static void put_value(struct hf_printer *p, const struct hf_show_value *v)
{
    if (p->mode == HF_PRINT_JSON)
        put_json(&p->out, v);
    else if (v->kind != HF_SHOW_NULL && p->mode == HF_PRINT_CSV)
        put_csv(p, v);
    else if (v->kind != HF_SHOW_NULL)
        put_text(p, v->text, v->kind == HF_SHOW_BYTES);
}

/* ---- tables ---------------------------------------------------------------------------------------------- */

/* The terminal columns that a printable character occupies. */
static uint32_t width_of(uint32_t code)
{
    static locale_t utf8;
    locale_t before;
    int width;

    if (code < 0x300)
        return 1;
    if (!utf8)
        utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
    before = uselocale(utf8);
    width = wcwidth((wchar_t)code);
    uselocale(before);
    return width < 0 ? 1 : (uint32_t)width;
}

/* Appends the text with escapes, and returns its width. */
static size_t put_cell_text(struct hf_buf *out, struct hf_slice text)
{
    size_t width = 0;

    while (text.len > 0) {
        uint32_t code;
        size_t n = hf_utf8_decode(text, &code), before = out->len;

        if (n > 0 && !hf_utf8_is_control(code)) {
            hf_buf_put(out, text.ptr, n);
            width += width_of(code);
        } else {
            if (code == '\n' || code == '\t')
                hf_buf_printf(out, code == '\n' ? "\\n" : "\\t");
            else
                hf_buf_printf(out, code < 0x100 ? "\\x%02x" : "\\u%04x", code);
            width += out->len - before;
        }
        n += n == 0;
        text = hf_slice(text.ptr + n, text.len - n);
    }
    return width;
}

/* A cell is its text as a slice, its width, and whether it is a number. */
static void add_cell(struct hf_buf *cells, const struct hf_show_value *v)
{
    size_t start = cells->len, width;

    hf_buf_put_u32(cells, 0);
    if (v->kind == HF_SHOW_BYTES) {
        put_blob(cells, v->text);
        width = 2 * v->text.len + 3;
    } else {
        width = put_cell_text(cells, v->kind == HF_SHOW_NULL ? hf_slice_str("NULL") : v->text);
    }
    hf_store_u32(cells->data + start, (uint32_t)(cells->len - start - 4));
    hf_buf_put_u32(cells, (uint32_t)width);
    hf_buf_put_u8(cells, v->kind == HF_SHOW_INTEGER || v->kind == HF_SHOW_REAL);
}

static void put_repeated(struct hf_buf *out, char c, size_t n)
{
    memset(hf_buf_reserve(out, n), c, n);
    out->len += n;
}

static void put_rule(struct hf_printer *p, const uint32_t *widths)
{
    for (unsigned i = 0; i < p->columns; i++) {
        hf_buf_put_u8(&p->out, '+');
        put_repeated(&p->out, '-', widths[i] + 2);
    }
    hf_buf_put(&p->out, "+\n", 2);
}

static void put_cells(struct hf_printer *p, struct hf_reader *cells, const uint32_t *widths)
{
    for (unsigned i = 0; i < p->columns; i++) {
        struct hf_slice text = hf_read_slice(cells);
        uint32_t width = hf_read_u32(cells), padding = width < widths[i] ? widths[i] - width : 0;
        bool is_number = hf_read_u8(cells);

        hf_buf_put_u8(&p->out, '|');
        put_repeated(&p->out, ' ', 1 + (is_number ? padding : 0));
        hf_buf_put(&p->out, text.ptr, text.len);
        put_repeated(&p->out, ' ', 1 + (is_number ? 0 : padding));
    }
    hf_buf_put(&p->out, "|\n", 2);
}

/* Prints the collected rows, and keeps the names. */
static bool print_table(struct hf_printer *p)
{
    uint32_t *widths = hf_calloc(p->columns, sizeof *widths);
    struct hf_reader cells = hf_reader(hf_buf_slice(&p->cells));
    bool is_written = true;

    for (unsigned i = 0; hf_reader_left(&cells) > 0; i = (i + 1) % p->columns) {
        uint32_t width;

        (void)hf_read_slice(&cells);
        width = hf_read_u32(&cells);
        (void)hf_read_u8(&cells);
        if (width > widths[i] && width <= WIDTH_MAX)
            widths[i] = width;
    }
    cells = hf_reader(hf_buf_slice(&p->cells));
    put_rule(p, widths);
    put_cells(p, &cells, widths);
    put_rule(p, widths);
    while (is_written && hf_reader_left(&cells) > 0) {
        put_cells(p, &cells, widths);
        is_written = p->out.len < OUTPUT_BYTES || hf_printer_flush(p);
    }
    if (p->rows > 0)
        put_rule(p, widths);
    p->cells.len = p->names_len;
    hf_free(widths);
    return is_written && hf_printer_flush(p);
}

/* ---- rows ------------------------------------------------------------------------------------------------ */

static bool print_names(void *data, unsigned n, const char *const *names)
{
    struct hf_printer *p = data;

    p->rows = 0;
    p->names.len = p->cells.len = 0;
    for (unsigned i = 0; i < n; i++) {
        struct hf_show_value name = {HF_SHOW_TEXT, hf_slice_str(names[i])};

        if (p->mode == HF_PRINT_JSON && hf_utf8_valid_len(name.text) != name.text.len)
            return hf_tool_fail(false, "the name of column %u is not UTF-8, which JSON requires; rename it with AS",
                                i + 1);
        if (p->mode == HF_PRINT_JSON) {
            put_json(&p->names, &name);
            hf_buf_put_u8(&p->names, 0);
        } else if (p->mode == HF_PRINT_TABLE) {
            add_cell(&p->cells, &name);
        } else if (p->has_header) {
            if (i != 0)
                hf_buf_put_u8(&p->out, separator_of(p));
            put_value(p, &name);
        }
    }
    p->columns = n;
    p->names_len = p->cells.len;
    if (p->mode == HF_PRINT_JSON)
        hf_buf_put_u8(&p->out, '[');
    else if (p->has_header && p->mode != HF_PRINT_TABLE)
        hf_buf_put_u8(&p->out, '\n');
    return true;
}

static bool print_row(void *data, unsigned n, const struct hf_show_value *values)
{
    struct hf_printer *p = data;
    const char *name = (const char *)p->names.data;

    if (p->mode == HF_PRINT_TABLE) {
        if (p->cells.len > p->names_len + TABLE_BYTES && !print_table(p))
            return false;
        for (unsigned i = 0; i < n; i++)
            add_cell(&p->cells, &values[i]);
        p->rows++;
        return true;
    }
    if (p->mode == HF_PRINT_JSON)
        hf_buf_printf(&p->out, p->rows == 0 ? "{" : ",\n{");
    for (unsigned i = 0; i < n; i++) {
        if (i != 0)
            hf_buf_put_u8(&p->out, separator_of(p));
        if (p->mode == HF_PRINT_JSON) {
            hf_buf_printf(&p->out, "%s:", name);
            name += strlen(name) + 1;
        }
        put_value(p, &values[i]);
    }
    hf_buf_put_u8(&p->out, p->mode == HF_PRINT_JSON ? '}' : '\n');
    p->rows++;
    return (p->out.len < OUTPUT_BYTES && !p->is_terminal) || hf_printer_flush(p);
}

static bool print_end(void *data)
{
    struct hf_printer *p = data;

    if (p->mode == HF_PRINT_TABLE && p->columns > 0)
        return print_table(p);
    if (p->mode == HF_PRINT_JSON)
        hf_buf_printf(&p->out, "]\n");
    return hf_printer_flush(p);
}

struct hf_show_rows hf_printer_rows(struct hf_printer *p)
{
    return (struct hf_show_rows){p, print_names, print_row, print_end};
}

void hf_printer_free(struct hf_printer *p)
{
    hf_buf_free(&p->out);
    hf_buf_free(&p->names);
    hf_buf_free(&p->cells);
}
