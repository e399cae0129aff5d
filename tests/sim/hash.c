/* hash.c: see hash.h. Hashes 8-byte words in native byte order, which is the same on all supported machines. */
#include "sim/hash.h"

#include <string.h>

bool hf_sim_hash_is_on;
static uint64_t sum;

static void mix(uint64_t word)
{
    sum = (sum ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    sum ^= sum >> 32;
}

void hf_sim_hash_begin(bool is_on)
{
    hf_sim_hash_is_on = is_on;
    sum = UINT64_C(0xcbf29ce484222325);
}

uint64_t hf_sim_hash(void)
{
    return sum;
}

void hf_sim_hash_add(uint64_t number, const void *bytes, size_t n)
{
    const uint8_t *at = bytes;
    uint64_t word;

    mix(number);
    mix(n);
    for (; n >= sizeof word; n -= sizeof word, at += sizeof word) {
        memcpy(&word, at, sizeof word);
        mix(word);
    }
    word = 0;
    if (n > 0)
        memcpy(&word, at, n);
    mix(word);
}
