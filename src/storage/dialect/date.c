/* date.c: the modifiers and formats that SQLite has added to its date functions since 3.40, and timediff.
 *
 * A call that uses none of them goes to the library unchanged. In any other call, the library still reads the time
 * value, applies the older modifiers and prints the result. An instant is a Julian day number in milliseconds. */
#include "dialect/internal.h"

#include <stdlib.h>

#define DAY_MS        INT64_C(86400000)
#define UNIX_EPOCH_MS INT64_C(210866760000000)
#define ARGUMENTS_MAX 127

/* ---- the calendar ------------------------------------------------------------------------------------ */

/* The day may exceed the length of the month. */
struct civil {
    int64_t month; /* since January of the year 0 */
    int day;       /* from 1 */
    int ms;        /* since midnight */
};

static int64_t floor_div(int64_t a, int64_t b)
{
    return a / b - (a % b < 0);
}

/* The Julian day number of the first day of a month, at noon. */
static int64_t first_day(int64_t month)
{
    int64_t year = floor_div(month - 2, 12), since_march = month - 2 - year * 12;

    return 1721120 + year * 365 + floor_div(year, 4) - floor_div(year, 100) + floor_div(year, 400) +
           (since_march * 306 + 5) / 10;
}

static int days_in(int64_t month)
{
    return (int)(first_day(month + 1) - first_day(month));
}

static int excess_days(int64_t month, int day)
{
    return day > days_in(month) ? day - days_in(month) : 0;
}

static int64_t day_of(int64_t instant)
{
    return floor_div(instant + DAY_MS / 2, DAY_MS);
}

static int64_t month_of(int64_t day)
{
    int64_t month = floor_div((day - first_day(0)) * 4800, 146097) + 1; /* 400 years have these months and days */

    while (first_day(month) > day)
        month--;
    return month;
}

static struct civil civil_of(int64_t instant)
{
    int64_t day = day_of(instant), month = month_of(day);

    return (struct civil){month, (int)(day - first_day(month)) + 1, (int)(instant + DAY_MS / 2 - day * DAY_MS)};
}

static int64_t instant_of(struct civil c)
{
    return (first_day(c.month) + c.day - 1) * DAY_MS - DAY_MS / 2 + c.ms;
}

/* ---- modifiers --------------------------------------------------------------------------------------- */

enum modifier { OLDER, SUBSECOND, SHIFT, CEILING, FLOOR, END_OF, LAST_WEEKDAY };

static const unsigned releases[] = {[SUBSECOND] = 42, [SHIFT] = 43,  [CEILING] = 46,
                                    [FLOOR] = 46,     [END_OF] = 54, [LAST_WEEKDAY] = 54};

static bool is(const char *text, const char *word)
{
    return sqlite3_stricmp(text, word) == 0;
}

static size_t count_digits(const char *text)
{
    size_t n = 0;

    while (text[n] >= '0' && text[n] <= '9')
        n++;
    return n;
}

static const char *skip_spaces(const char *text)
{
    return text + strspn(text, " \t\n\v\f\r");
}

static enum modifier classify(const char *text)
{
    size_t n;

    switch (text[0]) {
    case '+':
    case '-':
        n = count_digits(text + 1);
        return (n == 4 || n == 5) && text[1 + n] == '-' ? SHIFT : OLDER;
    case 's':
    case 'S':
        return is(text, "subsec") || is(text, "subsecond") ? SUBSECOND : OLDER;
    case 'c':
    case 'C':
        return is(text, "ceiling") ? CEILING : OLDER;
    case 'f':
    case 'F':
        return is(text, "floor") ? FLOOR : OLDER;
    case 'e':
    case 'E':
        return sqlite3_strnicmp(text, "end of ", 7) == 0 ? END_OF : OLDER;
    case 'w':
    case 'W':
        return sqlite3_strnicmp(text, "weekday ", 8) == 0 && *skip_spaces(text + 8) == '-' ? LAST_WEEKDAY : OLDER;
    default:
        return OLDER;
    }
}

