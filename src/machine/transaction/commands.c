/* commands.c: the internal commands of transactions. */
#include "command/args.h"
#include "command/budget.h"
#include "command/common_head.h"
#include "command/realm.h"
#include "command/stored_map.h"
#include "group/group.h"
#include "store/steps.h"
#include "topic/fence.h"
#include "topic/realm.h"
#include "topic/topic.h"
#include "topic/visit.h"
#include "transaction/ops.h"
#include "transaction/state.h"

/* ---- words and payloads -------------------------------------------------------------------------- */

/* The words of a command after its name, and those that repeat. s = string, b = 0 or 1, and h, i, l = a number of 16,
 * 32, 64 bits. */
struct form {
    const char *fixed, *repeated;
};

static const struct form init_form = {"slhi", ""}, add_form = {"slh", "si"}, add_group_form = {"slhs", ""},
                         offsets_form = {"slhlsssi", "silis"}, end_form = {"slhlb", ""}, expire_form = {"s", ""},
                         restored_form = {"h", ""}, gap_form = {"l", ""}, history_form = {"lllb", ""};

static bool is_in_range(char type, int64_t value)
{
    return type == 'l' || (type == 'i' && value == (int32_t)value) || (type == 'h' && value == (int16_t)value) ||
           value == 0 || value == 1;
}

static int plan_form(struct hf_plan *plan, const struct hf_args *args, const struct form *form)
{
    const char *type = form->fixed;

    for (uint32_t i = 1; i < args->n; i++, type++) {
        int64_t value;

        if (*type == '\0')
            type = form->repeated;
        if (*type == 's')
            hf_plan_put_bytes(plan, args->at[i]);
        else if (hf_arg_int64(args, i, &value) && is_in_range(*type, value))
            hf_plan_put_int64(plan, value);
        else
            return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    }
    return *type == '\0' ? 0 : hf_plan_refuse_arity(plan);
}

static void skip_fields(struct hf_reader *in, const char *types)
{
    for (; *types != '\0'; types++)
        (void)hf_read_bytes(in, *types == 's' ? hf_read_u32(in) : sizeof(int64_t));
}

/* Checks the whole payload without consuming it, and returns the number of repetitions. */
static uint32_t check_payload(struct hf_reader in, const struct form *form)
{
    uint32_t n = 0;

    skip_fields(&in, form->fixed);
    for (; *form->repeated != '\0' && !in.failed && hf_reader_left(&in) > 0; n++)
        skip_fields(&in, form->repeated);
    hf_apply_payload_end(&in, "a transaction");
    return n;
}

static struct hf_producer_epoch read_producer(struct hf_reader *in)
{
    int64_t producer = hf_payload_int64(in);

    return (struct hf_producer_epoch){producer, (int16_t)hf_payload_int64(in)};
}

static bool is_same(struct hf_producer_epoch a, struct hf_producer_epoch b)
{
    return a.producer == b.producer && a.epoch == b.epoch;
}

/* Returns an error unless the sender holds the current epoch. t is NULL for an unknown id. */
static enum hf_kafka_error check_sender(const struct hf_transaction *t, struct hf_producer_epoch sender)
{
    if (t == NULL || sender.producer != t->current.producer)
        return HF_KAFKA_INVALID_PRODUCER_ID_MAPPING;
    return sender.epoch == t->current.epoch ? HF_KAFKA_NONE : HF_KAFKA_PRODUCER_FENCED;
}

/* Reads id, producer and epoch, loads the row, and checks the sender. */
static enum hf_kafka_error load_for_sender(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_transaction *t)
{
    bool is_known = hf_transaction_load(cx->store, hf_read_slice(in), t);

    return check_sender(is_known ? t : NULL, read_producer(in));
}

/* For the commands that end a transaction, which a full common log accepts. */
static bool refuses_to_end(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    if (!hf_common_refuses(cx, false, out))
        return false;
    (void)hf_read_bytes(in, hf_reader_left(in));
    return true;
}

