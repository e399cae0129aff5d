/* redis.c: Redis' parameters as its tools expect them: the format of their values in CONFIG GET, and the values that
 * CONFIG SET rejects. Most are stored but have no effect; client-output-buffer-limit is an exception. The formats are
 * those of Redis 7. */
#include "base/mem.h"
#include "base/util.h"
#include "config/table.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#define YES_NO    HF_REDIS_CHOICE, 0, 0, "yes|no"
#define FROM_0    HF_REDIS_NUMBER, 0, INT_MAX, NULL
#define FROM_0_ON HF_REDIS_NUMBER, 0, INT64_MAX, NULL
#define BYTES_ON  HF_REDIS_BYTES, 0, INT64_MAX, NULL

const struct hf_redis_parameter hf_redis_parameters[] = {
    {"save", "", HF_REDIS_SAVE, 0, 0, NULL, HF_REDIS_KEPT},
    {"appendonly", "yes", YES_NO, HF_REDIS_KEPT},
    {"appendfsync", "always", HF_REDIS_CHOICE, 0, 0, "everysec|always|no", HF_REDIS_KEPT},
    {"databases", "16", HF_REDIS_NUMBER, 1, INT_MAX, NULL, HF_REDIS_IMMUTABLE},
    /* Followers take writes, and clients look here to know. */
    {"replica-read-only", "no", YES_NO, HF_REDIS_IGNORED},
    {"slave-read-only", .way = HF_REDIS_ALIAS},
    {"replica-serve-stale-data", "no", YES_NO, HF_REDIS_KEPT},
    {"tcp-keepalive", "300", FROM_0, HF_REDIS_KEPT},
    {"tcp-backlog", "511", FROM_0, HF_REDIS_IMMUTABLE},
    {"hz", "10", FROM_0, HF_REDIS_KEPT},
    {"latency-monitor-threshold", "0", FROM_0_ON, HF_REDIS_KEPT},
    {"slowlog-log-slower-than", "10000", HF_REDIS_NUMBER, -1, INT64_MAX, NULL, HF_REDIS_KEPT},
    {"slowlog-max-len", "128", FROM_0_ON, HF_REDIS_KEPT},
    {"acllog-max-len", "128", HF_REDIS_NUMBER, 0, 10000, NULL, HF_REDIS_KEPT},
    {"acl-pubsub-default", "resetchannels", HF_REDIS_CHOICE, 0, 0, "resetchannels", HF_REDIS_KEPT},
    {"tracking-table-max-keys", "1000000", FROM_0_ON, HF_REDIS_KEPT},
    {"lua-time-limit", "5000", FROM_0_ON, HF_REDIS_KEPT},
    {"busy-reply-threshold", .way = HF_REDIS_ALIAS},
    {"lazyfree-lazy-eviction", "no", YES_NO, HF_REDIS_KEPT},
    {"lazyfree-lazy-expire", "no", YES_NO, HF_REDIS_KEPT},
    {"lazyfree-lazy-server-del", "no", YES_NO, HF_REDIS_KEPT},
    {"lazyfree-lazy-user-del", "no", YES_NO, HF_REDIS_KEPT},
    {"lazyfree-lazy-user-flush", "no", YES_NO, HF_REDIS_KEPT},
    {"activedefrag", "no", YES_NO, HF_REDIS_KEPT},
    {"hash-max-listpack-entries", "128", FROM_0_ON, HF_REDIS_KEPT},
    {"hash-max-ziplist-entries", .way = HF_REDIS_ALIAS},
    {"hash-max-listpack-value", "64", BYTES_ON, HF_REDIS_KEPT},
    {"hash-max-ziplist-value", .way = HF_REDIS_ALIAS},
    {"list-max-listpack-size", "-2", HF_REDIS_NUMBER, INT_MIN, INT_MAX, NULL, HF_REDIS_KEPT},
    {"list-max-ziplist-size", .way = HF_REDIS_ALIAS},
    {"set-max-intset-entries", "512", FROM_0_ON, HF_REDIS_KEPT},
    {"zset-max-listpack-entries", "128", FROM_0_ON, HF_REDIS_KEPT},
    {"zset-max-ziplist-entries", .way = HF_REDIS_ALIAS},
    {"zset-max-listpack-value", "64", BYTES_ON, HF_REDIS_KEPT},
    {"zset-max-ziplist-value", .way = HF_REDIS_ALIAS},
    {"stream-node-max-entries", "100", FROM_0_ON, HF_REDIS_KEPT},
    {"stream-node-max-bytes", "4096", BYTES_ON, HF_REDIS_KEPT},
    {"list-compress-depth", "0", FROM_0, HF_REDIS_KEPT},
    {"hll-sparse-max-bytes", "3000", BYTES_ON, HF_REDIS_KEPT},
    {"min-replicas-to-write", "0", FROM_0, HF_REDIS_KEPT},
    {"min-slaves-to-write", .way = HF_REDIS_ALIAS},
    {"cluster-enabled", "no", YES_NO, HF_REDIS_IMMUTABLE},
    {"rdbcompression", "yes", YES_NO, HF_REDIS_KEPT},
    {"rdbchecksum", "yes", YES_NO, HF_REDIS_IMMUTABLE},
    {"stop-writes-on-bgsave-error", "yes", YES_NO, HF_REDIS_KEPT},
    {"dbfilename", "", HF_REDIS_TEXT, 0, 0, NULL, HF_REDIS_PROTECTED},
    {"daemonize", "no", YES_NO, HF_REDIS_IMMUTABLE},
    {"supervised", "no", HF_REDIS_CHOICE, 0, 0, "upstart|systemd|auto|no", HF_REDIS_IMMUTABLE},
};
const size_t hf_n_redis_parameters = sizeof hf_redis_parameters / sizeof hf_redis_parameters[0];

