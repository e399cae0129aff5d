/* csv_layout.c: finds the separator, the title and the header from the first rows, and names the columns. See csv.h. */
#include "shell/csv.h"

#include "base/mem.h"

#include <inttypes.h>
#include <strings.h>

#define SAMPLE_ROWS      100u
#define SAMPLE_BYTES     (1u << 20) /* for each separator that is tried */
#define TITLE_ROWS_MAX   20u
#define CONTRAST_ROWS    3u
#define COMPARED_COLUMNS 64u

struct row {
    size_t start;
    uint64_t line, last_line;
    uint32_t n, n_filled, n_used;
    uint32_t n_known;        /* fields that name a column of the existing table */
    uint64_t numbers, words; /* a bit for each of the first columns */
    bool follows_gap, is_spaced;
};

struct sample {
    struct row rows[TITLE_ROWS_MAX + CONTRAST_ROWS];
    uint32_t n;
};

/* ---- the separator --------------------------------------------------------------------------------------- */

/* Positions the reader after the lines of --skip, which need not be valid. */
static void begin_rows(struct csv_file *f, uint8_t separator)
{
    struct csv_reader *r = &f->reader;

    r->separator = separator;
    csv_rewind(f);
    while (r->next_line <= f->options.skip) {
        size_t at = r->at;
        uint64_t line = r->next_line;

        if (csv_next(r) == CSV_END)
            return;
        if (r->line > f->options.skip) {
            r->at = at;
            r->next_line = line;
            return;
        }
    }
}

/* Excel reads the separator from a first line such as sep=; and pads that line when it saves the file again. */
static uint8_t take_separator_line(struct csv_file *f)
{
    struct hf_slice text = f->reader.text;
    size_t at = f->data_at + (f->data_at < text.len && text.ptr[f->data_at] == '"');
    uint8_t separator;

    if (text.len - at < 5 || !hf_slice_is(hf_slice(text.ptr + at, 4), "sep="))
        return 0;
    separator = text.ptr[at + 4];
    if (separator != '\t' && (separator < ' ' || separator > '~' || separator == '"'))
        return 0;
    for (at += 5; at < text.len && (text.ptr[at] == separator || text.ptr[at] == '"');)
        at++;
    if (at < text.len && text.ptr[at] != '\r' && text.ptr[at] != '\n')
        return 0;
    at += at + 1 < text.len && text.ptr[at] == '\r' && text.ptr[at + 1] == '\n';
    f->data_at = at + (at < text.len);
    f->data_line = 2;
    return separator;
}

static uint32_t count_stored_columns(const struct csv_file *f)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < f->n_targets; i++)
        n += !f->targets[i].is_generated;
    return n;
}

/* Twice the largest number of sampled rows that a separator splits into equally many fields, plus one if the table has
 * that many columns. */
static uint32_t rate_separator(struct csv_file *f, uint8_t separator, uint64_t *line)
{
    struct csv_reader *r = &f->reader;
    uint32_t widths[SAMPLE_ROWS], n = 0, best = 0, n_columns = count_stored_columns(f);
    size_t len = r->text.len;
    enum csv_found found;

    begin_rows(f, separator);
    r->text.len = len - r->at > SAMPLE_BYTES ? r->at + SAMPLE_BYTES : len;
    for (uint32_t i = 0; i < SAMPLE_ROWS && (found = csv_next(r)) != CSV_END; i++) {
        uint32_t count = r->n == n_columns;

        if (found == CSV_ERROR || r->n == 1)
            continue;
        *line = n == 0 ? r->line : *line;
        widths[n++] = r->n;
        for (uint32_t k = 0; k < n; k++)
            count += widths[k] == r->n ? 2 : 0;
        best = count > best ? count : best;
    }
    r->text.len = len;
    return best;
}

static bool find_separator(struct csv_file *f, uint8_t *separator)
{
    static const uint8_t candidates[] = {'\t', ',', ';', '|'};
    uint8_t likely = f->options.likely_separator ? f->options.likely_separator : '\t', rival = 0;
    uint32_t best = 0;
    uint64_t line = 1;

    *separator = f->options.likely_separator ? f->options.likely_separator : ',';
    for (size_t i = 0; i < sizeof candidates; i++) {
        uint64_t first = 1;
        uint32_t rating = rate_separator(f, candidates[i], &first);

        if (rating > best || (rating != 0 && rating == best && candidates[i] == likely)) {
            *separator = candidates[i];
            best = rating;
            line = first;
            rival = 0;
        } else if (rating != 0 && rating == best && *separator != likely && *separator != '\t') {
            rival = candidates[i];
        }
    }
    return rival == 0 ||
           csv_fail(f, line, "the separator may be '%c' or '%c'; specify it with --separator", *separator, rival);
}

/* ---- the first rows -------------------------------------------------------------------------------------- */

