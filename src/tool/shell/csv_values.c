/* csv_values.c: recognizes numbers, determines the types of the columns, and converts the fields. A column of a new
 * table is numeric only if every value is a number that loses nothing but a common format. See csv.h. */
#include "shell/csv.h"

#include "base/util.h"

#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define NUMBER_BYTES_MAX 400u
#define UNIT_BYTES_MAX   3u
#define EXACT_MAX        (INT64_C(1) << DBL_MANT_DIG) /* of the integers in a double */

enum { POINT, COMMA };
static const char marks[] = ".,";

/* ---- numbers --------------------------------------------------------------------------------------------- */

struct number {
    char text[NUMBER_BYTES_MAX + 1]; /* in the syntax of C */
    size_t len, n_digits;            /* the latter excludes the exponent */
    size_t n_decimals, n_zeros;      /* the latter are at the end of the former */
    int64_t integer;
    bool is_real, has_mark, is_grouped, has_plus;
    bool is_code; /* it has a leading zero, or is too long for an integer */
};

static size_t take_digits(struct hf_slice *rest, struct number *n)
{
    size_t count = 0;

    while (count < rest->len && rest->ptr[count] >= '0' && rest->ptr[count] <= '9')
        n->text[n->len++] = (char)rest->ptr[count++];
    *rest = hf_slice(rest->ptr + count, rest->len - count);
    return count;
}

static bool take(struct hf_slice *rest, const char *bytes)
{
    size_t len;

    if (rest->len == 0 || *rest->ptr != (uint8_t)*bytes || rest->len < (len = strlen(bytes)) ||
        memcmp(rest->ptr, bytes, len) != 0)
        return false;
    *rest = hf_slice(rest->ptr + len, rest->len - len);
    return true;
}

/* Thousands are separated by the other mark, an apostrophe, or a space, which may be a no-break one. */
static bool take_group_mark(struct hf_slice *rest, unsigned mark)
{
    return take(rest, mark == POINT ? "," : ".") || take(rest, "'") || take(rest, " ") || take(rest, "\xc2\xa0") ||
           take(rest, "\xe2\x80\xaf");
}

/* Without a decimal mark or a sign, as in 12E3, it is more likely an identifier. */
static bool take_exponent(struct hf_slice *rest, struct number *n)
{
    bool is_negative;

    if (!take(rest, "e") && !take(rest, "E"))
        return true;
    is_negative = take(rest, "-");
    if (!is_negative && !take(rest, "+") && !n->has_mark)
        return false;
    n->is_real = true;
    n->text[n->len++] = 'e';
    if (is_negative)
        n->text[n->len++] = '-';
    return take_digits(rest, n) != 0;
}

static bool parse_number(struct hf_slice rest, unsigned mark, struct number *n)
{
    size_t first, count;

    n->len = n->n_decimals = n->n_zeros = 0;
    n->is_grouped = false;
    if (rest.len > NUMBER_BYTES_MAX)
        return false;
    n->has_plus = take(&rest, "+");
    if (!n->has_plus && take(&rest, "-"))
        n->text[n->len++] = '-';
    first = n->len;
    if (hf_slice_eq(rest, hf_slice_str("Inf"))) { /* as SQLite prints it */
        *n = first != 0 ? (struct number){"-Inf", .is_real = true} : (struct number){"Inf", .is_real = true};
        return true;
    }
    count = take_digits(&rest, n);
    n->is_code = count > 1 && n->text[first] == '0';
    for (; count >= 1 && count <= 3 && n->text[first] != '0' && take_group_mark(&rest, mark); n->is_grouped = true)
        if (take_digits(&rest, n) != 3)
            return false;
    n->is_real = n->has_mark = take(&rest, mark == POINT ? "." : ",");
    if (n->has_mark) {
        n->text[n->len++] = '.';
        n->n_decimals = count = take_digits(&rest, n);
        while (n->text[n->len - 1 - n->n_zeros] == '0')
            n->n_zeros++;
    }
    n->n_digits = n->len - first - n->has_mark;
    if (count == 0 || !take_exponent(&rest, n) || rest.len != 0)
        return false;
    n->text[n->len] = 0;
    n->integer = 0;
    if (!n->is_real && strcmp(n->text, "-0") != 0)
        n->is_code = !hf_parse_int64(hf_slice(n->text, n->len), &n->integer);
    return true;
}

