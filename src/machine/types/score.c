/* score.c: parses and formats scores. Replies may be stored, so all nodes and releases must format a number
 * identically. The digits are those of the correctly rounded decimal number, which C defines for any library that
 * follows IEEE 754. */
#include "types/collection.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS_MAX     17
#define NUMBER_LEN_MAX 400u /* of a text; nobody writes longer numbers */

/* Leaves errno as strtod has set it. */
static bool parse_double(struct hf_slice text, double *score)
{
    char copy[NUMBER_LEN_MAX + 1], *end;

    if (text.len == 0 || text.len > NUMBER_LEN_MAX || memchr(text.ptr, 0, text.len) ||
        (text.ptr[0] >= '\t' && text.ptr[0] <= '\r') || text.ptr[0] == ' ')
        return false;
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = 0;
    errno = 0;
    *score = strtod(copy, &end);
    return *end == 0 && !isnan(*score);
}

bool hf_parse_score(struct hf_slice text, double *score)
{
    return parse_double(text, score) && !(errno == ERANGE && (isinf(*score) || *score == 0));
}

bool hf_parse_bound(struct hf_slice text, double *score)
{
    *score = 0;
    return text.len == 0 || parse_double(text, score);
}

/* The fewest digits that read back as the same number, without zeros at their end; and the exponent of the first one.
 */
static int find_digits(double score, char digits[DIGITS_MAX + 1], int *exponent)
{
    char text[HF_SCORE_TEXT_MAX];
    int n = 0;

    /* With 15 digits the shortest text shows by its zeros, but for the least numbers there are. */
    for (int precision = score < 1e-300 ? 1 : 15; precision <= DIGITS_MAX; precision++) {
        snprintf(text, sizeof(text), "%.*e", precision - 1, score);
        if (precision == DIGITS_MAX || strtod(text, NULL) == score)
            break;
    }
    for (const char *p = text; *p != 'e'; p++)
        if (*p != '.')
            digits[n++] = *p;
    while (n > 1 && digits[n - 1] == '0')
        n--;
    digits[n] = 0;
    *exponent = (int)strtol(strchr(text, 'e') + 1, NULL, 10);
    return n;
}

/* As Redis chooses between the forms. */
static size_t put_digits(char *out, size_t size, const char *digits, int n, int exponent)
{
    static const char zeros[] = "000000000000000000000000";
    int power = exponent - n + 1, size_e = abs(exponent); /* power: of the last digit */

    if (power >= 0 && size_e < n + 7)
        return (size_t)snprintf(out, size, "%s%.*s", digits, power, zeros);
    if (power < 0 && (power > -7 || size_e < 4)) {
        if (exponent < 0)
            return (size_t)snprintf(out, size, "0.%.*s%s", -exponent - 1, zeros, digits);
        return (size_t)snprintf(out, size, "%.*s.%s", exponent + 1, digits, digits + exponent + 1);
    }
    return (size_t)snprintf(out, size, "%c%s%se%c%d", digits[0], n > 1 ? "." : "", digits + 1, exponent < 0 ? '-' : '+',
                            size_e);
}

static bool is_written_whole(double v, uint32_t level)
{
    return v == floor(v) && (level >= HF_LEVEL_CORRECTIONS ? fabs(v) <= 0x1p62 : fabs(v) < 0x1p52);
}

size_t hf_format_double(char text[HF_SCORE_TEXT_MAX], double v, uint32_t level)
{
    char digits[DIGITS_MAX + 1];
    size_t at = 0;
    int exponent, n;

    if (isinf(v))
        return (size_t)snprintf(text, HF_SCORE_TEXT_MAX, "%s", v < 0 ? "-inf" : "inf");
    if (is_written_whole(v, level))
        return (size_t)snprintf(text, HF_SCORE_TEXT_MAX, "%lld", (long long)v);
    if (v < 0)
        text[at++] = '-';
    n = find_digits(fabs(v), digits, &exponent);
    return at + put_digits(text + at, HF_SCORE_TEXT_MAX - at, digits, n, exponent);
}

void hf_reply_double(struct hf_reply *out, double v, uint32_t level)
{
    char text[HF_SCORE_TEXT_MAX];

    hf_reply_double_text(out, hf_slice(text, hf_format_double(text, v, level)));
}
