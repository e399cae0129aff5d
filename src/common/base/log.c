/* log.c: formats each line in a stack buffer and passes it to the sink (logsink.c) in one piece, so that lines of
 * different threads do not interleave. A line that is too long is truncated and ends in "...".
 *
 *   Text:  2026-01-02T03:04:05.678Z INFO consensus: became leader node=n1 term=3 last=17
 *   JSON:  {"time":"2026-01-02T03:04:05.678Z","level":"info","module":"consensus","event":"became leader",
 *           "node":"n1","term":3,"last":17}
 *
 * For JSON, the formatted fields are split at spaces. A value in double quotes may contain spaces, and a backslash
 * escapes the next byte. Words without '=' are collected in "message". Plain decimal numbers become JSON numbers, and
 * all other values strings. A field that has the name of a fixed member gets a trailing underscore. Control characters
 * are always escaped, so text from a client cannot forge a line. */
#include "base/log.h"

#include "base/assert.h"
#include "base/err.h"
#include "base/line.h"
#include "base/logsink.h"
#include "base/names.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#define LINES_A_SECOND 20
#define FIELDS_MAX     1536
#define FLUSH_MS       1000 /* a process that ends waits so long for what it still has to say */
#define PREFIXES_MAX   4

/* How lines look and which are wanted, for the whole process. json changes only in hf_log_open, before other threads
 * start; a prefix never changes once it is in use: another takes its place. */
static struct {
    bool json;
    char prefix[PREFIXES_MAX][64];
    _Atomic unsigned prefix_at;
    _Atomic int min;
    _Atomic bool silent;
} look = {.min = HF_LOG_INFO_LEVEL};

static size_t tell(char *out, const struct hf_sink_told *told);
static char room[2][HF_SINK_QUEUE_BYTES];
static struct hf_sink sink = {
    .thread_name = "hf-log", .room = room, .mode = 0640, .tell = tell, .lock = PTHREAD_MUTEX_INITIALIZER};

bool hf_log_open(const char *path, enum hf_log_level min, bool json, const char *prefix)
{
    if (!hf_sink_open(&sink, path))
        return false;
    look.json = json;
    snprintf(look.prefix[0], sizeof(look.prefix[0]), "%s", prefix ? prefix : "");
    atomic_store_explicit(&look.prefix_at, 0, memory_order_release);
    hf_log_set_level(min);
    return true;
}

void hf_log_set_prefix(const char *prefix)
{
    unsigned at = atomic_load_explicit(&look.prefix_at, memory_order_relaxed);

    if (strcmp(look.prefix[at], prefix) == 0 || at + 1 == PREFIXES_MAX)
        return;
    snprintf(look.prefix[at + 1], sizeof(look.prefix[0]), "%s", prefix);
    atomic_store_explicit(&look.prefix_at, at + 1, memory_order_release);
}

const char *hf_log_prefix(void)
{
    return look.prefix[atomic_load_explicit(&look.prefix_at, memory_order_acquire)];
}

void hf_log_set_level(enum hf_log_level min)
{
    atomic_store_explicit(&look.min, (int)min, memory_order_relaxed);
}

void hf_log_silence(bool on)
{
    atomic_store_explicit(&look.silent, on, memory_order_relaxed);
}

bool hf_log_wants(enum hf_log_level level)
{
    if (level == HF_LOG_FATAL_LEVEL)
        return true;
    return (int)level >= atomic_load_explicit(&look.min, memory_order_relaxed) &&
           !atomic_load_explicit(&look.silent, memory_order_relaxed);
}

static const char *level_name(enum hf_log_level level, bool is_upper)
{
    switch (level) {
    case HF_LOG_DEBUG_LEVEL:
        return is_upper ? "DEBUG" : "debug";
    case HF_LOG_INFO_LEVEL:
        return is_upper ? "INFO" : "info";
    case HF_LOG_WARN_LEVEL:
        return is_upper ? "WARN" : "warn";
    case HF_LOG_ERROR_LEVEL:
        return is_upper ? "ERROR" : "error";
    case HF_LOG_FATAL_LEVEL:
        return is_upper ? "FATAL" : "fatal";
    }
    HF_UNREACHABLE();
}

