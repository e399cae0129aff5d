/* crc32c.c: CRC-32C (Castagnoli polynomial 0x1EDC6F41, reflected 0x82F63B78, initial and final value inverted). Uses
 * the SSE 4.2 instruction if an x86-64 CPU has it at run time, and otherwise eight tables of 256 words
 * (slicing-by-8). */
#include "base/util.h"

#include <pthread.h>

#if defined(__x86_64__)
#include <nmmintrin.h>
#define HAVE_SSE42 1
#else
#define HAVE_SSE42 0
#endif

#define POLY_REFLECTED 0x82F63B78u

/* Constant after the first use; computed rather than spelled out as 2048 numbers. */
static uint32_t crc_table[8][256];
static pthread_once_t crc_table_once = PTHREAD_ONCE_INIT;

static void fill_table(void)
{
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t c = i;

        for (int bit = 0; bit < 8; bit++)
            c = (c & 1) ? (c >> 1) ^ POLY_REFLECTED : c >> 1;
        crc_table[0][i] = c;
    }
    for (uint32_t i = 0; i < 256; i++) {
        for (int k = 1; k < 8; k++)
            crc_table[k][i] = (crc_table[k - 1][i] >> 8) ^ crc_table[0][crc_table[k - 1][i] & 0xff];
    }
}

uint32_t hf_crc32c_portable(uint32_t crc, const void *data, size_t n)
{
    const uint8_t *p = data;
    uint32_t c = ~crc;

    pthread_once(&crc_table_once, fill_table);
    for (; n >= 8; n -= 8, p += 8) {
        uint32_t lo = hf_load_u32(p) ^ c;
        uint32_t hi = hf_load_u32(p + 4);

        c = crc_table[7][lo & 0xff] ^ crc_table[6][(lo >> 8) & 0xff] ^ crc_table[5][(lo >> 16) & 0xff] ^
            crc_table[4][lo >> 24] ^ crc_table[3][hi & 0xff] ^ crc_table[2][(hi >> 8) & 0xff] ^
            crc_table[1][(hi >> 16) & 0xff] ^ crc_table[0][hi >> 24];
    }
    for (; n > 0; n--, p++)
        c = (c >> 8) ^ crc_table[0][(c ^ *p) & 0xff];
    return ~c;
}

#if HAVE_SSE42
/* The instruction takes three cycles, yet one can begin in each: so of long input three lanes of this many bytes go
 * side by side. A CRC is linear: the one of a lane counts as many zero bytes further, then the next lane's is added. */
#define LANE_BYTES 1024u

/* [k][b]: what byte k of a CRC becomes when LANE_BYTES zero bytes follow it. */
static uint32_t lane_table[4][256];
static pthread_once_t lane_table_once = PTHREAD_ONCE_INIT;

__attribute__((target("sse4.2"))) static void fill_lane_table(void)
{
    uint64_t of_bit[32];

    for (uint32_t bit = 0; bit < 32; bit++) {
        of_bit[bit] = UINT64_C(1) << bit;
        for (uint32_t i = 0; i < LANE_BYTES / 8; i++)
            of_bit[bit] = _mm_crc32_u64(of_bit[bit], 0);
    }
    for (uint32_t k = 0; k < 4; k++) {
        for (uint32_t b = 0; b < 256; b++) {
            for (uint32_t bit = 0; bit < 8; bit++)
                lane_table[k][b] ^= b >> bit & 1 ? (uint32_t)of_bit[8 * k + bit] : 0;
        }
    }
}

static uint64_t past_lane(uint64_t c)
{
    return lane_table[0][c & 0xff] ^ lane_table[1][c >> 8 & 0xff] ^ lane_table[2][c >> 16 & 0xff] ^
           lane_table[3][c >> 24 & 0xff];
}

__attribute__((target("sse4.2"))) static uint32_t crc32c_sse42(uint32_t crc, const void *data, size_t n)
{
    const uint8_t *p = data;
    uint64_t c = (uint32_t)~crc;

    if (n >= 3 * LANE_BYTES)
        pthread_once(&lane_table_once, fill_lane_table);
    for (; n >= 3 * LANE_BYTES; n -= 3 * LANE_BYTES, p += 3 * LANE_BYTES) {
        uint64_t c1 = 0, c2 = 0;

        for (size_t i = 0; i < LANE_BYTES; i += 8) {
            c = _mm_crc32_u64(c, hf_load_u64(p + i));
            c1 = _mm_crc32_u64(c1, hf_load_u64(p + LANE_BYTES + i));
            c2 = _mm_crc32_u64(c2, hf_load_u64(p + 2 * LANE_BYTES + i));
        }
        c = past_lane(past_lane(c) ^ c1) ^ c2;
    }
    for (; n >= 8; n -= 8, p += 8)
        c = _mm_crc32_u64(c, hf_load_u64(p));
    if (n & 4) {
        c = _mm_crc32_u32((uint32_t)c, hf_load_u32(p));
        p += 4;
    }
    if (n & 2) {
        c = _mm_crc32_u16((uint32_t)c, hf_load_u16(p));
        p += 2;
    }
    if (n & 1)
        c = _mm_crc32_u8((uint32_t)c, *p);
    return ~(uint32_t)c;
}
#endif

uint32_t hf_crc32c(uint32_t crc, const void *data, size_t n)
{
#if HAVE_SSE42
    if (__builtin_cpu_supports("sse4.2"))
        return crc32c_sse42(crc, data, n);
#endif
    return hf_crc32c_portable(crc, data, n);
}
