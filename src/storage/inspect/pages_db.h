/* pages_db.h: queries on an SQL database of the users in a store that no node uses, or on a SQLite file. Unlike an
 * engine, it returns one row at a time, so a table of any size can be read. One thread. */
#ifndef HF_INSPECT_PAGES_DB_H
#define HF_INSPECT_PAGES_DB_H

#include "pipeline/pipeline.h"
#include "store/store.h"

struct hf_pages_db;

/* Returns NULL if the store has no database with this name, or cannot read its catalog. An empty name means `default`.
 * The first query reports other problems. */
struct hf_pages_db *hf_pages_db_open(struct hf_store *store, struct hf_slice name);
/* All queries see one state of the file. Never fails; the first query reports a problem. */
struct hf_pages_db *hf_pages_db_open_file(const char *path);
void hf_pages_db_close(struct hf_pages_db *db);

/* Receives a row, which is borrowed for the call. It may run other queries. Returning false ends the query. */
typedef bool (*hf_pages_db_row_cb)(void *data, const struct hf_sql_value *values, uint32_t n);
/* Runs one query with `text` as its parameter ?1, if it has one. Returns NULL, or a message that is valid until the
 * next call. */
const char *hf_pages_db_query(struct hf_pages_db *db, const char *sql, const char *text, hf_pages_db_row_cb cb,
                              void *data);

#endif
