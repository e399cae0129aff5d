/* shell.c: reads the input of the SQL shell from a terminal, a file or an argument. See shell.h and internal.h. */
#include "shell/internal.h"

#include "base/mem.h"
#include "base/text.h"
#include "tool/cli.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define STATEMENT_MIB_MAX 256u /* enough for the largest value in hexadecimal */
#define READ_DEPTH_MAX    16u

static void add_statement(struct shell *sh)
{
    struct hf_split *split = &sh->input->split;

    sh->input->statements++;
    shell_add(sh, hf_buf_slice(&split->sql), hf_slice(NULL, 0), split->kind);
    hf_split_reset(split);
}

/* Runs the statements before the fault, and stops. */
static void reject_input(struct shell *sh, uint64_t line, const char *why)
{
    shell_flush(sh);
    if (!sh->is_stopping)
        shell_fail(sh, HF_TOOL_FAILED, line, "%s", why);
    sh->is_stopping = true;
}

/* `line` includes its terminator. */
static void take_line(struct shell *sh, struct hf_slice line)
{
    struct shell_input *in = sh->input;
    size_t indent = 0;

    while (indent + 1 < line.len && (line.ptr[indent] == ' ' || line.ptr[indent] == '\t'))
        indent++;
    if (in->split.sql.len + line.len > STATEMENT_MIB_MAX << 20) {
        reject_input(sh, in->split.sql.len > 0 ? in->first : in->line, "the statement is longer than 256 MiB");
    } else if (line.ptr[indent] == '.' && in->split.sql.len == 0 && !in->split.closing) {
        shell_flush(sh);
        in->first = in->line;
        if (!sh->is_stopping)
            shell_run_command(sh, line);
    } else {
        while (line.len > 0 && !sh->is_stopping) {
            if (in->split.sql.len == 0)
                in->first = in->line;
            if (hf_split_next(&in->split, &line))
                add_statement(sh);
        }
    }
    if (session_is_interrupted && !sh->is_stopping) {
        shell_fail(sh, HF_TOOL_FAILED, sh->batch.n > 0 ? sh->batch.lines[0] : in->line, "interrupted");
        sh->is_stopping = true;
        sh->batch.steps.len = sh->batch.n = 0;
    }
}

/* The last statement needs no semicolon. */
static void end_input(struct shell *sh)
{
    if (sh->input->split.sql.len > 0)
        add_statement(sh);
    shell_flush(sh);
}

static void read_stream(struct shell *sh, int fd, const char *name)
{
    struct shell_input *outer = sh->input, in = {.name = name, .depth = outer->depth + 1};
    struct hf_text_stream *stream = hf_calloc(1, sizeof *stream);
    struct hf_buf line = {0};
    char why[256];
    int taken = 0;

    stream->fd = fd;
    sh->input = &in;
    while (!sh->is_stopping && (taken = hf_text_stream_next(stream, &line, why, sizeof why)) > 0) {
        in.line++;
        hf_buf_put_u8(&line, '\n');
        take_line(sh, hf_buf_slice(&line));
        in.line -= !sh->is_stopping && !hf_split_end_line(&in.split, stream);
        if (hf_text_stream_is_idle(stream))
            shell_flush(sh);
    }
    if (taken < 0)
        reject_input(sh, in.line + 1, why);
    end_input(sh);
    sh->input = outer;
    hf_buf_free(&in.split.sql);
    hf_buf_free(&line);
    hf_free(stream);
}

void shell_read_file(struct shell *sh, const char *path)
{
    char reason[128];
    int fd;

    if (sh->input->depth >= READ_DEPTH_MAX) {
        reject_input(sh, sh->input->line, ".read is nested too deeply");
        return;
    }
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        shell_fail(sh, HF_TOOL_FAILED, sh->input->line, "cannot open %s: %s", path,
                   strerror_r(errno, reason, sizeof reason));
        return;
    }
    read_stream(sh, fd, path);
    close(fd);
}

static void read_argument(struct shell *sh, const char *text)
{
    bool has_lines = strchr(text, '\n') != NULL;

    if (strncmp(text, "\xef\xbb\xbf", 3) == 0) /* "$(cat FILE)" keeps a byte order mark */
        text += 3;
    while (*text && !sh->is_stopping) {
        size_t n = strcspn(text, "\n");

        n += text[n] == '\n';
        sh->input->line += has_lines;
        take_line(sh, hf_slice(text, n));
        text += n;
    }
    end_input(sh);
}