unsigned dialect_modifier_release(const char *text)
{
    return releases[classify(text)];
}

/* Reads YYYY-MM-DD, whose year may have five digits. Returns the rest of the text, or NULL. */
static const char *read_date(const char *text, int *year, int *month, int *day)
{
    size_t n = count_digits(text);

    if (n < 4 || n > 5 || text[n] != '-' || count_digits(text + n + 1) != 2 || text[n + 3] != '-' ||
        count_digits(text + n + 4) != 2)
        return NULL;
    *year = (int)strtol(text, NULL, 10);
    *month = (int)strtol(text + n + 1, NULL, 10);
    *day = (int)strtol(text + n + 4, NULL, 10);
    return text + n + 6;
}

/* ---- evaluation -------------------------------------------------------------------------------------- */

/* A function that returns false has set the result: NULL or an error. */
struct evaluation {
    sqlite3_context *context;
    /* A time value, and the modifiers that the library has yet to apply to it. */
    sqlite3_value *pending[ARGUMENTS_MAX + 1];
    int n_pending;
    sqlite3_value *own_time, *own_modifier;
    int excess_days;     /* by which the date has overflowed its month; 'floor' subtracts them */
    bool is_as_written;  /* the time value is the first argument, whose date is not normalized yet */
    bool has_subseconds; /* in the result */
};

/* Moves the current result into *value, which is the only way to make a value. */
static bool take_result(sqlite3_context *context, sqlite3_value **value)
{
    sqlite3_value_free(*value);
    *value = sqlite3_value_dup(dialect_result(context));
    sqlite3_result_null(context);
    if (*value == NULL)
        sqlite3_result_error_nomem(context);
    return *value != NULL;
}

static bool restart_from_result(struct evaluation *e)
{
    bool is_taken = take_result(e->context, &e->own_time);

    e->pending[0] = e->own_time;
    e->n_pending = 1;
    e->is_as_written = false;
    return is_taken;
}

static bool set_instant(struct evaluation *e, int64_t instant)
{
    sqlite3_result_double(e->context, (double)instant / (double)DAY_MS);
    return restart_from_result(e);
}

static bool get_instant(struct evaluation *e, int64_t *instant)
{
    sqlite3_value *result = dialect_result(e->context);

    dialect_builtins[BUILTIN_JULIANDAY].call(e->context, e->n_pending, e->pending);
    if (sqlite3_value_type(result) != SQLITE_FLOAT)
        return false;
    *instant = (int64_t)(sqlite3_value_double(result) * (double)DAY_MS + 0.5);
    sqlite3_result_null(e->context);
    return true;
}

static bool get_civil(struct evaluation *e, struct civil *civil)
{
    int excess = e->is_as_written && e->n_pending == 1 ? e->excess_days : 0;
    int64_t instant;

    if (!get_instant(e, &instant))
        return false;
    *civil = civil_of(instant - excess * DAY_MS);
    civil->day += excess;
    return true;
}

static bool begin(struct evaluation *e, sqlite3_value *value)
{
    int type = sqlite3_value_type(value), year, month, day;
    const char *text = type == SQLITE_TEXT || type == SQLITE_BLOB ? (const char *)sqlite3_value_text(value) : NULL;

    e->pending[0] = value;
    e->n_pending = 1;
    e->is_as_written = true;
    e->excess_days = 0;
    if (text != NULL && read_date(text, &year, &month, &day) != NULL)
        e->excess_days = excess_days(year * 12 + month - 1, day);
    if (text == NULL || classify(text) != SUBSECOND)
        return true;
    e->has_subseconds = true;
    sqlite3_result_text(e->context, "now", -1, SQLITE_STATIC);
    return restart_from_result(e);
}

