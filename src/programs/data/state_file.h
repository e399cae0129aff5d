/* state_file.h: opens the input of `holdfast sql` and `holdfast export`, which is a backup, a database file, or a
 * moment of an archive. */
#ifndef HF_DATA_STATE_FILE_H
#define HF_DATA_STATE_FILE_H

#include "inspect/show.h"
#include "replay/moment.h"
#include "replay/replay.h"

struct hf_state_input {
    struct hf_moment_options from;   /* from.archive is the operand, also if it is a file */
    struct hf_replay_options replay; /* replay.tmp is also used for a backup, and for SQLite's temporary files */
    bool needs_store;                /* open it with hf_show_open_store */
    bool needs_tables;               /* attach an SQL database, */
    const char *sql_database;        /* which must then be readable, or else `default` if possible */
};

/* clang-format off */
#define HF_STATE_INPUT_OPTIONS(in)                                                                                     \
    HF_MOMENT_OPTIONS(&(in)->from),                                                                                    \
    HF_REPLAY_MEMORY_OPTION(&(in)->replay),                                                                            \
    {"--tmp", .text = &(in)->replay.tmp},                                                                              \
    {"--quiet", .flag = &(in)->from.is_quiet}
/* clang-format on */

/* Prints the options that apply to an archive, for --help. */
void hf_tool_print_archive_help(void);
/* For an operand that is not an archive: rejects a directory and those options, and handles --key-file. Returns the
 * exit code. */
int hf_tool_use_file(const struct hf_moment_options *from);
/* Returns the exit code, and has printed any error. A backup is unpacked next to its file unless `tmp` is set.
 * Temporary files are unlinked before this function returns, so they do not outlive the process. */
int hf_tool_open_state(const struct hf_state_input *in, struct hf_show **out);
/* The same for the current state of the cluster, which is fetched like a backup. `node` may be NULL. The copy is
 * written next to the path `beside` unless `tmp` is set. */
int hf_tool_open_cluster(struct hf_tool *tool, const struct hf_state_input *in, const char *node, bool is_stale,
                         const char *beside, struct hf_show **out);

#endif
