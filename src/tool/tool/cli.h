/* cli.h: declarations shared by the files of `holdfast cli`: the words of a line, the line editor, and single and bulk
 * commands. */
#ifndef HF_TOOL_CLI_H
#define HF_TOOL_CLI_H

#include "tool/tools.h"

#include <signal.h>

/* ---- words.c: a line and its words ------------------------------------------------------------------------ */

/* Owned strings, each followed by a zero byte that its length does not count. */
struct hf_cli_words {
    char **at;
    size_t *len;
    uint32_t n, cap;
};
void hf_cli_words_free(struct hf_cli_words *w);
void hf_cli_words_add(struct hf_cli_words *w, const void *text, size_t n);
/* Splits a line as redis-cli does (base/words.h). Returns false if a quote is not closed or text follows a closing
 * quote; `out` then holds the words before the error. */
bool hf_cli_words_split(struct hf_cli_words *out, struct hf_slice line);
/* Whether word i exists and equals `word`, ignoring case. */
bool hf_cli_word_is(const struct hf_cli_words *w, uint32_t i, const char *word);
/* Whether the command in this line has a secret word (command/secret.h). The command table must be ready. */
bool hf_cli_line_has_secret(struct hf_slice line);

/* ---- edit.c: the line editor ------------------------------------------------------------------------------ */

struct hf_cli_editor;
/* The history is in the file that the environment variable names (none if it is empty), or else in this file of the
 * home directory. Returns NULL if the terminal cannot be used. */
struct hf_cli_editor *hf_cli_editor_open(const char *variable, const char *file);
/* For lines that are not commands: Tab inserts itself, and reading fails once a signal handler sets *is_canceled. */
void hf_cli_editor_use_for_text(struct hf_cli_editor *e, const volatile sig_atomic_t *is_canceled);
void hf_cli_editor_close(struct hf_cli_editor *e);
/* Reads a line exactly as the terminal sent it. Returns false at the end of the input. */
bool hf_cli_editor_read(struct hf_cli_editor *e, const char *prompt, struct hf_buf *line);
void hf_cli_editor_remember(struct hf_cli_editor *e);
void hf_cli_editor_clear(struct hf_cli_editor *e);

/* ---- cli.c and shell.c: single commands ------------------------------------------------------------------- */

struct hf_cli {
    struct hf_tool *tool;
    const char *between, *behind; /* raw output: the separator of elements, and the terminator of replies */
    bool is_error_apart;          /* server errors go to stderr */
    uint64_t line;                /* the input line number, from 1; 0 = interactive */
    int pause_ms;                 /* between repetitions */
    bool is_in_transaction;       /* MULTI has succeeded, and no EXEC or DISCARD has followed */
    bool is_watching;             /* the same for WATCH */
    bool is_broken_off;           /* output: the connection broke during MULTI or WATCH */
};
/* Runs the command in a line, unless the line is empty. Returns the exit code. */
int hf_cli_run_line(struct hf_cli *cli, struct hf_slice line);
/* Runs the interactive shell until its input ends. */
int hf_cli_shell(struct hf_cli *cli);

/* ---- bulk.c: many commands, many keys --------------------------------------------------------------------- */

/* Sends the commands of standard input, in RESP or one per line, without waiting for each reply. */
int hf_cli_pipe(struct hf_tool *tool, uint64_t timeout_ms);
/* Prints the names of the keys. A NULL pattern matches all keys, and count 0 uses the server's default. Waits pause_ms
 * between requests. */
int hf_cli_scan(struct hf_tool *tool, const char *pattern, uint64_t count, int pause_ms, bool is_quoted);

#endif
