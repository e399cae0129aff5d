/* collection.h: what the commands on hashes, lists, sets and sorted sets share. Private to the folder.
 *
 * A collection's items are in the store (store/items.h). Every write that changes one gives the key the version
 * cx->revision; one whose condition is not met, or that has nothing to change, does not. */
#ifndef HF_TYPES_COLLECTION_H
#define HF_TYPES_COLLECTION_H

#include "command/command.h"
#include "store/items.h"

/* Part of the replicated semantics, so constants and not settings. */
#define HF_ITEMS_MAX         131072u      /* elements that one command names */
#define HF_ITEMS_WORK_MAX    1048576u     /* elements that one command copies, stores, moves or takes out one by one */
#define HF_COPY_BYTES_MAX    (512u << 20) /* of these together */
#define HF_REPLY_BYTES_MAX   (64u << 20)  /* of elements that one write returns; one always fits */
#define HF_RANDOM_COUNT_MAX  1048576u     /* of random elements that may repeat */
#define HF_ERR_TOO_MUCH_WORK "ERR nothing was done: one command can change 1048576 elements at most"
_Static_assert(HF_ITEMS_WORK_MAX == 1048576, "the text above names the limit");

/* False with an error in out: the key holds something else. *is_there: there is such a collection. */
bool hf_items_may_apply(struct hf_apply_ctx *cx, enum hf_type type, struct hf_slice key, struct hf_reply *out,
                        bool *is_there);
bool hf_items_may_read(struct hf_read_ctx *cx, enum hf_type type, struct hf_slice key, struct hf_reply *out,
                       bool *is_there);

/* Puts arguments from..from+n-1 into the payload, as u32 count / per and that many bytes each. per: 1 for names, 2 for
 * names with values. 0, or the plan was refused: too many, or one that is too long. */
int hf_plan_items(struct hf_plan *plan, const struct hf_args *args, uint32_t from, uint32_t n, uint32_t per);
/* The reader of those, while `in` goes on behind them. *n: how many. */
struct hf_reader hf_payload_items(struct hf_reader *in, uint32_t per, uint32_t *n);

/* Keys whose number is argument `at`, for commands like SINTERCARD: 0 and *n, or the plan was refused. */
int hf_plan_counted_keys(struct hf_plan *plan, const struct hf_args *args, uint32_t at, uint32_t *n);
/* The same for reads: false with the error in out. */
bool hf_read_counted_keys(const struct hf_args *args, uint32_t at, uint32_t *n, struct hf_reply *out);

/* All zero when there is no collection. Items dead by log time and not yet removed are counted, as keys are by DBSIZE.
 */
struct hf_items_info hf_read_items_info(struct hf_read_ctx *cx, struct hf_slice key);
/* What OBJECT ENCODING says of a collection. */
const char *hf_items_encoding(struct hf_read_ctx *cx, enum hf_type type, struct hf_slice key);

/* For COPY: `to` becomes a copy of the collection at `from`, row being what peek says of it. What `to` holds goes.
 * False with the reply in out and nothing changed: it is too large for one command, or all its items have expired. */
bool hf_items_copy(struct hf_apply_ctx *cx, struct hf_slice from, const struct hf_row *row, struct hf_slice to,
                   struct hf_reply *out);
/* Appends an item of `from` to `to`, a key of the same type: what a walk or item_at has given. */
void hf_items_add(struct hf_apply_ctx *cx, enum hf_type type, struct hf_slice to, const struct hf_item *item);

/* hf_op_events.refine of LMOVE, LMPOP and ZMPOP, shared with their blocking forms. */
void hf_events_of_lmove(const struct hf_feed_record *r, struct hf_event events[2]);
void hf_events_of_lmpop(const struct hf_feed_record *r, struct hf_event events[2]);
void hf_events_of_zmpop(const struct hf_feed_record *r, struct hf_event events[2]);

/* ---- commands that store what they find ----------------------------------------------------------- */

/* What such a command makes is not in the log, so nothing else bounds the memory that one entry needs for it: a
 * transaction, or many clients at once, may store a large result again and again. Notes so many bytes more, or says in
 * out that the entry has too many. */
bool hf_apply_may_copy(struct hf_apply_ctx *cx, uint64_t bytes, struct hf_reply *out);
/* Whether a result may take the place of what the key holds: of all but a lock. If not, out has the error. */
bool hf_apply_may_replace(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reply *out);

/* The ends of a range of ranks within 0..n-1; negative ones count from the end. False: nothing is in it. */
bool hf_find_range(int64_t first, int64_t last, uint64_t n, uint64_t *from, uint64_t *count);

/* ---- walks and random elements (walk.c, random.c) ------------------------------------------------- */

/* What follows an element's name in a reply, at this feature level. */
typedef void (*hf_show_item)(struct hf_reply *out, const struct hf_item *item, uint32_t level);

/* Makes room for a reply with n items of the key: a long one that grows bit by bit has to move. */
void hf_expect_items(struct hf_read_ctx *cx, struct hf_slice key, uint64_t n, struct hf_reply *out);
/* HGETALL, SMEMBERS and the like: names if has_names, and values if show is not NULL. */
void hf_read_all_items(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum hf_type type,
                       enum hf_reply_tag tag, bool has_names, hf_show_item show);
/* HSCAN, SSCAN, ZSCAN. may_omit: NOVALUES is an option. */
void hf_scan_items(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum hf_type type,
                   hf_show_item show, bool may_omit);
/* HRANDFIELD, SRANDMEMBER, ZRANDMEMBER: key [count [option]]; option NULL = there is none. */
void hf_read_random_items(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum hf_type type,
                          const char *option, hf_show_item show);

/* ---- scores (score.c) ------------------------------------------------------------------------------ */

#define HF_SCORE_TEXT_MAX 32u

/* Any number that Redis takes, also "inf" and "-inf"; not NaN. */
bool hf_parse_score(struct hf_slice text, double *score);
/* The end of a range of scores. Unlike a score it may be empty, which is 0, or beyond the range of a double. */
bool hf_parse_bound(struct hf_slice text, double *score);
/* A whole number up to 2^62 (2^52 below HF_LEVEL_CORRECTIONS) with all its digits; any other as the shortest text that
 * reads back as the same number. Not NaN. Returns the length; ends with a zero byte. */
size_t hf_format_double(char text[HF_SCORE_TEXT_MAX], double v, uint32_t level);
void hf_reply_double(struct hf_reply *out, double v, uint32_t level); /* a double of RESP3 */

#endif
