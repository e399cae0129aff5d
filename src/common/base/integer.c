/* integer.c: decimal integers; see util.h. The SQLite extension contains this file, so it has no assertions. */
#include "base/util.h"

bool hf_parse_int64(struct hf_slice s, int64_t *out)
{
    bool is_negative = s.len > 0 && s.ptr[0] == '-';
    size_t n_digits = s.len - is_negative;
    uint64_t v = 0;

    /* 19 digits cannot overflow 64 bits. Only "0" itself may begin with a zero. */
    if (n_digits == 0 || n_digits > 19 || (s.ptr[is_negative] == '0' && s.len > 1))
        return false;
    for (size_t i = is_negative; i < s.len; i++) {
        unsigned digit = s.ptr[i] - (unsigned)'0';

        if (digit > 9)
            return false;
        v = v * 10 + digit;
    }
    if (v > (uint64_t)INT64_MAX + is_negative)
        return false;
    *out = is_negative ? (int64_t)(0 - v) : (int64_t)v;
    return true;
}

size_t hf_format_int64(char *out, int64_t v)
{
    char digits[20];
    uint64_t u = v < 0 ? 0 - (uint64_t)v : (uint64_t)v;
    size_t n = 0, len = 0;

    do {
        digits[n++] = (char)('0' + u % 10);
        u /= 10;
    } while (u != 0);
    if (v < 0)
        out[len++] = '-';
    while (n > 0)
        out[len++] = digits[--n];
    return len;
}