bool csv_is_number(struct hf_slice text)
{
    struct number n;

    return parse_number(text, POINT, &n) || parse_number(text, COMMA, &n);
}

static size_t copy_significant_digits(const char *text, char *out)
{
    size_t n = 0;

    for (; *text && *text != 'e'; text++)
        if (*text >= (n == 0 ? '1' : '0') && *text <= '9')
            out[n++] = *text;
    while (n != 0 && out[n - 1] == '0')
        n--;
    out[n] = 0;
    return n;
}

/* Whether the nearest double prints with the same digits. */
static bool fits_double(const struct number *n)
{
    char digits[sizeof n->text], printed[sizeof n->text + 16], again[sizeof printed];
    size_t count;
    double value;

    if (!n->is_real)
        return n->integer >= -EXACT_MAX && n->integer <= EXACT_MAX;
    if (n->n_digits <= DBL_DIG && !strchr(n->text, 'e'))
        return true;
    count = copy_significant_digits(n->text, digits);
    value = strtod(n->text, NULL);
    snprintf(printed, sizeof printed, "%.*e", count != 0 ? (int)count - 1 : 0, value);
    (void)copy_significant_digits(printed, again);
    return isfinite(value) && strcmp(digits, again) == 0;
}

/* Whether it is a number with a currency or a short unit, such as $12, 5% or 3 kg. */
static bool is_amount(struct hf_slice text)
{
    static const char *const signs[] = {"$", "%", "\xe2\x82\xac", "\xc2\xa3", "\xc2\xa5"}; /* euro, pound, yen */
    const uint8_t *space = memrchr(text.ptr, ' ', text.len);
    struct hf_slice rest = text;

    for (size_t i = 0; i < sizeof signs / sizeof signs[0] && rest.len == text.len; i++) {
        size_t len = strlen(signs[i]);

        if (!take(&rest, signs[i]) && rest.len >= len && memcmp(rest.ptr + rest.len - len, signs[i], len) == 0)
            rest.len -= len;
    }
    if (rest.len == text.len && space && (size_t)(text.ptr + text.len - space) <= 1 + UNIT_BYTES_MAX)
        rest.len = (size_t)(space - text.ptr);
    return rest.len != text.len && csv_is_number(csv_trim(rest));
}

/* ---- the first pass -------------------------------------------------------------------------------------- */

static enum csv_found next_row(struct csv_file *f)
{
    const struct csv_reader *r = &f->reader;
    enum csv_found found = csv_next(&f->reader);
    const char *model = f->header_line ? "header" : f->targets ? "table" : "first row";

    while (found == CSV_ROW && r->line <= f->options.skip) /* an empty row */
        found = csv_next(&f->reader);
    if (found == CSV_ERROR)
        csv_fail(f, r->line, "%s", r->error);
    if (found != CSV_ROW)
        return found;
    if (r->n_used > f->width)
        csv_fail(f, r->line,
                 "the row has %u fields, but the %s has %u; quote the values that contain the separator, or specify "
                 "--separator, or --skip N for the lines of a title",
                 r->n_used, model, f->width);
    else if (r->n < f->n_required && !f->options.fills)
        csv_fail(f, r->line, "the row has only %u of the %u fields of the %s; --fill completes it with empty fields",
                 r->n, f->n_required, model);
    else
        return CSV_ROW;
    return CSV_ERROR;
}

static void remember(struct csv_example *example, struct csv_example value)
{
    if (example->line == 0)
        *example = value;
}

/* Whether the table prescribes the type of the values. */
static bool is_typed(const struct csv_column *c)
{
    return c->target && c->target->affinity != CSV_ANY;
}

/* 1.10 and 2.50 remain distinct as numbers, but 1.10 and 1.1 do not. A column without a type can store 1 and 1.0. */
static void check_zeros(struct csv_column *c, unsigned mark, const struct number *n, struct csv_example value)
{
    if (n->n_decimals >= 64 || strpbrk(n->text, "eI") || (c->target && n->n_decimals == 0))
        return;
    c->lengths[mark] |= UINT64_C(1) << n->n_decimals;
    c->shorter[mark] |= ((UINT64_C(1) << n->n_zeros) - 1) << (n->n_decimals - n->n_zeros);
    if ((c->lengths[mark] & c->shorter[mark]) != 0)
        remember(&c->uneven[mark], value);
}

