/* beat.c: ConsumerGroupHeartbeat. See beat.h. */
#include "group/consumer.h"

#include "group/assignor.h"
#include "group/handlers.h"
#include "group/pattern.h"
#include "group/rebalance.h"
#include "group/subscription.h"
#include "store/meter.h"
#include "topic/lookup.h"

#include <stdio.h>

#define WAITING_INTERVAL_MS 500 /* of a member that waits for partitions */
/* Each heartbeat compares the pattern with the topics after `seen`. With this many, it writes a new `seen`. */
#define UNSEEN_TOPICS_MAX 200u

struct beat {
    struct hf_slice member, instance, client, host, rack, assignor, pattern;
    int32_t epoch, rebalance_ms;
    unsigned flags;
    uint64_t seen;
    struct hf_buf owned, subscription;

    struct group g;
    struct group_member m; /* when joining, the previous holder of the id or instance; invited if there is none */
    struct consumer c;
    uint8_t preference; /* struct consumer.assignor */
    enum hf_kafka_error error;
    char message[200];
};

static bool refuse(struct beat *b, enum hf_kafka_error error, const char *message)
{
    b->error = error;
    snprintf(b->message, sizeof b->message, "%s", message);
    return false;
}

static void beat_close(struct beat *b)
{
    group_close(&b->g);
    consumer_free(&b->c);
    hf_buf_free(&b->owned);
    hf_buf_free(&b->subscription);
}

static void set_owned(struct beat *b, struct hf_slice owned)
{
    if (b->flags & HF_BEAT_HAS_OWNED)
        parts_copy(&b->owned, hf_slice(owned.ptr, owned.len - owned.len % 8));
    parts_sort(&b->owned);
}

static const struct hf_buf *owned_of(const struct beat *b)
{
    return b->flags & HF_BEAT_HAS_OWNED || b->epoch == HF_BEAT_JOIN ? &b->owned : NULL;
}

/* ---- checks -------------------------------------------------------------------------------------- */

static bool check_request(struct beat *b)
{
    enum group_assignor assignor = GROUP_ASSIGNOR_UNIFORM;

    if (!group_name_is_valid(b->g.name))
        return refuse(b, HF_KAFKA_INVALID_REQUEST, "The group id must have 1 to 1024 bytes of UTF-8.");
    if (!group_text_is_valid(b->member) || !group_text_is_valid(b->instance) || !group_text_is_valid(b->rack))
        return refuse(b, HF_KAFKA_INVALID_REQUEST,
                      "A member id, instance id or rack may have up to 1024 bytes of UTF-8.");
    if (b->epoch < HF_BEAT_PAUSE || b->rebalance_ms < -1)
        return refuse(b, HF_KAFKA_INVALID_REQUEST, "The member epoch or the rebalance timeout is invalid.");
    if (b->epoch != HF_BEAT_JOIN && b->member.len == 0)
        return refuse(b, HF_KAFKA_INVALID_REQUEST, "The member id is missing.");
    if (b->epoch == HF_BEAT_PAUSE && b->instance.len == 0)
        return refuse(b, HF_KAFKA_INVALID_REQUEST, "A static member that leaves must send its instance id.");
    if (b->epoch == HF_BEAT_JOIN &&
        (b->rebalance_ms == -1 || b->owned.len != 0 || !(b->flags & (HF_BEAT_HAS_TOPICS | HF_BEAT_HAS_PATTERN))))
        return refuse(
            b, HF_KAFKA_INVALID_REQUEST,
            "A member that joins must send its rebalance timeout and its subscription, and own no partitions.");
    if (b->assignor.len != 0 && !group_assignor_find(b->assignor, &assignor))
        return refuse(b, HF_KAFKA_UNSUPPORTED_ASSIGNOR, "The assignor must be uniform or range.");
    b->preference = b->assignor.len != 0 ? (uint8_t)(1 + assignor) : 0;
    return true;
}

static bool is_classic(const struct beat *b)
{
    return !b->g.is_consumer || b->c.is_classic;
}

static bool find_predecessor(struct beat *b)
{
    struct group_text holder;

    if (group_member_get(&b->g, b->member, &b->m)) {
        consumer_load(&b->g, b->member, &b->c);
        if (b->m.is_invited || is_classic(b) || !hf_slice_eq(b->instance, group_text(&b->m.instance)))
            return refuse(b, HF_KAFKA_INVALID_REQUEST, "Another member has this member id.");
        return true;
    }
    group_text_set(&holder, group_extra_get(&b->g, GROUP_HOLDER, b->instance));
    if (group_member_get(&b->g, group_text(&holder), &b->m)) {
        consumer_load(&b->g, group_text(&holder), &b->c);
        return is_classic(b) || b->c.is_away ||
               refuse(b, HF_KAFKA_UNRELEASED_INSTANCE_ID,
                      "Another member has this instance id, until it leaves or its session ends.");
    }
    b->m.is_invited = true;
    return group_has_room(&b->g) ||
           refuse(b, HF_KAFKA_GROUP_MAX_SIZE_REACHED, "The group or the cluster has the maximum number of members.");
}

