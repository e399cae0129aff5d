/* internal.h: declarations shared by the files of the SQL shell.
 *
 *   shell.c     reads the input: a terminal, a file or an argument
 *   commands.c  the commands that begin with a dot
 *   import.c    .import
 *   run.c       sends statements in batches, and reports their results */
#ifndef HF_SHELL_INTERNAL_H
#define HF_SHELL_INTERNAL_H

#include "shell/session.h"
#include "shell/shell.h"
#include "shell/split.h"
#include "tool/cli.h"

#define SHELL_BATCH_MAX 4096u

/* Statements that are sent as one request. */
struct shell_batch {
    struct hf_buf steps;
    uint32_t n;
    uint64_t lines[SHELL_BATCH_MAX]; /* where each begins */
    bool may_write, may_commit;
    bool is_open; /* a transaction is open after the batch, if all statements succeed */
};

/* The source of the current lines. */
struct shell_input {
    const char *name;    /* of the file, or NULL */
    uint64_t line;       /* 0 = lines are not counted */
    uint64_t first;      /* the line on which the current statement begins */
    uint64_t statements; /* so far; on a terminal, since the last prompt */
    unsigned depth;      /* of nested .read commands */
    bool defers_keys;    /* it has set defer_foreign_keys outside a transaction, as an export of D1 does */
    struct hf_split split;
};

struct shell {
    struct session session;
    struct hf_printer *printer;
    struct shell_input *input;
    struct shell_batch batch;
    bool is_interactive, shows_time, shows_changes;
    bool bails;       /* an error stops the input */
    bool is_stopping; /* skip the rest of the input; on a terminal, of the line */
    bool is_quitting;
    int code; /* the highest exit code so far */
};

/* Prints an error about a line of the input, with its control characters escaped. */
void shell_fail(struct shell *sh, int code, uint64_t line, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Adds a statement to the batch, which is sent if it is full or if no statement may follow. `args` may be empty. */
void shell_add(struct shell *sh, struct hf_slice sql, struct hf_slice args, enum hf_statement_kind kind);
void shell_flush(struct shell *sh);

void shell_run_command(struct shell *sh, struct hf_slice line);
void shell_read_file(struct shell *sh, const char *path);
void shell_import(struct shell *sh, struct hf_cli_words *w);
void shell_print_import_help(void);

#endif