/* ±YYYY-MM-DD, optionally followed by a time. */
static bool shift(struct evaluation *e, const char *text)
{
    int sign = text[0] == '-' ? -1 : 1, years, months, days;
    const char *rest = read_date(text + 1, &years, &months, &days);
    struct civil c;
    char *time;

    if (rest == NULL || years > 14712 || months > 11 || days > 30 || !get_civil(e, &c))
        return false;
    c.month += (int64_t)sign * (years * 12 + months);
    e->excess_days = excess_days(c.month, c.day);
    c.day += sign * days;
    if (*rest == '\0')
        return set_instant(e, instant_of(c));
    if (skip_spaces(rest) != rest + 1 || count_digits(rest + 1) != 2 || rest[3] != ':' ||
        !set_instant(e, instant_of(c)))
        return false;
    time = sqlite3_mprintf("%c%s", text[0], rest + 1);
    if (time == NULL) {
        sqlite3_result_error_nomem(e->context);
        return false;
    }
    sqlite3_result_text(e->context, time, -1, sqlite3_free);
    if (!take_result(e->context, &e->own_modifier))
        return false;
    e->pending[e->n_pending++] = e->own_modifier;
    return true;
}

static bool go_to_end(struct evaluation *e, const char *unit)
{
    struct civil c;

    if ((!is(unit, "day") && !is(unit, "month") && !is(unit, "year")) || !get_civil(e, &c))
        return false;
    if (is(unit, "year"))
        c.month = floor_div(c.month, 12) * 12 + 11;
    if (!is(unit, "day"))
        c.day = days_in(c.month);
    if (is(unit, "month"))
        e->excess_days = 0;
    c.ms = DAY_MS - 1;
    return set_instant(e, instant_of(c));
}

static bool go_back_to_weekday(struct evaluation *e, const char *text)
{
    char *end;
    double number = -strtod(text, &end);
    int64_t instant;

    if (end == text || *skip_spaces(end) != '\0' || !(number >= 0 && number < 7) || number != (int)number ||
        !get_instant(e, &instant))
        return false;
    return set_instant(e, instant - (day_of(instant) + 8 - (int)number) % 7 * DAY_MS);
}

/* Leaves the modifier to the library. "N months" and "N years" can overflow the month; other units end that state. */
static bool defer(struct evaluation *e, sqlite3_value *value, const char *text, bool is_first)
{
    char *end;
    double number = strtod(text, &end);
    const char *unit = skip_spaces(end);
    int months = sqlite3_strnicmp(unit, "month", 5) == 0 ? 1 : sqlite3_strnicmp(unit, "year", 4) == 0 ? 12 : 0;
    struct civil c;

    if (!is_first && (is(text, "unixepoch") || is(text, "julianday") || is(text, "auto")))
        return false;
    if (end != text && months != 0) {
        if (!(number > -1e6 && number < 1e6) || !get_civil(e, &c))
            return false;
        e->excess_days = excess_days(c.month + (int64_t)number * months, c.day);
    } else if (end != text && *end != ':') {
        e->excess_days = 0;
    }
    e->pending[e->n_pending++] = value;
    return true;
}

static bool modify(struct evaluation *e, sqlite3_value *value, bool is_first)
{
    const char *text = (const char *)sqlite3_value_text(value);
    int64_t instant;

    if (text == NULL)
        return false;
    switch (classify(text)) {
    case SUBSECOND:
        e->has_subseconds = true;
        return true;
    case SHIFT:
        return shift(e, text);
    case CEILING:
        e->excess_days = 0;
        return get_instant(e, &instant) && set_instant(e, instant);
    case FLOOR:
        return get_instant(e, &instant) && set_instant(e, instant - e->excess_days * DAY_MS);
    case END_OF:
        return go_to_end(e, text + strlen("end of "));
    case LAST_WEEKDAY:
        return go_back_to_weekday(e, text + strlen("weekday "));
    case OLDER:
        break;
    }
    return defer(e, value, text, is_first);
}

