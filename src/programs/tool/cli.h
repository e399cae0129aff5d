/* cli.h: what the parts of `holdfast cli` share: lines of text however they were saved, the words of a line, the
 * terminal's line editor, and work with many commands. */
#ifndef HF_TOOL_CLI_H
#define HF_TOOL_CLI_H

#include "tool/tools.h"

/* ---- words.c: a line and its words ------------------------------------------------------------------------ */

/* Owned texts, each with a 0 behind it that its length does not count. */
struct hf_cli_words {
    char **at;
    size_t *len;
    uint32_t n, cap;
};
void hf_cli_words_free(struct hf_cli_words *w);
void hf_cli_words_add(struct hf_cli_words *w, const void *text, size_t n);
/* Takes a line apart as redis-cli does. False: a quote is not closed, or text follows a closing quote; out then holds
 * the words before it. */
bool hf_cli_words_split(struct hf_cli_words *out, struct hf_slice line);
/* Is this word (from 0) the same but for case? False when there are not so many. */
bool hf_cli_word_is(const struct hf_cli_words *w, uint32_t i, const char *word);
/* Does the command carry a password? Such lines are not kept. */
bool hf_cli_words_have_secret(const struct hf_cli_words *w);

/* ---- edit.c: the line editor ------------------------------------------------------------------------------ */

struct hf_cli_editor;
/* history: where lines are kept, NULL = nowhere. NULL: the terminal cannot be used. */
struct hf_cli_editor *hf_cli_editor_open(const char *history);
void hf_cli_editor_close(struct hf_cli_editor *e);
/* The bytes of a line as the terminal sent them. False at the end of the input. */
bool hf_cli_editor_read(struct hf_cli_editor *e, const char *prompt, struct hf_buf *line);
void hf_cli_editor_remember(struct hf_cli_editor *e);
void hf_cli_editor_clear(struct hf_cli_editor *e);

/* ---- cli.c and shell.c: one command after the other ------------------------------------------------------- */

struct hf_cli {
    struct hf_tool *tool;
    const char *between, *behind; /* raw: the elements of an answer, and each answer */
    bool is_error_apart;          /* errors of the server go to stderr */
    uint64_t line;                /* of the input, from 1; 0 = typed */
    int pause_ms;                 /* between repetitions */
    bool is_in_transaction;       /* MULTI was answered, and neither EXEC nor DISCARD yet */
    bool is_watching;             /* the same for WATCH */
    bool is_broken_off;           /* out: the connection broke while one of them held */
};
/* Run the command in a line, none if it is empty. Returns the exit code. */
int hf_cli_run_line(struct hf_cli *cli, struct hf_slice line);
/* Commands typed on a terminal, until it ends. */
int hf_cli_shell(struct hf_cli *cli);

/* ---- bulk.c: many commands, many keys --------------------------------------------------------------------- */

/* Sends the commands of standard input, in the protocol or one a line, without waiting for each answer. */
int hf_cli_pipe(struct hf_tool *tool, uint64_t timeout_ms);
/* Prints the names of all keys. pattern NULL = all, count 0 = the server's choice, pause between two requests. */
int hf_cli_scan(struct hf_tool *tool, const char *pattern, uint64_t count, int pause_ms, bool is_quoted);

#endif
