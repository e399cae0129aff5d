/* file.h: operations on any connection to a state database, live or closed. Unless stated otherwise, functions return
 * an hf_err and describe a failure in r->why. */
#ifndef HF_DISK_FILE_H
#define HF_DISK_FILE_H

#include "base/assert.h"
#include "base/buf.h"
#include "base/err.h"
#include "disk/disk.h"
#include "disk/vfs.h"

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

#define STORE_PAGE_BYTES      4096u
#define STORE_SCHEMA_VERSION  1
#define STORE_DIGEST_VERSION  1
#define STORE_APPLICATION_ID  0x48467374 /* "HFst" */
#define STORE_BUSY_TIMEOUT_MS 2000       /* for a lock that another connection holds */

/* A database file, its connection, and the buffer that receives an error message about it. */
struct refusal {
    const char *path;
    sqlite3 *db;
    bool is_node; /* the file is a node's state: a message about damage ends with the repair command */
    char *why;
    size_t why_size;
};

/* The row of table `meta`. */
struct facts {
    struct hf_store_meta meta; /* meta.configuration points into `configuration` */
    struct hf_buf configuration;
    uint64_t keys_expiring;
    uint64_t key_seed;
};

/* Returns the hf_err for an SQLite result code. */
int disk_translate(int sqlite_rc);
/* Both write the message and return the error. */
int disk_refuse(const struct refusal *r, int err, const char *what);
int disk_refuse_sqlite(const struct refusal *r, int sqlite_rc, const char *doing);

/* Reads the first column of the first row; *out is unchanged if there is no row. Returns SQLite's result code. */
int disk_query_int(sqlite3 *db, const char *sql, int64_t *out);
/* Copies a column that holds a 128-bit hash. Returns false if it has another length. */
bool disk_column_hash(sqlite3_stmt *st, int column, uint8_t out[16]);
/* Checks the application id and the schema version. An empty database is accepted only if is_new is not NULL. */
int disk_identify(const struct refusal *r, bool *is_new);
/* PRAGMA quick_check. */
int disk_quick_check(const struct refusal *r);
int disk_read_facts(const struct refusal *r, struct facts *out);
void disk_free_facts(struct facts *f);
/* Copies the metadata, and its configuration into `bytes`. */
void disk_copy_meta(struct hf_store_meta *to, struct hf_buf *bytes, const struct hf_store_meta *from);

/* Returns "file:PATH?PARAMETERS" with the path escaped. The caller frees it. */
char *disk_make_uri(const char *path, const char *parameters);
/* Whether a rollback journal may undo changes of data. A crash during the switch to WAL mode also leaves a journal, but
 * the switch changes only the header, so the database can be read as it is. */
bool disk_needs_rollback(const char *path, const char *vfs_name);
/* Opens r->path as immutable: SQLite takes no locks and creates no files. The main file must then contain the whole
 * state, so a non-empty WAL or a needed rollback is refused with HF_E_LOCKED. Close r->db even after an error. */
int disk_open_closed(struct refusal *r, const char *vfs);
/* The same, but for writing. */
int disk_open_closed_for_update(struct refusal *r, const char *vfs);

/* Monotonic time for statistics and pacing. No replicated result depends on it. */
uint64_t disk_now_us(void);

#endif
