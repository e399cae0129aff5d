/* settings.c: the settings of a topic, under Kafka's names. Apply validates them, so this table is part of the
 * replicated semantics: a new name, range or default needs a new feature level. */
#include "topic/state.h"

#define NO_EFFECT TOPIC_SETTINGS
#define ANY       INT64_MAX
#define ANY_TEXT  "9223372036854775807"
#define TEXT_MAX  1000u

struct setting {
    const char *name;
    enum topic_setting index;
    enum hf_setting_type type;
    const char *fallback;
    int64_t min, max;  /* of a number */
    const char *words; /* the values of a STRING, or the elements of a LIST; NULL = any text */
    const char *help;
};

/* A setting without an effect accepts only the values whose promise Holdfast keeps anyway. */
static const struct setting settings[] = {
    {"cleanup.policy", TOPIC_CLEANUP, HF_SETTING_LIST, "delete", 0, 0, "delete,compact",
     "delete removes old records; compact keeps the last record of each key."},
    {"compression.type", NO_EFFECT, HF_SETTING_STRING, "producer", 0, 0, "producer",
     "Batches keep the producer's compression."},
    {"delete.retention.ms", TOPIC_TOMBSTONE_MS, HF_SETTING_LONG, "86400000", 0, ANY, NULL,
     "Minimum time for which compaction keeps a tombstone."},
    {"file.delete.delay.ms", NO_EFFECT, HF_SETTING_LONG, "60000", 0, ANY, NULL,
     "No effect: a file is deleted after its last reader."},
    {"flush.messages", NO_EFFECT, HF_SETTING_LONG, "1", 1, ANY, NULL, "No effect: every record is synced."},
    {"flush.ms", NO_EFFECT, HF_SETTING_LONG, "0", 0, ANY, NULL, "No effect: every record is synced."},
    {"follower.replication.throttled.replicas", NO_EFFECT, HF_SETTING_STRING, "", 0, 0, "",
     "Replication cannot be throttled."},
    {"index.interval.bytes", NO_EFFECT, HF_SETTING_INT, "4096", 0, INT32_MAX, NULL,
     "No effect: every block is indexed."},
    {"leader.replication.throttled.replicas", NO_EFFECT, HF_SETTING_STRING, "", 0, 0, "",
     "Replication cannot be throttled."},
    {"local.retention.bytes", TOPIC_LOCAL_RETENTION_BYTES, HF_SETTING_LONG, "-2", -2, ANY, NULL,
     "With remote.storage.enable, the bytes of a partition that stay on local disks. -2 = retention.bytes."},
    {"local.retention.ms", TOPIC_LOCAL_RETENTION_MS, HF_SETTING_LONG, "-2", -2, ANY, NULL,
     "With remote.storage.enable, the time for which records stay on local disks. -2 = retention.ms."},
    {"max.compaction.lag.ms", TOPIC_COMPACTION_LAG_MAX_MS, HF_SETTING_LONG, ANY_TEXT, 1, ANY, NULL,
     "Time after which a record is compacted regardless of min.cleanable.dirty.ratio."},
    {"max.message.bytes", TOPIC_BATCH_BYTES, HF_SETTING_INT, "1048588", 0, INT32_MAX, NULL,
     "Maximum size of a batch after compression. No batch may exceed 64 MiB."},
    {"message.downconversion.enable", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true",
     "No effect: all supported clients read the stored format."},
    {"message.format.version", NO_EFFECT, HF_SETTING_STRING, "3.0-IV1", 0, 0, NULL,
     "No effect: batches have format 2."},
    {"message.timestamp.after.max.ms", NO_EFFECT, HF_SETTING_LONG, ANY_TEXT, ANY, ANY, NULL,
     "Timestamps are not limited."},
    {"message.timestamp.before.max.ms", NO_EFFECT, HF_SETTING_LONG, ANY_TEXT, ANY, ANY, NULL,
     "Timestamps are not limited."},
    {"message.timestamp.difference.max.ms", NO_EFFECT, HF_SETTING_LONG, ANY_TEXT, ANY, ANY, NULL,
     "Timestamps are not limited."},
    {"message.timestamp.type", TOPIC_HAS_APPEND_TIME, HF_SETTING_STRING, "CreateTime", 0, 0, "CreateTime,LogAppendTime",
     "Whether records have the producer's timestamp or the time of their append."},
    {"min.cleanable.dirty.ratio", TOPIC_DIRTY_RATIO, HF_SETTING_DOUBLE, "0.5", 0, RATIO_ONE, NULL,
     "Share of a partition's bytes that must be new before it is compacted."},
    {"min.compaction.lag.ms", TOPIC_COMPACTION_LAG_MIN_MS, HF_SETTING_LONG, "0", 0, ANY, NULL,
     "Minimum time for which a record is not compacted."},
    {"min.insync.replicas", NO_EFFECT, HF_SETTING_INT, "1", 1, INT32_MAX, NULL,
     "No effect: a majority of the voters stores every record."},
    {"preallocate", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true", "No effect."},
    {"remote.storage.enable", TOPIC_IS_TIERED, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true",
     "Whether closed segments move to the tier."},
    {"retention.bytes", TOPIC_RETENTION_BYTES, HF_SETTING_LONG, "-1", -1, ANY, NULL,
     "Bytes of a partition beyond which its oldest records are deleted. -1 = no limit."},
    {"retention.ms", TOPIC_RETENTION_MS, HF_SETTING_LONG, "604800000", -1, ANY, NULL,
     "Time after its append at which a record may be deleted. -1 = no limit."},
    {"segment.bytes", TOPIC_SEGMENT_BYTES, HF_SETTING_INT, "134217728", 14, INT32_MAX, NULL,
     "Size at which a segment is closed."},
    {"segment.index.bytes", NO_EFFECT, HF_SETTING_INT, "10485760", 4, INT32_MAX, NULL,
     "No effect: the index is part of the state."},
    {"segment.jitter.ms", NO_EFFECT, HF_SETTING_LONG, "0", 0, ANY, NULL, "No effect."},
    {"segment.ms", TOPIC_SEGMENT_MS, HF_SETTING_LONG, "604800000", 1, ANY, NULL,
     "Time after its first append at which a segment is closed."},
    {"unclean.leader.election.enable", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false",
     "A leader always has all acknowledged records."},
};
#define N_SETTINGS (sizeof settings / sizeof settings[0])

/* ---- values -------------------------------------------------------------------------------------- */

static struct hf_slice without_spaces(struct hf_slice text)
{
    while (text.len != 0 && text.ptr[0] == ' ')
        text = hf_slice(text.ptr + 1, text.len - 1);
    while (text.len != 0 && text.ptr[text.len - 1] == ' ')
        text.len--;
    return text;
}

/* Takes the text before the next comma. Returns whether there was a comma. */
static bool take_element(struct hf_slice *rest, struct hf_slice *element)
{
    const uint8_t *comma = rest->len != 0 ? memchr(rest->ptr, ',', rest->len) : NULL;
    size_t n = comma != NULL ? (size_t)(comma - rest->ptr) : rest->len;

    *element = without_spaces(hf_slice(rest->ptr, n));
    if (comma != NULL)
        *rest = hf_slice(comma + 1, rest->len - n - 1);
    return comma != NULL;
}

static bool parse_word(const struct setting *s, struct hf_slice text, int64_t *out)
{
    struct hf_slice rest = hf_slice_str(s->words), word;
    bool has_more = true;

    if (s->type == HF_SETTING_BOOLEAN && (hf_slice_is(text, "true") || hf_slice_is(text, "false")))
        text = hf_slice_str(hf_slice_is(text, "true") ? "true" : "false");
    for (*out = 0; has_more; ++*out) {
        has_more = take_element(&rest, &word);
        if (hf_slice_eq(word, text))
            return true;
    }
    return false;
}

/* The result has a bit for each word. */
static bool parse_list(const struct setting *s, struct hf_slice text, int64_t *out)
{
    struct hf_slice element;
    bool has_more = true;
    int64_t bit;

    for (*out = 0; has_more; *out |= 1 << bit) {
        has_more = take_element(&text, &element);
        if (!parse_word(s, element, &bit))
            return false;
    }
    return true;
}

/* Parses a number such as 0.5, .5 or 1.0E-4, as Java prints small ones, without floating point. */
static bool parse_ratio(struct hf_slice text, int64_t *out)
{
    int64_t digits = 0, scale = 6, exponent = 0;
    bool has_point = false, has_digit = false;
    size_t i = 0;

    for (; i < text.len && (text.ptr[i] | 0x20) != 'e'; i++) {
        uint8_t c = text.ptr[i];

        if (c == '.' && !has_point) {
            has_point = true;
        } else if (c < '0' || c > '9' || (digits > INT32_MAX && !has_point)) {
            return false;
        } else if (digits <= INT32_MAX) {
            has_digit = true;
            digits = digits * 10 + (c - '0');
            scale -= has_point;
        }
    }
    if (i < text.len) {
        if (text.len - i < 3 || text.len - i > 5 || text.ptr[i + 1] != '-')
            return false;
        for (i += 2; i < text.len; i++) {
            if (text.ptr[i] < '0' || text.ptr[i] > '9')
                return false;
            exponent = exponent * 10 + (text.ptr[i] - '0');
        }
    }
    for (scale -= exponent; scale > 0; scale--)
        digits *= 10;
    for (; scale < 0; scale++)
        digits /= 10;
    *out = digits;
    return has_digit;
}

static bool is_printable(struct hf_slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] < ' ' || text.ptr[i] > '~')
            return false;
    return true;
}

