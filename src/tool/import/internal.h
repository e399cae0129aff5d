/* internal.h: declarations shared by the files of `holdfast import`.
 *
 * An import is an ordinary client. It writes with commands, so every key gets a new version, and whether a key exists
 * is decided when the command is applied. A function that returns false has set `exit`, and the import ends. */
#ifndef HF_IMPORT_INTERNAL_H
#define HF_IMPORT_INTERNAL_H

#include "base/fs.h"
#include "follow/apply.h"
#include "import/copy.h"
#include "inspect/pages_db.h"
#include "rdb/rdb.h"
#include "replay/cut.h"
#include "store/pages.h"
#include "store/realm_pages.h"
#include "store/store.h"
#include "tool/client.h"

#define IMPORT_OWN_PREFIX "holdfast:import:" /* of the keys that an import needs temporarily */
#define IMPORT_SEND_BYTES (1u << 20)         /* sent before replies are awaited */
#define IMPORT_BATCH_KEYS 1000u

/* The most that one RESTORE gets: a few milliseconds of work for the cluster. */
#define IMPORT_WHOLE_ITEMS_MAX 8192u
#define IMPORT_WHOLE_BYTES_MAX (1u << 20)

#define IMPORT_ALLOW_LOSS "--allow-loss accepts this"
#define IMPORT_STOPPED    "stopped; run the command again to continue"

/* A topic is closed while it is imported: this value admits no batch, and is unlikely to be a user's choice. */
#define IMPORT_LIMIT_SETTING "max.message.bytes"
#define IMPORT_LIMIT_CLOSED  "7"

enum import_presence { IMPORT_ABSENT, IMPORT_CLOSED, IMPORT_OPEN, IMPORT_UNKNOWN };

enum import_existing { IMPORT_KEEP, IMPORT_REPLACE, IMPORT_FAIL };

/* What the command line asks for. */
struct import_plan {
    enum import_existing existing;
    struct hf_buf key_patterns, topic_patterns; /* each as by hf_buf_put_slice */
    struct hf_buf table_patterns, group_patterns, group_topic_patterns, timer_patterns;
    uint64_t database; /* UINT64_MAX = all */
    const char *topic_prefix, *table_prefix;
    bool has_keys, has_functions, has_users, has_settings, has_tables;
    bool is_dry, is_quiet, restarts;
    bool allows_loss, lacks_selection;
    const struct hf_import_copy *copy; /* or NULL */
    const char *tenant;                /* only its shard of the source is needed; or NULL */
    bool is_staged, is_whole;          /* see tenant.h */
};

enum import_pass {
    IMPORT_WRITING,
    IMPORT_LISTING,  /* --dry-run */
    IMPORT_CHECKING, /* before writing with IMPORT_FAIL: reports only what exists */
};

/* The first group counts what was written, and identifies the kind of an object. */
enum import_count {
    IMPORT_KEYS,
    IMPORT_LIBRARIES,
    IMPORT_SCRIPTS,
    IMPORT_USERS,
    IMPORT_SETTINGS,
    IMPORT_TOPICS,
    IMPORT_OFFSETS,
    IMPORT_TABLES,
    IMPORT_ROWS,
    IMPORT_TIMERS,

    IMPORT_RECORDS,
    IMPORT_REPLACED, /* known only in a dry run */
    IMPORT_KEPT,
    IMPORT_EXPIRED,
    IMPORT_LEFT_OUT, /* on purpose: locks, for example */
    IMPORT_CONFLICTS,
    IMPORT_FAILED,
    IMPORT_ELSEWHERE, /* keys of databases that the cluster does not have */
    IMPORT_ORPHANS,   /* rows that violate a foreign key afterwards */
    IMPORT_COUNTS
};

/* How far the import of a state has come. Each shard has a stage for each database, and one more follows for topics. */
struct import_position {
    uint64_t stage;
    uint64_t cursor; /* of the scan, or the number of the topic */
};

