/* zset.h: helpers for the sorted set commands. Private to the folder. */
#ifndef HF_TYPES_ZSET_H
#define HF_TYPES_ZSET_H

#include "types/collection.h"

#define HF_ERR_NOT_FLOAT_RANGE "ERR min or max is not a float"
#define HF_ERR_NAN             "ERR resulting score is not a number (NaN)"

static inline void hf_plan_put_double(struct hf_plan *plan, double v)
{
    uint64_t bits;

    memcpy(&bits, &v, sizeof bits);
    hf_buf_put_u64(&plan->payload, bits);
}

static inline double hf_payload_double(struct hf_reader *in)
{
    uint64_t bits = hf_read_u64(in);
    double v;

    memcpy(&v, &bits, sizeof v);
    return v;
}

/* The apply handler of ZADD, and of GEOADD, whose plan converts positions to scores. */
void hf_apply_zadd(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

/* State for hf_show_member, which appends members to a reply in ascending or descending rank order. */
struct hf_members {
    struct hf_read_ctx *cx; /* NULL in a write */
    struct hf_reply *out;
    size_t start;
    uint32_t level;
    bool has_scores, is_nested; /* is_nested: one array per member, in either protocol */
    uint32_t n;
};
bool hf_show_member(void *data, const struct hf_item *item);
/* hf_show_item callbacks that append an item's score, as a double or as text. */
void hf_show_score(struct hf_reply *out, const struct hf_item *item, uint32_t level);
void hf_show_score_text(struct hf_reply *out, const struct hf_item *item, uint32_t level);

/* Removes n existing members from this rank on, but not all members of the set. */
void hf_scores_remove(struct hf_apply_ctx *cx, struct hf_slice key, uint64_t rank, uint64_t n);

/* Members with scores, collected for sorting or storing. */
struct hf_scored {
    double score;
    struct hf_slice name; /* points into `names`; valid only after the last addition */
    size_t name_at;
};
struct hf_scores {
    struct hf_collector collector;
    struct hf_buf names;
    struct hf_scored *at;
    uint32_t n, cap;
};
/* Returns false if there are more than HF_ITEMS_WORK_MAX members or hf_may_collect refuses their size. */
bool hf_scores_add(struct hf_scores *s, struct hf_slice name, double score);
/* Sorts in the order of a sorted set. */
void hf_scores_sort(struct hf_scores *s);
void hf_scores_free(struct hf_scores *s);
/* Replaces `to` with a sorted set of these members, or deletes it if there are none. The reply is their number, or an
 * error. */
void hf_scores_store(struct hf_apply_ctx *cx, struct hf_slice to, struct hf_scores *s, struct hf_reply *out);

#endif
