/* hash.h: one hash over everything that happens in a run: steps of the world, received chunks, disk operations with
 * their bytes, entries passed to a state, replies and digests. Two runs of a seed must end with the same hash. It is
 * global because a process runs one seed at a time, and costs nothing while disabled. */
#ifndef HF_SIM_HASH_H
#define HF_SIM_HASH_H

#include <stddef.h>
#include <stdint.h>

/* Resets the hash, and enables or disables it. */
void hf_sim_hash_begin(bool is_on);
uint64_t hf_sim_hash(void);
void hf_sim_hash_add(uint64_t number, const void *bytes, size_t n);

extern bool hf_sim_hash_is_on; /* only for the definition below */
static inline void hf_sim_note(uint64_t number, const void *bytes, size_t n)
{
    if (hf_sim_hash_is_on)
        hf_sim_hash_add(number, bytes, n);
}

#endif