/* A member with an earlier epoch may have missed the responses since. */
static bool has_valid_epoch(const struct beat *b)
{
    struct hf_buf foreign = {0};
    bool is_valid;

    if (b->c.is_away || !group_epoch_is_within(b->epoch, b->c.known_epoch, b->c.epoch))
        return false;
    if (b->epoch == b->c.epoch)
        return true;
    parts_copy(&foreign, hf_buf_slice(&b->owned));
    parts_remove(&foreign, &b->c.held);
    parts_drop_deleted(&foreign, b->g.store);
    is_valid = foreign.len == 0;
    hf_buf_free(&foreign);
    return is_valid;
}

/* Clients join again after UNKNOWN_MEMBER_ID, but stop after GROUP_ID_NOT_FOUND. */
static bool find_member(struct beat *b)
{
    enum hf_kafka_error error = group_find_member(&b->g, b->member, b->instance, &b->m);

    if (error == HF_KAFKA_FENCED_INSTANCE_ID)
        return refuse(b, error, "Another member has taken this instance id.");
    if (error == HF_KAFKA_NONE)
        consumer_load(&b->g, b->member, &b->c);
    if (error != HF_KAFKA_NONE || is_classic(b))
        return refuse(b, HF_KAFKA_UNKNOWN_MEMBER_ID, "The group has no such member.");
    return b->epoch < 0 || has_valid_epoch(b) ||
           refuse(b, HF_KAFKA_FENCED_MEMBER_EPOCH, "The member must abandon its partitions and join again.");
}

static bool check(struct beat *b)
{
    return check_request(b) && (b->epoch == HF_BEAT_JOIN ? find_predecessor(b) : find_member(b));
}

/* ---- the steps that both commands make, in memory ------------------------------------------------ */

/* Returns true if struct group_member has changed. */
static bool update_member(struct beat *b)
{
    int32_t session_ms = group_timing(&b->g).session_ms;
    bool is_changed = b->m.session_ms != session_ms || (b->rebalance_ms != -1 && b->m.rebalance_ms != b->rebalance_ms);

    b->m.session_ms = session_ms;
    if (b->rebalance_ms != -1)
        b->m.rebalance_ms = b->rebalance_ms;
    if (b->rack.len != 0 || b->epoch == HF_BEAT_JOIN)
        group_text_set(&b->c.rack, b->rack);
    return is_changed;
}

static bool changes_assignor(const struct beat *b)
{
    return b->preference != b->c.assignor && (b->preference != 0 || b->epoch == HF_BEAT_JOIN);
}

static void reply_response(const struct beat *b, struct hf_reply *out)
{
    bool is_member = b->error == HF_KAFKA_NONE && b->epoch >= 0;
    int32_t interval_ms = group_timing(&b->g).interval_ms;

    if (b->c.settled_epoch != b->g.assignment_epoch && b->c.revoking.len == 0 && interval_ms > WAITING_INTERVAL_MS)
        interval_ms = WAITING_INTERVAL_MS;
    hf_reply_int(out, b->error);
    hf_reply_bulk_str(out, b->message);
    hf_reply_bulk(out, is_member ? group_text(&b->m.id) : b->member);
    hf_reply_int(out, is_member ? b->c.epoch : b->epoch);
    hf_reply_int(out, is_member ? interval_ms : 0);
    if (is_member)
        parts_reply(&b->c.assigned, b->g.store, out);
    else
        hf_reply_array(out, 0);
}

/* ---- _group-beat --------------------------------------------------------------------------------- */

static bool prepare_group(struct beat *b)
{
    const char *obstacle = b->g.is_consumer ? NULL : migrate_obstacle(&b->g);

    if (obstacle)
        return refuse(b, HF_KAFKA_GROUP_ID_NOT_FOUND, obstacle);
    if (group_create(&b->g) != HF_KAFKA_NONE)
        return refuse(b, HF_KAFKA_POLICY_VIOLATION, "The cluster has the maximum number of groups.");
    if (!b->g.is_consumer) {
        migrate_up(&b->g);
        consumer_free(&b->c);
        consumer_load(&b->g, group_text(&b->m.id), &b->c);
    }
    return true;
}

