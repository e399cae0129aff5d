/* describe.c: the commands that list and describe topics. */
#include "topic/handlers.h"

#include "acl/caller.h"
#include "acl/reach.h"
#include "base/mem.h"
#include "batch/gaps.h"
#include "command/stored_map.h"
#include "store/realms.h"
#include "topic/lookup.h"

#include <stdio.h>
#include <stdlib.h>

/* Names of topics, in byte order. */
struct names {
    struct hf_buf bytes;
    struct hf_slice *at;
    uint32_t n;
};

static bool add_name(void *data, const struct hf_item *item)
{
    struct names *names = data;

    hf_buf_put_slice(&names->bytes, item->name);
    names->n++;
    return true;
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

static struct names sort_names(struct names names)
{
    struct hf_reader in;

    names.at = hf_calloc(names.n + 1, sizeof *names.at);
    in = hf_reader(hf_buf_slice(&names.bytes));
    for (uint32_t i = 0; i < names.n; i++)
        names.at[i] = hf_read_slice(&in);
    qsort(names.at, names.n, sizeof *names.at, compare_names);
    return names;
}

static struct names list_names(struct hf_store *s)
{
    struct names names = {0};

    catalog_walk(s, add_name, &names);
    return sort_names(names);
}

static void free_names(struct names *names)
{
    hf_buf_free(&names->bytes);
    hf_free(names->at);
}

bool hf_topic_name_of(struct hf_store *s, uint64_t id, struct hf_buf *name)
{
    struct topic t;

    if (!topic_get_by_id(s, id, &t))
        return false;
    name->len = 0;
    hf_buf_put(name, t.name, t.name_len);
    return true;
}

/* ---- for Kafka's clients ------------------------------------------------------------------------- */

/* In a sharded state, a topic also has the slot and is-tagged of its placement. */
static void reply_topic(struct hf_store *s, struct hf_reply *out, enum hf_kafka_error error, struct hf_slice name,
                        struct hf_slice uuid, const struct topic *t)
{
    struct hf_placement placement = {0};
    bool is_sharded = hf_stored_is_sharded(s);

    if (t != NULL)
        placement = topic_placement(t);
    hf_reply_array(out, is_sharded ? 6 : 4);
    hf_reply_int(out, error);
    hf_reply_bulk(out, name);
    hf_reply_bulk(out, uuid);
    hf_reply_int(out, placement.n_partitions);
    if (is_sharded) {
        hf_reply_int(out, placement.slot);
        hf_reply_int(out, placement.is_tagged);
    }
}

void topic_reply_metadata(struct hf_store *s, struct hf_reply *out, enum hf_kafka_error error, struct hf_slice name,
                          const struct topic *t)
{
    uint8_t uuid[HF_TOPIC_UUID_BYTES] = {0};

    if (t != NULL)
        topic_uuid(t, uuid);
    reply_topic(s, out, error, name, hf_slice(uuid, sizeof uuid), t);
}

static void reply_by_name(struct hf_store *s, struct hf_slice name, struct hf_reply *out)
{
    struct problem problem;
    struct topic t;

    if (topic_require(s, name, &t, &problem))
        topic_reply_metadata(s, out, HF_KAFKA_NONE, name, &t);
    else
        topic_reply_metadata(s, out, problem.error, name, NULL);
}

static void reply_by_uuid(struct hf_store *s, struct hf_slice uuid, struct hf_reply *out)
{
    struct topic t;

    if (uuid.len == HF_TOPIC_UUID_BYTES && topic_get_by_id(s, hf_load_u64(uuid.ptr + 8), &t) &&
        t.salt == hf_load_u64(uuid.ptr)) {
        topic_reply_metadata(s, out, HF_KAFKA_NONE, topic_name(&t), &t);
        return;
    }
    reply_topic(s, out, HF_KAFKA_UNKNOWN_TOPIC_ID, hf_slice_str(""), uuid, NULL);
}

TOPIC_READ(topic_read_metadata)
{
    bool is_all = hf_arg_is(args, 1, "ALL") && args->n == 2, is_by_uuid = hf_arg_is(args, 1, "UUIDS");
    struct names names = {.at = args->at + 2, .n = args->n - 2};
    unsigned before;

    if (!is_all && !is_by_uuid && !hf_arg_is(args, 1, "NAMES")) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    before = hf_broker_enter(cx->store);
    if (is_all)
        names = list_names(cx->store);
    hf_reply_array(out, 2);
    hf_reply_int(out, cluster_may_create(cx->store));
    hf_reply_array(out, names.n);
    for (uint32_t i = 0; i < names.n; i++)
        (is_by_uuid ? reply_by_uuid : reply_by_name)(cx->store, names.at[i], out);
    if (is_all)
        free_names(&names);
    hf_store_select(cx->store, before);
}

TOPIC_READ(topic_read_settings)
{
    unsigned before = hf_broker_enter(cx->store);
    struct hf_buf overrides = {0};
    size_t start = out->buf.len;

    hf_reply_array(out, args->n - 1);
    for (uint32_t i = 1; i < args->n && !hf_read_is_too_long(cx, out, start); i++) {
        struct problem problem;
        struct topic t;

        hf_reply_array(out, 2);
        if (topic_require(cx->store, args->at[i], &t, &problem)) {
            topic_get_overrides(cx->store, &t, &overrides);
            hf_reply_int(out, HF_KAFKA_NONE);
            settings_reply_list(cx->store, hf_buf_slice(&overrides), true, out);
        } else {
            hf_reply_int(out, problem.error);
            hf_reply_array(out, 0);
        }
    }
    hf_buf_free(&overrides);
    hf_store_select(cx->store, before);
}

/* ---- HF.TOPIC ------------------------------------------------------------------------------------ */

struct search {
    struct hf_store *store;
    struct names names;
};

static bool add_literal(void *data, struct hf_slice name, bool is_prefix)
{
    struct search *search = data;
    struct topic t;

    if (!is_prefix && topic_get(search->store, name, &t))
        (void)add_name(&search->names, &(struct hf_item){.name = name});
    return !is_prefix;
}

/* Returns at least the topics that the caller may see. A name may repeat. */
static struct names list_candidates(struct hf_caller *caller)
{
    struct search search = {.store = caller->store};

    if (hf_caller_is_confined(caller) && caller->rules != NULL &&
        hf_acl_reach(caller->rules, "topic:", add_literal, &search))
        return sort_names(search.names);
    free_names(&search.names);
    return list_names(caller->store);
}

TOPIC_READ(topic_read_list)
{
    unsigned before = hf_broker_enter(cx->store);
    struct hf_caller caller = hf_caller_open(cx->store, cx->user, "hf.topic|list");
    struct names names = list_candidates(&caller);
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    (void)args;
    for (uint32_t i = 0; i < names.n; i++) {
        if ((i == 0 || !hf_slice_eq(names.at[i - 1], names.at[i])) && hf_caller_sees_topic(&caller, names.at[i])) {
            hf_reply_bulk(out, names.at[i]);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
    hf_caller_close(&caller);
    free_names(&names);
    hf_store_select(cx->store, before);
}

static void reply_field(struct hf_reply *out, const char *name, int64_t value)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, value);
}

static void describe(struct hf_store *s, const struct topic *t, struct hf_reply *out)
{
    uint8_t uuid[HF_TOPIC_UUID_BYTES];
    char hex[2 * HF_TOPIC_UUID_BYTES + 1];
    struct hf_definition d = topic_definition(t);
    bool is_sharded = hf_stored_is_sharded(s);
    struct hf_buf overrides = {0};
    struct partition p;
    int64_t bytes = 0;

    for (uint32_t i = 0; i < t->n_partitions; i++)
        if (partition_get_owned(s, t, i, &p))
            bytes += p.bytes;
    topic_uuid(t, uuid);
    hf_format_hex(hex, uuid, sizeof uuid);
    topic_get_overrides(s, t, &overrides);
    hf_reply_map(out, is_sharded ? 7 : 6);
    hf_reply_bulk_str(out, "name");
    hf_reply_bulk(out, topic_name(t));
    hf_reply_bulk_str(out, "id");
    hf_reply_bulk_str(out, hex);
    reply_field(out, "partitions", t->n_partitions);
    reply_field(out, "bytes", bytes);
    hf_reply_bulk_str(out, "settings");
    settings_reply_map(s, hf_buf_slice(&overrides), out);
    hf_reply_bulk_str(out, "overrides");
    settings_reply_given(hf_buf_slice(&overrides), out);
    hf_buf_free(&overrides);
    if (!is_sharded)
        return;
    hf_reply_bulk_str(out, "slots");
    hf_reply_array(out, t->n_partitions);
    for (uint32_t i = 0; i < t->n_partitions; i++)
        hf_reply_int(out, hf_partition_slot(&d, i));
}

static void reply_gaps(struct hf_reply *out, struct hf_slice gaps)
{
    hf_reply_bulk_str(out, "gaps");
    hf_reply_array(out, (uint32_t)(gaps.len / HF_GAP_BYTES));
    for (struct hf_reader in = hf_reader(gaps); has_more(&in);) {
        hf_reply_array(out, 2);
        hf_reply_int(out, hf_payload_int64(&in));
        hf_reply_int(out, hf_payload_int64(&in));
    }
}

/* The client's node replaces each null by the value from another shard (shard/route/merge.c). */
static void list_partitions(struct hf_store *s, const struct topic *t, struct hf_reply *out)
{
    struct hf_definition d = topic_definition(t);
    bool is_sharded = hf_stored_is_sharded(s);
    struct hf_buf gaps = {0};

    hf_reply_array(out, t->n_partitions);
    for (uint32_t i = 0; i < t->n_partitions; i++) {
        struct partition p;
        int64_t next;

        if (!partition_get_owned(s, t, i, &p)) {
            hf_reply_null(out);
            continue;
        }
        if (hf_store_level(s) >= HF_LEVEL_GAPS)
            fence_list_gaps(s, &p, &gaps);
        next = hf_store_level(s) >= HF_LEVEL_GAPS ? fence_next_offset(s, &p) : p.end;
        hf_reply_map(out, (is_sharded ? 7u : 5u) + (gaps.len != 0) + (next != p.end));
        reply_field(out, "partition", i);
        reply_field(out, "first", p.first);
        reply_field(out, "stable", partition_stable(&p));
        reply_field(out, "end", p.end);
        reply_field(out, "bytes", p.bytes);
        if (is_sharded) {
            reply_field(out, "slot", hf_partition_slot(&d, i));
            reply_field(out, "shard", hf_stored_shard(s));
        }
        if (next != p.end)
            reply_field(out, "next", next);
        if (gaps.len != 0)
            reply_gaps(out, hf_buf_slice(&gaps));
    }
    hf_buf_free(&gaps);
}

static void with_topic(struct hf_store *s, struct hf_slice name, struct hf_reply *out,
                       void (*reply)(struct hf_store *s, const struct topic *t, struct hf_reply *out))
{
    unsigned before = hf_broker_enter(s);
    struct problem problem;
    struct topic t;

    if (topic_require(s, name, &t, &problem))
        reply(s, &t, out);
    else
        topic_reply_problem(out, &problem);
    hf_store_select(s, before);
}

TOPIC_READ(topic_read_describe)
{
    with_topic(cx->store, args->at[2], out, describe);
}

TOPIC_READ(topic_read_partitions)
{
    with_topic(cx->store, args->at[2], out, list_partitions);
}

void hf_topic_visit_unwritable(struct hf_store *s, hf_notice_cb *cb, void *data)
{
    struct hf_notice notice = {.advice = "These topics will refuse records, because their min.insync.replicas exceeds "
                                         "a majority of the voters. Lower it.",
                               .realm = hf_store_entered(s)};
    unsigned before = hf_broker_enter(s);
    struct names names = list_names(s);
    struct topic t;

    for (const struct hf_slice *name = names.at; name < names.at + names.n; name++) {
        if (topic_get(s, *name, &t) && settings_exceed_majority(s, &t)) {
            snprintf(notice.subject, sizeof notice.subject, "topic %.*s", (int)name->len, name->ptr);
            cb(data, &notice);
        }
    }
    free_names(&names);
    hf_store_select(s, before);
}
