/* dump.c: runs the statements of a SQL dump in a temporary database, which is then imported like a SQLite file. See
 * operand.h. */
#include "import/operand.h"

#include "import/table.h"
#include "inspect/dump_db.h"
#include "shell/load.h"
#include "shell/split.h"

#include <inttypes.h>

#define REPORT_BYTES (256u << 10) /* between two reports of progress */
#define HEAD_BYTES   4096u

struct dump {
    struct hf_input *in;
    struct hf_dump_db *db;
    struct hf_split split;
    uint64_t line, first; /* the latter is that of the current statement */
    uint8_t line_end;     /* LF, or CR if the file has no LF */
    bool is_crlf;         /* its line ends were converted, including those in strings */
};

static bool has_in_head(struct hf_slice bytes, const char *text)
{
    return bytes.len != 0 && memmem(bytes.ptr, bytes.len < HEAD_BYTES ? bytes.len : HEAD_BYTES, text, strlen(text));
}

static const char *advise(const struct dump *d, const char *error)
{
    if (has_in_head(d->in->bytes, "PostgreSQL database dump") || has_in_head(d->in->bytes, "MySQL dump") ||
        has_in_head(d->in->bytes, "MariaDB dump"))
        return "; this is a dump of another database system, so export its tables as CSV";
    if (strncmp(error, "no such table", strlen("no such table")) == 0)
        return "; a dump must create its tables, and `holdfast sql` runs statements on existing ones";
    if (strcmp(error, "malformed JSON") == 0)
        return "; JSONB and JSON5 can need a newer SQLite, so import the database's file instead of its dump";
    return "";
}

static bool fail(const struct dump *d, uint64_t line, const char *error)
{
    if (hf_tool_is_stopped())
        hf_tool_error("interrupted; nothing was imported");
    else
        load_report("%s, line %" PRIu64 ": %s%s; nothing was imported", d->in->name, line, error, advise(d, error));
    return false;
}

static bool run_statement(struct dump *d)
{
    const char *error = hf_dump_db_run(d->db, table_text(&d->split.sql));

    hf_split_reset(&d->split);
    return (!error && !hf_tool_is_stopped()) || fail(d, d->first, error);
}

/* `.recover` writes the first of these commands. The others affect only the output of the sqlite3 shell. */
static bool take_command(const struct dump *d, struct hf_slice line)
{
    static const char *const ignored[] = {".dbconfig ", ".bail ", ".echo ", ".header", ".mode ", ".timer "};

    for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; i++)
        if (hf_has_prefix_str(line, ignored[i]))
            return true;
    return fail(d, d->line, "a dump may not contain commands of the sqlite3 shell");
}

static bool take_part(struct dump *d, struct hf_slice part)
{
    while (part.len != 0) {
        if (d->split.sql.len == 0)
            d->first = d->line;
        if (hf_split_next(&d->split, &part) && !run_statement(d))
            return false;
    }
    return true;
}

/* `line` lacks its terminator. A CR inside a string is data, unless every line ends with one. */
static bool take_line(struct dump *d, struct hf_slice line)
{
    d->line++;
    if (d->is_crlf && line.len != 0 && line.ptr[line.len - 1] == '\r')
        line.len--;
    if (memchr(line.ptr, 0, line.len))
        return fail(d, d->line, "the file contains a zero byte, so it is not SQL");
    if (line.len != 0 && line.ptr[0] == '.' && d->split.sql.len == 0 && !d->split.closing)
        return take_command(d, line);
    return take_part(d, line) && take_part(d, W("\n"));
}

static bool take_lines(struct dump *d, struct hf_tool_progress *progress)
{
    struct hf_slice text = d->in->bytes;
    const uint8_t *end = text.len != 0 ? memchr(text.ptr, '\n', text.len) : NULL;
    size_t released = 0, at = hf_has_prefix_str(text, "\xef\xbb\xbf") ? 3 : 0;
    const char *error;

    d->line_end = end ? '\n' : '\r';
    d->is_crlf = end && end != text.ptr && end[-1] == '\r';
    if (text.len != 0 && text.ptr[text.len - 1] == 0x1a) /* the end of a DOS file */
        text.len--;
    while (at < text.len) {
        size_t len;

        end = memchr(text.ptr + at, d->line_end, text.len - at);
        len = end ? (size_t)(end - text.ptr) - at : text.len - at;
        if (!take_line(d, hf_slice(text.ptr + at, len)))
            return false;
        at += len + (end != NULL);
        if (at >= progress->done + REPORT_BYTES || at == text.len) {
            hf_tool_progress_step(progress, at);
            hf_input_release(d->in->bytes, at, &released);
        }
    }
    if (d->split.sql.len != 0 && !run_statement(d))
        return false;
    error = hf_dump_db_finish(d->db);
    return !error || fail(d, d->line + (d->line == 0), error);
}

bool import_run_dump(struct hf_input *in, const char *encoding, const char *path, bool is_quiet)
{
    struct dump d = {.in = in};
    struct hf_tool_progress progress;
    const char *orphan;
    bool is_ok;

    if (!hf_input_check_format(in->name, in->bytes) || !hf_input_decode(in, encoding))
        return false;
    d.db = hf_dump_db_open(path, hf_tool_is_stopped);
    hf_tool_progress_begin(&progress, "reading", in->bytes.len, true, is_quiet || in->bytes.len <= REPORT_BYTES);
    is_ok = take_lines(&d, &progress);
    hf_tool_progress_end(&progress);
    if (is_ok && (orphan = hf_dump_db_find_orphan(d.db)) != NULL)
        load_report("%s: rows of the table \"%s\" refer to rows that the dump lacks", in->name, orphan);
    hf_dump_db_close(d.db);
    hf_buf_free(&d.split.sql);
    return is_ok;
}
