/* util.h: small helpers without global state: checksums, a seeded random generator, strict number parsing and glob
 * matching. */
#ifndef HF_BASE_UTIL_H
#define HF_BASE_UTIL_H

#include "base/buf.h"

#include <stdint.h>

static inline uint64_t hf_min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* CRC-32C (Castagnoli, RFC 3720), hardware-assisted where the CPU has it. Start with crc 0; chainable. */
uint32_t hf_crc32c(uint32_t crc, const void *data, size_t n);

/* xoshiro256** seeded through splitmix64. Deterministic for a seed on every machine. */
struct hf_prng {
    uint64_t s[4];
};
void hf_prng_seed(struct hf_prng *p, uint64_t seed);
uint64_t hf_prng_next(struct hf_prng *p);
/* Uniform in [0, bound), bound > 0, without modulo bias. */
uint64_t hf_prng_below(struct hf_prng *p, uint64_t bound);

/* Parses a decimal number as strictly as Redis' string2ll: the whole slice, an optional '-', and no spaces, leading
 * zeros or '+'. */
bool hf_parse_int64(struct hf_slice s, int64_t *out);
/* "64mb", "1gb", "512kb", "1000" (Redis' memtoll units: k=1000, kb=1024, ...), case-insensitive. */
bool hf_parse_bytes(const char *s, uint64_t *out);
/* Writes v in decimal to `out` (at least 21 bytes) without a terminator, and returns the length. */
size_t hf_format_int64(char *out, int64_t v);
/* Writes two lower-case digits for each byte, and a terminator. */
void hf_format_hex(char *out, const uint8_t *bytes, size_t n);
/* Returns the value of a hexadecimal digit in either case, or -1. */
int hf_hex_digit(uint8_t c);
/* These two stop at the first byte that is not a digit, such as a terminator, and write no value that includes it. The
 * first parses two digits for each byte of `out`, and the second at most 16 digits. */
bool hf_parse_hex(struct hf_slice text, uint8_t *out);
bool hf_parse_hex_u64(struct hf_slice digits, uint64_t *out);
/* Reports whether the text has only digits that hf_format_hex writes. */
bool hf_is_lower_hex(struct hf_slice text);

/* Redis' glob (stringmatchlen): * ? [a-c] [^x] \x. Iterative, bounded work: O(pattern * string). */
bool hf_glob_match(struct hf_slice pattern, struct hf_slice s, bool nocase);
/* The same, and subtracts the bytes of the pattern that it has read from *left. It gives up when that reaches 0. */
bool hf_glob_match_within(struct hf_slice pattern, struct hf_slice s, bool nocase, uint64_t *left);

/* Whether a queue that holds `queued` of at most `max` bytes accepts another item. An item counts as at most half of
 * `max`; otherwise a steady flow of small items could starve a large one. */
static inline bool hf_queue_takes(uint64_t queued, uint64_t bytes, uint64_t max)
{
    return queued + (bytes < max / 2 ? bytes : max / 2) <= max;
}

#endif