static bool parse(const struct setting *s, struct hf_slice text, int64_t *out)
{
    *out = 0;
    if (text.len > TEXT_MAX)
        return false;
    switch (s->type) {
    case HF_SETTING_BOOLEAN:
    case HF_SETTING_STRING:
        return s->words != NULL ? parse_word(s, text, out) : is_printable(text);
    case HF_SETTING_LIST:
        return parse_list(s, text, out);
    case HF_SETTING_DOUBLE:
        return parse_ratio(text, out) && *out <= s->max;
    case HF_SETTING_INT:
    case HF_SETTING_LONG:
        break;
    }
    return hf_parse_int64(text, out) && *out >= s->min && *out <= s->max;
}

static bool refuse_value(const struct setting *s, struct hf_slice text, struct problem *problem)
{
    if (s->type == HF_SETTING_INT || s->type == HF_SETTING_LONG)
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG,
                          "invalid value '%.*s' for %s: expected an integer from %lld to %lld. %s", SHOWN(text),
                          s->name, (long long)s->min, (long long)s->max, s->help);
    return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "invalid value '%.*s' for %s (allowed: %s). %s", SHOWN(text),
                      s->name,
                      s->type == HF_SETTING_DOUBLE ? "0 to 1"
                      : s->words == NULL           ? "printable text"
                      : s->words[0] == '\0'        ? "an empty value"
                                                   : s->words,
                      s->help);
}