struct import {
    struct hf_tool *tool;
    const struct import_plan *plan;
    enum import_pass pass;
    int exit; /* HF_TOOL_OK while the import continues */
    uint64_t counts[IMPORT_COUNTS];
    uint64_t n_listed;
    uint64_t sql_bytes;          /* of a whole database */
    const char *source_database; /* its name in a state, if the target is a tenant; or NULL */

    /* link.c */
    struct follow_applier *applier; /* if set, it gets the commands, and there are no replies */
    struct hf_tool_request request; /* the pending commands, */
    uint64_t database;              /* and the database in which they must run */
    bool is_repeated;               /* the command of the current reply may have been executed before */

    /* keys.c and large.c */
    struct hf_buf keys; /* that wait for import_flush_keys, */
    size_t n_keys;      /* and their number */
    bool sends_singly;  /* the cluster has refused HF.MRESTORE */
    uint64_t measured;  /* 1 + the database to which is_empty refers; 0 = none */
    bool is_empty;
    uint64_t accepted; /* the last database that the cluster has, */
    uint64_t refused;  /* and the last that it lacks; UINT64_MAX = none */
    uint64_t word_max; /* the longest argument that the server accepts; 0 = not queried yet */

    /* topic.c and topic_check.c */

    /* resume.c */
    char marker[48]; /* the key that has the position; "" = none is kept */
    struct import_position position;
    uint64_t saved_ms;
    bool is_resumed;
};

/* ---- link.c: commands and replies ------------------------------------------------------------------------ */

/* Begins a command of n words, including the name; add the others with hf_tool_put_word. */
void import_put_command(struct import *im, uint32_t n, const char *name);

/* Receives the reply to pending command i, and must not add commands. Returns true if it keeps the reply. */
typedef bool (*import_reply_cb)(void *data, size_t i, redisReply *reply);
/* Sends the pending commands, and repeats those that a failover interrupts, so their order must not matter. */
bool import_run(struct import *im, import_reply_cb cb, void *data);
/* Sends them once. If this returns false and `exit` is not set, some may not have been executed. */
bool import_try(struct import *im, import_reply_cb cb, void *data);
/* Runs the only pending command, or the given one, like import_run. The caller frees the reply; NULL is for false. */
redisReply *import_reply(struct import *im);
redisReply *import_call(struct import *im, const struct hf_slice *words, size_t n);
/* The same for SQL.EXEC, SQL.QUERY or SQL.RUN, in the database of --sql-database. */
redisReply *import_call_sql(struct import *im, const struct hf_slice *words, size_t n);
int64_t import_now_ms(void); /* by the wall clock */

/* ---- report.c: decisions and results --------------------------------------------------------------------- */

/* Applies --existing and --dry-run to an object. Returns true if the caller must write it. */
bool import_decide(struct import *im, enum import_count kind, struct hf_slice name, bool exists);
/* Counts an object as written, or as failed if the reply is an error. Frees the reply, and returns false for NULL. */
bool import_settle(struct import *im, enum import_count kind, struct hf_slice name, redisReply *reply);
void import_fail(struct import *im, enum import_count kind, struct hf_slice name, const char *why);
void import_leave_out(struct import *im, enum import_count kind, struct hf_slice name, const char *why);
void import_print_result(const struct import *im);

/* ---- keys.c, large.c, stream.c --------------------------------------------------------------------------- */

/* A key of any source. */
struct import_key {
    struct hf_rdb_record record; /* its value is set only if `store` is NULL */
    struct hf_store *store;      /* has the key in its selected database */
};

