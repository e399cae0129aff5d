/* file_state.h: an open database, for the files that implement file.h.
 *
 *   file.c       SQLite's methods, and the errors
 *   locks.c      SQLite's locks as a snapshot and the writer; the busy handler
 *   interrupt.c  sqlite3_interrupt
 *   snapshot.c   the pages and the counters that SQLite sees
 *   commit.c     the checks and the differences of a commit
 *   foresight.c  the writes whose commit is known to fail
 *   returning.c  the commit of a statement with RETURNING
 *   drivers.c    the drivers that miss a rollback or an error
 *   indexes.c    the indexes that the program would compute differently
 *   pragmas.c    the pragmas that the library answers
 *   journal.c    the rollback journal */
#ifndef HF_EXTENSION_FILE_STATE_H
#define HF_EXTENSION_FILE_STATE_H

#include "extension/draft.h"
#include "extension/file.h"
#include "extension/indexes.h"
#include "extension/prefetch.h"
#include "extension/report.h"

/* The codes of holdfast/sqlite.h. */
#define FILE_UNKNOWN SQLITE_IOERR_COMMIT_ATOMIC
#define FILE_ABORTED SQLITE_IOERR_ROLLBACK_ATOMIC

#define CONNECTION_BYTES 2048u /* more than SQLite's structure has */
#define BORROWED_BYTES   32u   /* two pointers and a number */

/* The argument of SQLITE_FCNTL_BUSYHANDLER. */
struct busy_handler {
    int (*call)(void *argument);
    void *argument;
};

enum write_stage {
    WRITE_NONE,
    WRITE_OPEN,
    WRITE_REFUSED,   /* in phase one; SQLite is rolling back */
    WRITE_COMMITTED, /* in phase one */
};

/* What the driver may believe after SQLite has rolled a transaction back by itself. */
enum belief {
    BELIEF_RIGHT,   /* no such rollback has happened since its last BEGIN or ROLLBACK */
    BELIEF_UNKNOWN, /* it either knows, or will send ROLLBACK */
    BELIEF_OPEN,    /* it sends statements and COMMIT, but no BEGIN */
    BELIEF_NESTED,  /* it sends SAVEPOINT instead of BEGIN */
};

/* A callback of the connection that the library has replaced. */
struct borrowed {
    size_t n;
    struct borrowed_byte {
        uint16_t at;
        uint8_t theirs, ours;
    } bytes[BORROWED_BYTES];
};

struct returning {
    enum {
        RETURNING_NONE,
        RETURNING_RESTARTS,
        RETURNING_RUNS,
        RETURNING_COMMITS,
        RETURNING_FAILED,
        RETURNING_REPORTS
    } stage;
    sqlite3_stmt *statement; /* only compared while it restarts */
    int code;                /* of the commit */
    struct borrowed progress, trace;
};

struct file {
    const struct host *host;
    sqlite3 **db; /* where SQLite keeps the connection that is using the file */
    struct busy_handler busy;
    struct hf_wire *wire;
    struct cache *cache;
    bool is_read_only, begins_immediate;

    int lock;        /* SQLite's level */
    bool has_writer; /* possibly before SQLite asks for it */
    pid_t writer_pid;
    bool expects_retry;
    bool has_given_up;           /* the busy handler, during the last shared lock */
    bool stops_holder;           /* that was because the writer belongs to a thread that cannot run */
    bool has_old_interrupt;      /* see interrupt_begin */
    const sqlite3_stmt *retried; /* only compared; NULL for the backup API */

    struct cache_view view;         /* remains after the transaction */
    bool is_outdated;               /* SQLite's cache may not be that of `view` */
    bool is_schema_outdated;        /* the same for its schema */
    uint32_t counter, cookie;       /* as SQLite sees them */
    uint32_t n_pages;               /* with the draft */
    uint8_t first_page[PAGE_BYTES]; /* of `view`, as stored */
    struct prefetch prefetch;
    struct indexes indexes;

    enum write_stage stage;
    bool has_failed_read; /* since the reserved lock */
    bool is_query_only;   /* the library has set that pragma */
    bool is_rolling_back; /* SQLite has read the journal since it last wrote to it */
    bool was_autocommit;  /* the connection has used the file outside such a transaction */
    enum belief belief;
    struct returning returning;
    struct draft draft;
    struct bytes commands;
    bool is_schema_writable, was_schema_writable; /* the pragma: now, and at some time in this transaction */

    struct {
        uint64_t snapshots, locks, commits, fetches, pages_fetched, pages_read, bytes_sent, probes;
    } stats;
    char error[REPORT_BYTES];
    char database[];
};

