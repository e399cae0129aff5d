/* hash.c: see hash.h. On x86-64, this file is compiled a second time with HF_HASH_AVX2. */
#include "base/hash.h"

#include <string.h>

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

uint64_t hf_hash64(const void *data, size_t n, uint64_t seed)
{
    return XXH3_64bits_withSeed(data, n, seed);
}

struct hf_hash128 hf_hash128_seeded(const void *data, size_t n, uint64_t seed)
{
    XXH128_hash_t h = XXH3_128bits_withSeed(data, n, seed);

    return (struct hf_hash128){h.low64, h.high64};
}

uint64_t hf_hash_xxh64(const void *data, size_t n, uint64_t seed)
{
    return XXH64(data, n, seed);
}

#define STATE_ALIGNMENT 64u

static_assert(sizeof(struct hf_hasher) >= sizeof(XXH3_state_t) + STATE_ALIGNMENT - 1, "the state fits");

static XXH3_state_t *state_of(const struct hf_hasher *h)
{
    uintptr_t at = (uintptr_t)h->room;

    return (XXH3_state_t *)((at + STATE_ALIGNMENT - 1) / STATE_ALIGNMENT * STATE_ALIGNMENT);
}

/* The functions for 64 and for 128 bits start and update a state alike. They fail only if it is NULL. */
void hf_hasher_start(struct hf_hasher *h, uint64_t seed)
{
    XXH3_INITSTATE(state_of(h));
    (void)XXH3_128bits_reset_withSeed(state_of(h), seed);
}

void hf_hasher_add(struct hf_hasher *h, const void *data, size_t n)
{
    (void)XXH3_128bits_update(state_of(h), data, n);
}

uint64_t hf_hasher_get64(const struct hf_hasher *h)
{
    return XXH3_64bits_digest(state_of(h));
}

struct hf_hash128 hf_hasher_get128(const struct hf_hasher *h)
{
    XXH128_hash_t hash = XXH3_128bits_digest(state_of(h));

    return (struct hf_hash128){hash.low64, hash.high64};
}

void hf_hasher_get_bytes(const struct hf_hasher *h, uint8_t out[16])
{
    XXH128_canonical_t canonical;

    XXH128_canonicalFromHash(&canonical, XXH3_128bits_digest(state_of(h)));
    memcpy(out, canonical.digest, sizeof canonical.digest);
}
#endif