static void begin_reply(const struct hf_apply_ctx *cx, struct hf_reply *out, uint32_t n_more)
{
    hf_reply_array(out, 1 + n_more);
    hf_reply_int(out, (int64_t)cx->revision);
}

/* ---- _txn-init ----------------------------------------------------------------------------------- */

static int plan_init(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &init_form);
}

static enum hf_kafka_error init(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_transaction *t)
{
    bool is_new = !hf_transaction_load(cx->store, hf_read_slice(in), t);
    struct hf_producer_epoch sender = read_producer(in);
    int64_t timeout_ms = hf_payload_int64(in);
    bool has_producer = sender.producer >= 0;

    if (t->id.len == 0 || t->id.len > HF_TRANSACTIONAL_ID_BYTES_MAX || has_producer != (sender.epoch >= 0))
        return HF_KAFKA_INVALID_REQUEST;
    if (timeout_ms <= 0 || timeout_ms > hf_topic_cluster_number(cx->store, HF_DEFAULT_TRANSACTION_TIMEOUT))
        return HF_KAFKA_INVALID_TRANSACTION_TIMEOUT;
    if (!is_new && has_producer && !is_same(sender, t->current))
        return is_same(sender, t->previous) ? HF_KAFKA_NONE : HF_KAFKA_PRODUCER_FENCED;
    if (is_new && !hf_transaction_make_room(cx))
        return HF_KAFKA_POLICY_VIOLATION;
    hf_transaction_next_epoch(cx, t, is_new);
    t->previous = sender;
    t->timeout_ms = (uint32_t)timeout_ms;
    hf_transaction_save(cx, t);
    return HF_KAFKA_NONE;
}

static void apply_init(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned before = hf_broker_enter_to_write(cx);
    struct hf_transaction t;
    enum hf_kafka_error error;
    uint64_t shards;

    check_payload(*in, &init_form);
    error = init(cx, in, &t);
    shards = error == HF_KAFKA_NONE ? t.shards : 0;
    hf_reply_array(out, 3 + (shards != 0));
    hf_reply_int(out, error);
    hf_reply_int(out, error == HF_KAFKA_NONE ? t.current.producer : -1);
    hf_reply_int(out, error == HF_KAFKA_NONE ? t.current.epoch : -1);
    hf_transaction_reply_shards(out, shards);
    hf_store_select(cx->store, before);
}

/* ---- _txn-add ------------------------------------------------------------------------------------ */

static int plan_add(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &add_form);
}

#define PARTITION_BYTES 64 /* about what a partition of a transaction adds to the state */

/* Reads a topic's name and a partition. Returns the topic's id, or 0 if there is no such partition. */
static uint64_t read_partition(struct hf_store *s, struct hf_reader *in, uint32_t *partition)
{
    struct hf_slice name = hf_read_slice(in);
    struct hf_topic_info topic;

    *partition = (uint32_t)hf_payload_int64(in);
    return hf_topic_find(s, name, &topic) && *partition < topic.n_partitions ? topic.id : 0;
}

/* Either all partitions are added or none. Returns the error for those that exist, and collects their shards. */
static enum hf_kafka_error check_partitions(struct hf_store *s, struct hf_reader in, const struct hf_transaction *t,
                                            uint64_t *shards)
{
    uint64_t before = hf_transaction_partitions(s, t), total = before;

    while (hf_reader_left(&in) > 0) {
        uint32_t partition;
        uint64_t topic = read_partition(s, &in, &partition);

        if (topic == 0)
            return HF_KAFKA_OPERATION_NOT_ATTEMPTED;
        total += !hf_transaction_has_partition(s, t, topic, partition);
        *shards |= hf_partition_shard_bit(s, topic, partition);
    }
    if (hf_store_level(s) >= HF_LEVEL_SHARES &&
        hf_broker_realm_refuses(s, HF_DATA_CLIENTS, (int64_t)(total - before) * PARTITION_BYTES, &(int64_t){-1}))
        return HF_KAFKA_POLICY_VIOLATION;
    return total > HF_TRANSACTION_PARTITIONS_MAX ? HF_KAFKA_POLICY_VIOLATION : HF_KAFKA_NONE;
}

