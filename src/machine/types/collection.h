/* collection.h: helpers for the commands on hashes, lists, sets and sorted sets.
 *
 * The items of a collection are in the store (store/items.h). A write that changes a collection sets the version of the
 * key to cx->revision; a write that changes nothing does not. */
#ifndef HF_TYPES_COLLECTION_H
#define HF_TYPES_COLLECTION_H

#include "command/command.h"
#include "store/items.h"

/* These limits are part of the replicated semantics and therefore not settings. */
#define HF_ITEMS_MAX         131072u      /* elements in the arguments of one command */
#define HF_ITEMS_WORK_MAX    1048576u     /* elements that one command copies, stores, moves or removes singly */
#define HF_COPY_BYTES_MAX    (512u << 20) /* their total size */
#define HF_REPLY_BYTES_MAX   (64u << 20)  /* total size of the elements that one write returns; one always fits */
#define HF_RANDOM_COUNT_MAX  1048576u     /* random elements, if repetition is allowed */
#define HF_ERR_TOO_MUCH_WORK "ERR nothing was done: one command can change 1048576 elements at most"
static_assert(HF_ITEMS_WORK_MAX == 1048576, "the text above names the limit");

/* Return false with an error in out if the key has another type. *is_there reports whether the collection exists. */
bool hf_items_may_apply(struct hf_apply_ctx *cx, enum hf_type type, struct hf_slice key, struct hf_reply *out,
                        bool *is_there);
bool hf_items_may_read(struct hf_read_ctx *cx, enum hf_type type, struct hf_slice key, struct hf_reply *out,
                       bool *is_there);

/* Appends arguments from..from+n-1 to the payload: u32 n / per, then each argument as `bytes`. `per` is 1 for names and
 * 2 for name-value pairs. Returns 0, or refuses the plan if there are too many or one is too long. */
int hf_plan_items(struct hf_plan *plan, const struct hf_args *args, uint32_t from, uint32_t n, uint32_t per);
/* Returns a reader for those items, sets *n to their number, and advances `in` past them. */
struct hf_reader hf_payload_items(struct hf_reader *in, uint32_t per, uint32_t *n);

/* Parses the key count at argument `at`, as in SINTERCARD. Returns 0 and sets *n, or refuses the plan. */
int hf_plan_counted_keys(struct hf_plan *plan, const struct hf_args *args, uint32_t at, uint32_t *n);
/* The same for reads. On failure, returns false with the error in out. */
bool hf_read_counted_keys(const struct hf_args *args, uint32_t at, uint32_t *n, struct hf_reply *out);

/* Returns zeros if the collection does not exist. Expired items that are not yet removed are counted, as DBSIZE counts
 * keys. */
struct hf_items_info hf_read_items_info(struct hf_read_ctx *cx, struct hf_slice key);
/* Returns the encoding that OBJECT ENCODING reports for a collection. */
const char *hf_items_encoding(struct hf_read_ctx *cx, enum hf_type type, struct hf_slice key);

/* For COPY: replaces `to` with a copy of the collection at `from`; `row` is the result of peeking at `from`. Returns
 * false, with the reply in out and nothing changed, if the collection is too large for one command or all its items
 * have expired. */
bool hf_items_copy(struct hf_apply_ctx *cx, struct hf_slice from, const struct hf_row *row, struct hf_slice to,
                   struct hf_reply *out);
/* Appends an item, as returned by a walk or hf_store_item_at, to `to`, a key of the same type as its source. */
void hf_items_add(struct hf_apply_ctx *cx, enum hf_type type, struct hf_slice to, const struct hf_item *item);

/* hf_op_events.refine of LMOVE, LMPOP and ZMPOP, shared with their blocking forms. */
void hf_events_of_lmove(const struct hf_feed_record *r, struct hf_event events[2]);
/* The `read` of the pops, which have HF_CMD_MAY_READ. */
void hf_read_empty_pop(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
void hf_events_of_lmpop(const struct hf_feed_record *r, struct hf_event events[2]);
void hf_events_of_zmpop(const struct hf_feed_record *r, struct hf_event events[2]);

/* ---- commands that store their result ------------------------------------------------------------- */

/* Charges bytes against the copy limit of the entry; returns false with an error in out if it is exceeded. Stored
 * results are not in the log, so nothing else bounds the memory of an entry: a transaction, or many clients at once,
 * can store a large result repeatedly. */
bool hf_apply_may_copy(struct hf_apply_ctx *cx, uint64_t bytes, struct hf_reply *out);
/* Limits a result that is collected in memory, by HF_COPY_BYTES_MAX and apply-memory. */
struct hf_collector {
    struct hf_store *metered; /* NULL outside an entry, where a read may have released the store */
    uint64_t budget_bytes;    /* without `metered`; 0 = none */
    bool is_over_budget;
};
struct hf_collector hf_collector_of(struct hf_store *store);
bool hf_may_collect(struct hf_collector *c, uint64_t bytes);
/* Returns true, with the error in out, if a read has stopped because of apply-memory. */
bool hf_collector_refuses(const struct hf_collector *c, struct hf_reply *out);
/* Reports whether a result may replace the key, which it may unless the key is a lock. If not, out has the error. */
bool hf_apply_may_replace(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reply *out);

/* Clamps a range of ranks to 0..n-1; negative ranks count from the end. Returns false if the range is empty. */
bool hf_find_range(int64_t first, int64_t last, uint64_t n, uint64_t *from, uint64_t *count);

/* ---- walks and random elements (walk.c, random.c) ------------------------------------------------- */

/* Appends the value that follows an element's name in a reply, formatted for this feature level. */
typedef void (*hf_show_item)(struct hf_reply *out, const struct hf_item *item, uint32_t level);

/* Reserves space for a reply with n items of the key, to avoid repeated reallocation. */
void hf_expect_items(struct hf_read_ctx *cx, struct hf_slice key, uint64_t n, struct hf_reply *out);
/* Implements HGETALL, SMEMBERS and similar commands. Returns names if has_names, and values if show is not NULL. */
void hf_read_all_items(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum hf_type type,
                       enum hf_reply_tag tag, bool has_names, hf_show_item show);
/* Implements HSCAN, SSCAN and ZSCAN. may_omit: the NOVALUES option is accepted. */
void hf_scan_items(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum hf_type type,
                   hf_show_item show, bool may_omit);
/* Implements HRANDFIELD, SRANDMEMBER and ZRANDMEMBER: key [count [option]]. `option` is NULL if the command has
 * none. */
void hf_read_random_items(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum hf_type type,
                          const char *option, hf_show_item show);

/* ---- scores (score.c) ------------------------------------------------------------------------------ */

#define HF_SCORE_TEXT_MAX 32u

/* Parses any number that Redis accepts, including "inf" and "-inf", but not NaN. */
bool hf_parse_score(struct hf_slice text, double *score);
/* Parses a bound of a score range. Unlike a score, it may be empty (meaning 0) or outside the range of a double. */
bool hf_parse_bound(struct hf_slice text, double *score);
/* Formats an integer up to 2^62 (2^52 below HF_LEVEL_CORRECTIONS) with all its digits, and any other number as the
 * shortest text that parses back to it. v must not be NaN. Returns the length of the zero-terminated text. */
size_t hf_format_double(char text[HF_SCORE_TEXT_MAX], double v, uint32_t level);
void hf_reply_double(struct hf_reply *out, double v, uint32_t level); /* as a RESP3 double */

#endif
