/* csv.c: splits a text into rows and fields as RFC 4180 does, and records the messages about it. Lines may also end
 * with LF or CR, spaces may surround a quoted field, and a quote inside an unquoted field is data. See csv.h. */
#include "shell/csv.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

/* ---- fields ---------------------------------------------------------------------------------------------- */

struct hf_slice csv_trim(struct hf_slice text)
{
    while (text.len != 0 && (text.ptr[0] == ' ' || text.ptr[0] == '\t'))
        text = hf_slice(text.ptr + 1, text.len - 1);
    while (text.len != 0 && (text.ptr[text.len - 1] == ' ' || text.ptr[text.len - 1] == '\t'))
        text.len--;
    return text;
}

struct hf_slice csv_unquote(const struct csv_field *field, struct hf_buf *room)
{
    if (!field->is_quoted || !memchr(field->text.ptr, '"', field->text.len))
        return field->text;
    room->len = 0;
    for (size_t i = 0; i < field->text.len; i += field->text.ptr[i] == '"' ? 2 : 1)
        hf_buf_put_u8(room, field->text.ptr[i]);
    return hf_buf_slice(room);
}

/* Counters are stored as text, and stay numbers in a spreadsheet. */
static bool is_negative_number(struct hf_slice text)
{
    size_t n_digits = 0, n_points = 0;

    for (size_t i = 1; i < text.len; i++) {
        n_digits += text.ptr[i] >= '0' && text.ptr[i] <= '9';
        n_points += text.ptr[i] == '.';
    }
    return text.ptr[0] == '-' && n_digits != 0 && n_points <= 1 && 1 + n_digits + n_points == text.len;
}

/* Spreadsheets ignore the quotes of CSV, may skip white space, and in East Asian locales take the full-width signs. */
bool csv_needs_guard(struct hf_slice text)
{
    static const char *const signs[] = {"=",           "+", "-", "@", "\xef\xbc\x9d", "\xef\xbc\x8b", "\xef\xbc\x8d",
                                        "\xef\xbc\xa0"};
    size_t at = 0;

    while (text.len != 0 && text.ptr[0] == '\'')
        text = hf_slice(text.ptr + 1, text.len - 1);
    if (text.len == 0 || is_negative_number(text))
        return false;
    while (at < text.len && text.ptr[at] <= ' ')
        at++;
    for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++)
        if (text.len - at >= strlen(signs[i]) && memcmp(text.ptr + at, signs[i], strlen(signs[i])) == 0)
            return true;
    return text.ptr[0] == '\t' || text.ptr[0] == '\r';
}

static bool ends_field(const struct csv_reader *r, size_t at)
{
    return at == r->text.len || r->text.ptr[at] == r->separator || r->text.ptr[at] == '\n' || r->text.ptr[at] == '\r';
}

static size_t skip_spaces(const struct csv_reader *r, size_t at)
{
    while (at < r->text.len && r->text.ptr[at] == ' ' && r->separator != ' ')
        at++;
    return at;
}

/* `open` is the position of the opening quote. */
static const char *read_quoted(struct csv_reader *r, size_t open, struct csv_field *field)
{
    const uint8_t *p = r->text.ptr;
    size_t at = open + 1, end = r->text.len;
    uint64_t n_breaks = 0;

    if (end - at > CSV_ROW_MIB_MAX << 20)
        end = at + (CSV_ROW_MIB_MAX << 20);
    for (; at < end && (p[at] != '"' || (at + 1 < r->text.len && p[at + 1] == '"')); at += p[at] == '"' ? 2 : 1)
        n_breaks += p[at] == '\r' || (p[at] == '\n' && p[at - 1] != '\r');
    if (at >= end)
        return "a quote is not closed; --no-quotes reads quotes as data";
    if (!ends_field(r, skip_spaces(r, at + 1)))
        return "text follows the closing quote of a field; double the quotes inside it, or use --no-quotes or "
               "--separator";
    *field = (struct csv_field){hf_slice(p + open + 1, at - open - 1), true};
    if (!r->is_raw && p[open + 1] == '\'' && csv_needs_guard(field->text)) {
        field->text = hf_slice(field->text.ptr + 1, field->text.len - 1);
        r->guard_line = r->guard_line != 0 ? r->guard_line : r->line;
    }
    r->at = skip_spaces(r, at + 1);
    r->next_line += n_breaks;
    return NULL;
}