static bool evaluate(struct evaluation *e, int argc, sqlite3_value **argv, int64_t *instant)
{
    if (argc > ARGUMENTS_MAX) {
        sqlite3_result_error(e->context, "too many date modifiers", -1);
        return false;
    }
    e->n_pending = 0; /* without arguments, the time is 'now' */
    if (argc > 0 && !begin(e, argv[0]))
        return false;
    for (int i = 1; i < argc; i++)
        if (!modify(e, argv[i], i == 1))
            return false;
    return get_instant(e, instant);
}

static void end_evaluation(struct evaluation *e)
{
    sqlite3_value_free(e->own_time);
    sqlite3_value_free(e->own_modifier);
}

/* ---- results ----------------------------------------------------------------------------------------- */

static unsigned specifier_release(char c)
{
    static const uint8_t table[128] = {
        ['e'] = 44, ['F'] = 44, ['I'] = 44, ['k'] = 44, ['l'] = 44, ['p'] = 44, ['P'] = 44,
        ['R'] = 44, ['T'] = 44, ['u'] = 44, ['G'] = 46, ['g'] = 46, ['U'] = 46, ['V'] = 46,
    };

    return c > 0 ? table[(uint8_t)c] : 0;
}

unsigned dialect_format_release(const char *format)
{
    unsigned release = 0;

    for (const char *p = format; *p != '\0'; p++)
        if (p[0] == '%' && p[1] != '\0' && specifier_release(*++p) > release)
            release = specifier_release(*p);
    return release;
}

/* Appends the value of a newer specifier, or older specifiers with the same meaning. */
static void translate(sqlite3_str *out, char specifier, int64_t instant)
{
    struct civil c = civil_of(instant);
    int64_t day = day_of(instant), thursday = day - day % 7 + 3, week_year = floor_div(month_of(thursday), 12);
    int hour = c.ms / 3600000, since_sunday = (int)((day + 1) % 7);

    if (specifier == 'F' || specifier == 'R' || specifier == 'T')
        sqlite3_str_appendall(out, specifier == 'F' ? "%Y-%m-%d" : specifier == 'R' ? "%H:%M" : "%H:%M:%S");
    else if (specifier == 'e' || specifier == 'k')
        sqlite3_str_appendf(out, "%2d", specifier == 'e' ? c.day : hour);
    else if (specifier == 'I' || specifier == 'l')
        sqlite3_str_appendf(out, specifier == 'I' ? "%02d" : "%2d", (hour + 11) % 12 + 1);
    else if (specifier == 'p')
        sqlite3_str_appendall(out, hour < 12 ? "AM" : "PM");
    else if (specifier == 'P')
        sqlite3_str_appendall(out, hour < 12 ? "am" : "pm");
    else if (specifier == 'u')
        sqlite3_str_appendf(out, "%d", (int)(day % 7) + 1);
    else if (specifier == 'G')
        sqlite3_str_appendf(out, "%04d", (int)week_year);
    else if (specifier == 'g')
        sqlite3_str_appendf(out, "%02d", (int)(week_year % 100));
    else if (specifier == 'V')
        sqlite3_str_appendf(out, "%02d", (int)(thursday - first_day(week_year * 12)) / 7 + 1);
    else
        sqlite3_str_appendf(out, "%02d", (int)(day - first_day(floor_div(c.month, 12) * 12) + 7 - since_sunday) / 7);
}

static void return_formatted(struct evaluation *e, const char *format, int64_t instant)
{
    sqlite3_str *out = sqlite3_str_new(sqlite3_context_db_handle(e->context));

    for (const char *p = format; *p != '\0'; p++) {
        if (p[0] != '%' || p[1] == '\0')
            sqlite3_str_appendchar(out, 1, *p);
        else if (specifier_release(*++p) != 0)
            translate(out, *p, instant);
        else if (*p == 's' && e->has_subseconds)
            sqlite3_str_appendf(out, "%.3f", (double)(instant - UNIX_EPOCH_MS) / 1000);
        else
            sqlite3_str_append(out, p - 1, 2);
    }
    if (dialect_return_text(e->context, out) && take_result(e->context, &e->own_modifier))
        dialect_builtins[BUILTIN_STRFTIME].call(e->context, 2, (sqlite3_value *[]){e->own_modifier, e->own_time});
}