/* ---- values of parameters that are only kept -------------------------------------------------------------- */

/* As Redis reads a size: no digits at all are 0. */
static bool read_size(struct hf_slice text, uint64_t *out)
{
    char digits[64];

    return text.len + 2 <= sizeof digits &&
           snprintf(digits, sizeof digits, "0%.*s", (int)text.len, (const char *)text.ptr) > 0 &&
           hf_parse_bytes(digits, out);
}

/* One of the words of "a|b|c", whatever its case, as the list spells it. */
static bool read_choice(const char *choices, const char *value, char *out, size_t cap)
{
    size_t n = strlen(value);

    for (const char *at = choices; *at; at += strcspn(at, "|"), at += *at == '|') {
        if (strcspn(at, "|") == n && strncasecmp(at, value, n) == 0) {
            snprintf(out, cap, "%.*s", (int)n, at);
            return true;
        }
    }
    return false;
}

static void describe_choices(const struct hf_redis_parameter *p, char *err, size_t err_size)
{
    const char *advice = strchr(p->choices, '|') ? NULL : hf_redis_advice(p->name);

    if (advice)
        snprintf(err, err_size, "only '%s' is supported; %s", p->choices, advice);
    else
        snprintf(err, err_size, "argument must be one of %s", p->choices);
}

/* The next word of a list with exactly one blank between two. */
static struct hf_slice next_item(const char **at)
{
    struct hf_slice item = hf_slice(*at, strcspn(*at, " "));

    *at += item.len;
    *at += **at == ' ';
    return item;
}

/* "SECONDS CHANGES SECONDS CHANGES ...", or nothing. */
static bool read_save(const char *value, char *out, size_t cap)
{
    const char *at = value;
    int64_t n, low = 1;

    while (*at) {
        if (!hf_parse_int64(next_item(&at), &n) || n < low)
            return false;
        low = !low;
    }
    snprintf(out, cap, "%s", value);
    return low == 1 && (*value == 0 || value[strlen(value) - 1] != ' ');
}

