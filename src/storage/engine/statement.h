/* statement.h: users' statements: what their first words mean, their cache, and their arguments. */
#ifndef HF_ENGINE_STATEMENT_H
#define HF_ENGINE_STATEMENT_H

#include "base/buf.h"
#include "base/list.h"
#include "base/table.h"

#include <sqlite3.h>

enum statement_kind {
    STATEMENT_NONE, /* only spaces, comments and semicolons */
    STATEMENT_DATA, /* a query, INSERT, UPDATE or DELETE */
    STATEMENT_BEGIN,
    STATEMENT_BEGIN_READ, /* BEGIN TRANSACTION READONLY */
    STATEMENT_COMMIT,
    STATEMENT_ROLLBACK,
    STATEMENT_SAVEPOINT, /* also RELEASE and ROLLBACK TO */
    STATEMENT_PRAGMA,    /* also EXPLAIN, which may precede one. A pragma can act when it is compiled */
    STATEMENT_VACUUM,
    STATEMENT_VACUUM_INTO,
    STATEMENT_ANALYZE,
    STATEMENT_CALL,
    STATEMENT_OTHER,
};

/* The kind of the first statement in a text. */
enum statement_kind statement_kind(struct hf_slice sql);

/* Whether it is DELETE or DROP. */
bool statement_removes(struct hf_slice sql);

static inline bool statement_controls_transaction(enum statement_kind kind)
{
    return kind >= STATEMENT_BEGIN && kind <= STATEMENT_SAVEPOINT;
}

struct cached_statement;
struct hf_engine_statement;

/* A zeroed cache is empty. */
struct statement_cache {
    struct hf_table table;
    struct hf_list order; /* the least recently used first */
    size_t bytes;
};

sqlite3_stmt *statement_find(struct statement_cache *cache, struct hf_slice sql);
/* Returns whether the cache has taken over the statement, which must be the only one in `sql`. */
bool statement_keep(struct statement_cache *cache, struct hf_slice sql, enum statement_kind kind, sqlite3_stmt *stmt);
/* Like shape_make, for the statement that the cache has last returned or taken over. */
void statement_shape(struct statement_cache *cache, struct hf_engine_statement *out);
void statement_clear(struct statement_cache *cache);
/* Empties the cache without calling SQLite. */
void statement_abandon(struct statement_cache *cache);

/* Binds the arguments of a step, which must outlive the bindings. Returns SQLite's result code; SQLITE_RANGE, with a
 * message appended to `error`, if they do not match the parameters. */
int statement_bind(sqlite3_stmt *stmt, struct hf_slice args, struct hf_buf *error);
/* For bound arguments that are words without types: returns SQLITE_RANGE likewise if one looks like a number and would
 * be compared as text. `cache` is NULL unless the statement is the one that it has last returned or taken over. */
int statement_check_words(struct statement_cache *cache, sqlite3_stmt *stmt, struct hf_slice args,
                          struct hf_buf *error);

#endif