/* Quotes mean nothing if the field needs them, or if a numeric column has them around its numbers. */
static bool is_quoted_text(const struct csv_file *f, const struct csv_column *c, const struct csv_field *field)
{
    if (!f->quotes_texts || !field->is_quoted)
        return false;
    return is_typed(c) ? csv_trim(field->text).len == 0 && !c->quotes_numbers
                       : c->target || !memchr(field->text.ptr, f->reader.separator, field->text.len);
}

static void check_number(struct csv_column *c, struct csv_example value)
{
    struct number by[2];
    bool is_number[2] = {parse_number(value.text, POINT, &by[POINT]), parse_number(value.text, COMMA, &by[COMMA])};
    unsigned mark = is_number[COMMA] && (!is_number[POINT] || by[COMMA].has_mark) ? COMMA : POINT;
    const struct number *n = &by[mark];

    if (!is_number[mark]) {
        remember(&c->word, value);
        c->n_numbers += is_amount(value.text);
        return;
    }
    c->n_numbers++;
    if (n->is_code || (n->has_plus && !n->is_real && !is_typed(c))) /* the latter may be a telephone number */
        remember(&c->code, value);
    else if (!fits_double(n))
        remember(c->target && n->is_real ? &c->code : &c->inexact, value);
    for (unsigned m = POINT; m <= COMMA; m++)
        if (is_number[m])
            check_zeros(c, m, &by[m], value);
    if (!is_number[!mark])
        remember(&c->only[mark], value);
    else if (n->has_mark)
        remember(&c->either[mark], value);
    c->has_mark[mark] |= !is_number[!mark] && n->has_mark;
    c->is_real[mark] |= n->is_real;
    c->is_real[!mark] |= is_number[!mark] && by[!mark].is_real;
    c->is_grouped |= n->is_grouped;
}

static bool may_be_numeric(const struct csv_file *f, const struct csv_column *c)
{
    return !f->options.is_text &&
           (c->target ? c->target->affinity != CSV_TEXT && !c->target->is_generated : !f->targets);
}

enum csv_found csv_check_row(struct csv_file *f)
{
    const struct csv_reader *r = &f->reader;
    enum csv_found found = next_row(f);

    if (found != CSV_ROW)
        return found;
    f->n_rows++;
    f->empty_line = f->empty_line == 0 && r->n_filled == 0 ? r->line : f->empty_line;
    for (uint32_t i = 0; i < r->n && i < f->width; i++) {
        struct csv_example value = {r->line, csv_trim(r->fields[i].text)};
        struct csv_column *c = &f->columns[i];
        bool is_quoted = is_quoted_text(f, c, &r->fields[i]) && (value.text.len == 0 || csv_is_number(value.text));

        c->quotes_numbers = c->quotes_numbers || (r->fields[i].is_quoted && csv_is_number(value.text));
        if (is_quoted)
            remember(&c->quoted, value);
        if (value.text.len == 0)
            continue;
        c->n_values++;
        remember(&c->first, value);
        if (may_be_numeric(f, c) && !is_quoted)
            check_number(c, value);
    }
    return CSV_ROW;
}

/* ---- types ----------------------------------------------------------------------------------------------- */

#define VALUE_OF       "\"%.*s\" in the column \"%.100s\" "
#define NAME(c, which) CSV_SHOW((which).text), (c)->name

/* Between commas, 1,5 may be a list. Without a decimal mark, 100.200.100.200 may be an address. */
static bool shows_mark(const struct csv_file *f, const struct csv_column *c, unsigned mark)
{
    if (c->only[mark].line == 0 || c->only[!mark].line != 0)
        return false;
    return is_typed(c) ||
           (c->has_mark[mark] && (c->target || c->word.line == 0) && (mark == POINT || f->reader.separator != ','));
}