bool hf_log_level_parse(const char *word, enum hf_log_level *out)
{
    for (int i = HF_LOG_DEBUG_LEVEL; i <= HF_LOG_ERROR_LEVEL; i++) {
        if (strcasecmp(word, level_name((enum hf_log_level)i, false)) == 0) {
            *out = (enum hf_log_level)i;
            return true;
        }
    }
    return false;
}

/* ---- building a line ----------------------------------------------------------------------------- */

static bool is_json_number(const char *p, size_t n)
{
    size_t i = 0, digits;

    if (i < n && p[i] == '-')
        i++;
    digits = i;
    while (i < n && p[i] >= '0' && p[i] <= '9')
        i++;
    digits = i - digits;
    if (digits == 0 || (digits > 1 && p[i - digits] == '0'))
        return false;
    if (i < n && p[i] == '.') {
        size_t from = ++i;

        while (i < n && p[i] >= '0' && p[i] <= '9')
            i++;
        if (i == from)
            return false;
    }
    return i == n;
}

static bool is_fixed_member(const char *p, size_t n)
{
    static const char *const fixed[] = {"time", "level", "module", "event", "node", "message"};

    for (size_t i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++) {
        if (strlen(fixed[i]) == n && memcmp(fixed[i], p, n) == 0)
            return true;
    }
    return false;
}

static void put_json_field(struct hf_line *l, const char *word, const char *eq, const char *end)
{
    const char *v = eq + 1;
    bool is_quoted = end - v >= 2 && v[0] == '"' && end[-1] == '"';

    hf_line_put_str(l, ",\"");
    hf_line_put_escaped(l, word, (size_t)(eq - word), true);
    hf_line_put_str(l, is_fixed_member(word, (size_t)(eq - word)) ? "_\":" : "\":");
    if (!is_quoted && is_json_number(v, (size_t)(end - v))) {
        hf_line_put(l, v, (size_t)(end - v));
        return;
    }
    hf_line_put_str(l, "\"");
    if (is_quoted) {
        v++;
        end--;
        for (; v < end; v++) {
            const char *from;

            if (*v == '\\' && v + 1 < end)
                v++; /* the escape itself is not part of the value */
            from = v;
            while (v + 1 < end && v[1] != '\\')
                v++;
            hf_line_put_escaped(l, from, (size_t)(v + 1 - from), true);
        }
    } else {
        hf_line_put_escaped(l, v, (size_t)(end - v), true);
    }
    hf_line_put_str(l, "\"");
}

/* Splits "a=1 b=\"x y\" free words" into members. */
static void put_json_fields(struct hf_line *l, const char *fields)
{
    char message[FIELDS_MAX];
    size_t message_len = 0;
    const char *p = fields;

    while (*p != '\0') {
        const char *word = p, *eq = NULL;

        if (*p == ' ') {
            p++;
            continue;
        }
        while (*p != '\0' && *p != ' ') {
            if (*p == '=' && eq == NULL && p > word) {
                eq = p;
                if (p[1] == '"') {
                    for (p += 2; *p != '\0' && *p != '"'; p++) {
                        if (*p == '\\' && p[1] != '\0')
                            p++;
                    }
                    if (*p == '\0')
                        break;
                }
            }
            p++;
        }
        if (eq != NULL) {
            size_t before = l->len;

            put_json_field(l, word, eq, p);
            if (l->is_cut) {
                l->len = before; /* half a member would break the line's syntax */
                return;
            }
        } else {
            if (message_len > 0)
                message[message_len++] = ' ';
            memcpy(message + message_len, word, (size_t)(p - word));
            message_len += (size_t)(p - word);
        }
    }
    if (message_len > 0) {
        size_t before = l->len;

        message[message_len] = '\0';
        hf_line_put_member(l, "message", message);
        if (l->is_cut)
            l->len = before;
    }
}

