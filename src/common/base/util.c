/* util.c: the seeded random generator, strict number parsing and glob matching. None has global state. */
#include "base/util.h"

#include "base/assert.h"

/* ---- random numbers ------------------------------------------------------------------------------ */

/* The sequence is xoshiro256** (Blackman and Vigna, "Scrambled linear pseudorandom number generators", 2021), seeded
 * with SplitMix64 (Steele, Lea and Flood, 2014). Commands such as SPOP use it, so it can never change. */

static uint64_t fold_down(uint64_t v, unsigned bits)
{
    return v ^ v >> bits;
}

void hf_prng_seed(struct hf_prng *p, uint64_t seed)
{
    for (unsigned i = 0; i < 4; i++) {
        uint64_t counter = seed + (i + 1) * UINT64_C(0x9e3779b97f4a7c15);

        p->s[i] = fold_down(fold_down(fold_down(counter, 30) * 0xbf58476d1ce4e5b9u, 27) * 0x94d049bb133111ebu, 31);
    }
}

uint64_t hf_prng_next(struct hf_prng *p)
{
    const struct hf_prng old = *p;
    uint64_t even = old.s[0] ^ old.s[2], odd = old.s[1] ^ old.s[3], scrambled = old.s[1] * 5;

    *p = (struct hf_prng){{old.s[0] ^ odd, old.s[1] ^ even, even ^ old.s[1] << 17, odd << 45 | odd >> 19}};
    return (scrambled << 7 | scrambled >> 57) * 9;
}

uint64_t hf_prng_below(struct hf_prng *p, uint64_t bound)
{
    uint64_t v;

    HF_ASSERT(bound > 0);
    /* The values below 2^64 mod bound would make the small remainders more likely than the large ones. That limit is
     * less than bound, and it takes a division: it is seldom needed. */
    do
        v = hf_prng_next(p);
    while (v < bound && v < (0 - bound) % bound);
    return v % bound;
}

/* ---- numbers ------------------------------------------------------------------------------------- */

bool hf_parse_bytes(const char *s, uint64_t *out)
{
    static const struct {
        const char *name;
        uint64_t factor;
    } units[] = {
        {"", 1},           {"b", 1},
        {"k", 1000},       {"kb", 1024},
        {"m", 1000000},    {"mb", 1024 * 1024},
        {"g", 1000000000}, {"gb", 1024 * 1024 * 1024},
    };
    uint64_t v = 0;

    if (*s < '0' || *s > '9')
        return false;
    for (; *s >= '0' && *s <= '9'; s++) {
        uint64_t digit = (uint64_t)(*s - '0');

        if (v > (UINT64_MAX - digit) / 10)
            return false;
        v = v * 10 + digit;
    }
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        if (!hf_slice_is(hf_slice_str(s), units[i].name))
            continue;
        if (v > UINT64_MAX / units[i].factor)
            return false;
        *out = v * units[i].factor;
        return true;
    }
    return false;
}

void hf_format_hex(char *out, const uint8_t *bytes, size_t n)
{
    static const char digits[] = "0123456789abcdef";

    for (size_t i = 0; i < n; i++) {
        *out++ = digits[bytes[i] >> 4];
        *out++ = digits[bytes[i] & 15];
    }
    *out = 0;
}