static const struct csv_target *find_target(const struct csv_file *f, struct hf_slice name)
{
    for (uint32_t i = 0; i < f->n_targets; i++)
        if (hf_slice_is(name, f->targets[i].name))
            return &f->targets[i];
    return NULL;
}

/* Dates and times count too. */
static bool looks_numeric(struct hf_slice text)
{
    bool has_digit = false;

    for (size_t i = 0; i < text.len; i++) {
        if (!strchr("0123456789+-.,:/ ", text.ptr[i]))
            return false;
        has_digit |= text.ptr[i] >= '0' && text.ptr[i] <= '9';
    }
    return has_digit;
}

static struct row describe_row(struct csv_file *f)
{
    const struct csv_reader *r = &f->reader;
    struct row row = {r->start, r->line, r->next_line - 1, r->n, r->n_filled, r->n_used, .follows_gap = r->follows_gap};

    row.is_spaced = r->n_used > 1;
    for (uint32_t i = 0; i < r->n_used; i++) {
        const struct csv_field *field = &r->fields[i];
        struct hf_slice text = csv_trim(csv_unquote(field, &f->room));

        f->quotes_texts |= !field->is_quoted && text.len != 0 && !f->options.decimal;
        if (i != 0)
            row.is_spaced &= field->is_quoted ? field->text.ptr[-2] == ' ' : field->text.len && *field->text.ptr == ' ';
        if (text.len != 0 && i < COMPARED_COLUMNS)
            *(looks_numeric(text) ? &row.numbers : &row.words) |= UINT64_C(1) << i;
        row.n_known += text.len != 0 && find_target(f, text) != NULL;
    }
    return row;
}

/* An error in a later row is reported when all rows are checked. */
static bool take_sample(struct csv_file *f, struct sample *s)
{
    enum csv_found found = CSV_END;

    while (s->n < TITLE_ROWS_MAX + CONTRAST_ROWS && (found = csv_next(&f->reader)) == CSV_ROW)
        s->rows[s->n++] = describe_row(f);
    if (s->n == 0 && found == CSV_ERROR)
        return csv_fail(f, f->reader.line, "%s", f->reader.error);
    return s->n != 0 || csv_fail(f, f->options.skip + 1, "the file has no rows");
}

/* ---- the header ------------------------------------------------------------------------------------------ */

/* Whether a row has no number, and has a word above a number. */
static bool has_contrast(const struct sample *s, uint32_t i)
{
    uint64_t below = 0;

    for (uint32_t k = i + 1; k < s->n && k <= i + CONTRAST_ROWS; k++)
        below |= s->rows[k].numbers;
    return s->rows[i].numbers == 0 && (s->rows[i].words & below) != 0;
}

/* A title is omitted only on request, because it may be data. */
static bool refuse_title(struct csv_file *f, const struct row *first, const struct row *other)
{
    return csv_fail(f, first->line,
                    "the table may begin here, or on line %" PRIu64 " after a title; specify --skip %" PRIu64
                    " or --skip %" PRIu64,
                    other->line, first->line - 1, other->line - 1);
}

/* A later row may be the header if it is wider than all above it, or if it begins the first block with numbers. */
static bool check_title(struct csv_file *f, const struct sample *s)
{
    struct row above = s->rows[0];
    uint32_t other = 0;

    for (uint32_t i = 1; i < s->n && i <= TITLE_ROWS_MAX; i++) {
        const struct row *row = &s->rows[i];

        if (row->n_used > above.n_used
                ? row->numbers == 0 || row->follows_gap || above.n_filled == 1
                : has_contrast(s, i) && above.numbers == 0 && row->n_filled > (row->follows_gap ? 1 : above.n_filled))
            other = i;
        above.n_used = row->n_used > above.n_used ? row->n_used : above.n_used;
        above.n_filled = row->n_filled > above.n_filled ? row->n_filled : above.n_filled;
        above.numbers |= row->numbers;
    }
    return other == 0 || refuse_title(f, s->rows, &s->rows[other]);
}

/* The first row that has only names of the table's columns, and more fields than any above it. */
static bool find_known_header(const struct csv_file *f, const struct sample *s, uint32_t *first)
{
    uint32_t widest = 0;

    for (uint32_t i = 0; i < (f->options.has_skip ? 1 : s->n); i++) {
        const struct row *row = &s->rows[i];

        if (row->n_known == row->n_filled && (row->n_filled > widest || (row->n_filled > 1 && row->follows_gap))) {
            *first = i;
            return true;
        }
        widest = row->n_filled > widest ? row->n_filled : widest;
    }
    return false;
}

