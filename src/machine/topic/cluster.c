/* cluster.c: the cluster's settings for topics (defaults/defaults.h), and the commands with which Kafka's clients read
 * and change them. */
#include "topic/handlers.h"

#include <stdio.h>

/* ---- values -------------------------------------------------------------------------------------- */

struct stored_name {
    char text[HF_SETTING_NAME_MAX + 1];
};

static struct hf_slice stored_name(struct stored_name *out, enum hf_setting_origin origin, const struct hf_default *d)
{
    snprintf(out->text, sizeof out->text, "%s%s", origin == HF_ORIGIN_CLUSTER ? HF_DEFAULT_SET : HF_DEFAULT_STARTUP,
             d->name);
    return hf_slice_str(out->text);
}

static bool get_from(struct hf_store *s, const struct hf_default *d, enum hf_setting_origin origin,
                     struct hf_default_text *out)
{
    struct hf_slice value = hf_slice_str(d->value);
    struct stored_name name = {""};

    if (origin != HF_ORIGIN_BUILT_IN && !hf_store_setting_get(s, stored_name(&name, origin, d), &value))
        return false;
    snprintf(out->text, sizeof out->text, "%.*s", (int)value.len, (const char *)value.ptr);
    return true;
}

enum hf_setting_origin cluster_get(struct hf_store *s, const struct hf_default *d, struct hf_default_text *out)
{
    if (get_from(s, d, HF_ORIGIN_CLUSTER, out))
        return HF_ORIGIN_CLUSTER;
    if (get_from(s, d, HF_ORIGIN_STARTUP, out))
        return HF_ORIGIN_STARTUP;
    (void)get_from(s, d, HF_ORIGIN_BUILT_IN, out);
    return HF_ORIGIN_BUILT_IN;
}

int64_t hf_topic_cluster_number(struct hf_store *s, enum hf_default_id id)
{
    const struct hf_default *d = &hf_defaults[id];
    struct hf_default_text value;
    int64_t n = 0;

    cluster_get(s, d, &value);
    if (!hf_parse_int64(hf_slice_str(value.text), &n) || n < d->min || n > d->max)
        (void)hf_parse_int64(hf_slice_str(d->value), &n);
    return n;
}

bool cluster_may_create(struct hf_store *s)
{
    struct hf_default_text value;

    cluster_get(s, &hf_defaults[HF_DEFAULT_AUTO_CREATE], &value);
    return hf_slice_is(hf_slice_str(value.text), "yes");
}

int64_t topic_block_bytes(struct hf_store *s, const struct topic *t)
{
    uint64_t bytes = HF_TOPIC_BLOCK_BYTES_DEFAULT, n;
    struct hf_slice value;
    char text[32];

    if (hf_store_setting_get(s, hf_slice_str("config." HF_SETTING_TOPIC_BLOCK_BYTES), &value)) {
        snprintf(text, sizeof text, "%.*s", (int)value.len, (const char *)value.ptr);
        if (hf_parse_bytes(text, &n) && n >= 1 && n <= HF_TOPIC_BLOCK_BYTES_MAX)
            bytes = n;
    }
    return (int64_t)bytes < t->settings[TOPIC_SEGMENT_BYTES] ? (int64_t)bytes : t->settings[TOPIC_SEGMENT_BYTES];
}

/* ---- _broker-settings ---------------------------------------------------------------------------- */

void reply_synonym(struct hf_reply *out, const char *name, struct hf_slice value, enum hf_setting_origin origin)
{
    hf_reply_array(out, 3);
    hf_reply_bulk_str(out, name);
    hf_reply_bulk(out, value);
    hf_reply_int(out, origin);
}

uint32_t cluster_reply_synonyms(struct hf_store *s, const struct hf_default *d, const struct hf_default_alias *alias,
                                bool has_built_in, struct hf_reply *out)
{
    static const enum hf_setting_origin origins[] = {HF_ORIGIN_CLUSTER, HF_ORIGIN_STARTUP, HF_ORIGIN_BUILT_IN};
    uint32_t n = 0;

    for (size_t i = 0; i < sizeof origins / sizeof origins[0]; i++) {
        struct hf_default_text stored, value;

        if ((has_built_in || origins[i] != HF_ORIGIN_BUILT_IN) && get_from(s, d, origins[i], &stored)) {
            (void)hf_default_format(d, alias->unit, stored.text, &value);
            reply_synonym(out, alias->name, hf_slice_str(value.text), origins[i]);
            n++;
        }
    }
    return n;
}