/* ---- file.c -------------------------------------------------------------------------------------------- */

/* These record and report a message, and return the code. */
int file_fail(struct file *f, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* During a write, the code is SQLITE_FULL or an extended SQLITE_IOERR. `otherwise` is the default. */
int file_fail_request(struct file *f, enum hf_wire_result result, int otherwise);
/* For a result of the draft or the journal, which may be SQLITE_OK. */
int file_check_draft(struct file *f, int rc);
/* The name of the file in its connection, or NULL. */
const char *file_schema(const struct file *f);
/* A running statement of the connection that may write, or NULL. */
sqlite3_stmt *file_running_write(const struct file *f);
bool file_has_verb(const struct file *f, sqlite3_stmt *s, const char *verb);

/* The methods that the journal shares. */
int file_ignore(sqlite3_file *handle, int argument);
int file_is_reserved(sqlite3_file *handle, int *out);
int file_sector_size(sqlite3_file *handle);
int file_characteristics(sqlite3_file *handle);

/* ---- locks.c ------------------------------------------------------------------------------------------- */

int locks_raise(struct file *f, int level);
int locks_lower(struct file *f, int level);
/* Whether the setting `begin` gives the open transaction the writer with its snapshot. */
bool locks_is_immediate(const struct file *f);
/* Releases the writer, and discards what has not been committed. */
void locks_end_write(struct file *f);
hf_wire_patience_fn locks_ask_busy_handler;

/* ---- interrupt.c --------------------------------------------------------------------------------------- */

/* At the shared lock. An interrupt remains until the next statement, and must not end a backup before that. */
void interrupt_begin(struct file *f);
bool interrupt_is_due(void *file);

/* ---- snapshot.c ---------------------------------------------------------------------------------------- */

/* Asks the cluster for a snapshot, with or without the writer. */
enum hf_wire_result snapshot_request(struct file *f, bool with_writer, struct cache_view *out);
/* Makes it the version that SQLite sees. */
int snapshot_enter(struct file *f, const struct cache_view *view);
/* Copies PAGE_BYTES of the snapshot. Without one, page 1 is that of an empty database. */
int snapshot_read(struct file *f, uint32_t number, uint8_t *out);
/* Likewise for the library itself, also while SQLite takes its lock. */
int snapshot_read_stored(struct file *f, uint32_t number, uint8_t *out);
/* Fetches page 1 again. After an own commit, the cached one lacks the leader's fields. */
int snapshot_refresh_record(struct file *f);
/* The size that SQLite sees without a draft. */
uint32_t snapshot_pages(const struct file *f);

/* ---- commit.c ------------------------------------------------------------------------------------------ */

int commit_phase_one(struct file *f, bool has_super_journal);
int commit_phase_two(struct file *f);
/* Whether the draft has the page 1 of a commit, as opposed to that of a rollback. */
bool commit_is_drafted(struct file *f);
bool commit_writes_another_file(const struct file *f, bool counts_locks);

/* ---- foresight.c --------------------------------------------------------------------------------------- */

/* When SQLite writes a page that does not fit its cache. Returns the code for SQLite. */
int foresight_check_size(struct file *f, uint32_t number);
/* Before a page is read or written. Returns the code for SQLite. */
int foresight_check_writer(struct file *f);

/* ---- returning.c --------------------------------------------------------------------------------------- */

/* Before SQLite's lock is raised to `level`. Returns the code for SQLite. */
int returning_check_lock(struct file *f, int level);
/* Restores the program's callbacks. */
void returning_end(struct file *f);

/* ---- drivers.c ----------------------------------------------------------------------------------------- */

/* These return the code for SQLite, given the result of a lock or of a failed read. */
int drivers_keep_transaction(const struct file *f, int rc);
int drivers_fail_read(struct file *f, int rc);
void drivers_end_transaction(struct file *f);
/* After a failure, the checks refuse the writes whose outcome the driver would misreport. */
void drivers_note_failure(struct file *f, int code);
int drivers_check_write(struct file *f);
int drivers_check_commit(struct file *f);

/* ---- pragmas.c ----------------------------------------------------------------------------------------- */

/* SQLITE_FCNTL_PRAGMA. */
int pragmas_answer(struct file *f, char **arguments);
/* For a pragma that takes effect when it is compiled, which is possible during another statement. */
bool pragmas_compile(const struct file *f, const char *sql);
/* Fails if the file has inherited exclusive locking from a local main database. */
int pragmas_check_inherited(struct file *f);
/* Ends exclusive locking that the file has inherited during the transaction that is now committing. */
void pragmas_reset_inherited(const struct file *f);

#endif
