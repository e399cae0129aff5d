/* guard.h: confines a connection that runs untrusted SQL. It restricts statements, pragmas, modules and functions,
 * enforces the user's permissions, and limits sizes and memory. A guard is used by one thread at a time.
 *
 *   hf_guard_begin(g, &rights, &limits);            for each statement of a user, cached or not
 *   rc = sqlite3_prepare_v3(...);                   unless it is cached
 *   rc = hf_guard_check(g, stmt);
 *   rc = sqlite3_step(stmt); ...
 *   rc = hf_guard_end(g, rc, &message);
 *
 * Statements outside such a pair are the engine's own, and are not restricted. They must not share a cache with those
 * of users. */
#ifndef HF_ENGINE_GUARD_H
#define HF_ENGINE_GUARD_H

#include "base/sql_limits.h"
#include "base/sql_rights.h"

#include <sqlite3.h>

#define HF_GUARD_VALUE_BYTES_MAX   (64u << 20) /* of a string or blob; a row may be 1 MiB larger */
#define HF_GUARD_PATTERN_BYTES_MAX 1000u       /* of LIKE and GLOB */

struct hf_guard;

/* Confines a new connection. Call it before registering further modules, because it drops those that are not listed.
 * Reads no page. Returns NULL if SQLite fails. */
struct hf_guard *hf_guard_open(sqlite3 *db);
/* Call it before closing the connection. NULL is allowed. */
void hf_guard_close(struct hf_guard *g);
/* Frees the guard without using its connection or a statement of it. */
void hf_guard_abandon(struct hf_guard *g);

/* Starts a statement; the arguments are borrowed until its end. For a restricted user it reads the schema, so the pages
 * must be readable. If the rights differ from those of the previous statement, SQLite recompiles cached statements. */
void hf_guard_begin(struct hf_guard *g, const struct hf_sql_rights *rights, const struct hf_sql_limits *limits);
/* Call it before the first step, also of a cached statement. Returns SQLITE_OK if the statement may run. */
int hf_guard_check(struct hf_guard *g, sqlite3_stmt *stmt);
/* For a statement that the engine implements with others. Confines a further connection in the same way, which must be
 * closed before the end of the statement. Returns SQLite's result code. */
int hf_guard_extend(struct hf_guard *g, sqlite3 *db);
/* Likewise. Until the end of the statement, only its memory is restricted. */
void hf_guard_trust(struct hf_guard *g);
/* Lets the statement create and write hf_code, which is otherwise read-only. It must not be cached. */
void hf_guard_allow_code(struct hf_guard *g);
/* Ends the statement, whose result is rc. If the guard caused the failure, returns the code to report and sets *message
 * to a text that is valid until the next statement. Otherwise returns rc and sets *message to NULL. */
int hf_guard_end(struct hf_guard *g, int rc, const char **message);

/* The operations in the statements compiled since hf_guard_begin. */
enum hf_guard_seen {
    HF_GUARD_PRAGMA = 1,    /* acts when it is compiled, so it must not be cached */
    HF_GUARD_SCHEMA = 2,    /* CREATE, DROP or ALTER */
    HF_GUARD_BEGIN = 4,     /* BEGIN */
    HF_GUARD_COMMIT = 8,    /* COMMIT or END */
    HF_GUARD_ROLLBACK = 16, /* without TO */
    HF_GUARD_SAVEPOINT = 32,
    HF_GUARD_RELEASE = 64,       /* RELEASE or ROLLBACK TO */
    HF_GUARD_ROWS = 128,         /* INSERT, UPDATE or DELETE on a table other than SQLite's own */
    HF_GUARD_FOREIGN_KEYS = 256, /* PRAGMA foreign_keys with a value */
    HF_GUARD_RECURSION = 512,    /* likewise PRAGMA recursive_triggers */
    HF_GUARD_OPTIMIZE = 1024,    /* PRAGMA optimize, which compiles to an empty program */
};
unsigned hf_guard_seen(const struct hf_guard *g);

/* Exempts this thread from the memory limit until hf_guard_resume. The VFS must enclose each call of its page source in
 * them, because an allocation of the store's connections must never fail on behalf of a user's statement. */
struct hf_guard_memory *hf_guard_suspend(void);
void hf_guard_resume(struct hf_guard_memory *suspended);

#endif