/* ---- overrides ----------------------------------------------------------------------------------- */

/* Gets the value of a setting, and returns whether it is an override. */
static bool find_value(struct hf_slice overrides, const struct setting *s, struct hf_slice *value)
{
    for (struct hf_reader in = hf_reader(overrides); !in.failed && hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in);

        *value = hf_read_slice(&in);
        if (hf_slice_eq(name, hf_slice_str(s->name)))
            return true;
    }
    *value = hf_slice_str(s->fallback);
    return false;
}

/* Only cleanup.policy is a list. */
static struct hf_slice change_list(const struct setting *s, struct hf_slice overrides, bool is_append, int64_t bits)
{
    static const char *const texts[] = {"", "delete", "compact", "compact,delete"};
    struct hf_slice old;
    int64_t have;

    find_value(overrides, s, &old);
    parse(s, old, &have);
    return hf_slice_str(texts[(is_append ? have | bits : have & ~bits) & 3]);
}

bool settings_change(struct hf_buf *overrides, enum hf_setting_operation operation, struct hf_slice name,
                     struct hf_slice value, struct problem *problem)
{
    const struct setting *changed = settings;
    struct hf_buf result = {0};
    int64_t number = 0;

    if (operation == HF_SETTING_DELETE && hf_slice_eq(name, hf_slice_str("*"))) {
        overrides->len = 0;
        return true;
    }
    while (changed < settings + N_SETTINGS && !hf_slice_eq(name, hf_slice_str(changed->name)))
        changed++;
    if (changed == settings + N_SETTINGS)
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "unknown topic setting '%.*s'", SHOWN(name));
    value = without_spaces(value);
    if (operation != HF_SETTING_DELETE && !parse(changed, value, &number))
        return refuse_value(changed, value, problem);
    if (operation == HF_SETTING_APPEND || operation == HF_SETTING_SUBTRACT) {
        if (changed->type != HF_SETTING_LIST)
            return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "%s is not a list", changed->name);
        value = change_list(changed, hf_buf_slice(overrides), operation == HF_SETTING_APPEND, number);
        if (value.len == 0)
            return refuse_value(changed, value, problem);
    }
    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++) {
        struct hf_slice text = value;

        if (s == changed ? operation != HF_SETTING_DELETE : find_value(hf_buf_slice(overrides), s, &text)) {
            hf_buf_put_slice(&result, hf_slice_str(s->name));
            hf_buf_put_slice(&result, text);
        }
    }
    hf_buf_free(overrides);
    *overrides = result;
    return true;
}

