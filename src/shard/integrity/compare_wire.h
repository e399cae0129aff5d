/* compare_wire.h: the two messages of the comparison. Integers are little-endian; a range is u64 from, u64 to. A later
 * release may append fields.
 *
 *   QUESTION  range
 *   ANSWER    range asked, u8 flags (1: the sum is valid, 2: the sender is a witness), u64 sum, range offered,
 *             u8 kind of the sender's fault, range of that fault */
#ifndef HF_INTEGRITY_COMPARE_WIRE_H
#define HF_INTEGRITY_COMPARE_WIRE_H

#include "base/buf.h"
#include "integrity/integrity.h"
#include "integrity/trail.h"

/* On the RAFT channel, after those of consensus/codec.h. */
enum { HF_MSG_DIGEST_QUESTION = 28, HF_MSG_DIGEST_ANSWER = 29 };

struct hf_digest_answer {
    struct hf_range asked, offer, suspect;
    bool has_sum, is_witness;
    uint64_t sum;
    enum hf_fault_kind fault;
};

void hf_digest_question_put(struct hf_buf *out, struct hf_range range);
void hf_digest_answer_put(struct hf_buf *out, const struct hf_digest_answer *a);
/* False if the message is malformed. */
bool hf_digest_question_read(struct hf_slice bytes, struct hf_range *range);
bool hf_digest_answer_read(struct hf_slice bytes, struct hf_digest_answer *a);

#endif
