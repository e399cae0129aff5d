/* settings.c: the settings of a topic, under Kafka's names. Apply validates them, so this table is part of the
 * replicated semantics: a new name, range or default needs a new feature level. */
#include "topic/handlers.h"

#include "datadir/configuration.h"
#include "entry/entry.h"
#include "map/slots.h"

#define NO_EFFECT TOPIC_SETTINGS
#define ANY       INT64_MAX
#define ANY_TEXT  "9223372036854775807"
#define TEXT_MAX  1000u
#define INHERITED '*' /* precedes the name of a stored value that was not given */
#define REPLICAS  "min.insync.replicas"
#define TAG_HELP                                                                                                       \
    "A hash tag without its braces. All partitions have its slot, like the keys and the SQL database with that tag. "

struct setting {
    const char *name;
    enum topic_setting index;
    enum hf_setting_type type;
    const char *fallback;
    int64_t min, max;  /* of a number. A LIST may be empty if min is 0, and any text may have max bytes */
    const char *words; /* the values of a STRING, or the elements of a LIST; NULL = any text */
    const char *help;
};

/* In the order of their names, which is also that of the stored values. */
static const struct setting settings[] = {
    {"cleanup.policy", TOPIC_CLEANUP, HF_SETTING_LIST, "delete", 0, 0, "delete,compact",
     "delete removes old records; compact keeps the last record of each key."},
    {"compression.gzip.level", NO_EFFECT, HF_SETTING_INT, "-1", -1, 9, NULL,
     "No effect: batches keep the producer's compression."},
    {"compression.lz4.level", NO_EFFECT, HF_SETTING_INT, "9", 1, 17, NULL,
     "No effect: batches keep the producer's compression."},
    {"compression.type", NO_EFFECT, HF_SETTING_STRING, "producer", 0, 0, "producer,uncompressed,gzip,snappy,lz4,zstd",
     "No effect: batches keep the producer's compression."},
    {"compression.zstd.level", NO_EFFECT, HF_SETTING_INT, "3", -131072, 22, NULL,
     "No effect: batches keep the producer's compression."},
    {"delete.retention.ms", TOPIC_TOMBSTONE_MS, HF_SETTING_LONG, "86400000", 0, ANY, NULL,
     "Minimum time for which compaction keeps a tombstone."},
    {"errors.deadletterqueue.group.enable", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true",
     "No effect: there are no share groups."},
    {"file.delete.delay.ms", NO_EFFECT, HF_SETTING_LONG, "60000", 0, ANY, NULL,
     "No effect: a file is deleted after its last reader."},
    {"flush.messages", NO_EFFECT, HF_SETTING_LONG, "1", 1, ANY, NULL, "No effect: every record is synced."},
    {"flush.ms", NO_EFFECT, HF_SETTING_LONG, "0", 0, ANY, NULL, "No effect: every record is synced."},
    {"follower.replication.throttled.replicas", NO_EFFECT, HF_SETTING_STRING, "", 0, INT16_MAX, NULL,
     "No effect: partitions are never moved."},
    {"import.offsets", NO_EFFECT, HF_SETTING_LONG, "-1", -1, ANY, NULL,
     "The sum of the source's end offsets when a move opened the topic."},
    {"import.source", NO_EFFECT, HF_SETTING_STRING, "", 0, 0, NULL,
     "The id of the Kafka cluster from which the topic is or was moved."},
    {"index.interval.bytes", NO_EFFECT, HF_SETTING_INT, "4096", 0, INT32_MAX, NULL,
     "No effect: every block is indexed."},
    {"internal.segment.bytes", NO_EFFECT, HF_SETTING_INT, "134217728", 0, INT32_MAX, NULL,
     "No effect: use segment.bytes."},
    {"leader.replication.throttled.replicas", NO_EFFECT, HF_SETTING_STRING, "", 0, INT16_MAX, NULL,
     "No effect: partitions are never moved."},
    {"local.retention.bytes", TOPIC_LOCAL_RETENTION_BYTES, HF_SETTING_LONG, "-2", -2, ANY, NULL,
     "With remote.storage.enable, the bytes of a partition that stay on local disks. -2 = retention.bytes."},
    {"local.retention.ms", TOPIC_LOCAL_RETENTION_MS, HF_SETTING_LONG, "-2", -2, ANY, NULL,
     "With remote.storage.enable, the time for which records stay on local disks. -2 = retention.ms."},
    {"max.compaction.lag.ms", TOPIC_COMPACTION_LAG_MAX_MS, HF_SETTING_LONG, ANY_TEXT, 1, ANY, NULL,
     "Time after which a record is compacted regardless of min.cleanable.dirty.ratio."},
    {"max.decompressed.message.bytes", NO_EFFECT, HF_SETTING_INT, "134217728", 1, INT32_MAX, NULL,
     "No effect: a batch may have 128 MiB after decompression."},
    {"max.message.bytes", TOPIC_BATCH_BYTES, HF_SETTING_INT, "1048588", 0, INT32_MAX, NULL,
     "Maximum size of a batch after compression. No batch may exceed 64 MiB."},
    {"message.downconversion.enable", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true",
     "No effect: all supported clients read the stored format."},
    {"message.format.version", NO_EFFECT, HF_SETTING_STRING, "3.0-IV1", 0, 0, NULL,
     "No effect: batches have format 2."},
    {"message.timestamp.after.max.ms", TOPIC_AFTER_MS, HF_SETTING_LONG, ANY_TEXT, 0, ANY, NULL,
     "Time by which a record's timestamp may be ahead of the cluster's clock."},
    {"message.timestamp.before.max.ms", TOPIC_BEFORE_MS, HF_SETTING_LONG, ANY_TEXT, 0, ANY, NULL,
     "Time by which the first timestamp of a batch may precede the cluster's clock."},
    {"message.timestamp.difference.max.ms", NO_EFFECT, HF_SETTING_LONG, ANY_TEXT, 0, ANY, NULL,
     "Replaces message.timestamp.before.max.ms and message.timestamp.after.max.ms where they have no limit."},
    {"message.timestamp.type", TOPIC_HAS_APPEND_TIME, HF_SETTING_STRING, "CreateTime", 0, 0, "CreateTime,LogAppendTime",
     "Whether records have the producer's timestamp or the time of their append."},
    {"min.cleanable.dirty.ratio", TOPIC_DIRTY_RATIO, HF_SETTING_DOUBLE, "0.5", 0, RATIO_ONE, NULL,
     "Share of a partition's bytes that must be new before it is compacted."},
    {"min.compaction.lag.ms", TOPIC_COMPACTION_LAG_MIN_MS, HF_SETTING_LONG, "0", 0, ANY, NULL,
     "Minimum time for which a record is not compacted."},
    {REPLICAS, NO_EFFECT, HF_SETTING_INT, "1", 1, INT32_MAX, NULL,
     "Records are refused while a majority of the voters is smaller than this."},
    {HF_TOPIC_TAG_SETTING, TOPIC_TAG_SLOT, HF_SETTING_STRING, "", 0, 0, NULL,
     TAG_HELP "With several shards, it can be set only until the first record."},
    {"preallocate", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true", "No effect."},
    {"remote.copy.lag.bytes", NO_EFFECT, HF_SETTING_LONG, "-1", -1, ANY, NULL,
     "No effect: a segment is copied when it is closed."},
    {"remote.copy.lag.ms", NO_EFFECT, HF_SETTING_LONG, "0", -1, ANY, NULL,
     "No effect: a segment is copied when it is closed."},
    {"remote.log.copy.disable", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true",
     "Whether segments stay local despite remote.storage.enable."},
    {"remote.log.delete.on.disable", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true",
     "No effect: records in the tier stay until the retention deletes them."},
    {"remote.storage.enable", TOPIC_IS_TIERED, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true",
     "Whether closed segments move to the tier. Without a tier, they stay on local disks for the total retention."},
    {"retention.bytes", TOPIC_RETENTION_BYTES, HF_SETTING_LONG, "-1", INT64_MIN, ANY, NULL,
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
    {"unclean.leader.election.enable", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true",
     "No effect: a leader always has all acknowledged records."},
};
#define N_SETTINGS (sizeof settings / sizeof settings[0])

/* The rows that differ below HF_LEVEL_DEFAULTS. One that has only a name does not exist there. */
static const struct setting earlier_settings[] = {
    {"cleanup.policy", TOPIC_CLEANUP, HF_SETTING_LIST, "delete", 1, 0, "delete,compact",
     "delete removes old records; compact keeps the last record of each key."},
    {"compression.type", NO_EFFECT, HF_SETTING_STRING, "producer", 0, 0, "producer",
     "Batches keep the producer's compression."},
    {"follower.replication.throttled.replicas", NO_EFFECT, HF_SETTING_STRING, "", 0, 0, "",
     "Replication cannot be throttled."},
    {"leader.replication.throttled.replicas", NO_EFFECT, HF_SETTING_STRING, "", 0, 0, "",
     "Replication cannot be throttled."},
    {"message.timestamp.after.max.ms", NO_EFFECT, HF_SETTING_LONG, ANY_TEXT, ANY, ANY, NULL,
     "Timestamps are not limited."},
    {"message.timestamp.before.max.ms", NO_EFFECT, HF_SETTING_LONG, ANY_TEXT, ANY, ANY, NULL,
     "Timestamps are not limited."},
    {"message.timestamp.difference.max.ms", NO_EFFECT, HF_SETTING_LONG, ANY_TEXT, ANY, ANY, NULL,
     "Timestamps are not limited."},
    {"remote.storage.enable", TOPIC_IS_TIERED, HF_SETTING_BOOLEAN, "false", 0, 0, "false,true",
     "Whether closed segments move to the tier."},
    {"retention.bytes", TOPIC_RETENTION_BYTES, HF_SETTING_LONG, "-1", -1, ANY, NULL,
     "Bytes of a partition beyond which its oldest records are deleted. -1 = no limit."},
    {"unclean.leader.election.enable", NO_EFFECT, HF_SETTING_BOOLEAN, "false", 0, 0, "false",
     "A leader always has all acknowledged records."},
    {.name = "compression.gzip.level"},
    {.name = "compression.lz4.level"},
    {.name = "compression.zstd.level"},
    {.name = "errors.deadletterqueue.group.enable"},
    {.name = "internal.segment.bytes"},
    {.name = "max.decompressed.message.bytes"},
    {.name = "remote.copy.lag.bytes"},
    {.name = "remote.copy.lag.ms"},
    {.name = "remote.log.copy.disable"},
    {.name = "remote.log.delete.on.disable"},
};

/* Below HF_LEVEL_ISOLATION. Errors contain the help. */
static const struct setting earlier_tag = {.name = HF_TOPIC_TAG_SETTING,
                                           .index = TOPIC_TAG_SLOT,
                                           .type = HF_SETTING_STRING,
                                           .fallback = "",
                                           .help = TAG_HELP "It can be changed only while the cluster has one shard."};

/* Below HF_LEVEL_REDIS_8. */
static const struct setting earlier_replicas = {
    REPLICAS, NO_EFFECT, HF_SETTING_INT, "1",
    1,        INT32_MAX, NULL,           "No effect: a majority of the voters stores every record."};

static bool is_earlier(struct hf_store *store)
{
    return hf_store_level(store) < HF_LEVEL_DEFAULTS;
}

/* R441. Kafka's clients do not see the record of a move, because their tools would reset it or copy it to Kafka. */
static bool is_of_move(const struct setting *s)
{
    return strncmp(s->name, "import.", strlen("import.")) == 0;
}

/* Returns the row that is valid in this state, or NULL. */
static const struct setting *at_level(struct hf_store *store, const struct setting *s)
{
    bool is_old = is_earlier(store);

    if (s->index == TOPIC_TAG_SLOT && hf_store_level(store) < HF_LEVEL_ISOLATION)
        return hf_store_level(store) < HF_LEVEL_SHARDS ? NULL : &earlier_tag;
    if (strcmp(s->name, REPLICAS) == 0 && hf_store_level(store) < HF_LEVEL_REDIS_8)
        return &earlier_replicas;
    if (is_of_move(s) && hf_store_level(store) < HF_LEVEL_IMPORTS)
        return NULL;
    for (size_t i = 0; is_old && i < sizeof earlier_settings / sizeof earlier_settings[0]; i++)
        if (strcmp(earlier_settings[i].name, s->name) == 0)
            return earlier_settings[i].fallback != NULL ? &earlier_settings[i] : NULL;
    return s;
}

static const struct setting *find_setting(struct hf_slice name)
{
    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++)
        if (hf_slice_eq(name, hf_slice_str(s->name)))
            return s;
    return NULL;
}

static const struct hf_default *default_of(const struct setting *s)
{
    for (const struct hf_default *d = hf_defaults; s->index != NO_EFFECT && d < hf_defaults + HF_DEFAULTS; d++)
        if (d->setting != NULL && strcmp(d->setting, s->name) == 0)
            return d;
    return NULL;
}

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
    bool has_next = true;

    if (s->type == HF_SETTING_BOOLEAN && (hf_slice_is(text, "true") || hf_slice_is(text, "false")))
        text = hf_slice_str(hf_slice_is(text, "true") ? "true" : "false");
    for (*out = 0; has_next; ++*out) {
        has_next = take_element(&rest, &word);
        if (hf_slice_eq(word, text))
            return true;
    }
    return false;
}

