/* append.c: the commands that append: _produce for Kafka's clients, and HF.PRODUCE. */
#include "topic/handlers.h"

#include "base/mem.h"
#include "command/budget.h"
#include "command/feed.h"
#include "command/monitor.h"
#include "command/realm_limit.h"
#include "command/shortage.h"
#include "command/stored_map.h"
#include "map/breakage.h"
#include "topic/ops.h"
#include "topic/realm.h"

/* Whether apply can rely on the header. The records and the checksum are the front's to check. */
static bool parse_batch(struct hf_slice bytes, struct hf_batch *batch)
{
    return hf_batch_parse(bytes, batch) == HF_BATCH_OK && batch->bytes.len == bytes.len && batch->count > 0 &&
           batch->last_offset_delta == batch->count - 1 && !(batch->attributes & HF_BATCH_CONTROL) &&
           (batch->producer_id >= 0 ? batch->producer_epoch >= 0 && batch->base_sequence >= 0
                                    : !(batch->attributes & HF_BATCH_TRANSACTIONAL));
}

struct appended {
    int64_t offset, time, first;
};

/* Apply does not read records, so the first timestamp of a batch stands for its least. -1 means that there is none. */
static bool is_timely(const struct hf_apply_ctx *cx, const struct topic *t, const struct hf_batch *batch)
{
    int64_t before_ms = t->settings[TOPIC_BEFORE_MS], after_ms = t->settings[TOPIC_AFTER_MS], now_ms;

    if (t->settings[TOPIC_HAS_APPEND_TIME] || (before_ms == INT64_MAX && after_ms == INT64_MAX))
        return true;
    now_ms = hf_expiry_to_wall(cx->store, cx->now_ms);
    if (now_ms < 0)
        now_ms = 0;
    return (batch->base_timestamp == -1 || before_ms == INT64_MAX || batch->base_timestamp >= now_ms - before_ms) &&
           (batch->max_timestamp <= now_ms || batch->max_timestamp - now_ms <= after_ms);
}

/* Checks a batch against the settings of its topic. */
static enum hf_kafka_error check_batch(const struct hf_apply_ctx *cx, const struct topic *t,
                                       const struct hf_batch *batch, bool is_keyed)
{
    if ((int64_t)batch->bytes.len > t->settings[TOPIC_BATCH_BYTES])
        return HF_KAFKA_MESSAGE_TOO_LARGE;
    if (!is_keyed && (t->settings[TOPIC_CLEANUP] & CLEANUP_COMPACT))
        return HF_KAFKA_INVALID_RECORD;
    return is_timely(cx, t, batch) ? HF_KAFKA_NONE : HF_KAFKA_INVALID_TIMESTAMP;
}

/* Returns an error if the topic may not grow. The leader names that of a tenant as REALM/TOPIC. */
static const char *find_shortage(struct hf_store *s, struct hf_slice topic)
{
    uint64_t realm = hf_store_entered(s);
    char name[24 + HF_TOPIC_NAME_MAX];
    struct hf_shortage shortage;

    if (realm != 0 && hf_realm_is_full(s))
        return "NOSPACE " HF_TENANT_FULL;
    shortage = hf_shortage_get(s);
    if (realm != 0 && shortage.topics.len != 0 && hf_topic_name_is_valid(topic)) {
        size_t n = hf_format_int64(name, (int64_t)realm);

        name[n++] = '/';
        memcpy(name + n, topic.ptr, topic.len);
        topic = hf_slice(name, n + topic.len);
    } else if (realm != 0) {
        shortage.topics.len = 0;
    }
    return hf_shortage_stops_topic(shortage, topic) ? "NOSPACE " HF_TOPIC_SHORTAGE : NULL;
}

static enum hf_kafka_error append(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p,
                                  struct hf_slice bytes, bool is_keyed, bool has_space, bool is_final,
                                  struct appended *out)
{
    enum hf_kafka_error error;
    struct hf_batch batch;
    int64_t offset = -1, time = -1, end = p->end;