bool hf_redis_check(const struct hf_redis_parameter *p, const char *value, char *out, size_t cap, char *err,
                    size_t err_size)
{
    uint64_t size;
    int64_t n;

    *err = 0;
    if (p->way == HF_REDIS_IMMUTABLE || p->way == HF_REDIS_PROTECTED) {
        snprintf(err, err_size, "can't set %s config", p->way == HF_REDIS_IMMUTABLE ? "immutable" : "protected");
        return false;
    }
    switch (p->form) {
    case HF_REDIS_TEXT:
        snprintf(out, cap, "%s", value);
        break;
    case HF_REDIS_NUMBER:
        if (!hf_parse_int64(hf_slice_str(value), &n))
            snprintf(err, err_size, "argument couldn't be parsed into an integer");
        else if (n < p->low || n > p->high)
            snprintf(err, err_size, "argument must be between %" PRId64 " and %" PRId64 " inclusive", p->low, p->high);
        else
            snprintf(out, cap, "%" PRId64, n);
        break;
    case HF_REDIS_BYTES:
        if (!read_size(hf_slice_str(value), &size) || size > (uint64_t)p->high)
            snprintf(err, err_size, "argument must be a memory value");
        else
            snprintf(out, cap, "%" PRIu64, size);
        break;
    case HF_REDIS_CHOICE:
        if (!read_choice(p->choices, value, out, cap))
            describe_choices(p, err, err_size);
        break;
    case HF_REDIS_SAVE:
        if (!read_save(value, out, cap))
            snprintf(err, err_size, "Invalid save parameters");
        break;
    }
    return *err == 0;
}

const char *hf_redis_level(const char *level)
{
    if (strcmp(level, "info") == 0)
        return "notice";
    return strcmp(level, "debug") == 0 ? level : "warning";
}

/* ---- client-output-buffer-limit ------------------------------------------------------------------------- */

enum { NORMAL, REPLICA, PUBSUB, N_CLASSES };

static int find_class(struct hf_slice name)
{
    if (hf_slice_is(name, "normal"))
        return NORMAL;
    if (hf_slice_is(name, "slave") || hf_slice_is(name, "replica"))
        return REPLICA;
    return hf_slice_is(name, "pubsub") ? PUBSUB : -1;
}

/* Puts each "CLASS HARD SOFT SECONDS" of the text over what `limits` has. */
static bool read_limits(const char *text, struct hf_output_limit limits[N_CLASSES], char *err, size_t err_size)
{
    const char *at = text;

    while (*at) {
        int class = find_class(next_item(&at));
        struct hf_output_limit limit;
        struct hf_slice hard = next_item(&at), soft = next_item(&at), seconds = next_item(&at);
        int64_t s;

        if (class < 0 || hard.len == 0 || soft.len == 0 || !read_size(hard, &limit.hard_bytes) ||
            !read_size(soft, &limit.soft_bytes) || !hf_parse_int64(seconds, &s) || s < 0 || s > INT_MAX) {
            snprintf(err, err_size,
                     "client-output-buffer-limit must be a size, or CLASS HARD SOFT SECONDS as in \"normal 1gb 0 0\" "
                     "for one or more of normal, replica and pubsub, not '%.80s'",
                     text);
            return false;
        }
        limit.soft_s = (uint64_t)s;
        limits[class] = limit;
    }
    return true;
}

bool hf_limits_merge(const struct hf_setting *s, const char *present, const char *value,
                     struct hf_output_limit kinds[HF_CLIENT_KINDS], char *out, size_t cap, char *err, size_t err_size)
{
    struct hf_output_limit limits[N_CLASSES] = {{0}};
    uint64_t size;

    if (present && !read_limits(present, limits, err, err_size))
        return false;
    if (hf_parse_bytes(value, &size)) { /* the form of releases up to 0.1 */
        if (size < s->low || size > s->high) {
            snprintf(err, err_size, "%s must be from 1mb to 4gb, or \"normal 0 0 0\" for no limit, not %.60s", s->name,
                     value);
            return false;
        }
        limits[NORMAL] = (struct hf_output_limit){.hard_bytes = size};
    } else if (!read_limits(value, limits, err, err_size)) {
        return false;
    }
    kinds[HF_CLIENT_NORMAL] = limits[NORMAL];
    kinds[HF_CLIENT_PUBSUB] = limits[PUBSUB];
    snprintf(out, cap,
             "normal %" PRIu64 " %" PRIu64 " %" PRIu64 " slave %" PRIu64 " %" PRIu64 " %" PRIu64 " pubsub %" PRIu64
             " %" PRIu64 " %" PRIu64,
             limits[0].hard_bytes, limits[0].soft_bytes, limits[0].soft_s, limits[1].hard_bytes, limits[1].soft_bytes,
             limits[1].soft_s, limits[2].hard_bytes, limits[2].soft_bytes, limits[2].soft_s);
    return true;
}
