/* compare.h: continuous comparison of this node's state with that of the other members. Each node judges only itself,
 * and reports HF_FAULT_OUTVOTED or HF_FAULT_UNDECIDED to integrity.h. Loop thread only. */
#ifndef HF_INTEGRITY_COMPARE_H
#define HF_INTEGRITY_COMPARE_H

#include "base/buf.h"
#include "integrity/integrity.h"

#define HF_COMPARE_MEMBERS_MAX 16u

struct hf_compare;

struct hf_compare_member {
    uint64_t id;
    bool is_voter, is_self;
};

struct hf_compare_events {
    void *data;
    /* Fills in the voters and learners, this node included, and returns their number. */
    uint32_t (*members)(void *data, struct hf_compare_member out[HF_COMPARE_MEMBERS_MAX]);
    /* The message may be lost. */
    void (*send)(void *data, uint64_t member, uint8_t type, struct hf_slice payload);
};

/* Reads files in the data directory `dir`. */
struct hf_compare *hf_compare_open(struct hf_env *env, const char *dir, struct hf_integrity *integrity,
                                   const struct hf_compare_events *events, struct hf_stats *stats);
void hf_compare_close(struct hf_compare *c);

/* Reports the digest of the initial state, and then of the state after each entry. */
void hf_compare_on_digest(struct hf_compare *c, uint64_t index, const uint8_t digest[16]);
/* Another database has replaced the state. */
void hf_compare_on_swap(struct hf_compare *c, uint64_t index, const uint8_t digest[16]);
/* Ignores types other than its own. */
void hf_compare_on_message(struct hf_compare *c, uint64_t member, uint8_t type, struct hf_slice payload);

/* Compares the last applied index without waiting for a tick, because a copy is about to replace the state. */
void hf_compare_ask_now(struct hf_compare *c);
/* Returns whether the state differs from a member's without a verdict, as found by this or an earlier process. */
bool hf_compare_check_dispute(struct hf_compare *c);
/* Whether a restart would not know that result yet. */
bool hf_compare_is_saving(const struct hf_compare *c);
/* A copy has replaced the disputed state, which makes HF_FAULT_UNDECIDED the last fault. Call it before
 * hf_compare_on_swap. A restart finds the dispute until the second call says that the database has been set aside. */
void hf_compare_begin_keeping(struct hf_compare *c);
void hf_compare_end_keeping(struct hf_compare *c);

/* Whether this node differs from a member, and a verdict may still come within seconds. */
bool hf_compare_is_deciding(const struct hf_compare *c);
/* Whether the voters have confirmed the state since it was opened or installed (R69). */
bool hf_compare_is_confirmed(const struct hf_compare *c);
/* The fault that another member reported last; HF_FAULT_NONE also if it has reported nothing. */
enum hf_fault_kind hf_compare_fault_of(const struct hf_compare *c, uint64_t member);
/* Appends its lines of INFO. */
void hf_compare_put_info(const struct hf_compare *c, struct hf_buf *out);

#endif
