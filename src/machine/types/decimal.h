/* decimal.h: exact decimal numbers for INCRBYFLOAT and related commands. Redis computes in long double and formats with
 * the C library, so its results depend on the platform. Replicated results must not, so this module computes on decimal
 * digits.
 *
 * A number has at most 309 digits before the point and 17 after it. Input with more fractional digits is rounded to 17,
 * half away from zero. Sums are exact; a sum of 10^309 or more overflows. The text form has no exponent, no trailing
 * fractional zeros, no bare point and no "-0". Pure. */
#ifndef HF_TYPES_DECIMAL_H
#define HF_TYPES_DECIMAL_H

#include "base/buf.h"

#include <stdint.h>

#define HF_DECIMAL_FRACTION  17
#define HF_DECIMAL_DIGITS    (309 + HF_DECIMAL_FRACTION)
#define HF_DECIMAL_TEXT_MAX  (HF_DECIMAL_DIGITS + 4)
#define HF_DECIMAL_INPUT_MAX 5119 /* maximum input length, as in Redis */

struct hf_decimal {
    bool is_negative;                 /* never set for zero */
    uint8_t digit[HF_DECIMAL_DIGITS]; /* 0..9, least significant first; digit[17] is the units */
};

enum hf_decimal_parse_result {
    HF_DECIMAL_OK = 0,
    HF_DECIMAL_INVALID,
    HF_DECIMAL_INFINITE, /* "inf", "infinity" with or without sign, or 10^309 and above */
};

/* Parses [sign] digits [. digits] [e [sign] digits]. The whole slice must match, without spaces. */
enum hf_decimal_parse_result hf_decimal_parse(struct hf_decimal *d, struct hf_slice text);
/* Computes a += b. Returns false on overflow, which leaves `a` undefined. */
bool hf_decimal_add(struct hf_decimal *a, const struct hf_decimal *b);
void hf_decimal_negate(struct hf_decimal *d);
/* Returns a negative value, 0 or a positive value if a is less than, equal to or greater than b. */
int hf_decimal_compare(const struct hf_decimal *a, const struct hf_decimal *b);
/* Writes the text to out (HF_DECIMAL_TEXT_MAX bytes), without a terminating zero, and returns its length. */
size_t hf_decimal_format(const struct hf_decimal *d, char *out);

#endif