static bool find_header(struct csv_file *f, const struct sample *s, bool *has_header)
{
    const struct csv_options *o = &f->options;
    const struct row *row = s->rows;
    uint32_t known = 0;

    *has_header = !o->lacks_header;
    if (o->lacks_header || (f->targets && find_known_header(f, s, &known)))
        return known == 0 || refuse_title(f, row, &s->rows[known]);
    if (!o->has_skip && !check_title(f, s))
        return false;
    if (o->has_header || (row->numbers == 0 && (!f->targets || row->n_known != 0)))
        return true;
    if (!f->targets)
        return csv_fail(f, row->line,
                        "the first row contains a number, so it may be data; specify --header or "
                        "--no-header");
    *has_header = false;
    if (o->has_skip || row->numbers != 0 || (o->assumes_data && !has_contrast(s, 0)))
        return true;
    return csv_fail(f, row->line,
                    "this row may be a header, but it names no column of the table; to fill the columns by position, "
                    "specify --skip %" PRIu64 " to omit it, or --no-header to load all rows",
                    row->last_line);
}

/* ---- the columns ----------------------------------------------------------------------------------------- */

static bool is_taken(const struct csv_file *f, uint32_t i, const char *name)
{
    for (uint32_t k = 0; k < f->width; k++)
        if (k != i && f->columns[k].name && strcasecmp(f->columns[k].name, name) == 0)
            return true;
    return false;
}

/* A name that the file gives only once is never changed. With --header, a repeated one gets the number of its column.
 */
static bool name_columns(struct csv_file *f)
{
    const struct csv_field *fields = f->reader.fields;

    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; i < f->width; i++) {
            struct csv_column *c = &f->columns[i];
            struct hf_slice given = f->header_line ? csv_trim(csv_unquote(&fields[i], &f->room)) : hf_slice("", 0);
            char *name;

            if (c->name || (pass == 0 && given.len == 0))
                continue;
            c->is_named = given.len != 0;
            name = c->is_named ? hf_asprintf("%.*s", (int)given.len, given.ptr) : hf_asprintf("column%u", i + 1);
            while (pass == 1 && is_taken(f, i, name)) {
                char *longer = hf_asprintf("%s_%u", name, i + 1);

                hf_free(name);
                name = longer;
            }
            if (pass == 0 && is_taken(f, i, name))
                hf_free(name);
            else
                c->name = name;
            if (pass == 1 && c->is_named && !f->options.has_header)
                return csv_fail(f, f->header_line,
                                "the name \"%.*s\" is repeated; with --header, column %u is named \"%.100s\"",
                                CSV_SHOW(given), i + 1, c->name);
        }
    }
    return true;
}

static bool assign_by_name(struct csv_file *f, const struct row *header)
{
    for (struct csv_column *c = f->columns; c < f->columns + f->width; c++) {
        c->target = find_target(f, hf_slice_str(c->name));
        if (!c->target && c->is_named && !f->options.omits_unknown)
            return csv_fail(
                f, header->line,
                "the table has no column \"%.100s\"; specify --omit-unknown, or fill the columns by position "
                "with --skip %" PRIu64 " --no-header",
                c->name, header->last_line);
    }
    return true;
}

static void assign_by_position(struct csv_file *f)
{
    for (const struct csv_target *t = f->targets; t < f->targets + f->n_targets && f->width < CSV_COLUMNS_MAX; t++)
        if (!t->is_generated)
            f->columns[f->width++] = (struct csv_column){.name = hf_strdup(t->name), .target = t, .is_named = true};
}

static bool define_columns(struct csv_file *f, const struct row *first, bool has_header)
{
    struct csv_reader *r = &f->reader;

    r->at = first->start;
    r->next_line = first->line;
    r->guard_line = 0;
    (void)csv_next(r);
    f->is_spaced = has_header && first->is_spaced;
    f->header_line = has_header ? first->line : 0;
    if (!has_header)
        begin_rows(f, r->separator); /* rows of NULLs may precede the first one */
    f->data_at = r->at;
    f->data_line = r->next_line;
    if (f->targets && !has_header) {
        assign_by_position(f);
        f->n_required = f->width;
        return true;
    }
    f->width = first->n;
    f->n_required = first->n_used;
    return name_columns(f) && (!f->targets || assign_by_name(f, first));
}

bool csv_open(struct csv_file *f, struct hf_slice text)
{
    struct sample s = {0};
    uint8_t separator;
    bool has_header;

    if (text.len != 0 && text.ptr[text.len - 1] == 0x1a) /* the end of a DOS file */
        text.len--;
    f->reader.text = text;
    f->reader.has_quotes = !f->options.lacks_quotes;
    f->reader.is_raw = f->options.is_raw;
    f->data_at = hf_has_prefix_str(text, "\xef\xbb\xbf") ? 3 : 0;
    f->data_line = 1;
    separator = take_separator_line(f);
    separator = f->options.separator ? f->options.separator : separator;
    if (!separator && !find_separator(f, &separator))
        return false;
    begin_rows(f, separator);
    if (!take_sample(f, &s) || !find_header(f, &s, &has_header) || !define_columns(f, s.rows, has_header))
        return false;
    f->reader.n_empty = f->options.omits_empty ? 0 : f->width;
    return true;
}
