/* crc32c.c: CRC-32C by ISA-L, which chooses its code for the processor at the first call. See util.h. */
#include "base/util.h"

#include "base/assert.h"

#include <isa-l/crc.h>

/* AddressSanitizer does not see what ISA-L's assembly code reads, so it is asked. GCC and Clang announce it
 * differently. */
#ifndef __has_feature
#define __has_feature(name) 0
#endif
#if defined(__SANITIZE_ADDRESS__) || __has_feature(address_sanitizer)
#include <sanitizer/asan_interface.h>
#define IS_READABLE(p, n) (__asan_region_is_poisoned(p, n) == NULL)
#else
#define IS_READABLE(p, n) true
#endif

#define PIECE_BYTES (1u << 30) /* ISA-L takes the length as an int */

uint32_t hf_crc32c(uint32_t crc, const void *data, size_t n)
{
    uint8_t *p = (uint8_t *)data;

    HF_ASSERT(IS_READABLE(p, n));
    for (crc = ~crc; n > PIECE_BYTES; n -= PIECE_BYTES, p += PIECE_BYTES)
        crc = crc32_iscsi(p, PIECE_BYTES, crc);
    return ~crc32_iscsi(p, (int)n, crc);
}