/* Whether 1.234 or 1,234 has decimals, by the numbers in the other columns or else by the separator. */
static bool is_decimal_mark(const struct csv_file *f, unsigned mark)
{
    bool is_shown[2] = {false, false};

    for (const struct csv_column *c = f->columns; c < f->columns + f->width; c++)
        for (unsigned m = POINT; m <= COMMA; m++)
            is_shown[m] |= shows_mark(f, c, m);
    return !is_shown[!mark] && (is_shown[mark] || (mark == COMMA) == (f->reader.separator == ';'));
}

static bool keep_text(struct csv_file *f, struct csv_column *c, struct csv_example value, const char *cause)
{
    c->type = HF_SQL_TEXT;
    csv_note(f, value.line, VALUE_OF "%s, so all its values are stored as TEXT", NAME(c, value), cause);
    return true;
}

/* Sets c->mark, or makes it a column of texts. */
static bool choose_mark(struct csv_file *f, struct csv_column *c)
{
    unsigned later = c->only[COMMA].line > c->only[POINT].line ? COMMA : POINT;
    unsigned unclear = c->either[COMMA].line > c->either[POINT].line ? COMMA : POINT;

    if (f->options.decimal) {
        c->mark = f->options.decimal == ',' ? COMMA : POINT;
        return is_typed(c) || c->only[!c->mark].line == 0 ||
               keep_text(f, c, c->only[!c->mark], "does not have the mark of --decimal");
    }
    c->mark = c->only[later].line != 0 ? later : unclear;
    if (c->only[!later].line != 0 && is_typed(c))
        return csv_fail(f, c->only[later].line,
                        VALUE_OF "has another decimal mark than line %" PRIu64 "; specify --decimal or --text",
                        NAME(c, c->only[later]), c->only[!later].line);
    if (c->only[!later].line != 0)
        return keep_text(f, c, c->only[later], "has another decimal mark than an earlier value");
    if (c->only[later].line != 0)
        return shows_mark(f, c, later) ||
               keep_text(f, c, c->only[later],
                         later == COMMA ? "is a number only with --decimal ," : "is a number only with --decimal .");
    if (c->either[unclear].line != 0 && (c->either[!unclear].line != 0 || !is_decimal_mark(f, unclear)))
        return csv_fail(f, c->either[unclear].line,
                        "the '%c' of " VALUE_OF "may be a decimal mark or separate thousands; specify --decimal . or "
                        "--decimal , or --text",
                        marks[unclear], NAME(c, c->either[unclear]));
    if (c->is_grouped && !is_typed(c) && c->either[unclear].line == 0) /* 123 456 789 may be a telephone number */
        return keep_text(f, c, c->first, "is a number only with --decimal");
    return true;
}

/* An existing column without a type can receive both numbers and texts. */
static bool infer_type(struct csv_file *f, struct csv_column *c)
{
    if (!c->target && c->word.line != 0)
        return 2 * c->n_numbers < c->n_values || keep_text(f, c, c->word, "is not a number");
    if (!c->target && c->quoted.line != 0)
        return keep_text(f, c, c->quoted, "is quoted, which only --decimal ignores");
    if (c->code.line != 0)
        return keep_text(f, c, c->code, "would lose digits or its sign as a number");
    c->type = HF_SQL_INTEGER;
    if (!choose_mark(f, c))
        return false;
    if (c->type == HF_SQL_TEXT || !c->is_real[c->mark])
        return true;
    c->type = HF_SQL_FLOAT;
    if (c->uneven[c->mark].line != 0 && !f->options.decimal)
        return keep_text(f, c, c->uneven[c->mark], "shows that final zeros vary, which only --decimal ignores");
    return c->target || c->inexact.line == 0 || keep_text(f, c, c->inexact, "cannot be stored exactly as REAL");
}

static bool check_existing_type(struct csv_file *f, struct csv_column *c)
{
    struct csv_example changed = c->code.line == 0 && c->target->affinity == CSV_REAL ? c->inexact : c->code;

    if (changed.line != 0)
        return csv_fail(f, changed.line,
                        VALUE_OF "would lose digits as a number; give the column the type TEXT, or accept the loss "
                                 "with --text",
                        NAME(c, changed));
    if (!c->quotes_numbers)
        remember(&c->word, c->quoted);
    if (c->word.line != 0 && c->target->affinity != CSV_NUMERIC)
        csv_note(f, c->word.line, VALUE_OF "is not a number", NAME(c, c->word));
    c->type = HF_SQL_FLOAT;
    return choose_mark(f, c);
}

