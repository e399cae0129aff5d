/* crc64.c: the checksum of files and payloads: CRC-64 with the Jones polynomial 0xad93d23594c935a9, reflected. It uses
 * eight tables of 256 words (slicing-by-8), like base/crc32c.c. */
#include "rdb/rdb.h"

#include <pthread.h>

#define POLY_REFLECTED UINT64_C(0x95ac9329ac4bc9b5)

/* Constant after the first use; computed rather than spelled out as 2048 numbers. */
static uint64_t table[8][256];
static pthread_once_t table_once = PTHREAD_ONCE_INIT;

static void fill_table(void)
{
    for (uint32_t i = 0; i < 256; i++) {
        uint64_t c = i;

        for (int bit = 0; bit < 8; bit++)
            c = (c & 1) ? (c >> 1) ^ POLY_REFLECTED : c >> 1;
        table[0][i] = c;
    }
    for (uint32_t i = 0; i < 256; i++) {
        for (int k = 1; k < 8; k++)
            table[k][i] = (table[k - 1][i] >> 8) ^ table[0][table[k - 1][i] & 0xff];
    }
}

uint64_t hf_rdb_crc64(uint64_t crc, const void *data, size_t n)
{
    const uint8_t *p = data;

    pthread_once(&table_once, fill_table);
    for (; n >= 8; n -= 8, p += 8) {
        crc ^= hf_load_u64(p);
        crc = table[7][crc & 0xff] ^ table[6][crc >> 8 & 0xff] ^ table[5][crc >> 16 & 0xff] ^
              table[4][crc >> 24 & 0xff] ^ table[3][crc >> 32 & 0xff] ^ table[2][crc >> 40 & 0xff] ^
              table[1][crc >> 48 & 0xff] ^ table[0][crc >> 56];
    }
    for (; n > 0; n--, p++)
        crc = (crc >> 8) ^ table[0][(crc ^ *p) & 0xff];
    return crc;
}