bool import_matches(const struct hf_buf *patterns, struct hf_slice name); /* true without patterns */
/* Adds a key, which the patterns have selected, to the batch, or imports it at once if it is large. */
bool import_key(struct import *im, const struct import_key *key);
bool import_flush_keys(struct import *im);
/* Replaces a key of a snapshot through the applier, even if it has expired. Prints an error on failure. */
bool import_apply_record(struct follow_applier *applier, const struct hf_rdb_record *record);
/* Builds a large value under its own name, for im->applier. Prints an error on failure. */
bool import_apply_large(struct import *im, const struct import_key *key);
/* The key becomes visible only when it is complete. */
bool import_large(struct import *im, const struct import_key *key);
/* Adds the commands that create this stream under `name`, and calls `flush` when many have accumulated. */
enum hf_rdb_result import_put_stream(struct import *im, struct hf_slice name, const struct import_key *key,
                                     bool (*flush)(void *data), void *data, uint64_t *n_entries);

/* ---- scratch.c ------------------------------------------------------------------------------------------- */

struct import_scratch;

/* Creates the database. Prints an error and returns NULL on failure. */
struct import_scratch *import_scratch_open(const char *database, struct hf_fs *fs, uint64_t memory_mb);
/* A follow_execute_cb for the scratch in `data`. */
redisReply *import_scratch_execute(void *data, struct hf_slice request);
/* Returns whether the database was committed. */
bool import_scratch_close(struct import_scratch *s, bool commits);

/* ---- source.c, rdb.c, state.c, catalog.c, topic.c, same_topic.c, offsets.c, table.c ---------------------- */

/* The state of one shard, or of a cluster that has only one. */
struct import_shard {
    struct hf_store *store;
    const char *topics_dir;
    struct hf_slots slots; /* of the data that it provides. It may also contain data of other shards */
    /* private */
    struct hf_stats *stats;
    struct hf_replay *replay;
    char *database, *segments;
};

/* An RDB file, a SQLite file, or the states of a backup or of a moment. */
struct import_source {
    struct hf_slice rdb;         /* borrowed from import_files */
    uint64_t checksum;           /* of the files of Redis */
    struct hf_pages_db *tables;  /* of a SQLite file, unless it is imported as a whole */
    struct import_shard *shards; /* those that the plan needs */
    uint32_t n_shards;
    struct hf_store *store; /* of the first of them, for what is common to all */
    bool is_scratch;        /* the state is not that of a cluster */
    struct hf_fs fs;
    /* private */
    char *folder;
    int folder_fd;
    struct hf_realm_database realm_database;
};

/* These print an error and return false on failure; import_close is needed in either case. */
bool import_open_backup(struct import_source *s, const char *path, const char *tmp, const struct import_plan *plan);
/* With `only` other than HF_SHARD_NONE, it opens only that one. */
bool import_open_backup_set(struct import_source *s, const char *dir, const char *tmp, const struct import_plan *plan,
                            const struct hf_slots *wanted, uint32_t only);
bool import_open_cut(struct import_source *s, const struct hf_cut *cut, const struct hf_slots *wanted,
                     const struct hf_replay_options *options);
/* Opens the state that `fill` builds, which returns false after printing an error. */
bool import_open_scratch(struct import_source *s, const struct hf_replay_options *options,
                         bool (*fill)(void *data, struct import_scratch *scratch), void *data);
/* Opens an export of the tenant's current state. Returns the exit code. */
int import_open_current(struct import_source *s, struct hf_tool *tool, const char *tenant, const char *tmp,
                        const struct import_plan *plan);
/* Closes the other shards, and lets this one provide all slots. */
void import_keep_shard(struct import_source *s, const struct import_shard *kept);
/* The slots in which the import may find what its plan selects. */
void import_wanted_slots(const struct import *im, enum hf_untagged untagged, struct hf_slots *out);
/* Returns NULL if the source lacks the shard with this slot. */
const struct import_shard *import_shard_of(const struct import_source *s, uint32_t slot);
/* Finds the shard with a partition of the source's topic, and selects the broker's database there. Sets *id to that of
 * the topic, or to 0 if the shard had not received the partition. */
const struct import_shard *import_shard_of_partition(const struct import_source *s, struct hf_slice topic,
                                                     uint32_t partition, uint64_t *id);
