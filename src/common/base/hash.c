/* hash.c: see hash.h. On x86-64, this file is compiled a second time with HF_HASH_AVX2. */
#include "base/hash.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

static struct hf_hash128 compute(const void *data, size_t n)
{
    XXH128_hash_t h = XXH3_128bits(data, n);

    return (struct hf_hash128){h.low64, h.high64};
}

#ifdef HF_HASH_AVX2
struct hf_hash128 hf_hash128_avx2(const void *data, size_t n)
{
    return compute(data, n);
}
#else
struct hf_hash128 hf_hash128(const void *data, size_t n)
{
#ifdef __x86_64__
    if (n > XXH3_MIDSIZE_MAX && __builtin_cpu_supports("avx2"))
        return hf_hash128_avx2(data, n);
#endif
    return compute(data, n);
}
#endif