static void build_line(struct hf_line *l, enum hf_log_level level, const char *module, const char *event,
                       uint32_t n_dropped, const char *fields)
{
    const char *prefix = hf_log_prefix();
    char dropped[32] = "";

    l->len = 0;
    l->is_cut = false;
    if (n_dropped > 0)
        snprintf(dropped, sizeof(dropped), "dropped=%u", (unsigned)n_dropped);
    if (look.json) {
        hf_line_put_str(l, "{\"time\":\"");
        hf_line_put_time(l);
        hf_line_put_str(l, "\"");
        hf_line_put_member(l, "level", level_name(level, false));
        hf_line_put_member(l, "module", module);
        hf_line_put_member(l, "event", event);
        if (prefix[0] != '\0')
            hf_line_put_member(l, "node", prefix);
        put_json_fields(l, dropped);
        put_json_fields(l, fields);
        l->is_cut = false; /* from here on the reserved room is used */
        memcpy(l->text + l->len, "}\n", 2);
        l->len += 2;
    } else {
        hf_line_put_time(l);
        hf_line_put_str(l, " ");
        hf_line_put_str(l, level_name(level, true));
        hf_line_put_str(l, " ");
        hf_line_put_str(l, module);
        hf_line_put_str(l, ": ");
        hf_line_put_escaped(l, event, strlen(event), false);
        if (prefix[0] != '\0') {
            hf_line_put_str(l, " node=");
            hf_line_put_escaped(l, prefix, strlen(prefix), false);
        }
        if (fields[0] != '\0') {
            hf_line_put_str(l, " ");
            hf_line_put_escaped(l, fields, strlen(fields), false);
        }
        if (n_dropped > 0) {
            hf_line_put_str(l, " ");
            hf_line_put_str(l, dropped);
        }
        memcpy(l->text + l->len, l->is_cut ? "...\n" : "\n", l->is_cut ? 4 : 1);
        l->len += l->is_cut ? 4 : 1;
    }
}

static void write_line(enum hf_log_level level, const char *module, const char *event, uint32_t n_dropped,
                       const char *fields)
{
    int saved_errno = errno;
    struct hf_line l;

    build_line(&l, level, module, event, n_dropped, fields);
    if (level == HF_LOG_FATAL_LEVEL)
        hf_sink_put_last(&sink, l.text, l.len);
    else
        hf_sink_put(&sink, l.text, l.len, HF_SINK_FILE);
    errno = saved_errno;
}

__attribute__((format(printf, 3, 0))) static void format_fields(char *out, size_t cap, const char *fmt, va_list ap)
{
    int n = vsnprintf(out, cap, fmt, ap);

    if (n < 0)
        snprintf(out, cap, "unprintable");
    else if ((size_t)n >= cap)
        memcpy(out + cap - 4, "...", 4);
}

/* Counts a line of the site; false when it is over the limit. *n_dropped = lines dropped in the last window that
 * had any. Two threads that meet at the edge of a window may let a line more or less through. */
static bool take_turn(struct hf_log_site *site, uint32_t *n_dropped)
{
    struct timespec now;
    uint64_t window, seen;

    clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
    window = (uint64_t)now.tv_sec + 1; /* 0 = never used */
    seen = atomic_load_explicit(&site->window, memory_order_relaxed);
    if (seen != window && atomic_compare_exchange_strong_explicit(&site->window, &seen, window, memory_order_relaxed,
                                                                  memory_order_relaxed)) {
        uint32_t lines = atomic_exchange_explicit(&site->lines, 1, memory_order_relaxed);

        *n_dropped = lines > LINES_A_SECOND ? lines - LINES_A_SECOND : 0;
        return true;
    }
    return atomic_fetch_add_explicit(&site->lines, 1, memory_order_relaxed) < LINES_A_SECOND;
}

/* Appends KEY_name=NAME for each field that has the id of a member with a name. A quoted value may be a client's.
 * The prefix is also called node, so that key becomes member_name. */
