/* sql.c: `holdfast sql`, which queries the keys in a backup or a database file and prints the rows like the sqlite3
 * shell. store/show.h describes the tables and how the file is read. */
#include "data/state_file.h"

#include "base/json.h"
#include "base/mem.h"
#include "base/text.h"
#include "tool/options.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define OUTPUT_BYTES  (64u << 10) /* written at once */
#define KEEP_BYTES    (4u << 20)  /* a buffer that a long value made larger is given back */
#define SQL_BYTES_MAX 1000000u    /* SQLite's own limit */

static const char list_tables[] =
    "SELECT t.name || '(' || group_concat(c.name, ', ') || ')' AS tables FROM sqlite_temp_schema AS t, "
    "pragma_table_info(t.name) AS c GROUP BY t.rowid";

static void print_help(void)
{
    printf("usage: holdfast sql FILE|ARCHIVE 'SELECT ...' [options]\n\n"
           "Runs SQL on the keys in FILE, which is a backup or the database (state-N.db) of a stopped node, or on\n"
           "those at a moment of ARCHIVE. Neither is modified. Without a statement, reads statements from standard\n"
           "input, or lists the tables on a terminal.\n\n"
           "  keys(key, type, elements, size, version, expires_at, lease)\n"
           "  strings(key, value)\n"
           "  hashes(key, field, value, expires_at)\n"
           "  lists(key, position, value)\n"
           "  sets(key, member)\n"
           "  sorted_sets(key, member, score)\n"
           "  streams(key, id, position, field, value)\n"
           "  stream_groups(key, name, last_id, entries_read)\n"
           "  stream_consumers(key, group_name, name, pending, seen_at, active_at)\n"
           "  stream_pending(key, group_name, id, consumer, delivered_at, deliveries)\n"
           "  locks(key, owner, token, expires_at)\n\n"
           "Each table has an additional last column with the database number of the key. Times are milliseconds\n"
           "since 1970; NULL means never. Expired data is not shown. A query with key = '...' stays fast in a\n"
           "large file. The physical tables of the file are main.keys, main.meta and others.\n\n"
           "      --header                print the column names first\n"
           "      --csv                   separate values with commas instead of |; text that a spreadsheet would\n"
           "                              run as a formula is prefixed with '\n"
           "      --raw                   print bytes unescaped, even with --csv or on a terminal\n"
           "      --json                  print an array of objects; binary values appear as {\"hex\":\"00ff\"}\n"
           "      --tmp DIR               directory for unpacking a backup (default: next to it), for replaying an\n"
           "                              archive (default: $TMPDIR or /var/tmp), and for sorting\n"
           "      --quiet                 do not show progress\n\n");
    hf_tool_print_archive_help();
    printf("Exit status: 0 success; 1 the input cannot be read, or the statement is invalid; 2 invalid usage.\n");
}

/* ---- printing -------------------------------------------------------------------------------------------- */

struct printer {
    enum hf_tool_style style; /* JSON, CSV, or the values with a | between them */
    bool has_header, is_terminal, is_raw;
    uint64_t rows; /* of this statement */
    struct hf_buf out;
    struct hf_buf names; /* in JSON, each with a 0 behind it */
};

static bool flush_output(struct printer *p)
{
    char reason[128];
    size_t at = 0;

    while (at < p->out.len) {
        ssize_t n = write(STDOUT_FILENO, p->out.data + at, p->out.len - at);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0) {
            fprintf(stderr, "holdfast: cannot write the rows: %s\n", strerror_r(errno, reason, sizeof reason));
            return false;
        }
        at += (size_t)n;
    }
    p->out.len = 0;
    if (p->out.cap > KEEP_BYTES)
        hf_buf_free(&p->out);
    return true;
}

/* What would move a terminal's cursor, or worse, is shown as its number. */
static void put_visible(struct hf_buf *out, struct hf_slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i], after = i + 1 < text.len ? text.ptr[i + 1] : 0;

        if (c == '\n')
            hf_buf_put(out, "\\n", 2);
        else if (c < 32 || c == 127)
            hf_buf_printf(out, "\\x%02x", c);
        else if (c == 0xc2 && after >= 0x80 && after < 0xa0) /* U+0080 to U+009F */
            hf_buf_printf(out, "\\x%02x\\x%02x", c, text.ptr[++i]);
        else
            hf_buf_put_u8(out, c);
    }
}

