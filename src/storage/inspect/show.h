/* show.h: SQL queries on a closed database file. The file is never changed, and no other file is created beside it. One
 * thread.
 *
 * Queries see tables designed for users of the Redis protocol (docs/internals/store.md, "Query a copy"): `keys`, and
 * for each type a table with the elements of its keys. These omit what has expired by log time, and give times in
 * milliseconds since 1970. The file's own tables are available as main.NAME. Bytes that are valid UTF-8 without a NUL
 * are TEXT; all others are BLOBs. */
#ifndef HF_INSPECT_SHOW_H
#define HF_INSPECT_SHOW_H

#include "store/store.h"

struct hf_show;

/* A file with a WAL is read together with it, which gives the state of its last commit. Returns HF_E_LOCKED if another
 * process, most likely a node, has the file open, HF_E_VERSION for a newer schema or a feature level above level_max,
 * HF_E_CORRUPT, HF_E_NOENT and others. `why` names the file. */
HF_MUST_CHECK int hf_show_open(const char *path, uint32_t level_max, struct hf_show **out, char *why, size_t why_size);
/* After hf_show_open, while the file still has its name: adds the SQL database with this name (NULL = `default`) as the
 * schema `tables`, unless it is empty. Returns HF_E_NOENT if there is no such database. After an error, the keys can
 * still be queried. */
HF_MUST_CHECK int hf_show_attach_tables(struct hf_show *s, const char *name, char *why, size_t why_size);
/* Like hf_show_open, but the file is read through hf_show_store and not through SQL. */
HF_MUST_CHECK int hf_show_open_store(const char *path, uint32_t level_max, struct hf_show **out, char *why,
                                     size_t why_size);
/* For reading only. Call hf_show_check_unchanged afterwards. */
struct hf_store *hf_show_store(const struct hf_show *s);
/* Returns HF_E_AGAIN if the file has changed since it was opened. */
HF_MUST_CHECK int hf_show_check_unchanged(const struct hf_show *s, char *why, size_t why_size);
void hf_show_close(struct hf_show *s); /* NULL allowed */
const struct hf_store_info *hf_show_info(const struct hf_show *s);
/* Whether the node did not stop cleanly, so that later changes exist only in its journal. */
bool hf_show_is_unclosed(const struct hf_show *s);

enum hf_show_kind { HF_SHOW_NULL, HF_SHOW_INTEGER, HF_SHOW_REAL, HF_SHOW_TEXT, HF_SHOW_BYTES };
struct hf_show_value {
    enum hf_show_kind kind;
    struct hf_slice text; /* of a number: in decimal, or "Inf", "-Inf" */
};
/* Receives the result rows. All arguments are borrowed for the call. Returning false cancels the query
 * (HF_E_CANCELED). */
struct hf_show_rows {
    void *data;
    bool (*begin)(void *data, unsigned n, const char *const *names); /* before the rows of each statement */
    bool (*row)(void *data, unsigned n, const struct hf_show_value *values);
    bool (*end)(void *data);
};
/* Runs the statements in order. Returns HF_E_PERM for one that is not read-only, HF_E_INVALID with SQLite's message for
 * an invalid one, and HF_E_AGAIN if the file changed while it was read. Only one row is in memory at a time; sorting
 * uses temporary files. */
HF_MUST_CHECK int hf_show_run(struct hf_show *s, const char *sql, const struct hf_show_rows *to, char *why,
                              size_t why_size);

enum hf_show_stage { HF_SHOW_WRITING, HF_SHOW_INDEXING };
/* Writes the user tables, with indexes, to the empty file `path` as an ordinary database, without syncing it.
 * `progress` receives the rows done and a total that may still grow, and returns false to cancel (HF_E_CANCELED). */
HF_MUST_CHECK int hf_show_export(struct hf_show *s, const char *path,
                                 bool (*progress)(void *data, enum hf_show_stage stage, uint64_t done, uint64_t total),
                                 void *data, char *why, size_t why_size);

#endif
