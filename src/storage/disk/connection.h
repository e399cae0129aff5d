/* connection.h: a connection of a running store to SQLite, with its prepared statements. */
#ifndef HF_DISK_CONNECTION_H
#define HF_DISK_CONNECTION_H

#include "disk/file.h"

enum stmt {
    /* the state thread's connection */
    STMT_GET,       /* rowid range, key -> rowid, type, version, expires_at, value */
    STMT_PEEK,      /* the same without the value */
    STMT_AHEAD,     /* first rowid -> whole rows from there on, ascending */
    STMT_SCAN,      /* rowid range -> rows without values, ascending */
    STMT_MEASURE,   /* rowid range -> type, key, length of the value, the value if it is the root of a tree */
    STMT_FILTER,    /* rowid -> the following rowids, ascending */
    STMT_VIEW_SCAN, /* the last three on RUN_VIEW */
    STMT_VIEW_MEASURE,
    STMT_VIEW_FILTER,
    STMT_BLOCK,      /* SQL_RUN_BLOCK */
    STMT_DUE,        /* time, cursor (expiry, key, rowid) -> rows in this order */
    STMT_DUE_LEASE,  /* -(lease id), cursor (key, rowid) -> its rows in this order */
    STMT_NEXT_DUE,   /* time -> earliest expiry after it */
    STMT_ITEMS_DUE,  /* time, cursor (time, key, database) -> collections in this order */
    STMT_ITEMS_NEXT, /* time -> the earliest time after it */
    STMT_NODE,       /* id -> bytes */
    STMT_PAGE,       /* id -> version, bytes */
    STMT_READ,       /* begins a transaction */
    STMT_READ_END,
    STMT_ALL, /* every row, for the digest check */
    STMT_READ_N,
    /* the writer's connection */
    STMT_BEGIN = STMT_READ_N,
    STMT_COMMIT,
    STMT_FIND,       /* rowid range, key -> rowid */
    STMT_INSERT,     /* ignored when the rowid is taken */
    STMT_PUT,        /* as STMT_INSERT, but replaces any row at the rowid */
    STMT_UPDATE,     /* by rowid */
    STMT_REPLACE,    /* by rowid; sets only type, version and value, so no index is updated */
    STMT_BULK,       /* as STMT_REPLACE, for the rows from writer.next to bulk_end */
    STMT_EXPIRY,     /* by rowid; sets only version and expiry */
    STMT_DELETE,     /* by rowid */
    STMT_LAST_ROWID, /* rowid range -> greatest rowid in use */
    STMT_ROWIDS,     /* rowid range -> rowids in use, ascending */
    STMT_CLEAR,
    STMT_CLEAR_KEYS,  /* all rows except the broker's */
    STMT_BROKER_ROWS, /* -> the parameters of STMT_INSERT */
    STMT_KEY_COUNT,
    STMT_META,
    STMT_TOUCH, /* writes a page and changes nothing */
    STMT_PAGES,
    STMT_SETTING_PUT,
    STMT_SETTINGS_CLEAR,
    STMT_SCRIPT_PUT,
    STMT_SCRIPT_DELETE,
    STMT_SUBSCRIBERS_PUT,    /* node, kind, name, count */
    STMT_SUBSCRIBERS_DELETE, /* node, kind, name */
    STMT_SUBSCRIBERS_DROP,   /* node */
    STMT_DATABASE_PUT,
    STMT_SIZE_PUT,
    STMT_DELETIONS_PUT,
    STMT_PAGE_PUT, /* id, version, bytes */
    STMT_LEASE_PUT,
    STMT_LEASE_DELETE,
    STMT_SESSION_PUT,
    STMT_SESSION_DELETE,
    STMT_RESULT_PUT,
    STMT_RESULT_DELETE, /* session, first and last seq */
    STMT_NODE_GET,
    STMT_NODE_PUT,
    STMT_NODE_DELETE,
    STMT_NODES_BELOW, /* id, limit: deletes tree nodes with lower ids */
    STMT_DUE_PUT,     /* time, key, database */
    STMT_DUE_DELETE,
    STMT_DUE_CLEAR,
    STMT_DROPPED_GET, /* id -> the first row, if its id is not greater */
    STMT_DROPPED_PUT,
    STMT_DROPPED_DELETE,
    STMT_DROPPED_CLEAR, /* except the broker's trees */
    STMT_PAGES_DELETE,  /* first id, end id, limit, latest version */
    STMT_PAGE_NEXT,     /* first id, end id -> id, version and bytes of the first row */
    STMT_RUN_PUT,       /* id, cursor, entries */
    STMT_RUN_DELETE,
    STMT_RUNS_CLEAR,
    STMT_BLOCK_GET, /* SQL_RUN_BLOCK */
    STMT_BLOCK_PUT,
    STMT_BLOCKS_DELETE, /* id of a run's first block */
    STMT_BLOCKS_CLEAR,
    STMT_WRITE_N,
    /* the same, while the indexes are detached (indexes.h). Each is followed by its equivalent for keys_by_lease */
    STMT_INDEX_PUT = STMT_WRITE_N, /* expires_at, key, rowid */
    STMT_INDEX_DELETE = STMT_INDEX_PUT + 2,
    STMT_INDEX_REALMS = STMT_INDEX_DELETE + 2, /* -> the parameters of STMT_INDEX_PUT */
    STMT_INDEX_CLEAR = STMT_INDEX_REALMS + 2,
    STMT_INDEX_CLEAR_ROOT = STMT_INDEX_CLEAR + 2,
    STMT_N = STMT_INDEX_CLEAR_ROOT + 2,
};

/* Used by one thread at a time. After an error, all further calls do nothing. */
struct connection {
    sqlite3 *db;
    sqlite3_stmt *stmt[STMT_N];
    const char *path; /* borrowed */
    int err;
    char err_text[512];
};

/* Prepares the statements from `first` to `end` - 1. Returns SQLite's result code. */
int connection_prepare(struct connection *c, enum stmt first, enum stmt end);
void connection_reset(struct connection *c); /* resets all statements and rolls back */
void connection_close(struct connection *c);
/* Returns the statement for binding, or NULL if the connection has failed. */
sqlite3_stmt *connection_stmt(struct connection *c, enum stmt which);
/* Steps the statement and returns true if it produced a row. Otherwise the statement is reset, and any result other
 * than SQLITE_DONE fails the connection. */
bool connection_step(struct connection *c, enum stmt which);
void connection_done(struct connection *c, enum stmt which);
/* Records the error, unless there is one already, and rolls back. */
void connection_fail(struct connection *c, int sqlite_rc, const char *doing);
void connection_fail_damaged(struct connection *c, const char *what);
struct hf_slice column_slice(sqlite3_stmt *st, int i);
void bind_slice(sqlite3_stmt *st, int i, struct hf_slice v); /* as a blob */

/* Steps are encoded statements with their parameters, which the writer runs in order. Each letter of `types` describes
 * one argument: i = int64_t, b = struct hf_slice as a blob, t = struct hf_slice as text. The letter n binds NULL and
 * takes no argument. */
void steps_put(struct hf_buf *steps, enum stmt which, const char *types, ...);
void steps_run(struct connection *c, const struct hf_buf *steps);
/* Returns whether steps that were read from a file are valid to run. */
bool steps_are_whole(struct hf_slice steps);
/* Appends a description that changes whenever the number or the SQL of a step changes. */
void steps_describe(struct hf_buf *out);

#endif