/* Appends the names of the source's consumer groups, each as by hf_buf_put_slice. */
void import_list_groups(const struct import_source *s, struct hf_buf *out);
/* With will_resume, a replayed state remains on disk. */
void import_close(struct import_source *s, bool will_resume);

/* Each of these is one pass over a source or a part of it. */
bool import_rdb(struct import *im, const struct import_source *s);
bool import_state(struct import *im, const struct import_source *s);
bool import_topics(struct import *im, const struct import_source *s);
bool import_offsets(struct import *im, const struct import_source *s);
bool import_single_tables(struct import *im, const struct import_source *s);
bool import_merge_tables(struct import *im, struct hf_pages_db *db); /* the same for a file */
bool import_catalog(struct import *im, struct hf_store *store);
/* Interprets a reply of HF.TOPIC DESCRIBE, which may be NULL. */
enum import_presence import_presence_of(const redisReply *description);
/* Whether the cluster's topic `to` is the source's topic `from` or has its records, as far as a sample shows. */
bool import_is_same_topic(struct import *im, const struct import_source *s, struct hf_slice from, struct hf_slice to);
/* Imports the next function library of an RDB file or of FUNCTION DUMP. */
bool import_library(struct import *im, struct hf_reader *in);
/* Converts a flat reply. The caller frees the result. */
redisReply *import_decode(struct hf_slice flat);
/* Runs a read command on the state. The caller frees the reply. */
redisReply *import_read(struct hf_store *store, struct hf_slice *words, size_t n);
void import_read_flat(struct hf_store *store, struct hf_slice *words, size_t n, struct hf_reply *out);
/* Reports what the state has that is never imported, or was not requested. Returns false if no option asks for that. */
bool import_check_omissions(const struct import *im, const struct import_source *s);

/* ---- timers.c -------------------------------------------------------------------------------------------- */

bool import_timers(struct import *im, const struct import_source *s);
uint64_t import_count_timers(const struct import_source *s, const char *pattern);

/* ---- table_add.c ----------------------------------------------------------------------------------------- */

/* Returns the exit code. */
int import_add_tables(struct import *im, struct hf_pages_db *db);

/* ---- tables.c -------------------------------------------------------------------------------------------- */

/* Whether this is a regular file that begins like a SQLite database. */
bool import_is_sqlite_file(const char *path);
/* Whether this is a regular file of zero bytes. A failed copy also leaves one, so it never replaces any data. */
bool import_is_empty_file(const char *path);
/* Both return the exit code. The temporary copy of a file is next to it, unless `tmp` names a directory. */
int import_sqlite_file(struct import *im, const char *path, const char *name, const char *tmp);
int import_snapshot(struct import *im, struct hf_pages_snapshot *snapshot);

/* ---- sql_target.c ---------------------------------------------------------------------------------------- */

/* The name of the SQL database in a state. */
const char *import_source_database(const struct import *im);
/* Returns the state that has it. Otherwise sets `exit`, and returns NULL. */
struct hf_store *import_find_database(struct import *im, const struct import_source *s);
/* Fails if the database that plan->copy must create exists, so that no archive is replayed in vain. */
bool import_check_copy(struct import *im);
/* Creates the target of a file if it is absent, and reports whether it has. A failure sets `exit`. */
bool import_create_if_absent(struct import *im);
/* Reports whether a trigger of the database uses hf_commands. */
bool import_has_commands(struct hf_tool *tool, const char *database);
/* Returns the exit code. */
int import_tables(struct import *im, const struct import_source *s);

/* ---- resume.c -------------------------------------------------------------------------------------------- */

/* Loads the position and the counts of an interrupted import of the same state with the same options. */
bool import_load_position(struct import *im, const struct import_source *s);
/* Records that everything before `position` is done. Unless is_urgent, it writes at most once a second. */
bool import_save_position(struct import *im, bool is_urgent);
bool import_drop_position(struct import *im);

#endif