    if (!parse_batch(bytes, &batch))
        return HF_KAFKA_INVALID_RECORD;
    error = check_batch(cx, t, &batch, is_keyed);
    if (error == HF_KAFKA_NONE && !has_space)
        error = HF_KAFKA_STORAGE_ERROR;
    else if (error == HF_KAFKA_NONE && settings_lack_replicas(cx->store, t))
        error = HF_KAFKA_NOT_ENOUGH_REPLICAS;
    else if (error == HF_KAFKA_NONE && batch.producer_id >= 0)
        error = transaction_check(cx->store, p, &batch);
    p->end = fence_next_offset(cx->store, p); /* stored only with a new batch */
    /* A duplicate succeeds even if the settings have changed since it was stored. */
    if (batch.producer_id >= 0)
        error = producer_admit(cx, t, p, &batch, error, &offset);
    if (error != HF_KAFKA_NONE)
        return error;
    if (t->settings[TOPIC_HAS_APPEND_TIME])
        time = hf_expiry_to_wall(cx->store, cx->now_ms);
    if (offset < 0) {
        if (p->end != end)
            fence_add_gap(cx, p, end);
        if (batch.attributes & HF_BATCH_TRANSACTIONAL)
            transaction_note(cx, p, &batch);
        offset = (is_final ? partition_append_final : tail_append)(cx, t, p, bytes, time);
        partition_put(cx, p);
        partition_report(cx, t, p->index);
        hf_feed_append(cx->feed, (uint32_t)batch.count, (uint32_t)bytes.len);
    }
    *out = (struct appended){offset, time, p->first};
    return HF_KAFKA_NONE;
}

/* ---- _produce ------------------------------------------------------------------------------------ */

TOPIC_APPLY(topic_apply_append)
{
    unsigned before = hf_broker_enter_to_write(cx);
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    struct topic t = {0};
    uint32_t n = 0;

    for (; has_more(in); n++) {
        struct hf_slice name = hf_read_slice(in);
        int64_t index = hf_payload_int64(in);
        bool is_keyed = hf_read_u8(in) != 0;
        struct hf_slice batch = hf_read_slice(in);
        struct appended result = {-1, -1, -1};
        struct problem problem;
        struct partition p;

        if (((t.id != 0 && hf_slice_eq(name, topic_name(&t))) || topic_require(cx->store, name, &t, &problem)) &&
            partition_require(cx->store, &t, index, &p, &problem) && !hold_refuses(cx->store, &t, &p, &problem))
            problem.error = append(cx, &t, &p, batch, is_keyed, find_shortage(cx->store, name) == NULL, true, &result);
        hf_reply_array(out, 4);
        hf_reply_int(out, problem.error);
        hf_reply_int(out, result.offset);
        hf_reply_int(out, result.time);
        hf_reply_int(out, result.first);
    }
    hf_reply_end(out, mark, n);
    hf_store_select(cx->store, before);
}

/* ---- HF.PRODUCE ---------------------------------------------------------------------------------- */

#define NEEDS_KEY "a record of a compacted topic needs a KEY"

struct produce {
    struct hf_slice topic, key, value;
    int64_t partition, timestamp;
    uint8_t flags;
    uint32_t n_headers;
};

/* Collects the headers in `headers`, unless that is NULL. Returns NULL or an error message. */
static const char *parse_produce(const struct hf_args *args, struct produce *r, struct hf_buf *headers)
{
    bool is_tombstone = false;

    for (uint32_t i = 2; i < args->n; i++) {
        uint32_t left = args->n - 1 - i;

        if (hf_arg_is(args, i, "VALUE") && left >= 1 && !(r->flags & PRODUCE_HAS_VALUE)) {
            r->flags |= PRODUCE_HAS_VALUE;
            r->value = args->at[++i];
        } else if (hf_arg_is(args, i, "KEY") && left >= 1 && !(r->flags & PRODUCE_HAS_KEY)) {
            r->flags |= PRODUCE_HAS_KEY;
            r->key = args->at[++i];
        } else if (hf_arg_is(args, i, "PARTITION") && left >= 1 && r->partition < 0) {
            if (!hf_arg_int64(args, ++i, &r->partition) || r->partition < 0)
                return "ERR the partition must be an integer from 0";
        } else if (hf_arg_is(args, i, "TIMESTAMP") && left >= 1 && r->timestamp < 0) {
            if (!hf_arg_int64(args, ++i, &r->timestamp) || r->timestamp < 0)
                return "ERR the timestamp must be in milliseconds since 1970";
        } else if (hf_arg_is(args, i, "HEADER") && left >= 2) {
            for (uint32_t k = 1; headers != NULL && k <= 2; k++)
                hf_buf_put_slice(headers, args->at[i + k]);
            i += 2;
            r->n_headers++;
        } else if (hf_arg_is(args, i, "TOMBSTONE")) {
            is_tombstone = true;
        } else {
            return HF_ERR_SYNTAX;
        }
    }
    if (is_tombstone == ((r->flags & PRODUCE_HAS_VALUE) != 0))
        return "ERR a record needs either VALUE or TOMBSTONE";
    return NULL;
}