/* The result has a bit for each word. */
static bool parse_list(const struct setting *s, struct hf_slice text, int64_t *out)
{
    struct hf_slice element;
    bool has_next = text.len != 0 || s->min != 0;
    int64_t bit;

    for (*out = 0; has_next; *out |= 1 << bit) {
        has_next = take_element(&text, &element);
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

static bool parse_tag(struct hf_slice text, int64_t *out)
{
    *out = text.len != 0 ? (int64_t)hf_hash_slot(text) : TOPIC_NO_TAG;
    return text.len == 0 ||
           (is_printable(text) && memchr(text.ptr, '{', text.len) == NULL && memchr(text.ptr, '}', text.len) == NULL);
}

static bool parse(const struct setting *s, struct hf_slice text, int64_t *out)
{
    *out = 0;
    if (text.len > TEXT_MAX && (s->type != HF_SETTING_STRING || text.len > (uint64_t)s->max))
        return false;
    if (s->index == TOPIC_TAG_SLOT)
        return parse_tag(text, out);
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

unsigned settings_policy_bits(struct hf_slice text)
{
    int64_t bits;

    parse(find_setting(hf_slice_str("cleanup.policy")), text, &bits);
    return (unsigned)bits;
}

const char *settings_policy_text(unsigned bits)
{
    static const char *const texts[] = {"", "delete", "compact", "compact,delete"};

    return texts[bits & 3];
}

/* ---- overrides ----------------------------------------------------------------------------------- */

static enum hf_setting_origin find_value(struct hf_slice overrides, const struct setting *s, struct hf_slice *value)
{
    for (struct hf_reader in = hf_reader(overrides); has_more(&in);) {
        struct hf_slice name = hf_read_slice(&in);
        bool is_inherited = name.len != 0 && name.ptr[0] == INHERITED;

        *value = hf_read_slice(&in);
        if (hf_slice_eq(hf_slice(name.ptr + is_inherited, name.len - is_inherited), hf_slice_str(s->name)))
            return is_inherited ? HF_ORIGIN_CLUSTER : HF_ORIGIN_TOPIC;
    }
    *value = hf_slice_str(s->fallback);
    return HF_ORIGIN_BUILT_IN;
}

static int64_t find_number(struct hf_slice overrides, const char *name)
{
    const struct setting *s = find_setting(hf_slice_str(name));
    struct hf_slice text;
    int64_t number;

    find_value(overrides, s, &text);
    parse(s, text, &number);
    return number;
}

static void put_value(struct hf_buf *overrides, const struct setting *changed, enum hf_setting_origin origin,
                      struct hf_slice value)
{
    struct hf_buf result = {0};

    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++) {
        struct hf_slice text = value;
        enum hf_setting_origin from = s == changed ? origin : find_value(hf_buf_slice(overrides), s, &text);

        if (from == HF_ORIGIN_BUILT_IN)
            continue;
        hf_buf_put_u32(&result, (uint32_t)strlen(s->name) + (from != HF_ORIGIN_TOPIC));
        if (from != HF_ORIGIN_TOPIC)
            hf_buf_put_u8(&result, INHERITED);
        hf_buf_put(&result, s->name, strlen(s->name));
        hf_buf_put_slice(&result, text);
    }
    hf_buf_free(overrides);
    *overrides = result;
}

void settings_inherit(struct hf_store *store, struct hf_buf *overrides)
{
    overrides->len = 0;
    for (const struct hf_default *d = hf_defaults; d < hf_defaults + HF_DEFAULTS; d++) {
        struct hf_default_text value;

        if (d->setting != NULL && cluster_get(store, d, &value) != HF_ORIGIN_BUILT_IN)
            put_value(overrides, find_setting(hf_slice_str(d->setting)), HF_ORIGIN_CLUSTER, hf_slice_str(value.text));
    }
}

/* A setting that was not given stays as it is. Tools reset all of those routinely, which would otherwise apply a
 * shorter default to existing records. */
static void reset(struct hf_store *store, struct hf_buf *overrides, const struct setting *s)
{
    enum hf_setting_origin origin = HF_ORIGIN_BUILT_IN;
    struct hf_default_text value = {""};
    struct hf_slice old;

    if (find_value(hf_buf_slice(overrides), s, &old) != HF_ORIGIN_TOPIC)
        return;
    if (default_of(s) != NULL)
        origin = cluster_get(store, default_of(s), &value);
    put_value(overrides, s, origin, hf_slice_str(value.text));
}

/* As of this entry, so all nodes count the same. Returns 0 for a state that belongs to no cluster. */
static uint32_t count_voters(struct hf_store *store)
{
    struct hf_configuration members;

    if (hf_configuration_decode(hf_store_meta(store)->configuration, &members) != 0)
        return 0;
    return hf_configuration_voters(&members);
}

bool settings_exceed_majority(struct hf_store *store, const struct topic *t)
{
    static const struct setting wanted = {.name = REPLICAS, .fallback = "1"};
    struct hf_slice text;
    uint32_t voters;
    int64_t n;

    if (t->id == 0 || find_value(topic_borrow_overrides(store, t), &wanted, &text) == HF_ORIGIN_BUILT_IN ||
        !hf_parse_int64(text, &n))
        return false;
    voters = count_voters(store);
    return voters != 0 && n > voters / 2 + 1;
}

bool settings_lack_replicas(struct hf_store *store, const struct topic *t)
{
    return hf_store_level(store) >= HF_LEVEL_REDIS_8 && settings_exceed_majority(store, t);
}

/* More replicas than there are make appends fail, as in Kafka. A number that Kafka would find would do so here too. */
static bool check_replicas(struct hf_store *store, int64_t n, struct problem *problem)
{
    uint32_t voters = count_voters(store);

    return n <= voters / 2 + 1 || n > voters ||
           topic_fail(problem, HF_KAFKA_INVALID_CONFIG,
                      REPLICAS " cannot be %lld: a record waits only for a majority, which is %u of the %u voters",
                      (long long)n, voters / 2 + 1, voters);
}

bool settings_change(struct hf_store *store, struct hf_buf *overrides, enum hf_setting_operation operation,
                     struct hf_slice name, struct hf_slice value, struct problem *problem)
{
    const struct setting *changed = find_setting(name), *rules = NULL;
    int64_t number = 0;

    if (operation == HF_SETTING_DELETE && hf_slice_eq(name, hf_slice_str("*"))) {
        for (const struct setting *s = settings; s < settings + N_SETTINGS; s++)
            if (!is_of_move(s))
                reset(store, overrides, s);
        return true;
    }
    if (changed != NULL)
        rules = at_level(store, changed);
    if (rules == NULL && (operation != HF_SETTING_DELETE || is_earlier(store)))
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "unknown topic setting '%.*s'", SHOWN(name));
    if (rules == NULL)
        return true;
    if (operation == HF_SETTING_DELETE) {
        reset(store, overrides, changed);
        return true;
    }
    value = without_spaces(value);
    if (!parse(rules, value, &number))
        return refuse_value(rules, value, problem);
    if (operation != HF_SETTING_SET) {
        int64_t have = find_number(hf_buf_slice(overrides), "cleanup.policy"); /* the only list */

        if (rules->type != HF_SETTING_LIST)
            return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "%s is not a list", rules->name);
        have = operation == HF_SETTING_APPEND ? have | number : have & ~number;
        value = hf_slice_str(settings_policy_text((unsigned)have));
        if (!parse(rules, value, &number))
            return refuse_value(rules, value, problem);
    }
    if (rules == changed && strcmp(rules->name, REPLICAS) == 0 && !check_replicas(store, number, problem))
        return false;
    put_value(overrides, changed, HF_ORIGIN_TOPIC, value);
    return true;
}