static void apply_add(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned before = hf_broker_enter_to_write(cx);
    uint32_t n = check_payload(*in, &add_form);
    struct hf_transaction t;
    enum hf_kafka_error error = load_for_sender(cx, in, &t);
    uint64_t shards = 0;

    if (error == HF_KAFKA_NONE)
        error = check_partitions(cx->store, *in, &t, &shards);
    if (error != HF_KAFKA_NONE)
        shards = 0;
    begin_reply(cx, out, n + (shards != 0));
    for (uint32_t i = 0; i < n; i++) {
        uint32_t partition;
        uint64_t topic = read_partition(cx->store, in, &partition);
        bool is_cause = error == HF_KAFKA_OPERATION_NOT_ATTEMPTED && topic == 0;

        if (error == HF_KAFKA_NONE)
            hf_transaction_add_partition(cx, &t, topic, partition);
        hf_reply_int(out, is_cause ? HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION : error);
    }
    hf_transaction_reply_shards(out, shards);
    if (error == HF_KAFKA_NONE)
        hf_transaction_save(cx, &t);
    hf_store_select(cx->store, before);
}

/* ---- _txn-add-group ------------------------------------------------------------------------------ */

static int plan_add_group(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &add_group_form);
}

/* R314: a commit publishes offsets in the same entry, so they must stay in shard 0. */
static bool may_leave(struct hf_store *s, struct hf_slice group)
{
    return hf_group_slot(group) != 0 && hf_stored_has_shard_rules(s, NULL);
}

static enum hf_kafka_error add_group(struct hf_apply_ctx *cx, struct hf_reader *in)
{
    struct hf_transaction t;
    enum hf_kafka_error error = load_for_sender(cx, in, &t);
    struct hf_slice group = hf_read_slice(in);

    if (error != HF_KAFKA_NONE || hf_transaction_has_group(cx->store, &t, group))
        return error;
    if (group.len == 0 || group.len > HF_GROUP_NAME_MAX || may_leave(cx->store, group))
        return HF_KAFKA_INVALID_GROUP_ID;
    if (t.n_groups == HF_TRANSACTION_GROUPS_MAX ||
        hf_broker_realm_refuses(cx->store, HF_DATA_CLIENTS, (int64_t)group.len, &(int64_t){-1}))
        return HF_KAFKA_POLICY_VIOLATION;
    hf_transaction_add_group(cx, &t, group);
    hf_transaction_save(cx, &t);
    return HF_KAFKA_NONE;
}

static void apply_add_group(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned before = hf_broker_enter_to_write(cx);

    check_payload(*in, &add_group_form);
    begin_reply(cx, out, 1);
    hf_reply_int(out, add_group(cx, in));
    hf_store_select(cx->store, before);
}

/* ---- _txn-offsets -------------------------------------------------------------------------------- */

static int plan_offsets(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &offsets_form);
}

/* Reads the fixed words. Returns the error for all partitions. */
static enum hf_kafka_error begin_offsets(struct hf_apply_ctx *cx, struct hf_reader *in, uint32_t n,
                                         struct hf_transaction *t, struct hf_group_sender *sender)
{
    enum hf_kafka_error error = load_for_sender(cx, in, t);
    uint64_t seen = hf_read_u64(in);

    sender->group = hf_read_slice(in);
    sender->member = hf_read_slice(in);
    sender->instance = hf_read_slice(in);
    sender->generation = (int32_t)hf_payload_int64(in);
    if (error != HF_KAFKA_NONE)
        return error;
    if (may_leave(cx->store, sender->group))
        return HF_KAFKA_INVALID_GROUP_ID;
    if (!hf_transaction_has_group(cx->store, t, sender->group))
        return HF_KAFKA_INVALID_TXN_STATE;
    if (seen < t->offsets_floor)
        return HF_KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    /* The end of a transaction is atomic and is never refused, and it copies each offset twice. */
    if (hf_store_level(cx->store) >= HF_LEVEL_STEPS)
        t->offsets_bytes += (uint64_t)n * HF_TRANSACTION_MEMBER_BYTES + 2 * hf_reader_left(in);
    if (t->offsets_bytes > hf_budget_of(cx->store).bytes)
        return HF_KAFKA_INVALID_COMMIT_OFFSET_SIZE;
    t->offsets_floor = cx->revision;
    hf_transaction_save(cx, t);
    return hf_group_begin_pending(cx, sender);
}