bool topic_parse_destination(const struct hf_args *args, int64_t *partition, bool *has_key, struct hf_slice *key)
{
    struct produce r = {.partition = -1, .timestamp = -1};
    bool is_valid = parse_produce(args, &r, NULL) == NULL;

    *partition = r.partition;
    *has_key = (r.flags & PRODUCE_HAS_KEY) != 0;
    *key = r.key;
    return is_valid;
}

TOPIC_PLAN(topic_plan_produce)
{
    struct produce r = {.partition = -1, .timestamp = -1};
    struct hf_buf headers = {0};
    const char *error = "ERR the record is larger than any topic allows (max.message.bytes)";
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < args->n; i++)
        bytes += args->at[i].len;
    if (bytes <= HF_TOPIC_BATCH_BYTES_MAX)
        error = parse_produce(args, &r, &headers);
    if (error == NULL) {
        hf_plan_put_bytes(plan, args->at[1]);
        hf_plan_put_int64(plan, r.partition);
        hf_plan_put_int64(plan, r.timestamp);
        hf_buf_put_u8(&plan->payload, r.flags);
        hf_plan_put_bytes(plan, r.key);
        hf_plan_put_bytes(plan, r.value);
        hf_buf_put_u32(&plan->payload, r.n_headers);
        hf_buf_put(&plan->payload, headers.data, headers.len);
    }
    hf_buf_free(&headers);
    return error != NULL ? hf_plan_refuse(plan, error) : 0;
}

/* Reads the payload, and builds a batch of its record. */
static void build_batch(struct hf_apply_ctx *cx, struct hf_reader *in, struct produce *r, struct hf_buf *to)
{
    struct hf_slice none = {0};
    struct hf_record_header *headers = NULL;
    struct hf_batch_writer w;

    r->topic = hf_read_slice(in);
    r->partition = hf_payload_int64(in);
    r->timestamp = hf_payload_int64(in);
    r->flags = hf_read_u8(in);
    r->key = hf_read_slice(in);
    r->value = hf_read_slice(in);
    r->n_headers = hf_read_u32(in);
    if (r->n_headers > hf_reader_left(in) / 8)
        in->failed = true;
    else if (r->n_headers != 0)
        headers = hf_malloc(r->n_headers * sizeof *headers);
    for (uint32_t i = 0; headers != NULL && i < r->n_headers; i++) {
        headers[i].key = hf_read_slice(in);
        headers[i].value = hf_read_slice(in);
    }
    if (!in->failed) {
        hf_batch_begin(&w, to);
        hf_batch_add(&w, r->timestamp >= 0 ? r->timestamp : hf_expiry_to_wall(cx->store, cx->now_ms),
                     r->flags & PRODUCE_HAS_KEY ? r->key : none, r->flags & PRODUCE_HAS_VALUE ? r->value : none,
                     headers, r->n_headers);
        hf_batch_finish(&w);
    }
    hf_free(headers);
}

/* Records without a key share a partition within an entry, so those of one transaction stay in order. With
 * several shards, the slot of the command selects that partition. */
static int64_t choose_partition(const struct hf_apply_ctx *cx, const struct topic *t, const struct produce *r)
{
    struct hf_prng prng;

    if (r->partition >= 0)
        return r->partition;
    if (r->flags & PRODUCE_HAS_KEY)
        return hf_partition_of_key(r->key, t->n_partitions);
    if (cx->topic_slot != 0 && hf_stored_is_sharded(cx->store)) {
        struct hf_definition d = topic_definition(t);
        int64_t index = topic_partition_in(&d, cx->topic_slot - 1);

        if (!d.is_tagged)
            return index >= 0 ? index : 0;
    }
    hf_prng_seed(&prng, cx->revision >> 16);
    return (int64_t)hf_prng_below(&prng, t->n_partitions);
}

/* Creates an absent topic only if the append will succeed, because a command that fails must change nothing. */
static bool find_partition(struct hf_apply_ctx *cx, const struct produce *r, struct hf_slice bytes, bool is_heard,
                           struct topic *t, struct partition *p, struct problem *problem)
{
    enum hf_kafka_error error = HF_KAFKA_INVALID_RECORD;
    struct hf_batch batch;
    int64_t index;

