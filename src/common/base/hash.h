/* hash.h: the hashes of the library xxHash. They are equal on all machines, and a seed of 0 equals no seed. Only hash.c
 * includes the library, because it takes longer to compile than most files. Thread-safe. */
#ifndef HF_BASE_HASH_H
#define HF_BASE_HASH_H

#include <stddef.h>
#include <stdint.h>

struct hf_hash128 {
    uint64_t low64, high64;
};

/* XXH3 with 64 and with 128 bits. */
uint64_t hf_hash64(const void *data, size_t n, uint64_t seed);
struct hf_hash128 hf_hash128_seeded(const void *data, size_t n, uint64_t seed);
/* Without a seed. For long input, it uses the widest suitable instructions of the processor. */
struct hf_hash128 hf_hash128(const void *data, size_t n);
/* Only for hash.c, on an x86-64 processor with AVX2. */
struct hf_hash128 hf_hash128_avx2(const void *data, size_t n);
/* The older XXH64, for formats that contain it. */
uint64_t hf_hash_xxh64(const void *data, size_t n, uint64_t seed);

/* XXH3 of input that arrives in parts. One thread at a time may use a hasher, and it must not be moved once started. */
struct hf_hasher {
    uint8_t room[640]; /* for the library's state and its alignment */
};

void hf_hasher_start(struct hf_hasher *h, uint64_t seed);
void hf_hasher_add(struct hf_hasher *h, const void *data, size_t n);
/* These return the hash of the bytes so far. More may be added afterwards. */
uint64_t hf_hasher_get64(const struct hf_hasher *h);
struct hf_hash128 hf_hasher_get128(const struct hf_hasher *h);
/* The hash with 128 bits in its canonical form, which is big-endian. */
void hf_hasher_get_bytes(const struct hf_hasher *h, uint8_t out[16]);

#endif
