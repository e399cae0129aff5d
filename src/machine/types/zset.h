/* zset.h: what the commands on sorted sets share. Private to the folder. */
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

/* ZADD, and GEOADD, which makes the scores of places. */
void hf_apply_zadd(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);

/* Members in the order of their ranks or back, as they stand in a reply. */
struct hf_members {
    struct hf_read_ctx *cx; /* NULL: of a write */
    struct hf_reply *out;
    size_t start;
    uint32_t level;
    bool has_scores, is_nested; /* nested: an array for each member, in any protocol */
    uint32_t n;
};
bool hf_show_member(void *data, const struct hf_item *item);
/* The score of an item as hf_show_item has it: a double, or a text. */
void hf_show_score(struct hf_reply *out, const struct hf_item *item, uint32_t level);
void hf_show_score_text(struct hf_reply *out, const struct hf_item *item, uint32_t level);

/* Members with scores that are to be sorted or stored. */
struct hf_scored {
    double score;
    struct hf_slice name; /* in names, from when it is complete */
    size_t name_at;
};
struct hf_scores {
    struct hf_buf names;
    struct hf_scored *at;
    uint32_t n, cap;
};
/* False: they are more than HF_ITEMS_WORK_MAX, or longer than HF_COPY_BYTES_MAX together. */
bool hf_scores_add(struct hf_scores *s, struct hf_slice name, double score);
/* In the order of a sorted set. */
void hf_scores_sort(struct hf_scores *s);
void hf_scores_free(struct hf_scores *s);
/* `to` becomes a sorted set of these, or vanishes when there are none. The reply is their number, or an error. */
void hf_scores_store(struct hf_apply_ctx *cx, struct hf_slice to, struct hf_scores *s, struct hf_reply *out);

#endif
