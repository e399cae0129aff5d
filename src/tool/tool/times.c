/* times.c: see times.h. */
#include "tool/times.h"

#include "base/util.h"
#include "tool/tools.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#define DIGITS    "0123456789"
#define TEXT_SIZE 128
#define DAY_S     86400

int64_t hf_time_now(void)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* ---- tokens: each function consumes its token and the spaces after it, or nothing ---------------------- */

static void skip_spaces(const char **p)
{
    *p += strspn(*p, " ");
}

/* Ignores case. */
static bool take_word(const char **p, const char *word)
{
    size_t n = strlen(word);

    if (n == 0 || strncasecmp(*p, word, n) != 0 || (isalpha((uint8_t)word[0]) && isalpha((uint8_t)(*p)[n])))
        return false;
    *p += n;
    skip_spaces(p);
    return true;
}

static bool take_any(const char **p, const char *const *words)
{
    while (*words && !take_word(p, *words))
        words++;
    return *words != NULL;
}

/* From n_min to n_max digits, after one of the separators if that is not NULL. Leaves the spaces. */
static bool take_number(const char **p, const char *separators, size_t n_min, size_t n_max, int *out)
{
    const char *at = *p;
    size_t n;

    if (separators && (*at == 0 || !strchr(separators, *at++)))
        return false;
    n = strspn(at, DIGITS);
    if (n < n_min)
        return false;
    *out = 0;
    for (n = n < n_max ? n : n_max; n > 0; n--)
        *out = 10 * *out + *at++ - '0';
    *p = at;
    return true;
}

/* Returns a decimal fraction in thousandths, or 0 if there is none. */
static int take_fraction(const char **p)
{
    int value = 0;

    if ((**p == '.' || **p == ',') && isdigit((uint8_t)(*p)[1]))
        for (int scale = 100; isdigit((uint8_t)*++*p); scale /= 10)
            value += scale * (**p - '0');
    skip_spaces(p);
    return value;
}

/* ---- ages and Unix times ------------------------------------------------------------------------------- */

/* "90s", "1h30m ago", "an hour ago", "-5m" */
static bool parse_age(const char *p, int64_t now_ms, int64_t *ms)
{
    static const struct {
        int64_t ms;
        const char *names[6];
    } units[] = {
        {1, {"ms"}},
        {1000, {"s", "sec", "secs", "second", "seconds"}},
        {60000, {"m", "min", "mins", "minute", "minutes"}},
        {3600000, {"h", "hr", "hrs", "hour", "hours"}},
        {INT64_C(1000) * DAY_S, {"d", "day", "days"}},
        {INT64_C(7000) * DAY_S, {"w", "week", "weeks"}},
    };
    const size_t n_units = sizeof units / sizeof units[0];

    (void)take_word(&p, "-");
    *ms = now_ms;
    do {
        int count = 1, fraction = 0;
        size_t i = 0;

        if (take_number(&p, NULL, 1, 9, &count))
            fraction = take_fraction(&p);
        else if (!take_word(&p, "a") && !take_word(&p, "an"))
            return false;
        while (i < n_units && !take_any(&p, units[i].names))
            i++;
        if (i == n_units)
            return false;
        *ms -= count * units[i].ms + fraction * units[i].ms / 1000;
        *ms = *ms > 0 ? *ms : 0;
        (void)take_word(&p, ",");
        (void)take_word(&p, "and");
    } while (*p != 0 && !take_word(&p, "ago"));
    return *p == 0;
}

/* Milliseconds, or seconds if the number has ten digits or follows "@". Eight digits are a date. */
static bool parse_unix(const char *p, int64_t *ms)
{
    bool is_seconds = take_word(&p, "@");
    size_t n = strspn(p, DIGITS);
    const char *rest = p + n;

    if (!hf_parse_int64(hf_slice(p, n), ms) || (n == 8 && !is_seconds))
        return false;
    if (n == 10 || (is_seconds && n < 13))
        *ms = *ms * 1000 + take_fraction(&rest);
    return *rest == 0;
}

/* ---- dates and times of day ---------------------------------------------------------------------------- */

struct civil {
    struct tm tm;
    int ms;
    bool has_date, has_offset;
    int days_ago; /* without a date; -1 = not given */
    int offset_s;
    const char *zone; /* an abbreviation of the local zone, or "" */
};

/* The offset of local time from UTC at an instant. */
static long offset_at(time_t t)
{
    struct tm tm;

    return localtime_r(&t, &tm) ? tm.tm_gmtoff : 0;
}

