/* loops.h: the loops over long arrays of bits and of HyperLogLog registers, compiled for several instruction sets. They
 * use only integers, so all variants have the same results. Private to the folder and its tests. */
#ifndef HF_TYPES_LOOPS_H
#define HF_TYPES_LOOPS_H

#include "base/buf.h"

/* What a string does to the result of BITOP so far. */
enum hf_bit_step {
    HF_BITS_AND,
    HF_BITS_OR,
    HF_BITS_XOR,
    HF_BITS_CLEAR, /* the bits that it has */
};

#define HF_REGISTERS 16384u

/* The arrays of one call must not overlap. `dense` has HF_REGISTERS of 6 bits, and `registers` a byte for each. */
struct hf_loops {
    uint64_t (*count_bits)(struct hf_slice bytes);
    void (*combine)(enum hf_bit_step step, uint8_t *to, struct hf_slice bytes);
    /* Sets the bits in `common` that both of the others have. */
    void (*note_common)(uint8_t *common, const uint8_t *other, struct hf_slice bytes);
    /* Raises each register to the packed one. The two bytes before `dense` must be readable. */
    void (*merge_dense)(uint8_t *registers, const uint8_t *dense);
    /* The two bytes after `dense` are overwritten. */
    void (*put_dense)(uint8_t *dense, const uint8_t *registers);
    /* Counts the registers that these bytes of a sparse HyperLogLog cover. Returns more than HF_REGISTERS if a run
     * could be joined with the next, or be shorter in bytes. It reads two bytes on each side, which at the ends of all
     * runs must be 0xff. */
    uint32_t (*measure_runs)(struct hf_slice runs);
};

extern const struct hf_loops hf_loops_plain, hf_loops_avx2, hf_loops_avx512; /* the last two only on x86-64 */

/* The fastest variant that this processor can run. */
static inline const struct hf_loops *hf_loops(void)
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx512vpopcntdq") && __builtin_cpu_supports("avx512bw"))
        return &hf_loops_avx512;
    if (__builtin_cpu_supports("avx2"))
        return &hf_loops_avx2;
#endif
    return &hf_loops_plain;
}

#endif
