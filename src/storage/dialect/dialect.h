/* dialect.h: the SQL functions of libSQL and of newer versions of SQLite, for a library that lacks them. Thread-safe.
 */
#ifndef HF_DIALECT_DIALECT_H
#define HF_DIALECT_DIALECT_H

struct sqlite3;

/* Adds the functions to a new connection. Every connection that opens users' tables needs them, because defaults,
 * constraints and indexes can call them. If `poll` is not NULL, a long call invokes it regularly. It may jump out of
 * SQLite, since the functions allocate only SQLite's memory. Returns an SQLite result code. */
int hf_dialect_add(struct sqlite3 *db, void (*poll)(void));

#endif