static enum hf_setting_type type_of(const struct hf_default *d, const struct hf_default_alias *alias)
{
    if (d->type == HF_DEFAULT_FLAG)
        return HF_SETTING_BOOLEAN;
    if (d->type == HF_DEFAULT_RATIO)
        return HF_SETTING_DOUBLE;
    if (d->type == HF_DEFAULT_CHOICE)
        return d == &hf_defaults[HF_DEFAULT_CLEANUP] ? HF_SETTING_LIST : HF_SETTING_STRING;
    return d->max <= INT32_MAX || alias->unit != 1 ? HF_SETTING_INT : HF_SETTING_LONG;
}

/* Returns whether the setting is listed. */
static bool reply_setting(struct hf_store *s, const struct hf_default *d, const struct hf_default_alias *alias,
                          bool only_changed, struct hf_reply *out)
{
    struct hf_default_text stored, value;
    enum hf_setting_origin origin = cluster_get(s, d, &stored);
    bool is_exact = hf_default_format(d, alias->unit, stored.text, &value);
    char help[100];
    size_t mark;

    if (only_changed && (origin != HF_ORIGIN_CLUSTER || (!is_exact && alias != d->aliases)))
        return false;
    snprintf(help, sizeof help, "The cluster setting %s.", d->name);
    hf_reply_array(out, 6);
    hf_reply_bulk_str(out, alias->name);
    hf_reply_bulk_str(out, value.text);
    hf_reply_int(out, origin);
    hf_reply_int(out, type_of(d, alias));
    hf_reply_bulk_str(out, help);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    hf_reply_end(out, mark, cluster_reply_synonyms(s, d, alias, true, out));
    return true;
}

void hf_topic_reply_override(struct hf_store *s, enum hf_default_id id, const char *name, int64_t own,
                             struct hf_reply *out)
{
    const struct hf_default *d = &hf_defaults[id];
    struct hf_default_text value;
    enum hf_setting_origin origin = cluster_get(s, d, &value);
    char help[100];
    size_t mark;

    if (own != 0)
        snprintf(value.text, sizeof value.text, "%lld", (long long)own);
    snprintf(help, sizeof help, "Overrides the cluster setting %s.", d->name);
    hf_reply_array(out, 6);
    hf_reply_bulk_str(out, name);
    hf_reply_bulk_str(out, value.text);
    hf_reply_int(out, own != 0 ? HF_ORIGIN_TOPIC : origin);
    hf_reply_int(out, type_of(d, d->aliases));
    hf_reply_bulk_str(out, help);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    if (own != 0)
        reply_synonym(out, name, hf_slice_str(value.text), HF_ORIGIN_TOPIC);
    hf_reply_end(out, mark, (own != 0) + cluster_reply_synonyms(s, d, d->aliases, true, out));
}

TOPIC_READ(topic_read_broker_settings)
{
    size_t start = out->buf.len;

    hf_reply_array(out, args->n - 1);
    for (uint32_t i = 1; i < args->n && !hf_read_is_too_long(cx, out, start); i++) {
        uint32_t n = 0;
        size_t mark;

        hf_reply_array(out, 2);
        hf_reply_int(out, HF_KAFKA_NONE);
        mark = hf_reply_begin(out, HF_REPLY_ARRAY);
        for (const struct hf_default *d = hf_defaults; d < hf_defaults + HF_DEFAULTS; d++)
            for (unsigned k = 0; k < HF_DEFAULT_ALIASES && d->aliases[k].name != NULL; k++)
                n += reply_setting(cx->store, d, &d->aliases[k], args->at[i].len == 0, out);
        hf_reply_end(out, mark, n);
    }
}

/* ---- _broker-alter ------------------------------------------------------------------------------- */