/* ---- the values in effect ------------------------------------------------------------------------ */

/* -1 is no limit, and -2 is the total. */
static bool exceeds(int64_t local, int64_t total)
{
    return total >= 0 && (local == -1 || local > total);
}

bool settings_resolve(struct hf_slice overrides, int64_t values[TOPIC_SETTINGS], struct problem *problem)
{
    int64_t difference_ms = find_number(overrides, "message.timestamp.difference.max.ms");

    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++) {
        struct hf_slice text;

        if (s->index == NO_EFFECT)
            continue;
        find_value(overrides, s, &text);
        parse(s, text, &values[s->index]);
    }
    if (values[TOPIC_BEFORE_MS] == ANY)
        values[TOPIC_BEFORE_MS] = difference_ms;
    if (values[TOPIC_AFTER_MS] == ANY)
        values[TOPIC_AFTER_MS] = difference_ms;
    if (find_number(overrides, "remote.log.copy.disable"))
        values[TOPIC_IS_TIERED] = false;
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

/* Only the retention follows a later default, and only if that keeps more. */
static bool keeps_more(int64_t limit, int64_t than)
{
    return than >= 0 && (limit < 0 || limit > than);
}

static void extend(struct hf_store *store, struct topic *t, const char *name, enum topic_setting index, int64_t limit)
{
    struct hf_buf overrides = {0};
    struct hf_slice text;

    if (!keeps_more(limit, t->settings[index]))
        return;
    topic_get_overrides(store, t, &overrides);
    if (find_value(hf_buf_slice(&overrides), find_setting(hf_slice_str(name)), &text) != HF_ORIGIN_TOPIC)
        t->settings[index] = limit;
    hf_buf_free(&overrides);
}

