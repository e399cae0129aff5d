/* time.c: times on the command line and in the output. */
#include "topics/internal.h"

#include "base/util.h"

#include <time.h>

#define DIGITS "0123456789"

static bool parse_age(const char *text, int64_t *ms)
{
    static const struct {
        const char *name;
        int64_t ms;
    } units[] = {{"s", 1000}, {"m", 60000}, {"h", 3600000}, {"d", 86400000}};
    size_t n = strspn(text, DIGITS);
    struct timespec now;
    int64_t count;

    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (strcmp(text + n, units[i].name) != 0 || !hf_parse_int64(hf_slice(text, n), &count))
            continue;
        clock_gettime(CLOCK_REALTIME, &now);
        *ms = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
        *ms = count < *ms / units[i].ms ? *ms - count * units[i].ms : 0;
        return true;
    }
    return false;
}

/* Consumes one of the separators, unless that is NULL, and a number of exactly n digits up to max. */
static bool take(const char **text, const char *separators, size_t n, int max, int *out)
{
    const char *p = *text;
    int value = 0;

    if (separators && (*p == 0 || !strchr(separators, *p++)))
        return false;
    if (strspn(p, DIGITS) != n)
        return false;
    for (; n > 0; n--)
        value = 10 * value + *p++ - '0';
    if (value > max)
        return false;
    *out = value;
    *text = p;
    return true;
}

/* Consumes a fraction of a second and an offset from UTC, and returns the milliseconds to add for them. */
static int64_t take_rest(const char **text)
{
    int64_t ms = 0;
    int hours, minutes = 0, sign;

    if (**text == '.' && strspn(*text + 1, DIGITS) != 0)
        for (int scale = 100; strspn(++*text, DIGITS) != 0; scale /= 10)
            ms += (int64_t)scale * (**text - '0');
    sign = **text == '-' ? -1 : 1;
    if (**text == 'Z') {
        ++*text;
    } else if (take(text, "+-", 2, 23, &hours)) {
        (void)take(text, ":", 2, 59, &minutes);
        ms -= (int64_t)sign * (60 * hours + minutes) * 60000;
    }
    return ms;
}

static bool parse_date(const char *text, int64_t *ms)
{
    struct tm tm = {0};
    int month;

    *ms = 0;
    if (!take(&text, NULL, 4, 9999, &tm.tm_year) || !take(&text, "-", 2, 12, &month) ||
        !take(&text, "-", 2, 31, &tm.tm_mday))
        return false;
    if (take(&text, "T ", 2, 23, &tm.tm_hour)) {
        if (!take(&text, ":", 2, 59, &tm.tm_min))
            return false;
        (void)take(&text, ":", 2, 59, &tm.tm_sec);
        *ms = take_rest(&text);
    }
    tm.tm_year -= 1900;
    tm.tm_mon = month - 1;
    *ms += (int64_t)timegm(&tm) * 1000;
    *ms = *ms > 0 ? *ms : 0;
    return *text == 0 && tm.tm_mon == month - 1; /* timegm moves a day that does not exist into another month */
}

bool topics_parse_time(const char *text, int64_t *ms)
{
    if ((hf_parse_int64(hf_slice_str(text), ms) && *ms >= 0) || parse_age(text, ms) || parse_date(text, ms))
        return true;
    topics_fail(0, "'%s' is not a time, such as 15m, 2026-03-01 or 2026-03-01T14:30:00Z", text);
    return false;
}

void topics_put_time(struct hf_buf *out, int64_t ms)
{
    time_t seconds = (time_t)(ms / 1000);
    char text[64];
    struct tm tm;

    if (ms >= 0 && gmtime_r(&seconds, &tm) && strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &tm) != 0)
        hf_buf_printf(out, "%s.%03dZ", text, (int)(ms % 1000));
    else
        hf_buf_put_u8(out, '-');
}
