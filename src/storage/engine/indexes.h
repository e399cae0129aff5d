/* indexes.h: keeps the computed indexes of a database (dialect/computed.h) in agreement with this node's library.
 *
 *   indexes.c   decides which indexes a statement may use, and when they are verified
 *   reindex.c   the statements that list, verify and rebuild them */
#ifndef HF_ENGINE_INDEXES_H
#define HF_ENGINE_INDEXES_H

#include "engine/engine.h"
#include "engine/statement.h"

/* A table with a computed index or a stored generated column. */
struct computed_table {
    struct computed_table *next;
    struct hf_buf indexes, roots; /* of its computed indexes: the names, each with a zero byte; the u32 root pages */
    struct hf_buf outdated_sql;   /* for each stored column, the condition that it is outdated, with a zero byte */
    bool has_rowids;
    bool has_not_null_key; /* SQLite then deletes any entry with an equal key from that unique index */
    /* What the writer has found. */
    bool has_duplicates, has_outdated;
    struct hf_buf outdated_rows; /* their rowids in order; if it is empty, any row may be one */
    bool is_suspect;             /* the current statement may have broken an index */
    char name[];
};

/* Zeroed: nothing is known. */
struct indexes {
    struct computed_table *tables;
    bool is_listed;
    uint32_t cookie;      /* of the schema that was listed */
    struct hf_buf barred; /* a page set: the roots of the indexes that must not be used */
    bool is_verified;     /* in a reader: nothing is barred */
    bool prefers_leader;  /* see hf_engine_take_leader_preference */
    /* Only in the writer. */
    bool records;          /* hf_engine_caller.records_indexes */
    bool has_failed;       /* to rebuild an index */
    bool was_disk_full;    /* at the last request outside a transaction */
    uint32_t flags;        /* of the record */
    bool may_be_solved;    /* a statement may have removed the cause of a flag or of a barred index */
    uint64_t cost, credit; /* instructions of the last verification; those that later statements have granted */
    bool is_spoiled;       /* an index is broken, so the change must not be taken */
    struct hf_engine_indexes report;
};

/* indexes.c. The first function returns SQLite's result code; after an error, the statement must not run. */
int indexes_before_statement(struct hf_engine *e, bool is_drop);
void indexes_after_statement(struct hf_engine *e, enum statement_kind kind, bool has_written);

/* reindex.c. The functions return SQLite's result code. */
int reindex_list(struct hf_engine *e, struct computed_table **out);
void reindex_free(struct computed_table *tables);
/* Rebuilds the table's computed indexes unless they match its rows, and sets has_duplicates. Those that need a function
 * or collation of a program are left as they are, and so are those that fail for some rows and match the others.
 * After an error, the caller must close the connection. */
int reindex_verify(struct hf_engine *e, struct computed_table *t);
/* Clears *matches if a partial index has surplus entries, which integrity_check misses in newer versions. The table
 * must have passed that check. */
int reindex_compare_counts(struct hf_engine *e, const char *table, bool *matches);
/* Sets has_outdated and outdated_rows. After an error, any row counts as outdated. */
void reindex_find_outdated(struct hf_engine *e, struct computed_table *t);
/* Commits a transaction that changes only the header. */
int reindex_touch_header(struct hf_engine *e);
int reindex_read_cookie(struct hf_engine *e, uint32_t *out);

#endif