    if (!topic_ensure(cx, r->topic, true, t, problem)) {
        if (problem->error == HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION && hf_stored_has_shard_rules(cx->store, NULL))
            topic_fail(problem, problem->error,
                       "topic '%.*s' does not exist, and with several shards HF.PRODUCE creates no topic: use "
                       "HF.TOPIC CREATE",
                       (int)r->topic.len, (const char *)r->topic.ptr);
        return false;
    }
    if (parse_batch(bytes, &batch))
        error = check_batch(cx, t, &batch, (r->flags & PRODUCE_HAS_KEY) != 0);
    if (error == HF_KAFKA_MESSAGE_TOO_LARGE)
        return topic_fail(problem, HF_KAFKA_MESSAGE_TOO_LARGE,
                          "the record needs %zu bytes, and the topic's max.message.bytes is %lld", bytes.len,
                          (long long)t->settings[TOPIC_BATCH_BYTES]);
    if (error == HF_KAFKA_INVALID_TIMESTAMP)
        return topic_fail(problem, error, "the timestamp is outside the topic's message.timestamp.*.max.ms");
    if (error != HF_KAFKA_NONE && t->id == 0)
        return topic_fail(problem, error, NEEDS_KEY);
    index = choose_partition(cx, t, r);
    if (t->id == 0 && is_heard && hf_store_entered(cx->store) == 0 && hf_monitor_examples())
        hf_examples_note(hf_monitor_examples(), "hf.produce that creates its topic",
                         HF_BREAKS_ALWAYS | HF_BREAKS_PERHAPS, cx->user, r->topic);
    if (t->id == 0 && index < t->n_partitions && !topic_ensure(cx, r->topic, false, t, problem))
        return false;
    return partition_require(cx->store, t, index, p, problem);
}

/* The claim does not cover a topic that an earlier command of the same transaction has created or grown. */
static bool leaves_slot(const struct hf_apply_ctx *cx, const struct topic *t, const struct partition *p)
{
    struct hf_definition d;

    if (cx->topic_slot == 0 || !hf_stored_is_sharded(cx->store))
        return false;
    d = topic_definition(t);
    if (d.is_tagged)
        d.slot = (uint32_t)hf_effective_slot((int32_t)d.slot, hf_stored_untagged(cx->store));
    return hf_partition_slot(&d, p->index) != (int32_t)cx->topic_slot - 1;
}

static void produce(struct hf_apply_ctx *cx, const struct produce *r, struct hf_slice batch, struct hf_reply *out)
{
    const char *shortage = find_shortage(cx->store, r->topic);
    enum hf_kafka_error error;
    struct problem problem;
    struct appended result;
    struct partition p = {0};
    struct topic t;

    if (shortage != NULL) {
        hf_reply_error(out, shortage);
        cx->is_refused = true;
    } else if (!find_partition(cx, r, batch, hf_apply_is_heard(cx, out), &t, &p, &problem)) {
        topic_reply_problem(out, &problem);
    } else if (hold_refuses(cx->store, &t, &p, &problem)) {
        topic_reply_problem(out, &problem);
        cx->is_refused = true;
    } else if (leaves_slot(cx, &t, &p)) {
        hf_reply_error(out, HF_ERR_CROSSSLOT);
    } else if ((error = append(cx, &t, &p, batch, (r->flags & PRODUCE_HAS_KEY) != 0, true, false, &result)) !=
               HF_KAFKA_NONE) {
        cx->is_refused |= error == HF_KAFKA_NOT_ENOUGH_REPLICAS;
        hf_reply_error(out, error == HF_KAFKA_NOT_ENOUGH_REPLICAS ? "NOREPLICAS " HF_TOPIC_LACKS_REPLICAS
                                                                  : "ERR " NEEDS_KEY);
    } else {
        hf_reply_array(out, 2);
        hf_reply_int(out, p.index);
        hf_reply_int(out, result.offset);
    }
}

TOPIC_APPLY(topic_apply_produce)
{
    unsigned before = hf_broker_enter_to_write(cx);
    struct hf_buf batch = {0};
    struct hf_slice payload = hf_slice(in->p, hf_reader_left(in));
    size_t start = out->buf.len;
    struct produce r;

    build_batch(cx, in, &r, &batch);
    if (!in->failed)
        produce(cx, &r, hf_buf_slice(&batch), out);
    if (out->buf.len > start && out->buf.data[start] != HF_REPLY_ERROR)
        hf_feed_produced(cx->feed, payload);
    hf_buf_free(&batch);
    hf_store_select(cx->store, before);
}
