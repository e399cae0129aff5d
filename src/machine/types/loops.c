/* loops.c: see loops.h. The compiler vectorizes these loops, once for each variant that HF_LOOPS names. */
#include "types/loops.h"

#define BLOCK_WORDS 64u /* of registers, so that the steps of six bytes have a loop of their own */

/* Compilers replace these sums with the processor's instruction, if it has one. */
static uint64_t count_in_word(uint64_t sums)
{
    sums -= sums >> 1 & 0x5555555555555555ull; /* first of pairs of bits, then of four, then of eight */
    sums = (sums & 0x3333333333333333ull) + (sums >> 2 & 0x3333333333333333ull);
    sums = (sums + (sums >> 4)) & 0x0f0f0f0f0f0f0f0full;
    return sums * 0x0101010101010101ull >> 56;
}

static uint64_t count_bits(struct hf_slice bytes)
{
    uint64_t n = 0;

    for (size_t i = 0; i < bytes.len / 8; i++)
        n += count_in_word(hf_load_u64(bytes.ptr + 8 * i));
    for (size_t i = bytes.len / 8 * 8; i < bytes.len; i++)
        n += count_in_word(bytes.ptr[i]);
    return n;
}

static void combine(enum hf_bit_step step, uint8_t *restrict to, struct hf_slice bytes)
{
    const uint8_t *restrict from = bytes.ptr;

    switch (step) {
    case HF_BITS_AND:
        for (size_t i = 0; i < bytes.len; i++)
            to[i] &= from[i];
        break;
    case HF_BITS_OR:
        for (size_t i = 0; i < bytes.len; i++)
            to[i] |= from[i];
        break;
    case HF_BITS_XOR:
        for (size_t i = 0; i < bytes.len; i++)
            to[i] ^= from[i];
        break;
    case HF_BITS_CLEAR:
        for (size_t i = 0; i < bytes.len; i++)
            to[i] &= (uint8_t)~from[i];
        break;
    }
}

static void note_common(uint8_t *restrict common, const uint8_t *other, struct hf_slice bytes)
{
    for (size_t i = 0; i < bytes.len; i++)
        common[i] |= other[i] & bytes.ptr[i];
}

/* Eight registers are six packed bytes. */
static void merge_dense(uint8_t *restrict registers, const uint8_t *restrict dense)
{
    for (size_t at = 0; at < HF_REGISTERS / 8; at += BLOCK_WORDS) {
        uint8_t block[8 * BLOCK_WORDS], *to = registers + 8 * at;

#pragma GCC unroll 8
        for (size_t i = 0; i < BLOCK_WORDS; i++)
            memcpy(block + 8 * i, dense + 6 * (at + i) - 2, 8);
        for (size_t i = 0; i < BLOCK_WORDS; i++) {
            uint64_t x = hf_load_u64(block + 8 * i);

            x = (x >> 16 & 0xffffff) | x >> 40 << 32;
            x = (x & 0x00000fff00000fff) | (x & 0x00fff00000fff000) << 4;
            hf_store_u64(block + 8 * i, (x & 0x003f003f003f003f) | (x & 0x0fc00fc00fc00fc0) << 2);
        }
        for (size_t i = 0; i < sizeof block; i++)
            to[i] = to[i] > block[i] ? to[i] : block[i];
    }
}

static void put_dense(uint8_t *restrict dense, const uint8_t *restrict registers)
{
    for (size_t at = 0; at < HF_REGISTERS / 8; at += BLOCK_WORDS) {
        uint64_t block[BLOCK_WORDS];

        for (size_t i = 0; i < BLOCK_WORDS; i++) {
            uint64_t x = hf_load_u64(registers + 8 * (at + i));

            x = (x & 0x003f003f003f003f) | (x >> 2 & 0x0fc00fc00fc00fc0);
            x = (x & 0x00000fff00000fff) | (x >> 4 & 0x00fff00000fff000);
            block[i] = (x & 0xffffff) | x >> 32 << 24;
        }
#pragma GCC unroll 8
        for (size_t i = 0; i < BLOCK_WORDS; i++)
            hf_store_u64(dense + 6 * (at + i), block[i]);
    }
}

static uint8_t is_long(uint8_t first)
{
    return (first & 0xc0) == 0x40;
}

/* In the shortest encoding, a run of two bytes follows a value. The two bytes before a byte thus show whether it is the
 * second of such a run, and all bytes can be examined independently. */
static uint32_t measure_runs(struct hf_slice runs)
{
    uint32_t n = 0;
    uint8_t is_odd = 0;

    for (size_t i = 0; i < runs.len; i++) {
        const uint8_t *p = runs.ptr + i;
        uint8_t byte = p[0], next = p[1], is_first = (is_long(p[-1]) & (is_long(p[-2]) ^ 1)) ^ 1;
        uint8_t is_value = byte >= 0x80, is_short = byte < 0x40, is_two = is_long(byte);
        uint8_t low = (uint8_t)(is_first ? (is_value ? byte & 3 : is_short ? byte : 0) + 1 : byte);
        uint8_t high = is_first & is_two ? byte & 63 : 0;

        n += (uint16_t)(high << 8 | low);
        is_odd |=
            is_first & ((is_value & ((byte & 3) != 3) & ((uint8_t)(byte ^ next) < 4)) | (is_short & (next < 0x80)) |
                        (is_two & ((p[2] < 0x80) | ((byte == 0x40) & (next < 0x40)))));
    }
    return is_odd ? HF_REGISTERS + 1 : n;
}

const struct hf_loops HF_LOOPS = {count_bits, combine, note_common, merge_dense, put_dense, measure_runs};
