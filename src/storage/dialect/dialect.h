/* dialect.h: the differences between the SQL of libSQL and of the versions of SQLite. Small functions are supplied if
 * the library lacks them. Other features are recognized, so that an error can name the version that they require.
 * Thread-safe. */
#ifndef HF_DIALECT_DIALECT_H
#define HF_DIALECT_DIALECT_H

#include "base/buf.h"

struct sqlite3;
struct sqlite3_stmt;

/* Adds the functions to a new connection. Every connection that opens users' tables needs them, because defaults,
 * constraints and indexes can call them. If `poll` is not NULL, a long call invokes it regularly. It may jump out of
 * SQLite, since the functions allocate only SQLite's memory. Returns an SQLite result code. */
int hf_dialect_add(struct sqlite3 *db, void (*poll)(void));

/* The version of the SQLite in use, such as 3040001 for 3.40.1. */
uint32_t hf_dialect_version(void);

/* If SQLite's message for the first statement of `sql` is due to a newer feature, appends the required version. */
void hf_dialect_explain(struct hf_slice sql, struct hf_buf *message);
void hf_dialect_explain_text(const char *sql, char *message, size_t size);
/* Likewise for a message about any object in the connection's schema. */
void hf_dialect_explain_schema(struct sqlite3 *db, struct hf_buf *message);

/* The voters of a cluster, any of which can become the leader. Zeroed: all of them are like this program. */
struct hf_dialect_members {
    uint64_t oldest_id;
    uint32_t oldest, newest; /* versions; 0 = unknown, which counts as the oldest that is supported */
};

void hf_dialect_add_member(struct hf_dialect_members *members, uint64_t id, uint32_t version);

/* Returns false, and appends a message, if a statement would leave a table that one of the members could not write.
 * `stmt` is the first statement of `sql`, compiled and bound. Newer syntax is not considered, since it may be that of
 * the statement alone; see engine/schema.h. */
bool hf_dialect_check_statement(struct sqlite3_stmt *stmt, struct hf_slice sql,
                                const struct hf_dialect_members *members, struct hf_buf *error);
/* Likewise for all objects of a database, including their syntax. A schema that cannot be read passes. */
bool hf_dialect_check_schema(struct sqlite3 *db, const struct hf_dialect_members *members, struct hf_buf *error);

#endif