int hf_hex_digit(uint8_t c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c |= 0x20;
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

bool hf_parse_hex(struct hf_slice text, uint8_t *out)
{
    uint64_t byte;

    for (size_t i = 0; i + 1 < text.len; i += 2) {
        if (!hf_parse_hex_u64(hf_slice(text.ptr + i, 2), &byte))
            return false;
        out[i / 2] = (uint8_t)byte;
    }
    return text.len % 2 == 0;
}

bool hf_parse_hex_u64(struct hf_slice digits, uint64_t *out)
{
    uint64_t n = 0;

    for (size_t i = 0; i < digits.len; i++) {
        int digit = hf_hex_digit(digits.ptr[i]);

        if (digit < 0 || i == 16)
            return false;
        n = n << 4 | (uint64_t)digit;
    }
    *out = n;
    return true;
}

bool hf_is_lower_hex(struct hf_slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (!(text.ptr[i] >= '0' && text.ptr[i] <= '9') && !(text.ptr[i] >= 'a' && text.ptr[i] <= 'f'))
            return false;
    return true;
}

/* ---- glob ---------------------------------------------------------------------------------------- */

static uint8_t fold(uint8_t c, bool nocase)
{
    return nocase && c >= 'A' && c <= 'Z' ? (uint8_t)(c + ('a' - 'A')) : c;
}

/* One member of a class: the bytes from low to high. */
struct range {
    uint8_t low, high;
    bool is_escaped; /* compared exactly, also when case is ignored */
};

/* Reads the member at *i, which is within the pattern. Any byte can end a range, including ']'. */
static struct range take_range(struct hf_slice p, size_t *i)
{
    const uint8_t *at = p.ptr + *i;
    size_t left = p.len - *i;
    size_t width = left >= 2 && at[0] == '\\' ? 2 : left >= 3 && at[1] == '-' ? 3 : 1;
    uint8_t first = at[width == 2], last = at[width - 1];

    *i += width;
    return (struct range){first < last ? first : last, first < last ? last : first, width == 2};
}

/* Matches c against the class whose first byte after '[' is at *i; moves *i past the ']'. A class without its
 * ']' reaches to the end of the pattern; "[]" matches nothing and "[^]" anything, all as in Redis. */
static bool match_class(struct hf_slice p, size_t *i, uint8_t c, bool nocase)
{
    bool is_negated = *i < p.len && p.ptr[*i] == '^', is_in = false;

    for (*i += is_negated; *i < p.len && p.ptr[*i] != ']';) {
        struct range r = take_range(p, i);
        bool folds = nocase && !r.is_escaped;

        is_in |= fold(r.low, folds) <= fold(c, folds) && fold(c, folds) <= fold(r.high, folds);
    }
    *i += *i < p.len;
    return is_in != is_negated;
}

/* Matches c against the one-byte element at *i (not '*') and moves *i past it. */
static bool match_element(struct hf_slice p, size_t *i, uint8_t c, bool nocase)
{
    uint8_t e = p.ptr[(*i)++];

    if (e == '?')
        return true;
    if (e == '[')
        return match_class(p, i, c, nocase);
    if (e == '\\' && *i < p.len)
        e = p.ptr[(*i)++];
    return fold(e, nocase) == fold(c, nocase);
}

bool hf_glob_match(struct hf_slice pattern, struct hf_slice s, bool nocase)
{
    uint64_t left = UINT64_MAX;

    return hf_glob_match_within(pattern, s, nocase, &left);
}

bool hf_glob_match_within(struct hf_slice pattern, struct hf_slice s, bool nocase, uint64_t *left)
{
    size_t i = 0, j = 0;
    size_t star_i = 0, star_j = 0; /* where to go on after a mismatch: one more byte for the last '*' */
    bool has_star = false;

    /* Only the last '*' is ever widened: an earlier one already found its leftmost match, and a wider one
     * could only move the rest to the right. This bounds the work to pattern * string. */
    while (j < s.len) {
        if (i < pattern.len && pattern.ptr[i] == '*') {
            *left -= hf_min_u64(*left, i - star_i + 1);
            has_star = true;
            star_i = ++i;
            star_j = j;
            continue;
        }
        if (i < pattern.len && match_element(pattern, &i, s.ptr[j], nocase)) {
            j++;
            continue;
        }
        *left -= hf_min_u64(*left, i - star_i + 1);
        if (!has_star || *left == 0)
            return false;
        i = star_i;
        j = ++star_j;
    }
    while (i < pattern.len && pattern.ptr[i] == '*')
        i++;
    *left -= hf_min_u64(*left, i - star_i);
    return i == pattern.len;
}