static void apply_offsets(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned before = hf_broker_enter_to_write(cx);
    uint32_t n = check_payload(*in, &offsets_form);
    struct hf_group_sender sender;
    struct hf_transaction t;
    enum hf_kafka_error error = begin_offsets(cx, in, n, &t, &sender);

    begin_reply(cx, out, n);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_group_offset offset;

        offset.topic = hf_read_slice(in);
        offset.partition = (int32_t)hf_payload_int64(in);
        offset.offset = hf_payload_int64(in);
        offset.leader_epoch = (int32_t)hf_payload_int64(in);
        offset.metadata = hf_read_slice(in);
        hf_reply_int(out, error != HF_KAFKA_NONE ? error
                                                 : hf_group_add_pending(cx, sender.group, t.current.producer, &offset));
    }
    hf_store_select(cx->store, before);
}

/* ---- _txn-end ------------------------------------------------------------------------------------ */

static int plan_end(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &end_form);
}

static enum hf_kafka_error end(struct hf_apply_ctx *cx, struct hf_reader *in, uint64_t *shards)
{
    struct hf_transaction t;
    bool is_known = hf_transaction_load(cx->store, hf_read_slice(in), &t);
    struct hf_producer_epoch sender = read_producer(in);
    enum hf_kafka_error error = check_sender(is_known ? &t : NULL, sender);
    uint64_t seen = hf_read_u64(in);
    bool is_commit = hf_payload_int64(in) != 0;
    uint64_t new_shards = 0;

    /* There is nothing to abort: the transaction has not begun, or it has timed out. */
    if (is_known && !is_commit && t.state == HF_TRANSACTION_NONE &&
        (error == HF_KAFKA_NONE || (sender.producer >= 0 && is_same(sender, t.previous))))
        return HF_KAFKA_NONE;
    if (error != HF_KAFKA_NONE)
        return error;
    if (t.state == HF_TRANSACTION_OPEN) {
        if (seen < t.end_floor)
            return HF_KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
        hf_transaction_end(cx, &t, is_commit);
        new_shards = t.shards;
    } else if (t.state != (is_commit ? HF_TRANSACTION_COMMITTED : HF_TRANSACTION_ABORTED)) {
        return HF_KAFKA_INVALID_TXN_STATE;
    }
    /* Also for a repetition: an attempt between the first and this one may still be on its way. */
    t.end_floor = cx->revision;
    hf_transaction_save(cx, &t);
    if (is_commit)
        hf_transaction_await_commits(cx, &t, new_shards);
    *shards = t.shards;
    return HF_KAFKA_NONE;
}

static void apply_end(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned before = hf_broker_enter_to_write(cx);
    uint64_t shards = 0;

    check_payload(*in, &end_form);
    if (!refuses_to_end(cx, in, out)) {
        enum hf_kafka_error error = end(cx, in, &shards);

        begin_reply(cx, out, 1 + (shards != 0));
        hf_reply_int(out, error);
        hf_transaction_reply_shards(out, shards);
    }
    hf_store_select(cx->store, before);
}

/* ---- _txn-expire --------------------------------------------------------------------------------- */

static int plan_expire(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &expire_form);
}

static void apply_expire(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned before = hf_broker_enter_to_write(cx);

    check_payload(*in, &expire_form);
    if (!refuses_to_end(cx, in, out))
        hf_reply_int(out, hf_transaction_expire(cx, hf_read_slice(in)));
    hf_store_select(cx->store, before);
}

/* ---- _restored ----------------------------------------------------------------------------------- */