void settings_extend_retention(struct hf_store *store, struct topic *t, int64_t ms, int64_t bytes)
{
    extend(store, t, "retention.ms", TOPIC_RETENTION_MS, ms);
    extend(store, t, "retention.bytes", TOPIC_RETENTION_BYTES, bytes);
}

/* Like find_value for the value in effect, which may be in *room. */
static enum hf_setting_origin find_effective(struct hf_store *store, struct hf_slice overrides, const struct setting *s,
                                             struct hf_slice *value, struct hf_default_text *room)
{
    enum hf_setting_origin origin = find_value(overrides, s, value);
    enum hf_setting_origin current;
    int64_t have, limit;

    if (origin == HF_ORIGIN_TOPIC || (s->index != TOPIC_RETENTION_MS && s->index != TOPIC_RETENTION_BYTES))
        return origin;
    current = cluster_get(store, default_of(s), room);
    if (!hf_parse_int64(*value, &have) || !hf_parse_int64(hf_slice_str(room->text), &limit) || !keeps_more(limit, have))
        return origin;
    *value = hf_slice_str(room->text);
    return current == HF_ORIGIN_BUILT_IN ? current : HF_ORIGIN_CLUSTER;
}

/* ---- replies ------------------------------------------------------------------------------------- */

/* The value in effect, and for a given one the defaults that a reset would select. A setting that Kafka has in several
 * units has no built-in value under its first name. */