static bool take_date(const char **p, struct civil *c)
{
    const char *at = *p, *separators = strspn(at, DIGITS) == 8 ? NULL : "-/";

    c->has_date = take_number(&at, NULL, 4, 4, &c->tm.tm_year) && take_number(&at, separators, 1, 2, &c->tm.tm_mon) &&
                  take_number(&at, separators, 1, 2, &c->tm.tm_mday) && !isdigit((uint8_t)*at);
    c->tm.tm_year -= 1900;
    c->tm.tm_mon--;
    c->days_ago = take_word(p, "today") ? 0 : take_word(p, "yesterday") ? 1 : -1;
    if (c->has_date)
        *p = at;
    skip_spaces(p);
    return c->has_date || c->days_ago >= 0;
}

static bool take_clock(const char **p, struct civil *c)
{
    const char *separators = c->has_date && strspn(*p, DIGITS) >= 4 ? NULL : ":";
    bool has_minutes, is_am;

    if (!take_number(p, NULL, 1, 2, &c->tm.tm_hour))
        return false;
    has_minutes = take_number(p, separators, 2, 2, &c->tm.tm_min);
    if (has_minutes && take_number(p, separators, 2, 2, &c->tm.tm_sec))
        c->ms = take_fraction(p);
    skip_spaces(p);
    is_am = take_word(p, "am");
    if (!is_am && !take_word(p, "pm"))
        return has_minutes;
    if (c->tm.tm_hour < 1 || c->tm.tm_hour > 12)
        return false;
    c->tm.tm_hour = c->tm.tm_hour % 12 + (is_am ? 0 : 12);
    return true;
}

static bool take_zone(const char **p, struct civil *c)
{
    static const char *const utc[] = {"Z", "UTC", "GMT", NULL};
    int sign, hours, minutes = 0;

    c->has_offset = take_any(p, utc);
    sign = **p == '-' ? -1 : 1;
    if (take_number(p, "+-", 1, 2, &hours)) {
        (void)take_number(p, **p == ':' ? ":" : NULL, 2, 2, &minutes);
        c->has_offset = true;
        c->offset_s = sign * (60 * hours + minutes) * 60;
        skip_spaces(p);
        while (isupper((uint8_t)**p)) /* an abbreviation that repeats the offset */
            ++*p;
        return hours <= 23 && minutes <= 59;
    }
    for (int i = 0; i < 2 && !c->has_offset; i++)
        if (take_word(p, tzname[i]))
            c->zone = tzname[i];
    return true;
}

static bool parse_civil(const char *p, struct civil *c)
{
    bool has_day = take_date(&p, c);

    if (has_day && !take_word(&p, "T") && !take_word(&p, "at"))
        (void)take_word(&p, ",");
    if ((!has_day || isdigit((uint8_t)*p)) && !take_clock(&p, c))
        return false;
    return take_zone(&p, c) && *p == 0;
}

static void format_offset(char out[16], long offset_s)
{
    snprintf(out, 16, "%c%02d:%02d", offset_s < 0 ? '-' : '+', (int)(labs(offset_s) / 3600 % 100),
             (int)(labs(offset_s) / 60 % 60));
}

/* Converts local time, which is given as if it were UTC. mktime would guess when the clocks are changed. */
static bool from_local(time_t *t, const char *zone, char *why, size_t why_size)
{
    long offsets[] = {offset_at(*t - DAY_S), offset_at(*t + DAY_S)};
    char first[16], second[16];
    bool fits[2];

    for (int i = 0; i < 2; i++) {
        time_t instant = *t - offsets[i];
        struct tm tm;

        fits[i] = localtime_r(&instant, &tm) && tm.tm_gmtoff == offsets[i] && (!*zone || !strcmp(zone, tm.tm_zone));
    }
    if (fits[0] != fits[1] || (fits[0] && offsets[0] == offsets[1])) {
        *t -= offsets[fits[1]];
        return true;
    }
    format_offset(first, offsets[0]);
    format_offset(second, offsets[1]);
    if (fits[0])
        snprintf(why, why_size, "occurs twice in local time, because the clocks were set back: add %s or %s", first,
                 second);
    else if (*zone)
        snprintf(why, why_size, "does not exist, because %s was not in effect then", zone);
    else
        snprintf(why, why_size, "does not exist in local time, because the clocks were set forward");
    return false;
}