static void put_text(struct printer *p, struct hf_slice text, bool is_binary)
{
    if (!p->is_terminal || p->is_raw)
        hf_buf_put(&p->out, text.ptr, text.len);
    else if (!is_binary)
        put_visible(&p->out, text);
    else
        for (size_t i = 0; i < text.len; i++)
            hf_buf_printf(&p->out, text.ptr[i] >= 32 && text.ptr[i] < 127 ? "%c" : "\\x%02x", text.ptr[i]);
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
static bool is_formula(struct hf_slice text)
{
    static const char *const signs[] = {"=",           "+", "-", "@", "\xef\xbc\x9d", "\xef\xbc\x8b", "\xef\xbc\x8d",
                                        "\xef\xbc\xa0"};
    size_t at = 0;

    if (text.len == 0 || is_negative_number(text))
        return false;
    while (at < text.len && text.ptr[at] <= ' ')
        at++;
    for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++)
        if (text.len - at >= strlen(signs[i]) && memcmp(text.ptr + at, signs[i], strlen(signs[i])) == 0)
            return true;
    return text.ptr[0] == '\t' || text.ptr[0] == '\r';
}

/* Quotes are where sqlite3 puts them, and around a semicolon, which separates cells in many locales. */
static void put_csv(struct printer *p, const struct hf_show_value *v)
{
    struct hf_slice text = v->text;
    bool is_binary = v->kind == HF_SHOW_BYTES;
    bool is_guarded = !p->is_raw && (is_binary || v->kind == HF_SHOW_TEXT) && is_formula(text);
    bool needs_quotes = text.len == 0 || is_guarded;

    for (size_t i = 0; i < text.len && !needs_quotes; i++)
        needs_quotes = text.ptr[i] <= ' ' || text.ptr[i] >= 127 || strchr(p->is_raw ? "\"'," : "\"',;", text.ptr[i]);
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
    static const char digits[] = "0123456789abcdef";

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
        hf_buf_printf(out, "{\"hex\":\"");
        for (size_t i = 0; i < v->text.len; i++) {
            hf_buf_put_u8(out, (uint8_t)digits[v->text.ptr[i] >> 4]);
            hf_buf_put_u8(out, (uint8_t)digits[v->text.ptr[i] & 15]);
        }
        hf_buf_printf(out, "\"}");
        break;
    }
}

static void put_value(struct printer *p, const struct hf_show_value *v)
{
    if (p->style == HF_TOOL_JSON)
        put_json(&p->out, v);
    else if (v->kind != HF_SHOW_NULL && p->style == HF_TOOL_CSV)
        put_csv(p, v);
    else if (v->kind != HF_SHOW_NULL)
        put_text(p, v->text, v->kind == HF_SHOW_BYTES);
}

/* ---- rows ------------------------------------------------------------------------------------------------ */

static bool print_names(void *data, unsigned n, const char *const *names)
{
    struct printer *p = data;

    p->rows = 0;
    p->names.len = 0;
    for (unsigned i = 0; i < n; i++) {
        struct hf_show_value name = {HF_SHOW_TEXT, hf_slice_str(names[i])};

        if (p->style == HF_TOOL_JSON) {
            put_json(&p->names, &name);
            hf_buf_put_u8(&p->names, 0);
        } else if (p->has_header) {
            if (i != 0)
                hf_buf_put_u8(&p->out, p->style == HF_TOOL_CSV ? ',' : '|');
            put_value(p, &name);
        }
    }
    if (p->style == HF_TOOL_JSON)
        hf_buf_put_u8(&p->out, '[');
    else if (p->has_header)
        hf_buf_put_u8(&p->out, '\n');
    return true;
}

