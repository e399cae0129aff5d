/* sample.h: samples ranks without replacement, for commands that return or remove random members. Pure; private to the
 * folder. */
#ifndef HF_TYPES_SAMPLE_H
#define HF_TYPES_SAMPLE_H

#include "base/util.h"

/* Yields the ranks 0 to n - 1 in random order; all orders are equally likely, within the quality of prng. Memory grows
 * with the number of ranks drawn, not with n. Set prng and n, and zero the other fields. */
struct hf_sample {
    struct hf_prng *prng;
    uint64_t n;
    uint64_t n_given;
    struct hf_sample_moved *moved; /* private: a hash table of n_buckets, a power of two */
    uint64_t n_buckets;
};

/* Returns false once all ranks have been drawn. */
bool hf_sample_next(struct hf_sample *s, uint64_t *rank);
void hf_sample_free(struct hf_sample *s);

#endif
