/* options.h: the command line parser of all subcommands. Each subcommand describes its options in a table. */
#ifndef HF_TOOL_OPTIONS_H
#define HF_TOOL_OPTIONS_H

#include "tool/tools.h"

/* An option takes a value if `text`, `number` or `needs` is set. All of its effects are optional and occur in the order
 * of the members. A table ends with a zeroed row. */
struct hf_option {
    const char *name;  /* "-p" or "--out" */
    const char *needs; /* completes the error for a missing value; the default is "a value" */
    const char **text;
    uint64_t *number, low, high;
    bool *flag;               /* set to true */
    bool is_secret;           /* the value is removed from the command line (arguments.h) */
    enum hf_tool_style style; /* stored in the tool unless it is HF_TOOL_AUTO */
    /* Prints an error and returns false to reject the option. */
    bool (*take)(const struct hf_option *option, char *value);
    void *data;
};

/* Applies the options from argv[i] on: those in the table, which may be NULL, and the common ones unless `tool` is
 * NULL. Returns the index of the first other argument, argc if there is none, or -1 after printing an error. */
int hf_options_read(struct hf_tool *tool, const struct hf_option *table, int argc, char **argv, int i);

/* Whether argv[i] is --help, or is -h and the only argument. */
bool hf_options_is_help(int argc, char **argv, int i);
/* Handles argv[i], which the subcommand argv[0] does not accept: prints help or an error. Returns the exit code. */
int hf_options_unknown(int argc, char **argv, int i, void (*help)(void));

/* Parses a whole command line of options and up to n_max operands, in any order. `operands` must be zeroed. Returns
 * false if the subcommand must exit with *code. */
bool hf_options_parse(struct hf_tool *tool, const struct hf_option *table, int argc, char **argv, void (*help)(void),
                      const char **operands, int n_max, int *code);

/* Reports that `word` is none of the subcommands in the array `rows`, and suggests similar ones. A row is a name, or a
 * struct that begins with one. `parent` is the subcommand before `word`, or NULL; `word` is NULL if it is missing.
 * Returns HF_TOOL_USAGE. */
#define HF_OPTIONS_FAIL_SUBCOMMAND(parent, word, rows)                                                                 \
    hf_options_fail_subcommand(parent, word, rows, sizeof *(rows), sizeof(rows) / sizeof *(rows))
int hf_options_fail_subcommand(const char *parent, const char *word, const void *rows, size_t row_size, size_t n_rows);

/* Applies redis://USER:PASSWORD@HOST:PORT as -u does. Splits the text in place; the tool keeps pointers into it. Prints
 * an error about `what` and returns false if it is invalid. */
bool hf_options_take_url(struct hf_tool *tool, char *uri, const char *what);
/* Prepares an unknown argument for a message: the value of a misspelled option may be a password. */
void hf_options_conceal_unknown(char *text);

/* The description of the common options, for --help. */
extern const char hf_tool_options_help[];

#endif