bool csv_choose_types(struct csv_file *f)
{
    bool has_column = false;

    if (f->reader.guard_line != 0)
        csv_note(f, f->reader.guard_line,
                 "the apostrophe that protects a formula is not part of the text; --raw keeps it");
    if (f->empty_line != 0)
        csv_note(f, f->empty_line, "this row has no value; --omit-empty omits such rows");
    for (struct csv_column *c = f->columns; c < f->columns + f->width; c++) {
        if (f->targets && !c->target && c->n_values != 0 && !f->options.omits_unknown)
            return csv_fail(f, c->first.line,
                            "the header has no name for the value \"%.*s\" in column %u; --omit-unknown omits it",
                            CSV_SHOW(c->first.text), (unsigned)(c - f->columns) + 1);
        c->is_loaded = c->target ? !c->target->is_generated : !f->targets && (c->is_named || c->n_values != 0);
        c->type = HF_SQL_TEXT;
        has_column |= c->is_loaded;
        if (c->is_loaded && may_be_numeric(f, c) && c->n_values != 0 &&
            !(is_typed(c) ? check_existing_type(f, c) : infer_type(f, c)))
            return false;
    }
    return has_column || csv_fail(f, f->header_line ? f->header_line : f->data_line, "no column can be loaded");
}

/* ---- the second pass ------------------------------------------------------------------------------------- */

/* x'00ff' without quotes. The bytes are in f->room. */
static bool parse_blob(struct csv_file *f, struct hf_slice text)
{
    f->room.len = 0;
    return !f->options.is_raw && take(&text, "x'") && text.len % 2 == 1 && text.ptr[text.len - 1] == '\'' &&
           hf_parse_hex(hf_slice(text.ptr, text.len - 1), hf_buf_append(&f->room, text.len / 2));
}

/* An empty field is NULL, unless it is quoted or its column does not allow NULL. */
static struct hf_sql_value convert(struct csv_file *f, const struct csv_column *c, const struct csv_field *field)
{
    bool is_text = c->target ? c->target->affinity == CSV_TEXT || !is_typed(c) : c->type == HF_SQL_TEXT;
    struct hf_slice text = csv_unquote(field, &f->room);
    struct number n;

    if (f->is_spaced && c != f->columns && !field->is_quoted && text.len != 0 && *text.ptr == ' ')
        text = hf_slice(text.ptr + 1, text.len - 1);
    if (!field->is_quoted && parse_blob(f, text))
        return (struct hf_sql_value){.type = HF_SQL_BLOB, .bytes = hf_buf_slice(&f->room)};
    if (is_quoted_text(f, c, field))
        return (struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = text};
    if (is_text ? text.len == 0 && !field->is_quoted && !(c->target && c->target->is_required)
                : csv_trim(text).len == 0)
        return (struct hf_sql_value){.type = HF_SQL_NULL};
    if (c->type == HF_SQL_TEXT || !parse_number(csv_trim(text), c->mark, &n) || n.is_code)
        return (struct hf_sql_value){.type = HF_SQL_TEXT, .bytes = text};
    if (n.is_real)
        return (struct hf_sql_value){.type = HF_SQL_FLOAT, .real = strtod(n.text, NULL)};
    return (struct hf_sql_value){.type = HF_SQL_INTEGER, .integer = n.integer};
}

enum csv_found csv_next_values(struct csv_file *f, struct hf_buf *args)
{
    static const struct csv_field absent = {{(const uint8_t *)"", 0}, false};
    enum csv_found found = next_row(f);

    for (uint32_t i = 0; found == CSV_ROW && i < f->width; i++) {
        struct hf_sql_value value;

        if (!f->columns[i].is_loaded)
            continue;
        value = convert(f, &f->columns[i], i < f->reader.n ? &f->reader.fields[i] : &absent);
        hf_sql_arg_put(args, hf_slice(NULL, 0), &value);
    }
    return found;
}