static void enter(struct beat *b)
{
    struct group_text id;

    if (b->member.len != 0)
        group_text_set(&id, b->member);
    else
        group_make_id(b->g.cx, b->instance.len != 0 ? b->instance : b->client, &id);
    if (b->m.is_invited) {
        b->m.id = id;
        group_text_set(&b->m.instance, b->instance);
        consumer_admit(&b->g, &b->m, &b->c);
    } else if (!hf_slice_eq(group_text(&id), group_text(&b->m.id))) {
        consumer_replace(&b->g, &b->m, &b->c, group_text(&id));
    }
    consumer_set_classic(&b->g, &b->c, false);
    b->c.is_away = false;
    b->c.deadline_ms = 0;
    group_text_set(&b->m.client, group_text_prefix(b->client, HF_GROUP_NAME_MAX));
    group_text_set(&b->m.host, b->host);
}

static void stay(struct beat *b)
{
    bool is_joining = b->epoch == HF_BEAT_JOIN, subscribes = is_joining || (b->flags & HF_BEAT_HAS_TOPICS);

    if (subscribes && !consumer_fits(&b->g, group_text(&b->m.id), b->subscription.len + b->pattern.len)) {
        (void)refuse(b, HF_KAFKA_GROUP_MAX_SIZE_REACHED, "The subscriptions of the group's members are too large.");
        return;
    }
    if (is_joining && !prepare_group(b))
        return;
    if (is_joining)
        enter(b);
    (void)update_member(b);
    if (changes_assignor(b)) {
        b->c.assignor = b->preference;
        target_outdate(&b->g);
    }
    if (subscribes) {
        b->c.seen = b->seen;
        /* A successor must not inherit partitions that it may not read. */
        if (consumer_subscribe(&b->g, group_text(&b->m.id), &b->c, hf_buf_slice(&b->subscription), b->pattern) &&
            is_joining)
            b->c.assigned.len = 0;
    }
    target_approach(&b->g, &b->m, &b->c, owned_of(b));
    b->c.known_epoch = is_joining ? b->c.epoch : b->epoch;
    if (is_joining)
        b->c.commit_epoch = b->c.epoch;
    consumer_save(&b->g, &b->m, &b->c);
}

static void leave(struct beat *b)
{
    if (b->epoch == HF_BEAT_LEAVE) {
        group_remove(&b->g, &b->m);
        group_try_complete(&b->g);
        return;
    }
    b->c.is_away = true;
    consumer_reconcile(&b->g, &b->c, &(struct hf_buf){0});
    group_member_put(&b->g, &b->m);
    consumer_save(&b->g, &b->m, &b->c);
}

void group_apply_beat(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct beat b = {0};

    if (!group_payload_is(in, GROUP_SHAPE_BEAT))
        return;
    group_open(&b.g, cx, hf_read_slice(in));
    b.member = hf_read_slice(in);
    b.instance = hf_read_slice(in);
    b.epoch = (int32_t)hf_payload_int64(in);
    b.flags = (unsigned)hf_payload_int64(in);
    b.rebalance_ms = (int32_t)hf_payload_int64(in);
    b.client = hf_read_slice(in);
    b.host = hf_read_slice(in);
    b.rack = hf_read_slice(in);
    b.assignor = hf_read_slice(in);
    set_owned(&b, hf_read_slice(in));
    b.pattern = hf_read_slice(in);
    b.seen = hf_read_u64(in);
    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        struct hf_slice topic = hf_read_slice(in);

        subscription_add(&b.subscription, topic, (unsigned)hf_payload_int64(in));
    }
    subscription_sort(&b.subscription);
    if (check(&b))
        (b.epoch < 0 ? leave : stay)(&b);
    hf_reply_array(out, 6);
    reply_response(&b, out);
    beat_close(&b);
}

/* ---- _group-examine ------------------------------------------------------------------------------ */

struct matching {
    struct beat *b;
    struct group_pattern *pattern;
};

static bool compile(struct matching *m)
{
    const char *error = "";
    uint64_t n_steps = 0;

    if (!m->pattern && !(m->pattern = group_pattern_compile(m->b->pattern, &error, &n_steps))) {
        m->b->error = HF_KAFKA_INVALID_REGULAR_EXPRESSION;
        snprintf(m->b->message, sizeof m->b->message, "The pattern is invalid: %s.", error);
    }
    (void)hf_store_charge(m->b->g.store, n_steps);
    return m->pattern != NULL;
}

static bool match_topic(void *data, const struct hf_item *item)
{
    struct matching *m = data;

    if (!compile(m))
        return false;
    if (group_pattern_matches(m->pattern, item->name))
        subscription_add(&m->b->subscription, item->name, HF_BEAT_MATCHED);
    return true;
}

