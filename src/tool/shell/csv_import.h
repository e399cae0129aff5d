/* csv_import.h: loads a CSV or TSV file into a table, for `holdfast import` and the shell's .import. */
#ifndef HF_SHELL_CSV_IMPORT_H
#define HF_SHELL_CSV_IMPORT_H

#include "shell/csv.h"
#include "shell/session.h"
#include "tool/input.h"

struct csv_import {
    struct csv_options options;
    const char *encoding; /* NULL = UTF-8 */
    const char *table;
    enum {
        CSV_APPEND,
        CSV_KEEP,    /* omit a row whose key exists */
        CSV_REPLACE, /* update that row */
        CSV_FAIL,    /* the table must not exist */
    } existing;
    bool is_dry, is_quiet;
    /* The result. */
    bool is_new;
    uint64_t n_rows, n_kept;
    struct hf_buf definition; /* the CREATE TABLE of a new table; the caller frees it */
};

#define CSV_IMPORT_OPTIONS(c)                                                                                          \
    {"--separator", .needs = "a character", .take = csv_take_separator, .data = &(c)->options.separator},              \
        {"--decimal", .needs = "'.' or ','", .take = csv_take_decimal, .data = &(c)->options.decimal},                 \
        {"--encoding", .text = &(c)->encoding},                                                                        \
        {"--skip", .number = &(c)->options.skip, .high = UINT32_MAX, .flag = &(c)->options.has_skip},                  \
        {"--header", .flag = &(c)->options.has_header}, {"--no-header", .flag = &(c)->options.lacks_header},           \
        {"--no-quotes", .flag = &(c)->options.lacks_quotes}, {"--omit-unknown", .flag = &(c)->options.omits_unknown},  \
        {"--text", .flag = &(c)->options.is_text}, {"--raw", .flag = &(c)->options.is_raw},                            \
        {"--omit-empty", .flag = &(c)->options.omits_empty},                                                           \
    {                                                                                                                  \
        "--fill", .flag = &(c)->options.fills                                                                          \
    }
bool csv_take_separator(const struct hf_option *option, char *value);
bool csv_take_decimal(const struct hf_option *option, char *value);
extern const char csv_import_options_help[];

/* Returns the character that a word such as ";", "tab" or "\t" names, or 0. */
uint8_t csv_parse_separator(const char *word);
/* Returns NULL, or why the options contradict each other. */
const char *csv_check_options(const struct csv_options *o);
/* Whether the name ends with the extension, possibly followed by that of a compression. */
bool csv_has_extension(const char *name, const char *extension);
/* Prints any error, and returns the exit code. */
int csv_import_run(struct csv_import *c, struct session *s, struct hf_input *in);

#endif
