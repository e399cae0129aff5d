/* sample.h: random ranks of a collection, each at most once, for commands that return or take random members. Pure;
 * private to the folder. */
#ifndef HF_TYPES_SAMPLE_H
#define HF_TYPES_SAMPLE_H

#include "base/util.h"

/* All ranks from 0 to n - 1 in random order, every order as likely as any other as far as prng goes. Memory grows with
 * the number that was given out, not with n. Set prng and n, the rest to zero. */
struct hf_sample {
    struct hf_prng *prng;
    uint64_t n;
    uint64_t n_given;
    struct hf_sample_moved *moved; /* private: a table of n_slots, a power of two */
    uint64_t n_slots;
};

/* False when all were given. */
bool hf_sample_next(struct hf_sample *s, uint64_t *rank);
void hf_sample_free(struct hf_sample *s);

#endif
