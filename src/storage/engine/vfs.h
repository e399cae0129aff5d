/* vfs.h: presents an overlay to one SQLite connection as its database file. Every other file is temporary.
 *
 * The connection uses a rollback journal and normal locking. Locks do nothing, but SQLite then compares the file's
 * change counter at the start of each transaction, and drops its cache if the source has changed. */
#ifndef HF_ENGINE_VFS_H
#define HF_ENGINE_VFS_H

#include "base/list.h"
#include "dialect/computed.h"
#include "engine/vacuum.h"

#include <sqlite3.h>

struct vfs {
    sqlite3_vfs base;
    char name[40];
    struct overlay *overlay;
    struct vacuum *vacuum;
    struct budget *budget;
    const struct hf_engine_config *config;
    const struct hf_engine_caller *caller;
    void (*poll)(void *data); /* called periodically during reads and writes */
    void *data;
    unsigned calls;
    bool is_committing;  /* set by the owner; the next sync checks the size of the transaction */
    bool is_cache_stale; /* set by the owner; the next transaction drops SQLite's cache */
    bool may_add_data;   /* set by the owner; the transaction does more than delete and drop */
    bool has_relocated; /* a commit has moved pages, and SQLite has not yet released its lock, so it trusts its cache */
    const uint8_t *first_page; /* set by the owner; unless NULL, SQLite reads it in place of page 1 */
    /* Set by the owner; see indexes.c. */
    struct hf_computed_record record; /* replaces that of page 1 when it is written */
    const struct hf_buf *barred;      /* NULL, or a set of pages whose reads fail and set has_hit_bar */
    const char *bar_message;
    bool has_hit_bar;
    /* The cause of the last failure, which SQLite reports only as SQLITE_IOERR or SQLITE_FULL. */
    int error;
    const char *message;
    bool lacks_space;    /* SQLITE_FULL was caused by a disk or by pages_max */
    struct hf_buf spare; /* the memory of the last journal */
    struct hf_list temporary_files;
};

/* Registers the VFS under v->name. The members from `overlay` to `data` must be set. Returns SQLite's result code. */
int vfs_register(struct vfs *v);
void vfs_unregister(struct vfs *v);
/* Closes the files of a connection that will not be called again, and drops its transaction. */
void vfs_abandon(struct vfs *v);

/* Also for transactions that do not come from the connection. They return SQLite's code, and record its cause. */
int vfs_refuse_growth(struct vfs *v);
/* `err` is from the overlay or a temporary file, and `rc` the result unless space is lacking. */
int vfs_fail_with(struct vfs *v, int rc, int err);
/* Checks the size of a transaction that has written all its pages, and moves pages if necessary. If `compacts`,
 * it may read the whole database to find them, since an unchanged page hides the overflow pages after it. */
int vfs_prepare_commit(struct vfs *v, bool compacts);

#endif