static const char *read_field(struct csv_reader *r, struct csv_field *field)
{
    size_t start = r->at, at = skip_spaces(r, start);

    if (r->has_quotes && at < r->text.len && r->text.ptr[at] == '"')
        return read_quoted(r, at, field);
    while (!ends_field(r, at))
        at++;
    *field = (struct csv_field){hf_slice(r->text.ptr + start, at - start), false};
    r->at = at;
    return NULL;
}

/* ---- rows ------------------------------------------------------------------------------------------------ */

static void end_line(struct csv_reader *r)
{
    const uint8_t *p = r->text.ptr;

    while (r->at < r->text.len && p[r->at] != '\n' && p[r->at] != '\r')
        r->at++;
    if (r->at < r->text.len)
        r->at += p[r->at] == '\r' && r->at + 1 < r->text.len && p[r->at + 1] == '\n' ? 2 : 1;
    r->next_line++;
}

/* A spreadsheet may append thousands of empty fields, which are not stored. */
static const char *read_row(struct csv_reader *r)
{
    r->start = r->at;
    r->line = r->next_line;
    r->n = r->n_filled = r->n_used = 0;
    for (;; r->at++) {
        struct csv_field field;
        const char *error = read_field(r, &field);

        if (error) {
            r->line = r->next_line;
            return error;
        }
        if (csv_trim(field.text).len != 0) {
            if (r->n == CSV_COLUMNS_MAX)
                return "the row has more than 2000 fields";
            r->n_filled++;
            r->n_used = r->n + 1;
        }
        if (r->n < CSV_COLUMNS_MAX)
            r->fields[r->n++] = field;
        if (r->at == r->text.len || r->text.ptr[r->at] != r->separator)
            break;
    }
    if (r->at - r->start > CSV_ROW_MIB_MAX << 20)
        return "the row is longer than 64 MiB";
    return memchr(r->text.ptr + r->start, 0, r->at - r->start)
               ? "the row contains a zero byte; if the file is text, specify its --encoding"
               : NULL;
}

enum csv_found csv_next(struct csv_reader *r)
{
    for (r->follows_gap = false; r->at < r->text.len; r->follows_gap = true) {
        r->error = read_row(r);
        end_line(r);
        if (r->error)
            return CSV_ERROR;
        if (r->n_filled != 0 || r->n == r->n_empty || (r->n == 1 && r->fields[0].is_quoted))
            return CSV_ROW;
    }
    return CSV_END;
}

/* ---- files ----------------------------------------------------------------------------------------------- */

__attribute__((format(printf, 4, 0))) static void format_message(char *out, size_t cap, uint64_t line,
                                                                 const char *format, va_list args)
{
    size_t n = (size_t)snprintf(out, cap, "line %" PRIu64 ": ", line);

    vsnprintf(out + n, cap - n, format, args);
}

bool csv_fail(struct csv_file *f, uint64_t line, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    format_message(f->why, sizeof f->why, line, format, args);
    va_end(args);
    return false;
}

void csv_note(struct csv_file *f, uint64_t line, const char *format, ...)
{
    char text[sizeof f->why];
    va_list args;

    va_start(args, format);
    format_message(text, sizeof text, line, format, args);
    va_end(args);
    hf_buf_put_slice(&f->notes, hf_slice_str(text));
}

void csv_rewind(struct csv_file *f)
{
    f->reader.at = f->data_at;
    f->reader.next_line = f->data_line;
}

void csv_close(struct csv_file *f)
{
    for (uint32_t i = 0; i < f->width; i++)
        hf_free(f->columns[i].name);
    hf_buf_free(&f->notes);
    hf_buf_free(&f->room);
}
