/* state_file.h: opens the input of `holdfast sql` and `holdfast export`, which is a backup, a database file, or a
 * moment of an archive. */
#ifndef HF_DATA_STATE_FILE_H
#define HF_DATA_STATE_FILE_H

#include "inspect/show.h"
#include "replay/cut.h"
#include "replay/replay.h"

struct hf_state_input {
    struct hf_moment_options from;   /* from.archive is the operand, also if it is a file */
    struct hf_replay_options replay; /* replay.tmp is also used for a backup, and for SQLite's temporary files */
    bool needs_store;                /* open it with hf_show_open_store */
    bool needs_tables;               /* attach an SQL database, */
    const char *sql_database;        /* which must then be readable, or else `default` if possible */
    const char *located; /* with several shards: the SQL database or tenant whose shard is read; NULL = --shard */
    const char *tenant;  /* open its export (export/tenant.h) instead of the state */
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

/* One of the states of an input. */
struct hf_state_part {
    struct hf_show *show;
    struct hf_slots slots; /* it has no other keys, but may have other SQL databases */
    uint64_t index;
    bool is_first, is_last;
};
/* Opens the state of each shard of the input in turn, or only that of --shard, until `visit` returns false after an
 * error. With needs_instant, the states of an archive are those of a restore point. Returns the exit code. */
int hf_tool_visit_states(const struct hf_state_input *in, bool needs_instant,
                         bool (*visit)(void *data, const struct hf_state_part *part), void *data);

/* hf_tool_open_state for the current state of the cluster, which is fetched like a backup. `node` may be NULL. The copy
 * is written next to the path `beside` unless `tmp` is set. */
int hf_tool_open_cluster(struct hf_tool *tool, const struct hf_state_input *in, const char *node, bool is_stale,
                         const char *beside, struct hf_show **out);

#endif