static void reply_synonyms(struct hf_store *store, const struct setting *s, struct hf_slice value,
                           enum hf_setting_origin origin, struct hf_reply *out)
{
    const struct hf_default *d = default_of(s);
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 1;

    reply_synonym(out, d != NULL && origin != HF_ORIGIN_TOPIC ? d->aliases[0].name : s->name, value, origin);
    if (d != NULL && origin == HF_ORIGIN_TOPIC)
        n += cluster_reply_synonyms(store, d, d->aliases, d->aliases[1].name == NULL, out);
    hf_reply_end(out, mark, n);
}

void settings_reply_list(struct hf_store *store, struct hf_slice overrides, bool has_synonyms, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    has_synonyms = has_synonyms && !is_earlier(store);
    for (size_t i = 0; i < N_SETTINGS; i++) {
        const struct setting *s = at_level(store, &settings[i]);
        enum hf_setting_origin origin;
        struct hf_default_text room;
        struct hf_slice value;

        if (s == NULL || is_of_move(s))
            continue;
        origin = find_effective(store, overrides, s, &value, &room);
        hf_reply_array(out, has_synonyms ? 6 : 5);
        hf_reply_bulk_str(out, s->name);
        hf_reply_bulk(out, value);
        hf_reply_int(out, origin);
        hf_reply_int(out, s->type);
        hf_reply_bulk_str(out, s->help);
        if (has_synonyms)
            reply_synonyms(store, s, value, origin, out);
        n++;
    }
    hf_reply_end(out, mark, n);
}

void settings_reply_map(struct hf_store *store, struct hf_slice overrides, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_MAP);
    uint32_t n = 0;

    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++) {
        struct hf_default_text room;
        struct hf_slice value;

        if (find_effective(store, overrides, s, &value, &room) != HF_ORIGIN_BUILT_IN || s->index < TOPIC_BEFORE_MS) {
            hf_reply_bulk_str(out, s->name);
            hf_reply_bulk(out, value);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
}

void settings_reply_given(struct hf_slice overrides, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    for (const struct setting *s = settings; s < settings + N_SETTINGS; s++) {
        struct hf_slice value;

        if (find_value(overrides, s, &value) == HF_ORIGIN_TOPIC) {
            hf_reply_bulk_str(out, s->name);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
}