static void return_instant(struct evaluation *e, const struct builtin *function, int64_t instant)
{
    sqlite3_value *result = dialect_result(e->context);
    ptrdiff_t name = function - dialect_builtins;
    char text[40];

    if (e->has_subseconds && name == BUILTIN_UNIXEPOCH) {
        sqlite3_result_double(e->context, (double)(instant - UNIX_EPOCH_MS) / 1000);
        return;
    }
    function->call(e->context, 1, &e->own_time);
    if (e->has_subseconds && (name == BUILTIN_TIME || name == BUILTIN_DATETIME) && sqlite3_value_text(result) != NULL) {
        sqlite3_snprintf(sizeof text, text, "%s.%03d", sqlite3_value_text(result), (int)(instant % 1000));
        sqlite3_result_text(e->context, text, -1, SQLITE_TRANSIENT);
    }
}

/* ---- the functions ----------------------------------------------------------------------------------- */

static bool has_newer_modifier(int argc, sqlite3_value **argv)
{
    for (int i = 0; i < argc; i++) {
        int type = sqlite3_value_type(argv[i]);
        const char *text =
            type == SQLITE_TEXT || type == SQLITE_BLOB ? (const char *)sqlite3_value_text(argv[i]) : NULL;
        enum modifier modifier = text != NULL ? classify(text) : OLDER;

        if (modifier != OLDER && (i > 0 || modifier == SUBSECOND) && releases[modifier] > library_release())
            return true;
    }
    return false;
}

static void extend(sqlite3_context *context, const char *format, int argc, sqlite3_value **argv)
{
    struct evaluation e = {.context = context};
    int64_t instant;

    if (evaluate(&e, argc, argv, &instant) && set_instant(&e, instant)) {
        if (format != NULL)
            return_formatted(&e, format, instant);
        else
            return_instant(&e, sqlite3_user_data(context), instant);
    }
    end_evaluation(&e);
}

void dialect_date(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    const struct builtin *function = sqlite3_user_data(context);
    int n_formats = function == &dialect_builtins[BUILTIN_STRFTIME] && argc > 0;
    const char *format = n_formats != 0 ? (const char *)sqlite3_value_text(argv[0]) : NULL;

    if (n_formats != 0 && format == NULL)
        return;
    if (has_newer_modifier(argc - n_formats, argv + n_formats) ||
        (format != NULL && dialect_format_release(format) > library_release()))
        extend(context, format, argc - n_formats, argv + n_formats);
    else
        function->call(context, argc, argv);
}

/* The result is the shift that leads from the second time to the first: as many months as fit, and the rest. */
void dialect_timediff(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct evaluation e = {.context = context};
    int64_t to, from;
    char text[40];

    (void)argc;
    if (evaluate(&e, 1, &argv[0], &to) && evaluate(&e, 1, &argv[1], &from)) {
        struct civil c = civil_of(from);
        int64_t sign = to >= from ? 1 : -1, start = c.month, rest;
        int months;

        for (c.month = civil_of(to).month; (rest = sign * (to - instant_of(c))) < 0;)
            c.month -= sign;
        months = (int)(sign * (c.month - start));
        sqlite3_snprintf(sizeof text, text, "%c%04d-%02d-%02d %02d:%02d:%02d.%03d", sign > 0 ? '+' : '-', months / 12,
                         months % 12, (int)(rest / DAY_MS), (int)(rest / 3600000 % 24), (int)(rest / 60000 % 60),
                         (int)(rest / 1000 % 60), (int)(rest % 1000));
        sqlite3_result_text(context, text, -1, SQLITE_TRANSIENT);
    }
    end_evaluation(&e);
}