static int plan_restored(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &restored_form);
}

/* The markers of the aborted transactions precede the gap. A restore gives all shards the same position in the common
 * log, so a transaction that is open in one of them is aborted by shard 0 too. */
static void apply_restored(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned before = hf_broker_enter_to_write(cx);
    /* A recovered shard ends no transaction here, because another shard may have committed it (R316, R317). */
    bool is_recovered = hf_common_recovery(cx->store).generation != 0;
    int16_t n_steps;

    check_payload(*in, &restored_form);
    if (!is_recovered && hf_stored_shard(cx->store) == 0)
        hf_transaction_forget_all(cx);
    else if (!is_recovered)
        (void)hf_broker_event_run(cx, &(struct hf_broker_event){.kind = HF_BROKER_EVENT_ABORT_ALL});
    hf_group_expel_all(cx);
    hf_realm_spoil_imports(cx->store);
    n_steps = (int16_t)hf_payload_int64(in);
    hf_topic_fence(cx, n_steps);
    hf_broker_note_restore(cx, n_steps, 0);
    hf_reply_ok(out);
    hf_store_select(cx->store, before);
}

static int plan_gap(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &gap_form);
}

static void apply_gap(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned before = hf_broker_enter_to_write(cx);
    int64_t n_offsets;

    check_payload(*in, &gap_form);
    n_offsets = hf_payload_int64(in);
    if (n_offsets < 1 || n_offsets > HF_OFFSET_STEP) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
    } else {
        hf_topic_leave_gap(cx, n_offsets);
        hf_broker_note_restore(cx, 0, n_offsets);
        hf_reply_ok(out);
    }
    hf_store_select(cx->store, before);
}

static int plan_realm_restored(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &(struct form){"", ""});
}

static void end_clients(struct hf_apply_ctx *cx)
{
    hf_transaction_forget_all(cx);
    hf_group_expel_all(cx);
}

static int plan_other_history(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_form(plan, args, &history_form);
}

/* The masks keep the sums in range. With shards, transactions stay open, because another shard may commit them. */
static void apply_other_history(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    const int64_t mask = (INT64_C(1) << 44) - 1, then_ms = (cx->now_ms + hf_store_wall_offset_ms(cx->store)) & mask;
    uint64_t cause = hf_read_u64(in), index = hf_read_u64(in) & (uint64_t)mask;
    int64_t now_ms = hf_payload_int64(in) & mask;
    bool has_topics = hf_payload_int64(in) != 0;
    struct hf_floor_time time = {.now_us = (now_ms != 0 ? now_ms : then_ms) * 1000};

    if (then_ms != 0) /* the empty state of a lost shard has no time */
        time.age_us = time.now_us - then_ms * 1000;
    hf_apply_payload_end(in, "a transaction");
    hf_visit_report_realm(cx, 0); /* the leader must count the timers that are now held */
    if (hf_floors_raise(cx, cause, index, time) && has_topics) {
        unsigned before = hf_broker_enter_to_write(cx);

        if (!hf_stored_is_sharded(cx->store) && hf_common_recovery(cx->store).generation == 0)
            hf_transaction_forget_all(cx);
        hf_group_expel_all(cx);
        hf_realm_spoil_imports(cx->store);
        hf_topic_fence_at(cx, time);
        hf_broker_note_restore(cx, -time.now_us, time.age_us);
        hf_store_select(cx->store, before);
    }
    hf_reply_ok(out);
}

static void apply_realm_restored(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    (void)in;
    hf_broker_realm_apply_restores(cx, end_clients);
    hf_reply_ok(out);
}

/* ---- rights -------------------------------------------------------------------------------------- */

static bool visit_topics(const struct hf_args *args, const struct hf_inside *inside, const struct form *form,
                         unsigned access)
{
    for (size_t i = 1 + strlen(form->fixed); i < args->n; i += strlen(form->repeated)) {
        if (!hf_broker_visit(inside, "topic:", args->at[i], access))
            return false;
    }
    return true;
}

