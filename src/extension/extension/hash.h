/* hash.h: hashes for the library's tables, whose keys come from the program itself. */
#ifndef HF_EXTENSION_HASH_H
#define HF_EXTENSION_HASH_H

#include <stdint.h>

static inline uint32_t hash_number(uint64_t number)
{
    return (uint32_t)(number * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

/* FNV-1a */
static inline uint32_t hash_text(uint32_t hash, const char *text)
{
    for (; *text; text++)
        hash = (hash ^ (uint8_t)*text) * 16777619u;
    return hash;
}

#endif
