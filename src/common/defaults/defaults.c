/* defaults.c: the names and values of the cluster's settings for topics. See defaults.h. */
#include "defaults/defaults.h"

#include "base/util.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MINUTE   60000
#define HOUR     3600000
#define ANY      INT64_MAX
#define ANY_TEXT "9223372036854775807"

/* clang-format off */
const struct hf_default hf_defaults[HF_DEFAULTS] = {
    [HF_DEFAULT_AUTO_CREATE] = {"topic-auto-create", NULL,
        HF_DEFAULT_FLAG, "yes", 0, 0, NULL, {{"auto.create.topics.enable", 1}}},
    [HF_DEFAULT_PARTITIONS] = {"topic-partitions", NULL,
        HF_DEFAULT_NUMBER, "1", 1, 10000, NULL, {{"num.partitions", 1}}},
    [HF_DEFAULT_OFFSETS_RETENTION] = {"topic-offsets-retention", NULL,
        HF_DEFAULT_NUMBER, "604800000", 0, (int64_t)INT32_MAX * MINUTE, NULL, {{"offsets.retention.minutes", MINUTE}}},
    [HF_DEFAULT_TRANSACTION_TIMEOUT] = {"topic-transaction-max-timeout-ms", NULL,
        HF_DEFAULT_NUMBER, "3600000", 1, INT32_MAX, NULL, {{"transaction.max.timeout.ms", 1}}},
    [HF_DEFAULT_CLEANUP] = {"topic-cleanup-policy", "cleanup.policy",
        HF_DEFAULT_CHOICE, "delete", 0, 0, "delete|compact|compact,delete|delete,compact", {{"log.cleanup.policy", 1}}},
    [HF_DEFAULT_RETENTION_MS] = {"topic-retention-ms", "retention.ms",
        HF_DEFAULT_NUMBER, "604800000", -1, ANY, NULL,
        {{"log.retention.ms", 1}, {"log.retention.minutes", MINUTE}, {"log.retention.hours", HOUR}}},
    [HF_DEFAULT_RETENTION_BYTES] = {"topic-retention-bytes", "retention.bytes",
        HF_DEFAULT_BYTES, "-1", -1, ANY, NULL, {{"log.retention.bytes", 1}}},
    [HF_DEFAULT_SEGMENT_MS] = {"topic-segment-ms", "segment.ms",
        HF_DEFAULT_NUMBER, "604800000", 1, ANY, NULL, {{"log.roll.ms", 1}, {"log.roll.hours", HOUR}}},
    [HF_DEFAULT_SEGMENT_BYTES] = {"topic-segment-bytes", "segment.bytes",
        HF_DEFAULT_BYTES, "134217728", 14, INT32_MAX, NULL, {{"log.segment.bytes", 1}}},
    [HF_DEFAULT_BATCH_BYTES] = {"topic-max-message-bytes", "max.message.bytes",
        HF_DEFAULT_BYTES, "1048588", 0, INT32_MAX, NULL, {{"message.max.bytes", 1}}},
    [HF_DEFAULT_TIMESTAMP_TYPE] = {"topic-message-timestamp-type", "message.timestamp.type",
        HF_DEFAULT_CHOICE, "CreateTime", 0, 0, "CreateTime|LogAppendTime", {{"log.message.timestamp.type", 1}}},
    [HF_DEFAULT_TIMESTAMP_BEFORE] = {"topic-message-timestamp-before-max-ms", "message.timestamp.before.max.ms",
        HF_DEFAULT_NUMBER, ANY_TEXT, 0, ANY, NULL, {{"log.message.timestamp.before.max.ms", 1}}},
    [HF_DEFAULT_TIMESTAMP_AFTER] = {"topic-message-timestamp-after-max-ms", "message.timestamp.after.max.ms",
        HF_DEFAULT_NUMBER, ANY_TEXT, 0, ANY, NULL, {{"log.message.timestamp.after.max.ms", 1}}},
    [HF_DEFAULT_DIRTY_RATIO] = {"topic-min-cleanable-dirty-ratio", "min.cleanable.dirty.ratio",
        HF_DEFAULT_RATIO, "0.5", 0, 1, NULL, {{"log.cleaner.min.cleanable.ratio", 1}}},
    [HF_DEFAULT_COMPACTION_LAG_MIN] = {"topic-min-compaction-lag-ms", "min.compaction.lag.ms",
        HF_DEFAULT_NUMBER, "0", 0, ANY, NULL, {{"log.cleaner.min.compaction.lag.ms", 1}}},
    [HF_DEFAULT_COMPACTION_LAG_MAX] = {"topic-max-compaction-lag-ms", "max.compaction.lag.ms",
        HF_DEFAULT_NUMBER, ANY_TEXT, 1, ANY, NULL, {{"log.cleaner.max.compaction.lag.ms", 1}}},
    [HF_DEFAULT_TOMBSTONE_MS] = {"topic-delete-retention-ms", "delete.retention.ms",
        HF_DEFAULT_NUMBER, "86400000", 0, ANY, NULL, {{"log.cleaner.delete.retention.ms", 1}}},
    [HF_DEFAULT_LOCAL_RETENTION_MS] = {"topic-local-retention-ms", "local.retention.ms",
        HF_DEFAULT_NUMBER, "-2", -2, ANY, NULL, {{"log.local.retention.ms", 1}}},
    [HF_DEFAULT_LOCAL_RETENTION_BYTES] = {"topic-local-retention-bytes", "local.retention.bytes",
        HF_DEFAULT_BYTES, "-2", -2, ANY, NULL, {{"log.local.retention.bytes", 1}}},
    [HF_DEFAULT_GROUP_SESSION_MS] = {"topic-group-session-timeout-ms", NULL,
        HF_DEFAULT_NUMBER, "45000", 1000, 1800000, NULL, {{"group.consumer.session.timeout.ms", 1}}},
    [HF_DEFAULT_GROUP_INTERVAL_MS] = {"topic-group-heartbeat-interval-ms", NULL,
        HF_DEFAULT_NUMBER, "5000", 50, 900000, NULL, {{"group.consumer.heartbeat.interval.ms", 1}}},
};
/* clang-format on */

