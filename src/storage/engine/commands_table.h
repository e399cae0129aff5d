/* commands_table.h: what the table hf_commands has in common in the server and in the SQLite extension. The column
 * `words` is a JSON array. The hidden columns are further words, and may be blobs. Results are SQLite's codes. */
#ifndef HF_ENGINE_COMMANDS_TABLE_H
#define HF_ENGINE_COMMANDS_TABLE_H

#include "base/buf.h"

#include <sqlite3.h>

#define COMMANDS_TABLE "hf_commands"
#define COMMANDS_ARGS  16

/* Limits of one change. The state thread of every node runs its commands without a pause. */
#define COMMANDS_MAX       100000u
#define COMMANDS_BYTES_MAX (128u << 20)
#define COMMANDS_TOO_MANY  "a transaction may have at most %u commands and %u bytes of them; split the work"
#define COMMANDS_WORDS_MAX (1u << 20)

#define COMMANDS_LENGTHS 3

/* The first member of a provider's table. */
struct hf_commands {
    sqlite3_vtab base;
    const struct sqlite3_api_routines *api;
    sqlite3 *db;
    int (*put_word)(struct hf_commands *t, struct hf_slice word);
    size_t *lengths[COMMANDS_LENGTHS]; /* of the provider's rows, which follow savepoints; the last may be NULL */
    bool keeps_statement;              /* the one that splits `words` */
    bool rounds_reals;                 /* to 15 digits, as SQLite does */
    bool has_rounded;                  /* out: that has changed a value */
    /* private */
    sqlite3_stmt *split;
    size_t (*savepoints)[COMMANDS_LENGTHS];
    int n_savepoints, savepoints_max;
};

/* A provider adds xConnect, xUpdate and the methods that begin and end a transaction. Its xBegin releases level -1. */
#define COMMANDS_METHODS                                                                                               \
    .iVersion = 2, .xBestIndex = hf_commands_plan, .xDisconnect = hf_commands_disconnect, .xOpen = hf_commands_open,   \
    .xClose = hf_commands_close, .xFilter = hf_commands_filter, .xEof = hf_commands_eof,                               \
    .xSavepoint = hf_commands_savepoint, .xRelease = hf_commands_release, .xRollbackTo = hf_commands_roll_back
int hf_commands_plan(sqlite3_vtab *vtab, sqlite3_index_info *info);
int hf_commands_disconnect(sqlite3_vtab *vtab);
int hf_commands_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out);
int hf_commands_close(sqlite3_vtab_cursor *cursor);
int hf_commands_filter(sqlite3_vtab_cursor *cursor, int index, const char *name, int argc, sqlite3_value **argv);
int hf_commands_eof(sqlite3_vtab_cursor *cursor);
int hf_commands_savepoint(sqlite3_vtab *vtab, int level);
int hf_commands_release(sqlite3_vtab *vtab, int level);
int hf_commands_roll_back(sqlite3_vtab *vtab, int level);

/* For xConnect: returns a copy of the provider's table, which has `size` bytes. */
int hf_commands_connect(const struct hf_commands *t, size_t size, sqlite3_vtab **out);
/* For xUpdate: passes the words of the inserted row to put_word, and counts them in *n. */
int hf_commands_read(struct hf_commands *t, sqlite3_value **argv, uint32_t *n);
/* Sets the table's message, and returns rc. */
int hf_commands_fail(struct hf_commands *t, int rc, const char *format, ...) __attribute__((format(printf, 3, 4)));

#endif
