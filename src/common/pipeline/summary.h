/* summary.h: the statements that an SQL transaction has run, for `holdfast log`. Applying never reads them.
 *
 * The encoding is permanent. It is either the beginning of one statement, or a list:
 *
 *   u8 0, then to the end (u64 count, bytes text)
 *
 * `count` is the number of consecutive statements with this text. An empty text stands for omitted statements.
 * Thread-safe; no hidden state. */
#ifndef HF_PIPELINE_SUMMARY_H
#define HF_PIPELINE_SUMMARY_H

#include "base/buf.h"

#define HF_SUMMARY_TEXT_BYTES_MAX 512u  /* a longer text is cut, and ends with "..." */
#define HF_SUMMARY_DDL_BYTES_MAX  4096u /* the same for CREATE, DROP and ALTER */
/* After this many items, a list takes only the first statement of each shape, which is its text before the first
 * literal. After as many shapes, it takes only CREATE, DROP, ALTER and CALL. These are never omitted. */
#define HF_SUMMARY_ITEMS_MAX 1000u
#define HF_SUMMARY_BYTES_MAX (64u << 20) /* the caller must refuse further statements; only those can reach it */

/* A client's pages come without statements. Their text is this word and the names of the changed tables. A list
 * continues with a statement for each changed object of the schema. */
#define HF_SUMMARY_PAGES "PAGES"

struct hf_summary_item {
    uint64_t count;
    struct hf_slice text;
};

/* A zeroed list is empty. */
struct hf_summary {
    struct hf_buf bytes; /* the encoding; empty if there is no item */
    /* private */
    struct hf_buf text;
    struct hf_buf savepoints; /* for each open one: the hash of its name, and the length of `bytes` after it */
    size_t last;
    uint64_t n_items;
    uint64_t *shapes;
    uint32_t n_shapes;
};

/* Appends the text of a statement without comments, with single spaces, and cut to its limit. */
void hf_summary_condense(struct hf_slice sql, struct hf_buf *out);
void hf_summary_add(struct hf_summary *s, struct hf_slice sql);
/* Adds the items of `from`, and clears it. */
void hf_summary_move(struct hf_summary *s, struct hf_summary *from);

/* A call is listed with its values and its outcome, also if it has failed: `CALL bid(1,'a') v3 -> OK`, or `-> CODE
 * message`. It has no version if it has failed before the program was read. Long values and messages are cut. */
#define HF_SUMMARY_CALL_BYTES_MAX 4096u
#define HF_SUMMARY_CALL           "CALL "
#define HF_SUMMARY_CALL_OK        " -> OK"
#define HF_SUMMARY_CALL_UNDONE    " -> ROLLED_BACK" /* replaces OK if a rollback has undone the call */
/* Replaces the content of `out` with that text. `args` is for hf_sql_arg_next, and `code` is NULL after a success. */
void hf_summary_describe_call(struct hf_buf *out, struct hf_slice name, struct hf_slice args, int64_t version,
                              const char *code, struct hf_slice message);
void hf_summary_add_call(struct hf_summary *s, struct hf_slice text);
/* Like hf_summary_add, for SAVEPOINT, RELEASE and ROLLBACK TO. The last one undoes the calls since its savepoint. */
void hf_summary_add_savepoint(struct hf_summary *s, struct hf_slice sql);
/* Like hf_summary_move, after a rollback: adds only the calls. */
void hf_summary_move_undone_calls(struct hf_summary *s, struct hf_summary *from);

void hf_summary_clear(struct hf_summary *s);
void hf_summary_free(struct hf_summary *s);

/* Returns false unless the bytes are a well-formed list with at least one item. */
bool hf_summary_open(struct hf_slice bytes, struct hf_reader *items);
bool hf_summary_next(struct hf_reader *items, struct hf_summary_item *item);

#endif