/* Adds the stored topics that the request leaves in effect. */
static void keep_topics(struct beat *b, struct hf_slice stored, bool keeps_pattern)
{
    bool do_all_exist = target_has_current_topics(&b->g);
    struct hf_topic_info info;
    struct subscribed s;

    for (struct hf_reader in = hf_reader(stored); subscription_next(&in, &s);) {
        if (b->flags & HF_BEAT_HAS_TOPICS)
            s.kind &= ~(unsigned)HF_BEAT_NAMED;
        if ((s.kind & HF_BEAT_MATCHED) &&
            !(keeps_pattern && (do_all_exist || hf_topic_find(b->g.store, s.topic, &info))))
            s.kind &= ~(unsigned)HF_BEAT_MATCHED;
        subscription_add(&b->subscription, s.topic, s.kind);
    }
}

/* Completes the subscription, and returns true if it must be stored. `pattern` receives a copy of the stored one. */
static bool resolve(struct beat *b, struct hf_buf *pattern)
{
    struct matching matching = {b, NULL};
    struct hf_buf stored = {0};
    bool keeps_pattern, is_new;

    if (b->epoch != HF_BEAT_JOIN) {
        parts_copy(&stored, group_extra_get(&b->g, GROUP_SUBSCRIPTION, b->member));
        parts_copy(pattern, group_extra_get(&b->g, GROUP_PATTERN, b->member));
    }
    if (!(b->flags & HF_BEAT_HAS_PATTERN))
        b->pattern = hf_buf_slice(pattern);
    keeps_pattern = hf_slice_eq(b->pattern, hf_buf_slice(pattern));
    keep_topics(b, hf_buf_slice(&stored), keeps_pattern);
    if (b->pattern.len != 0 && (keeps_pattern || compile(&matching)))
        b->seen = hf_topics_after(b->g.store, keeps_pattern ? b->c.seen : 0, match_topic, &matching);
    group_pattern_free(matching.pattern);
    if (!hf_slice_eq(hf_buf_slice(&b->subscription), hf_buf_slice(&stored)))
        subscription_sort(&b->subscription);
    is_new = b->epoch == HF_BEAT_JOIN || !keeps_pattern || b->seen >= b->c.seen + UNSEEN_TOPICS_MAX ||
             !hf_slice_eq(hf_buf_slice(&b->subscription), hf_buf_slice(&stored));
    hf_buf_free(&stored);
    return is_new;
}

static unsigned examine(struct beat *b, struct hf_buf *pattern)
{
    if (b->epoch < 0)
        return HF_BEAT_NEEDS_WRITE;
    if (resolve(b, pattern))
        return HF_BEAT_NEEDS_WRITE | HF_BEAT_NEEDS_TOPICS;
    if (update_member(b) || changes_assignor(b) || target_misses_topics(&b->g, b->member, &b->c))
        return HF_BEAT_NEEDS_WRITE;
    consumer_reconcile(&b->g, &b->c, owned_of(b));
    return consumer_is_changed(&b->c) ? HF_BEAT_NEEDS_WRITE : 0;
}

void group_read_examine(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_buf pattern = {0};
    struct beat b = {0};
    struct subscribed s;
    unsigned needs = 0;
    uint32_t n = 0;
    size_t mark;

    if (!group_words_are(args, GROUP_SHAPE_BEAT, out))
        return;
    group_open_to_read(&b.g, cx->store, args->at[1]);
    b.member = args->at[2];
    b.instance = args->at[3];
    b.epoch = (int32_t)group_word_int(args, 4);
    b.flags = (unsigned)group_word_int(args, 5);
    b.rebalance_ms = (int32_t)group_word_int(args, 6);
    b.rack = args->at[9];
    b.assignor = args->at[10];
    set_owned(&b, args->at[11]);
    b.pattern = args->at[12];
    for (uint32_t i = 14; i < args->n; i += 2)
        subscription_add(&b.subscription, args->at[i], HF_BEAT_NAMED);
    if (check(&b))
        needs = examine(&b, &pattern);
    hf_reply_array(out, 10);
    reply_response(&b, out);
    hf_reply_int(out, b.error == HF_KAFKA_NONE ? needs : 0);
    hf_reply_bulk(out, b.pattern);
    hf_reply_int(out, (int64_t)b.seen);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&b.subscription));
         b.error == HF_KAFKA_NONE && subscription_next(&in, &s); n++) {
        hf_reply_array(out, 2);
        hf_reply_bulk(out, s.topic);
        hf_reply_int(out, s.kind);
    }
    hf_reply_end(out, mark, n);
    hf_buf_free(&pattern);
    beat_close(&b);
}

/* As in Kafka, a classic group does not check who asks. */
void group_read_reader(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_group_sender sender = {args->at[1], args->at[2], .generation = (int32_t)group_word_int(args, 3)};
    struct group_member m;
    struct group g;

    group_open_to_read(&g, cx->store, sender.group);
    hf_reply_int(out, g.is_consumer ? group_find_sender(&g, &sender, &m) : HF_KAFKA_NONE);
    group_close(&g);
}