/* What a request does to one setting. */
struct update {
    bool is_named;
    int64_t unit;                 /* of the name that has given the value */
    struct hf_default_text value; /* "" = delete */
};

/* Only the cleanup policy is a list. The new value replaces the elements in *value. */
static bool change_policy(struct hf_store *s, const struct update *u, bool is_append, struct hf_default_text *value)
{
    struct hf_default_text old = u->value;
    unsigned bits;

    if (old.text[0] == '\0')
        cluster_get(s, &hf_defaults[HF_DEFAULT_CLEANUP], &old);
    bits = settings_policy_bits(hf_slice_str(value->text));
    bits = is_append ? settings_policy_bits(hf_slice_str(old.text)) | bits
                     : settings_policy_bits(hf_slice_str(old.text)) & ~bits;
    snprintf(value->text, sizeof value->text, "%s", settings_policy_text(bits));
    return bits != 0;
}

static bool add_update(struct hf_store *s, struct update updates[HF_DEFAULTS], enum hf_setting_operation operation,
                       struct hf_slice name, struct hf_slice text, struct problem *problem)
{
    int64_t unit;
    const struct hf_default *d = hf_default_find(name, &unit);
    struct hf_default_text value;
    struct update *u;
    char why[200];

    if (operation == HF_SETTING_DELETE) {
        for (unsigned i = 0; i < HF_DEFAULTS; i++)
            updates[i].is_named |= d == &hf_defaults[i] || (hf_slice_is(name, "*") && hf_defaults[i].setting != NULL);
        return true;
    }
    if (d == NULL)
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "the broker setting '%.*s' is unknown or read-only",
                          SHOWN(name));
    u = &updates[d - hf_defaults];
    if (!hf_default_parse(d, unit, text, &value, why, sizeof why))
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "%.*s %s", SHOWN(name), why);
    if (operation != HF_SETTING_SET && d != &hf_defaults[HF_DEFAULT_CLEANUP])
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "%.*s is not a list", SHOWN(name));
    if (operation != HF_SETTING_SET && !change_policy(s, u, operation == HF_SETTING_APPEND, &value))
        return topic_fail(problem, HF_KAFKA_INVALID_CONFIG, "%.*s cannot be empty", SHOWN(name));
    if (u->unit == 0 || unit <= u->unit)
        *u = (struct update){true, unit, value};
    return true;
}

static void count_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)name;
    (void)value;
    ++*(uint32_t *)data;
}

uint32_t cluster_count_settings(struct hf_store *s)
{
    uint32_t n = 0;

    hf_store_setting_visit(s, count_setting, &n);
    return n;
}

bool cluster_alter(struct hf_apply_ctx *cx, struct hf_slice changes, bool only_validates, struct problem *problem)
{
    struct update updates[HF_DEFAULTS] = {0};
    struct stored_name name = {""};
    uint32_t n = cluster_count_settings(cx->store);

    for (struct hf_reader in = hf_reader(changes); has_more(&in);) {
        enum hf_setting_operation operation = (enum hf_setting_operation)hf_read_u8(&in);
        struct hf_slice setting = hf_read_slice(&in);

        if (!add_update(cx->store, updates, operation, setting, hf_read_slice(&in), problem))
            return false;
    }
    for (unsigned i = 0; i < HF_DEFAULTS; i++) {
        struct hf_default_text old;

        n += updates[i].value.text[0] != '\0' && !get_from(cx->store, &hf_defaults[i], HF_ORIGIN_CLUSTER, &old);
    }
    if (n > HF_SETTINGS_MAX)
        return topic_fail(problem, HF_KAFKA_POLICY_VIOLATION, "a cluster can have at most %u settings",
                          HF_SETTINGS_MAX);
    for (unsigned i = 0; i < HF_DEFAULTS && !only_validates; i++) {
        if (updates[i].is_named) {
            hf_store_setting_put(cx->store, stored_name(&name, HF_ORIGIN_CLUSTER, &hf_defaults[i]),
                                 hf_slice_str(updates[i].value.text));
            cx->are_settings_changed = true;
        }
    }
    return true;
}