const struct hf_default *hf_default_find(struct hf_slice name, int64_t *unit)
{
    for (const struct hf_default *d = hf_defaults; d < hf_defaults + HF_DEFAULTS; d++) {
        *unit = 1;
        if (hf_slice_is(name, d->name))
            return d;
        for (unsigned i = 0; i < HF_DEFAULT_ALIASES && d->aliases[i].name != NULL; i++) {
            *unit = d->aliases[i].unit;
            if (hf_slice_is(name, d->aliases[i].name))
                return d;
        }
    }
    *unit = 1;
    return NULL;
}

/* These functions replace a valid text by its stored form. */

static bool parse_flag(struct hf_default_text *t)
{
    struct hf_slice word = hf_slice_str(t->text);
    bool is_on = hf_slice_is(word, "yes") || hf_slice_is(word, "true") || hf_slice_is(word, "1");

    if (!is_on && !hf_slice_is(word, "no") && !hf_slice_is(word, "false") && !hf_slice_is(word, "0"))
        return false;
    snprintf(t->text, sizeof t->text, "%s", is_on ? "yes" : "no");
    return true;
}

/* A negative number has a special meaning, which is the same in every unit. */
static bool parse_number(const struct hf_default *d, int64_t unit, struct hf_default_text *t)
{
    uint64_t bytes;
    int64_t n;

    if (d->type == HF_DEFAULT_BYTES && hf_parse_bytes(t->text, &bytes) && bytes <= INT64_MAX)
        n = (int64_t)bytes;
    else if (!hf_parse_int64(hf_slice_str(t->text), &n))
        return false;
    if (n < d->min || n > d->max / unit)
        return false;
    snprintf(t->text, sizeof t->text, "%" PRId64, n < 0 ? n : n * unit);
    return true;
}

static bool parse_ratio(const struct hf_default_text *t)
{
    const char *rest = t->text + (t->text[0] == '0' || t->text[0] == '1');

    if (rest[0] == '\0')
        return rest != t->text;
    return rest[0] == '.' && rest[1] != '\0' &&
           rest[1 + strspn(rest + 1, t->text[0] == '1' ? "0" : "0123456789")] == '\0';
}

static bool parse_choice(const struct hf_default *d, struct hf_default_text *t)
{
    char *space = strstr(t->text, ", ");

    if (space != NULL)
        memmove(space + 1, space + 2, strlen(space + 2) + 1);
    for (const char *at = d->choices; *at != '\0'; at += *at == '|') {
        size_t n = strcspn(at, "|");

        if (hf_slice_is(hf_slice(at, n), t->text)) {
            memcpy(t->text, at, n);
            return true;
        }
        at += n;
    }
    return false;
}

bool hf_default_parse(const struct hf_default *d, int64_t unit, struct hf_slice value, struct hf_default_text *out,
                      char *err, size_t err_size)
{
    const char *text = value.len != 0 ? (const char *)value.ptr : "";
    int shown = (int)(value.len < 60 ? value.len : 60);
    bool fits;

    snprintf(out->text, sizeof out->text, "%.*s", shown, text);
    fits = strlen(out->text) == value.len;
    switch (d->type) {
    case HF_DEFAULT_FLAG:
        if (fits && parse_flag(out))
            return true;
        snprintf(err, err_size, "must be yes or no, not '%.*s'", shown, text);
        break;
    case HF_DEFAULT_NUMBER:
    case HF_DEFAULT_BYTES:
        if (fits && parse_number(d, unit, out))
            return true;
        snprintf(err, err_size, "must be %s from %" PRId64 " to %" PRId64 ", not '%.*s'",
                 d->type == HF_DEFAULT_BYTES ? "a size" : "a whole number", d->min, d->max / unit, shown, text);
        break;
    case HF_DEFAULT_RATIO:
        if (fits && parse_ratio(out))
            return true;
        snprintf(err, err_size, "must be a decimal number from 0 to 1, not '%.*s'", shown, text);
        break;
    case HF_DEFAULT_CHOICE:
        if (fits && parse_choice(d, out))
            return true;
        snprintf(err, err_size, "must be one of %s, not '%.*s'", d->choices, shown, text);
        break;
    }
    return false;
}

bool hf_default_format(const struct hf_default *d, int64_t unit, const char *stored, struct hf_default_text *out)
{
    int64_t n;

    if (d->type == HF_DEFAULT_FLAG)
        stored = hf_slice_is(hf_slice_str(stored), "yes") ? "true" : "false";
    if (unit == 1 || !hf_parse_int64(hf_slice_str(stored), &n) || n < 0) {
        snprintf(out->text, sizeof out->text, "%s", stored);
        return true;
    }
    snprintf(out->text, sizeof out->text, "%" PRId64, n / unit + (n % unit != 0));
    return n % unit == 0;
}