/* -1 is no limit, and -2 is the total. */
static bool exceeds(int64_t local, int64_t total)
{
    return total >= 0 && (local == -1 || local > total);
}

bool settings_resolve(struct hf_slice overrides, int64_t values[TOPIC_SETTINGS], struct problem *problem)
{
    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++) {
        struct hf_slice text;

        find_value(overrides, s, &text);
        if (s->index != NO_EFFECT)
            parse(s, text, &values[s->index]);
    }
    if (values[TOPIC_BATCH_BYTES] > HF_TOPIC_BATCH_BYTES_MAX)
        values[TOPIC_BATCH_BYTES] = HF_TOPIC_BATCH_BYTES_MAX;
    if (values[TOPIC_COMPACTION_LAG_MIN_MS] > values[TOPIC_COMPACTION_LAG_MAX_MS])
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "min.compaction.lag.ms exceeds max.compaction.lag.ms");
    if (!values[TOPIC_IS_TIERED])
        return true;
    if (values[TOPIC_CLEANUP] & CLEANUP_COMPACT)
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "a compacted topic cannot have remote.storage.enable");
    if (exceeds(values[TOPIC_LOCAL_RETENTION_MS], values[TOPIC_RETENTION_MS]))
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "local.retention.ms exceeds retention.ms");
    if (exceeds(values[TOPIC_LOCAL_RETENTION_BYTES], values[TOPIC_RETENTION_BYTES]))
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "local.retention.bytes exceeds retention.bytes");
    return true;
}

void settings_reply_list(struct hf_slice overrides, struct hf_reply *out)
{
    hf_reply_array(out, N_SETTINGS);
    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++) {
        struct hf_slice value;
        bool is_default = !find_value(overrides, s, &value);

        hf_reply_array(out, 5);
        hf_reply_bulk_str(out, s->name);
        hf_reply_bulk(out, value);
        hf_reply_int(out, is_default);
        hf_reply_int(out, s->type);
        hf_reply_bulk_str(out, s->help);
    }
}

void settings_reply_map(struct hf_slice overrides, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_MAP);
    uint32_t n = 0;

    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++) {
        struct hf_slice value;

        if (find_value(overrides, s, &value) || s->index != NO_EFFECT) {
            hf_reply_bulk_str(out, s->name);
            hf_reply_bulk(out, value);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
}
