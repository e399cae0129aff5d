/* hash.h: XXH3-128 for input that may be long, with the widest suitable instructions of the processor. The result does
 * not depend on them. Thread-safe. */
#ifndef HF_BASE_HASH_H
#define HF_BASE_HASH_H

#include <stddef.h>
#include <stdint.h>

struct hf_hash128 {
    uint64_t low64, high64;
};

struct hf_hash128 hf_hash128(const void *data, size_t n);
/* Only for hash.c, on an x86-64 processor with AVX2. */
struct hf_hash128 hf_hash128_avx2(const void *data, size_t n);

#endif