static bool print_row(void *data, unsigned n, const struct hf_show_value *values)
{
    struct printer *p = data;
    const char *name = (const char *)p->names.data;

    if (p->style == HF_TOOL_JSON)
        hf_buf_printf(&p->out, p->rows == 0 ? "{" : ",\n{");
    for (unsigned i = 0; i < n; i++) {
        if (i != 0)
            hf_buf_put_u8(&p->out, p->style == HF_TOOL_JSON || p->style == HF_TOOL_CSV ? ',' : '|');
        if (p->style == HF_TOOL_JSON) {
            hf_buf_printf(&p->out, "%s:", name);
            name += strlen(name) + 1;
        }
        put_value(p, &values[i]);
    }
    hf_buf_put_u8(&p->out, p->style == HF_TOOL_JSON ? '}' : '\n');
    p->rows++;
    return (p->out.len < OUTPUT_BYTES && !p->is_terminal) || flush_output(p);
}

static bool print_end(void *data)
{
    struct printer *p = data;

    if (p->style == HF_TOOL_JSON)
        hf_buf_printf(&p->out, "]\n");
    return flush_output(p);
}

/* ---- the command line ------------------------------------------------------------------------------------- */

/* All of standard input; NULL after an error message. */
static char *read_statements(void)
{
    struct hf_buf sql = {0};
    char why[128];

    if (hf_text_read_fd(STDIN_FILENO, SQL_BYTES_MAX, &sql, why, sizeof why) == 0)
        return (char *)sql.data;
    fprintf(stderr, "holdfast: cannot read the statements: %s\n", why);
    hf_buf_free(&sql);
    return NULL;
}

static int run(struct printer *p, const struct hf_state_input *in, const char *sql)
{
    const struct hf_show_rows rows = {p, print_names, print_row, print_end};
    struct hf_show *show = NULL;
    char why[1024] = "", *input = NULL;
    int rc = HF_E_INVALID, code;

    if (!sql && isatty(STDIN_FILENO) == 1)
        sql = list_tables;
    else if (!sql)
        sql = input = read_statements();
    code = sql ? hf_tool_open_state(in, &show) : HF_TOOL_FAILED;
    if (show) {
        signal(SIGPIPE, SIG_DFL); /* whoever reads has seen enough: that is the end, without a word */
        rc = hf_show_run(show, sql, &rows, why, sizeof why);
        if (rc != 0 && rc != HF_E_CANCELED && flush_output(p)) /* else it was said */
            fprintf(stderr, "holdfast: %s\n", why);
    }
    hf_show_close(show);
    hf_free(input);
    hf_buf_free(&p->out);
    hf_buf_free(&p->names);
    return code == HF_TOOL_OK && rc != 0 ? HF_TOOL_FAILED : code;
}

int hf_tool_sql(struct hf_tool *tool, int argc, char **argv)
{
    struct printer p = {.is_terminal = isatty(STDOUT_FILENO) == 1};
    struct hf_state_input in = {0};
    const char *words[2] = {0};
    uint32_t n = 0;
    const struct hf_option options[] = {
        HF_STATE_INPUT_OPTIONS(&in),
        {"--header", .flag = &p.has_header},
        {"--csv", .style = HF_TOOL_CSV},
        {"--raw", .flag = &p.is_raw},
        {0},
    };

    for (int i = 1; (i = hf_options_read(tool, options, argc, argv, i)) != argc; i++) {
        if (i < 0)
            return HF_TOOL_USAGE;
        if (strcmp(argv[i], "-header") == 0) /* the spellings of the sqlite3 shell */
            p.has_header = true;
        else if (strcmp(argv[i], "-csv") == 0)
            tool->style = HF_TOOL_CSV;
        else if (strcmp(argv[i], "-json") == 0)
            tool->style = HF_TOOL_JSON;
        else if (argv[i][0] == '-' && !(n == 1 && strpbrk(argv[i], " \n"))) /* a statement may begin with a comment */
            return hf_options_unknown(argc, argv, i, print_help);
        else if (n == 2) {
            fprintf(stderr, "holdfast: more than one statement: put it between quotes\n");
            return HF_TOOL_USAGE;
        } else
            words[n++] = argv[i];
    }
    if (n == 0) {
        fprintf(stderr, "usage: holdfast sql FILE|ARCHIVE 'SELECT ...' (see --help)\n");
        return HF_TOOL_USAGE;
    }
    p.style = tool->style;
    in.from.archive = words[0];
    return run(&p, &in, words[1]);
}
