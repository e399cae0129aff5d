/* rows.h: macros for defining the rows of the command table. */
#ifndef HF_COMMAND_ROWS_H
#define HF_COMMAND_ROWS_H

#include "command/command.h"
#include "command/local_ops.h"

/* Key positions. */
/* clang-format off */
#define HF_ONE_KEY   {1, 1, 1, 0, 0, 0}
#define HF_TWO_KEYS  {1, 2, 1, 0, 0, 0}
#define HF_ALL_KEYS  {1, -1, 1, 0, 0, 0}
#define HF_ALL_PAIRS {1, -1, 2, 0, 0, 0}
#define HF_ALL_KEYS_BUT_LAST {1, -2, 1, 0, 0, 0}
#define HF_KEY_AT_2  {2, 2, 1, 0, 0, 0} /* after a subcommand */
#define HF_KEYS_BEHIND_STREAMS(from) {.streams_from = (from)}
#define HF_COUNTED_KEYS(at)  {0, 0, 0, at, 0, 0} /* a count at `at`, followed by the keys */
#define HF_COUNTED_PAIRS(at) {0, 0, 2, at, 0, 0} /* the same, with a value after each key */
/* clang-format on */

/* Initializers of `planned_keys`, `events` and `doc`. */
#define HF_PLANNED(form_, offset_) .planned_keys = {HF_PLANNED_##form_, (offset_)}
#define HF_EVENT(class_, name_)    .events.event = {HF_EVENTS_##class_, (name_)}
#define HF_DOC(group_, since_, complexity_, args_, summary_)                                                           \
    .doc = {.group = (group_), .summary = (summary_), .since = (since_), .complexity = (complexity_), .args = (args_)}

/* Implements HELP for any command with subcommands, from their rows (doc.c). */
void hf_local_help(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);

/* The row of a HELP subcommand. */
#define HF_ROW_HELP(container, group_)                                                                                 \
    {                                                                                                                  \
        .name = container "|help",                                                                                     \
        .arity = 2,                                                                                                    \
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING,                                                                        \
        .local = hf_local_help,                                                                                        \
        .doc =                                                                                                         \
            {                                                                                                          \
                .group = (group_),                                                                                     \
                .summary = "Prints this help.",                                                                        \
                .since = "5.0.0",                                                                                      \
                .complexity = "O(1)",                                                                                  \
                .args = "",                                                                                            \
            },                                                                                                         \
    }

#endif
