/* show.h: looking inside a database file that nobody has open, with SQL. The file is never changed, nor is anything
 * made beside it. One thread.
 *
 * Queries see tables made for users of the Redis protocol (docs/internals/store.md, "Query a copy"): `keys`, and one
 * table for each type with the elements of its keys. What log time has passed is not in them, and times are
 * milliseconds since 1970. The tables of the file itself are there as well, under main.NAME. Bytes that are valid UTF-8
 * without a zero are texts, all others BLOBs. */
#ifndef HF_INSPECT_SHOW_H
#define HF_INSPECT_SHOW_H

#include "store/store.h"

struct hf_show;

/* A file with its WAL beside it is read with that: the state of its last commit. HF_E_LOCKED: another process, a node
 * most likely, has it open. HF_E_CORRUPT, HF_E_VERSION (schema, or a feature level above level_max), HF_E_NOENT, ...;
 * `why` names the file. */
HF_MUST_CHECK int hf_show_open(const char *path, uint32_t level_max, struct hf_show **out, char *why, size_t why_size);
void hf_show_close(struct hf_show *s); /* NULL allowed */
const struct hf_store_info *hf_show_info(const struct hf_show *s);
/* Its node did not stop cleanly: later changes are in that node's journal only. */
bool hf_show_is_unclosed(const struct hf_show *s);

enum hf_show_kind { HF_SHOW_NULL, HF_SHOW_INTEGER, HF_SHOW_REAL, HF_SHOW_TEXT, HF_SHOW_BYTES };
struct hf_show_value {
    enum hf_show_kind kind;
    struct hf_slice text; /* of a number: in decimal, or "Inf", "-Inf" */
};
/* Who gets the rows. All is borrowed for the time of the call; false gives up (HF_E_CANCELED). */
struct hf_show_rows {
    void *data;
    bool (*begin)(void *data, unsigned n, const char *const *names); /* before the rows of each statement */
    bool (*row)(void *data, unsigned n, const struct hf_show_value *values);
    bool (*end)(void *data);
};
/* One statement after the other. Only such as read: HF_E_PERM for all others, HF_E_INVALID with SQLite's words when one
 * is wrong. One row is in memory at a time; what must be sorted goes into temporary files. HF_E_AGAIN: all was read,
 * but the file was changed meanwhile. */
HF_MUST_CHECK int hf_show_run(struct hf_show *s, const char *sql, const struct hf_show_rows *to, char *why,
                              size_t why_size);

enum hf_show_stage { HF_SHOW_WRITING, HF_SHOW_INDEXING };
/* Writes the tables for users, with indexes, into the empty file `path`: an ordinary database. Not synced. progress
 * gets done and total rows, of which the total may still rise, and returns false to give up (HF_E_CANCELED). */
HF_MUST_CHECK int hf_show_export(struct hf_show *s, const char *path,
                                 bool (*progress)(void *data, enum hf_show_stage stage, uint64_t done, uint64_t total),
                                 void *data, char *why, size_t why_size);

#endif