static bool resolve(struct civil *c, int64_t now_ms, int64_t *ms, char *why, size_t why_size)
{
    time_t now = (time_t)(now_ms / 1000), of_day = (c->tm.tm_hour * 60 + c->tm.tm_min) * 60 + c->tm.tm_sec, t;
    int month = c->tm.tm_mon;

    if (c->tm.tm_hour > 23 || c->tm.tm_min > 59 || c->tm.tm_sec > 59) {
        snprintf(why, why_size, "has a time of day that does not exist");
        return false;
    }
    if (c->has_date) {
        t = timegm(&c->tm);
        if (c->tm.tm_mon != month) { /* timegm moves a day that does not exist into another month */
            snprintf(why, why_size, "has a date that does not exist");
            return false;
        }
    } else {
        now += c->has_offset ? c->offset_s : offset_at(now);
        t = now - now % DAY_S + of_day;
        t -= (time_t)DAY_S * (c->days_ago >= 0 ? c->days_ago : t > now);
    }
    t -= c->offset_s;
    if (!c->has_offset && !from_local(&t, c->zone, why, why_size))
        return false;
    *ms = t > 0 ? (int64_t)t * 1000 + c->ms : 0;
    return true;
}

/* Copies the text without outer white space. The no-break spaces of formatted times become ordinary ones. */
static bool normalize(const char *text, char out[TEXT_SIZE])
{
    size_t n = 0;

    for (; *text && n + 1 < TEXT_SIZE; text++) {
        size_t more = strncmp(text, "\xc2\xa0", 2) == 0 ? 1 : strncmp(text, "\xe2\x80\xaf", 3) == 0 ? 2 : 0;

        text += more;
        if (more == 0 && !isspace((uint8_t)*text))
            out[n++] = *text;
        else if (n > 0)
            out[n++] = ' ';
    }
    while (n > 0 && out[n - 1] == ' ')
        n--;
    out[n] = 0;
    return *text == 0;
}

bool hf_time_parse(const char *text, int64_t now_ms, int64_t *ms, bool *lacks_zone, char *why, size_t why_size)
{
    struct civil c = {.zone = ""};
    char plain[TEXT_SIZE];

    tzset();
    *lacks_zone = false;
    if (normalize(text, plain)) {
        *ms = now_ms;
        if (strcasecmp(plain, "now") == 0 || parse_unix(plain, ms) || parse_age(plain, now_ms, ms))
            return true;
        if (parse_civil(plain, &c)) {
            *lacks_zone = !c.has_offset && !*c.zone;
            return resolve(&c, now_ms, ms, why, why_size);
        }
    }
    snprintf(why, why_size, "is not a time, such as '10m ago', 14:30, '2026-03-01 14:30' or 2026-03-01T14:30:05Z");
    return false;
}

/* ---- output -------------------------------------------------------------------------------------------- */

const char *hf_time_format(int64_t ms, char out[HF_TIME_SIZE])
{
    time_t seconds = (time_t)(ms / 1000);
    struct tm tm;
    size_t n = ms >= 0 && gmtime_r(&seconds, &tm) ? strftime(out, HF_TIME_SIZE, "%Y-%m-%dT%H:%M:%S", &tm) : 0;

    if (n > 0)
        snprintf(out + n, HF_TIME_SIZE - n, ".%03dZ", (int)(ms % 1000));
    else
        snprintf(out, HF_TIME_SIZE, "-");
    return out;
}

bool hf_time_option(const char *option, const char *text, unsigned flags, int64_t *ms)
{
    static int64_t now_ms; /* the same for all options, however often they are read */
    char why[160], utc[HF_TIME_SIZE], local[HF_TIME_SIZE] = "";
    bool lacks_zone;
    time_t seconds;
    struct tm tm;

    if (now_ms == 0)
        now_ms = hf_time_now();
    if (!hf_time_parse(text, now_ms, ms, &lacks_zone, why, sizeof why))
        return hf_tool_fail(false, "%s '%s' %s", option, text, why);
    if (lacks_zone && (flags & HF_TIME_NEEDS_ZONE) != 0)
        return hf_tool_fail(false, "%s '%s' needs a time zone: append Z for UTC, or an offset such as +01:00", option,
                            text);
    seconds = (time_t)(*ms / 1000);
    if (localtime_r(&seconds, &tm) && tm.tm_gmtoff != 0)
        strftime(local, sizeof local, " (%Y-%m-%d %H:%M:%S %Z)", &tm);
    if ((flags & HF_TIME_QUIET) == 0)
        fprintf(stderr, "%s '%s'%s is %s%s\n", option, text, lacks_zone ? ", read as local time," : "",
                hf_time_format(*ms, utc), local);
    return true;
}
