/* pass.h: one pass of compaction over a partition. Its owner repeats these steps, on any thread:
 *
 *     run pass_command, unless it is empty, and give the reply to pass_take_reply
 *     if that returns blocks, read them and call pass_work */
#ifndef HF_COMPACTOR_PASS_H
#define HF_COMPACTOR_PASS_H

#include "topic/compact.h"
#include "value/value.h"

/* A pass with more keys ends early, and leaves the rest to the next one. They need 96 MiB. */
#define PASS_KEYS_MAX (3u << 20)

enum pass_outcome {
    PASS_RUNNING,
    PASS_DONE,
    PASS_REFUSED,   /* a command has failed, or the partition has changed */
    PASS_MALFORMED, /* a batch cannot be decoded */
};

struct pass_result {
    enum pass_outcome outcome;
    uint64_t old_bytes, new_bytes; /* of the steps that were applied */
};

struct pass;

struct pass *pass_new(const struct hf_compact_plan *plan, uint32_t keys_max, uint64_t seed);
void pass_free(struct pass *p);
/* Returns the next command, which is valid until the next call; it has no words if the pass has ended. */
struct hf_args pass_command(struct pass *p);
/* Returns the number of blocks to read, and sets *blocks, which are valid until the next reply. */
uint32_t pass_take_reply(struct pass *p, struct hf_slice reply, const struct hf_block **blocks);
/* Decodes the blocks, which follow each other in `bytes`. This is the only function that may take long. */
void pass_work(struct pass *p, struct hf_slice bytes);
struct pass_result pass_result(const struct pass *p);

#endif