static void visit_id(const struct hf_args *args, const struct hf_inside *inside)
{
    hf_broker_visit(inside, "txn:", args->at[1], HF_ACCESS_WRITE);
}

static void visit_add(const struct hf_args *args, const struct hf_inside *inside)
{
    if (visit_topics(args, inside, &add_form, HF_ACCESS_WRITE))
        visit_id(args, inside);
}

static void visit_add_group(const struct hf_args *args, const struct hf_inside *inside)
{
    if (hf_broker_visit(inside, "group:", args->at[4], HF_ACCESS_WRITE))
        visit_id(args, inside);
}

static void visit_offsets(const struct hf_args *args, const struct hf_inside *inside)
{
    if (hf_broker_visit(inside, "group:", args->at[5], HF_ACCESS_WRITE) &&
        visit_topics(args, inside, &offsets_form, HF_ACCESS_READ))
        visit_id(args, inside);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

static int32_t slot_zero(const struct hf_args *args)
{
    (void)args;
    return 0;
}

#define ROW(name_, arity_, flags_)                                                                                     \
    .name = (name_), .arity = (arity_), .flags = (flags_) | HF_CMD_NO_MULTI, .doc.group = HF_GROUP_TOPIC
#define WRITES(name_, op_, arity_, flags_, handler)                                                                    \
    ROW(name_, arity_, HF_CMD_WRITE | (flags_)), .op = (op_), .plan = plan_##handler, .apply = apply_##handler
#define OF_CLIENT(visit_, stands_for_)                                                                                 \
    .level = HF_LEVEL_TOPICS, .slot = slot_zero, .visit = (visit_), .stands_for = (stands_for_)
#define READS(name_, arity_, handler)                                                                                  \
    ROW(name_, arity_, HF_CMD_READ | HF_CMD_TENANT), .level = HF_LEVEL_TOPICS, .read = hf_transaction_read_##handler

/* HF_CMD_COMMON refuses a command while the common log is full. Offsets stay in shard 0, and add nothing to it. */
const struct hf_command hf_commands_transaction_internal[] = {
    {WRITES("_txn-init", HF_OP_TRANSACTION_INIT, 5, HF_CMD_COMMON | HF_CMD_TENANT, init),
     OF_CLIENT(visit_id, "hf.produce")},
    {WRITES("_txn-add", HF_OP_TRANSACTION_ADD, -4, HF_CMD_COMMON | HF_CMD_TENANT, add),
     OF_CLIENT(visit_add, "hf.produce")},
    {WRITES("_txn-add-group", HF_OP_TRANSACTION_ADD_GROUP, 5, HF_CMD_TENANT, add_group),
     OF_CLIENT(visit_add_group, "hf.group|commit")},
    {WRITES("_txn-offsets", HF_OP_TRANSACTION_OFFSETS, -9, HF_CMD_TENANT, offsets),
     OF_CLIENT(visit_offsets, "hf.group|commit")},
    {WRITES("_txn-end", HF_OP_TRANSACTION_END, 6, HF_CMD_TENANT, end), OF_CLIENT(visit_id, "hf.produce")},
    {WRITES("_txn-expire", HF_OP_TRANSACTION_EXPIRE, 2, HF_CMD_TENANT, expire), OF_CLIENT(visit_id, NULL)},
    {WRITES("_restored", HF_OP_RESTORED, 2, 0, restored), .level = HF_LEVEL_RESTORES},
    {WRITES("_restored-gap", HF_OP_RESTORED_GAP, 2, 0, gap), .level = HF_LEVEL_GAPS},
    {WRITES("_other-history", HF_OP_OTHER_HISTORY, 5, 0, other_history), .level = HF_LEVEL_HISTORIES},
    {WRITES("_realm-restored", HF_OP_REALM_RESTORED, 1, HF_CMD_TENANT, realm_restored), .level = HF_LEVEL_TENANTS},
    {READS("_txn-describe", -1, describe), .slot = slot_zero},
    {READS("_txn-list", 3, list), .slot = slot_zero},
    {0},
};