/* ---- the terminal ---------------------------------------------------------------------------------------- */

static void format_prompt(const struct shell *sh, char *out, size_t cap)
{
    const struct hf_split *split = &sh->input->split;
    enum hf_sql_transaction transaction = sh->session.stream.transaction;
    const char *database = sh->session.tool->sql_database;

    if (split->sql.len > 0 || split->closing)
        snprintf(out, cap, "%3s> ",
                 split->closing == '/' ? "/*"
                 : split->closing      ? (char[]){(char)split->closing, 0}
                                       : "...");
    else
        snprintf(out, cap, "%s%s> ", hf_tool_is_named_database(database) ? database : "sql",
                 transaction == HF_SQL_AUTOCOMMIT ? ""
                 : transaction == HF_SQL_ABORTED  ? "(aborted)"
                                                  : "(TX)");
}

static void read_terminal(struct shell *sh)
{
    struct hf_cli_editor *editor;
    struct hf_buf line = {0};
    struct sigaction before;
    bool has_warned = false;

    session_catch_interrupts(&before);
    editor = hf_cli_editor_open("HOLDFAST_SQL_HISTORY", ".holdfast_sql_history");
    if (!editor) {
        shell_fail(sh, HF_TOOL_FAILED, 0, "the terminal cannot be used");
        return;
    }
    hf_cli_editor_use_for_text(editor, &session_is_interrupted);
    printf("holdfast " HF_VERSION ", connected to %s. Statements end with a semicolon; .help lists the commands.\n",
           sh->session.tool->link_server);
    while (!sh->is_quitting) {
        char prompt[HF_TOOL_SQL_DATABASE_SIZE + 16];

        if (sh->is_stopping || session_is_interrupted)
            hf_split_reset(&sh->input->split);
        sh->is_stopping = false;
        sh->input->statements = 0;
        session_is_interrupted = 0;
        format_prompt(sh, prompt, sizeof prompt);
        if (!hf_cli_editor_read(editor, prompt, &line)) {
            printf(session_is_interrupted ? "^C\n" : "\n");
            sh->is_quitting = !session_is_interrupted;
            continue;
        }
        if (line.len > 0)
            hf_cli_editor_remember(editor);
        hf_buf_put_u8(&line, '\n');
        take_line(sh, hf_buf_slice(&line));
        shell_flush(sh);
        if (sh->session.stream.transaction == HF_SQL_OPEN_WRITE && !has_warned) {
            fprintf(stderr, "Other writers wait for this transaction. Once it has written, it is rolled back if it is "
                            "idle for longer than sql-idle-timeout.\n");
            has_warned = true;
        }
    }
    hf_cli_editor_close(editor);
    hf_buf_free(&line);
    sh->code = HF_TOOL_OK;
}

int hf_shell_run(struct hf_tool *tool, struct hf_printer *printer, const char *level, const char *text)
{
    struct shell *sh = hf_calloc(1, sizeof *sh);
    struct shell_input in = {0};
    int code;

    sh->session = (struct session){.tool = tool, .level = level};
    sh->printer = printer;
    sh->input = &in;
    sh->bails = true;
    sh->is_interactive = !text && isatty(STDIN_FILENO) == 1;
    sh->code = session_open(&sh->session);
    if (sh->code == HF_TOOL_OK && text)
        read_argument(sh, text);
    else if (sh->code == HF_TOOL_OK && sh->is_interactive)
        read_terminal(sh);
    else if (sh->code == HF_TOOL_OK)
        read_stream(sh, STDIN_FILENO, NULL);
    if (sh->session.stream.transaction == HF_SQL_OPEN_WRITE ||
        (sh->session.stream.transaction == HF_SQL_ABORTED && sh->code == HF_TOOL_OK))
        shell_fail(sh, sh->is_interactive ? HF_TOOL_OK : HF_TOOL_FAILED, 0,
                   "the transaction was not committed, and is rolled back");
    session_close(&sh->session);
    code = sh->code;
    hf_buf_free(&in.split.sql);
    hf_buf_free(&sh->batch.steps);
    hf_free(sh);
    return code;
}