static void add_names(char fields[FIELDS_MAX])
{
    static const char *const keys[] = {"node", "member", "leader", "peer", "spare", "target"};
    size_t end = strcspn(fields, "\""), len = strlen(fields);

    for (size_t at = 0; at < end; at += strcspn(fields + at, " ") + 1) {
        size_t n = strcspn(fields + at, "= ");

        for (size_t i = 0; i < sizeof keys / sizeof *keys && fields[at + n] == '='; i++) {
            char name[HF_LABEL_BYTES];

            if (strlen(keys[i]) != n || memcmp(keys[i], fields + at, n) != 0)
                continue;
            hf_node_name(strtoull(fields + at + n + 1, NULL, 10), name);
            if (*name && len + sizeof " member_name=" + strlen(name) < FIELDS_MAX)
                len +=
                    (size_t)snprintf(fields + len, FIELDS_MAX - len, " %s_name=%s", i == 0 ? "member" : keys[i], name);
        }
    }
}

void hf_log_write(struct hf_log_site *site, enum hf_log_level level, const char *module, const char *event,
                  const char *fmt, ...)
{
    char fields[FIELDS_MAX];
    uint32_t n_dropped = 0;
    va_list ap;

    if (!hf_log_wants(level))
        return;
    if (site != NULL && level != HF_LOG_FATAL_LEVEL && !take_turn(site, &n_dropped))
        return;
    va_start(ap, fmt);
    format_fields(fields, sizeof(fields), fmt, ap);
    va_end(ap);
    add_names(fields);
    write_line(level, module, event, n_dropped, fields);
}

/* ---- the sink ------------------------------------------------------------------------------------ */

__attribute__((format(printf, 4, 5))) static size_t own_line(char *out, enum hf_log_level level, const char *event,
                                                             const char *fmt, ...)
{
    char fields[FIELDS_MAX];
    struct hf_line l;
    va_list ap;

    if (!hf_log_wants(level))
        return 0;
    va_start(ap, fmt);
    format_fields(fields, sizeof(fields), fmt, ap);
    va_end(ap);
    build_line(&l, level, "log", event, 0, fields);
    memcpy(out, l.text, l.len);
    return l.len;
}

static size_t tell(char *out, const struct hf_sink_told *told)
{
    switch (told->news) {
    case HF_SINK_LOST:
        return own_line(out, HF_LOG_WARN_LEVEL, "lines are missing here: they could not be written in time",
                        "lines=%" PRIu64, told->lines);
    case HF_SINK_FAILING:
        break; /* where to? */
    case HF_SINK_OPENED:
        return own_line(out, HF_LOG_INFO_LEVEL, "reopened the log file", "file=%s", told->path);
    case HF_SINK_NOT_OPENED:
        return own_line(out, HF_LOG_ERROR_LEVEL, "cannot reopen the log file; continuing with the old file",
                        "file=%s error=\"%s\"", told->path, hf_strerror(told->error));
    }
    return 0;
}

void hf_log_tell(const char *fmt, ...)
{
    char text[FIELDS_MAX];
    struct hf_line l = {.len = 0};
    va_list ap;

    va_start(ap, fmt);
    format_fields(text, sizeof(text), fmt, ap);
    va_end(ap);
    hf_line_put_escaped(&l, text, strlen(text), false);
    l.text[l.len++] = '\n';
    hf_sink_put(&sink, l.text, l.len, HF_SINK_STDERR);
}

bool hf_log_start(void)
{
    return hf_sink_start(&sink);
}

void hf_log_stop(void)
{
    hf_sink_stop(&sink, FLUSH_MS);
}

void hf_log_flush(void)
{
    hf_sink_flush(&sink, FLUSH_MS);
}

void hf_log_reopen(void)
{
    hf_sink_reopen(&sink);
}

uint64_t hf_log_lost(void)
{
    return hf_sink_lost(&sink);
}

/* ---- last words ---------------------------------------------------------------------------------- */

void hf_assert_failed(const char *file, int line, const char *expr)
{
    char fields[FIELDS_MAX];

    snprintf(fields, sizeof(fields), "%s:%d: %s", file, line, expr);
    write_line(HF_LOG_FATAL_LEVEL, "base", "assertion failed", 0, fields);
    abort();
}

void hf_fatal(const char *fmt, ...)
{
    char fields[FIELDS_MAX];
    va_list ap;

    va_start(ap, fmt);
    format_fields(fields, sizeof(fields), fmt, ap);
    va_end(ap);
    write_line(HF_LOG_FATAL_LEVEL, "base", "stopping", 0, fields);
    _exit(70);
}
