/* client.c: HF.GROUP, with which Redis clients commit offsets and operators inspect and reset groups. */
#include "group/handlers.h"

#include "acl/caller.h"
#include "base/mem.h"
#include "batch/gaps.h"
#include "command/budget.h"
#include "command/rows.h"
#include "command/stored_map.h"
#include "group/ops.h"
#include "topic/fence.h"
#include "topic/realm.h"
#include "topic/slots.h"
#include "topic/topic.h"

#include <inttypes.h>
#include <stdckdint.h>

#define ERR_BUSY     "GROUPBUSY the group has members; stop its consumers first"
#define ERR_FENCED   "FENCED nothing was committed: "
#define ERR_NO_TOPIC "NOTOPIC there is no such topic or partition"

static void reply_int_field(struct hf_reply *out, const char *name, int64_t value)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, value);
}

static void reply_field(struct hf_reply *out, const char *name, struct hf_slice value)
{
    hf_reply_bulk_str(out, name);
    hf_reply_bulk(out, value);
}

/* ---- COMMIT, RESET, DELETE ----------------------------------------------------------------------- */

static int plan_names(struct hf_plan *plan, struct hf_slice group, struct hf_slice topic)
{
    if (!group_name_is_valid(group)) {
        hf_reply_errorf(&plan->refusal, "ERR the name of a group must have 1 to %u bytes of UTF-8", HF_GROUP_NAME_MAX);
        return HF_E_INVALID;
    }
    hf_plan_put_bytes(plan, group);
    hf_plan_put_bytes(plan, topic);
    return 0;
}

static bool arg_in(const struct hf_args *args, uint32_t i, int64_t min, int64_t max, int64_t *out)
{
    return i < args->n && hf_arg_int64(args, i, out) && *out >= min && *out <= max;
}

/* Returns false after replying with an error. */
static bool put_offset(struct group *g, const struct hf_group_offset *offset, struct hf_reply *out)
{
    enum hf_kafka_error error = group_offset_put(g, offset);

    if (error == HF_KAFKA_POLICY_VIOLATION)
        hf_reply_errorf(out, "ERR the %s has reached the limit of %u groups", hf_broker_holder(g->store),
                        hf_broker_count_max(g->store, HF_GROUPS_MAX, HF_COUNT_GROUPS));
    else if (error == HF_KAFKA_STORAGE_ERROR || error == HF_KAFKA_INVALID_COMMIT_OFFSET_SIZE)
        hf_reply_error(out, "NOSPACE " HF_TENANT_FULL);
    else if (error != HF_KAFKA_NONE)
        hf_reply_error(out, ERR_NO_TOPIC);
    return error == HF_KAFKA_NONE;
}

static int plan_commit(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_slice metadata = hf_slice(NULL, 0);
    uint32_t member = 0; /* its position */
    int64_t partition, offset, expected = -1, generation = -1;
    bool compares = false, knows_members = hf_plan_is_at(plan, HF_LEVEL_COMMITS);

    if (!arg_in(args, 4, 0, INT32_MAX, &partition) || !arg_in(args, 5, 0, INT64_MAX, &offset))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    for (uint32_t i = 6; i < args->n; i += 2) {
        bool is_in_range = true;

        if (i + 1 == args->n)
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        if (hf_arg_is(args, i, "METADATA"))
            metadata = args->at[i + 1];
        else if (hf_arg_is(args, i, "IFEQ"))
            is_in_range = compares = arg_in(args, i + 1, -1, INT64_MAX, &expected);
        else if (knows_members && hf_arg_is(args, i, "MEMBER"))
            member = i + 1;
        else if (knows_members && hf_arg_is(args, i, "GENERATION"))
            is_in_range = arg_in(args, i + 1, 0, INT32_MAX, &generation);
        else
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        if (!is_in_range)
            return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    }
    if (member == 0 && generation >= 0)
        return hf_plan_refuse(plan, "ERR GENERATION requires MEMBER");
    if (member != 0 && (args->at[member].len == 0 || args->at[member].len > HF_GROUP_NAME_MAX)) {
        hf_reply_errorf(&plan->refusal, "ERR the id of a member must have 1 to %u bytes", HF_GROUP_NAME_MAX);
        return HF_E_INVALID;
    }
    if (metadata.len > HF_GROUP_OFFSET_METADATA_MAX) {
        hf_reply_errorf(&plan->refusal, "ERR the metadata is longer than %u bytes", HF_GROUP_OFFSET_METADATA_MAX);
        return HF_E_INVALID;
    }
    if (plan_names(plan, args->at[2], args->at[3]) != 0)
        return HF_E_INVALID;
    hf_plan_put_int64(plan, partition);
    hf_plan_put_int64(plan, offset);
    hf_plan_put_int64(plan, compares);
    hf_plan_put_int64(plan, expected);
    hf_plan_put_bytes(plan, metadata);
    if (member != 0) {
        hf_plan_needs(plan, HF_LEVEL_COMMITS);
        hf_plan_put_bytes(plan, args->at[member]);
        hf_plan_put_int64(plan, generation);
    }
    return 0;
}

static void apply_commit(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_group_offset offset = {.leader_epoch = -1};
    struct hf_group_sender sender = {0};
    struct hf_reader probe = *in;
    bool has_member = group_payload_is(&probe, "ssililssi"), compares, must_advance = false;
    const char *obstacle = NULL;
    int64_t expected, actual = -1;
    struct group_commit old;
    struct group g;

    if (!has_member && !group_payload_is(in, "ssilils"))
        return;
    group_open(&g, cx, hf_read_slice(in));
    offset.topic = hf_read_slice(in);
    offset.partition = (int32_t)hf_payload_int64(in);
    offset.offset = hf_payload_int64(in);
    compares = hf_payload_int64(in) != 0;
    expected = hf_payload_int64(in);
    offset.metadata = hf_read_slice(in);
    if (has_member) {
        sender.member = hf_read_slice(in);
        sender.generation = (int32_t)hf_payload_int64(in);
        obstacle = group_commit_obstacle(&g, &sender, &offset);
        must_advance = sender.generation < 0; /* it may have lost the partition and received it again (R466) */
    }
    if ((compares || must_advance) && group_offset_get(&g, offset.topic, offset.partition, &old))
        actual = old.at.offset;
    if (!has_member && g.state != GROUP_EMPTY) {
        hf_reply_error(out, ERR_BUSY);
    } else if (obstacle != NULL) {
        hf_reply_errorf(out, ERR_FENCED "%s", obstacle);
    } else if (compares ? actual != expected : must_advance && offset.offset <= actual) {
        hf_reply_errorf(out, ERR_FENCED "the group's offset is %" PRId64, actual);
    } else if (put_offset(&g, &offset, out)) {
        if (!has_member)
            g.retention_ms = INT64_MAX;
        hf_reply_ok(out);
    }
    group_close(&g);
}

static int plan_reset(struct hf_plan *plan, const struct hf_args *args)
{
    static const char *const targets[] = {"FIRST", "END", "OFFSET", "SHIFT"};
    int64_t partition = -1, number = 0;
    uint32_t at = 4, target = 0;

    if (hf_arg_is(args, at, "PARTITION")) {
        if (!arg_in(args, at + 1, 0, INT32_MAX, &partition))
            return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
        at += 2;
    }
    while (target <= HF_GROUP_RESET_SHIFT && !hf_arg_is(args, at, targets[target]))
        target++;
    if (target > HF_GROUP_RESET_SHIFT || args->n != at + (target >= HF_GROUP_RESET_OFFSET ? 2 : 1))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (target >= HF_GROUP_RESET_OFFSET &&
        !arg_in(args, at + 1, target == HF_GROUP_RESET_SHIFT ? INT64_MIN : 0, INT64_MAX, &number))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (plan_names(plan, args->at[2], args->at[3]) != 0)
        return HF_E_INVALID;
    hf_plan_put_int64(plan, partition);
    hf_plan_put_int64(plan, target);
    hf_plan_put_int64(plan, number);
    return 0;
}

int group_plan_reset_within(struct hf_plan *plan, const struct hf_args *args)
{
    int rc = plan_reset(plan, args);

    hf_plan_put_bytes(plan, args->at[1]);
    return rc;
}

struct reset {
    struct hf_slice topic;
    int64_t partition, target, number;
    bool has_bounds; /* otherwise this shard has the partitions */
    struct hf_slice bounds;
    size_t gaps_at; /* the next pair in `bounds` that find_gaps examines */
};

/* Returns false if the bounds lack the partition. */
static bool find_bounds(const struct group *g, const struct reset *r, uint64_t topic_id, uint32_t partition,
                        struct hf_partition_offsets *out)
{
    struct hf_reader in = hf_reader(r->bounds);

    *out = (struct hf_partition_offsets){0};
    if (!r->has_bounds) {
        (void)hf_partition_offsets(g->store, topic_id, partition, out);
        return true;
    }
    in.failed = hf_read_u64(&in) != topic_id;
    (void)hf_read_bytes(&in, (size_t)partition * 2 * sizeof(int64_t));
    out->first = hf_payload_int64(&in);
    out->end = hf_payload_int64(&in);
    return !in.failed && out->first >= 0;
}

/* The calls must be in the order of the partitions. */
static void find_gaps(const struct group *g, struct reset *r, uint64_t topic_id, int32_t partition, struct hf_buf *out)
{
    if (!r->has_bounds)
        hf_partition_gaps(g->store, topic_id, (uint32_t)partition, out);
    for (; r->gaps_at + 2 * sizeof(int64_t) <= r->bounds.len; r->gaps_at += 2 * sizeof(int64_t)) {
        int64_t tag = (int64_t)hf_load_u64(r->bounds.ptr + r->gaps_at);

        if (tag < HF_GROUP_GAP_TAG(partition))
            break;
        if (tag == HF_GROUP_GAP_TAG(partition))
            hf_buf_put(out, r->bounds.ptr + r->gaps_at + sizeof tag, sizeof(int64_t));
    }
}

/* A partition without an offset is shifted from its first one. */
static int64_t reset_offset(const struct group *g, struct reset *r, uint64_t topic_id, int32_t partition)
{
    struct hf_partition_offsets p;
    struct group_commit old;
    int64_t offset = r->number;

    (void)find_bounds(g, r, topic_id, (uint32_t)partition, &p);
    if (r->target == HF_GROUP_RESET_FIRST || r->target == HF_GROUP_RESET_END)
        return r->target == HF_GROUP_RESET_FIRST ? p.first : p.end;
    if (r->target == HF_GROUP_RESET_SHIFT) {
        int64_t from = group_offset_get(g, r->topic, partition, &old) ? old.at.offset : p.first;
        struct hf_buf gaps = {0};

        if (hf_store_level(g->store) >= HF_LEVEL_GAPS && from >= 0) {
            find_gaps(g, r, topic_id, partition, &gaps);
            offset = hf_gaps_shift(hf_buf_slice(&gaps), p.end, from, r->number);
            hf_buf_free(&gaps);
        } else if (ckd_add(&offset, from, r->number)) {
            offset = r->number;
        }
    }
    return offset < p.first ? p.first : offset > p.end ? p.end : offset;
}

static void reset_topic(struct group *g, struct reset *r, const struct hf_topic_info *topic, struct hf_reply *out)
{
    struct hf_group_offset at = {.topic = r->topic, .leader_epoch = -1};
    uint32_t first = r->partition < 0 ? 0 : (uint32_t)r->partition, n = r->partition < 0 ? topic->n_partitions : 1;
    struct hf_partition_offsets p;

    for (uint32_t i = first; r->has_bounds && i - first < n && i < topic->n_partitions; i++) {
        if (!find_bounds(g, r, topic->id, i, &p)) {
            hf_reply_errorf(out, "TRYAGAIN nothing was reset: the shard of partition %u has not reported its offsets",
                            i);
            return;
        }
    }
    /* Only the first partition can fail. */
    for (uint32_t i = 0; i < n; i++) {
        at.partition = (int32_t)(first + i);
        at.offset = reset_offset(g, r, topic->id, at.partition);
        if (!put_offset(g, &at, out))
            return;
        if (i == 0)
            hf_reply_array(out, n);
        hf_reply_int(out, at.offset);
    }
}

static void reset(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, bool has_bounds)
{
    struct reset r = {.has_bounds = has_bounds, .gaps_at = sizeof(uint64_t)};
    struct hf_topic_info topic;
    struct group g;

    if (!group_payload_is(in, has_bounds ? "ssiils" : "ssiil"))
        return;
    group_open(&g, cx, hf_read_slice(in));
    r.topic = hf_read_slice(in);
    r.partition = hf_payload_int64(in);
    r.target = hf_payload_int64(in);
    r.number = hf_payload_int64(in);
    if (has_bounds)
        r.bounds = hf_read_slice(in);
    if (g.state != GROUP_EMPTY)
        hf_reply_error(out, ERR_BUSY);
    else if (!hf_topic_find(g.store, r.topic, &topic))
        hf_reply_error(out, ERR_NO_TOPIC);
    else
        reset_topic(&g, &r, &topic, out);
    group_close(&g);
}

static void apply_reset(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    reset(cx, in, out, false);
}

void group_apply_reset_within(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    reset(cx, in, out, true);
}

static int plan_delete(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->n != 3 && (args->n != 5 || !hf_arg_is(args, 3, "TOPIC") || args->at[4].len == 0))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    return plan_names(plan, args->at[2], args->n == 5 ? args->at[4] : hf_slice(NULL, 0));
}

static void apply_delete(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice topic;
    struct group g;

    if (!group_payload_is(in, "ss"))
        return;
    group_open(&g, cx, hf_read_slice(in));
    topic = hf_read_slice(in);
    if (!g.exists)
        hf_reply_int(out, 0);
    else if (g.state != GROUP_EMPTY)
        hf_reply_error(out, ERR_BUSY);
    else if (topic.len != 0)
        hf_reply_int(out, group_offsets_prune(&g, topic, &(bool){false}));
    else if (group_delete(&g) != HF_KAFKA_NONE)
        hf_reply_error(out, "GROUPBUSY an open transaction has offsets for the group");
    else
        hf_reply_int(out, 1);
    group_close(&g);
}

/* ---- OFFSET, OFFSETS, LIST, DESCRIBE ------------------------------------------------------------- */

static void read_offset(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct group_commit commit;
    int64_t partition;
    struct group g;

    if (!arg_in(args, 4, 0, INT32_MAX, &partition)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    group_open_to_read(&g, cx->store, args->at[2]);
    if (group_offset_get(&g, args->at[3], partition, &commit))
        hf_reply_int(out, commit.at.offset);
    else
        hf_reply_null(out);
    group_close(&g);
}

struct listing {
    struct hf_read_ctx *cx;
    const struct hf_slice *topic; /* NULL = all */
    struct hf_reply *out;
    struct group g;
    size_t start;
    uint32_t n;
};

static bool reply_commit(void *data, const struct group_commit *commit)
{
    struct listing *l = data;
    int64_t end, lag;

    if (l->topic != NULL && !hf_slice_eq(commit->at.topic, *l->topic))
        return true;
    if (hf_read_is_too_long(l->cx, l->out, l->start))
        return false;
    lag = group_served_lag_of(&l->g, commit, &end);
    hf_reply_map(l->out, 7);
    reply_field(l->out, "topic", commit->at.topic);
    reply_int_field(l->out, "partition", commit->at.partition);
    reply_int_field(l->out, "offset", commit->at.offset);
    reply_int_field(l->out, "end", end);
    reply_int_field(l->out, "lag", lag);
    reply_int_field(l->out, "time", commit->revision != 0 ? hf_expiry_to_wall(l->g.store, commit->time_ms) : -1);
    reply_field(l->out, "metadata", commit->at.metadata);
    l->n++;
    return true;
}

static void read_offsets(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct listing l = {.cx = cx, .out = out, .start = out->buf.len};
    struct hf_caller caller = hf_caller_open(cx->store, cx->user, "hf.group|offsets");
    bool wants_all = args->n == 5 && hf_arg_is(args, 4, "ALL") &&
                     (!cx->is_in_entry || hf_store_level(cx->store) >= HF_LEVEL_WHOLE_LAGS);
    size_t mark;

    if (args->n > 4 && !wants_all) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    if (args->n > 3 && !(wants_all && hf_arg_is(args, 3, "*")))
        l.topic = &args->at[3];
    group_open_to_read(&l.g, cx->store, args->at[2]);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    if (wants_all)
        group_partitions_visit(&l.g, &caller, reply_commit, &l);
    else
        group_offsets_visit(&l.g, reply_commit, &l);
    hf_reply_end(out, mark, l.n);
    hf_caller_close(&caller);
    group_close(&l.g);
}

static struct hf_slice list_prefix(const struct hf_args *args)
{
    return args->n > 2 ? args->at[2] : hf_slice(NULL, 0);
}

static void read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_slice prefix = list_prefix(args), *names;
    size_t start = out->buf.len, n_names, mark;
    struct hf_buf bytes = {0};
    struct hf_slots slots;
    bool is_sharded = hf_stored_slots(cx->store, &slots);
    struct hf_caller caller = hf_caller_open(cx->store, cx->user, "hf.group|list");
    struct group g;
    uint32_t n = 0;

    if (args->n > 3) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    names = group_all_names(cx->store, &bytes, &n_names);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (size_t i = 0; i < n_names && !hf_read_is_too_long(cx, out, start); i++) {
        if (names[i].len < prefix.len || !hf_slice_eq(hf_slice(names[i].ptr, prefix.len), prefix) ||
            (is_sharded && !hf_slots_have(&slots, hf_group_slot(names[i]))))
            continue;
        group_open_to_read(&g, cx->store, names[i]);
        hf_reply_map(out, 4);
        reply_field(out, "name", g.name);
        reply_field(out, "state", hf_slice_str(group_state_name(&g)));
        reply_int_field(out, "members", g.n_members);
        reply_int_field(out, "lag", group_served_lag(&g, &caller));
        group_close(&g);
        n++;
    }
    hf_reply_end(out, mark, n);
    hf_caller_close(&caller);
    hf_free(names);
    hf_buf_free(&bytes);
}

/* Decodes an assignment of Kafka's consumers: i16 version, and an array of topics with arrays of partitions. Returns
 * false if it is malformed. */
static bool reply_assignment(struct hf_slice assignment, struct hf_reply *out)
{
    struct hf_reader in = hf_reader(assignment);
    uint32_t n_topics;

    (void)hf_read_u16(&in);
    n_topics = __builtin_bswap32(hf_read_u32(&in));
    hf_reply_map(out, n_topics);
    for (; n_topics > 0 && !in.failed; n_topics--) {
        uint32_t n;

        hf_reply_bulk(out, hf_read_bytes(&in, __builtin_bswap16(hf_read_u16(&in))));
        n = __builtin_bswap32(hf_read_u32(&in));
        hf_reply_array(out, n);
        for (; n > 0 && !in.failed; n--)
            hf_reply_int(out, (int32_t)__builtin_bswap32(hf_read_u32(&in)));
    }
    return !in.failed;
}

static void reply_member(const struct group *g, const struct group_member *m, struct hf_reply *out)
{
    struct hf_slice assignment = group_extra_get(g, GROUP_ASSIGNMENT, group_text(&m->id));

    hf_reply_map(out, 6);
    reply_field(out, "id", group_text(&m->id));
    reply_field(out, "instance", group_text(&m->instance));
    reply_field(out, "client", group_text(&m->client));
    reply_field(out, "host", group_text(&m->host));
    reply_int_field(out, "session-timeout-ms", m->session_ms);
    hf_reply_bulk_str(out, "assignment");
    if (hf_slice_eq(group_text(&g->type), hf_slice_str("consumer")) &&
        reply_assignment(assignment, &(struct hf_reply){.discard = true}))
        (void)reply_assignment(assignment, out);
    else
        hf_reply_map(out, 0);
}

static void read_describe(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_caller caller = hf_caller_open(cx->store, cx->user, "hf.group|describe");
    struct group g;

    group_open_to_read(&g, cx->store, args->at[2]);
    if (g.exists) {
        hf_reply_map(out, 8);
        reply_field(out, "name", g.name);
        reply_field(out, "state", hf_slice_str(group_state_name(&g)));
        reply_int_field(out, "generation", g.generation);
        reply_field(out, "type", group_text(&g.type));
        reply_field(out, "protocol", group_text(&g.protocol));
        reply_field(out, "leader", group_text(&g.leader));
        reply_int_field(out, "lag", group_served_lag(&g, &caller));
        hf_reply_bulk_str(out, "members");
        hf_reply_array(out, g.n_members);
        for (struct group_members it = {0}; group_members_next(&g, &it);)
            reply_member(&g, &it.m, out);
    } else {
        hf_reply_null(out);
    }
    hf_caller_close(&caller);
    group_close(&g);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

static void visit_reader(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)hf_broker_visit(inside, "group:", args->at[2], HF_ACCESS_READ);
}

static void visit_delete(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)hf_broker_visit(inside, "group:", args->at[2], HF_ACCESS_WRITE);
}

void group_visit_commit(const struct hf_args *args, const struct hf_inside *inside)
{
    if (hf_broker_visit(inside, "group:", args->at[2], HF_ACCESS_WRITE))
        (void)hf_broker_visit(inside, "topic:", args->at[3], HF_ACCESS_READ);
}

static bool pass_as_prefix(void *data, struct hf_slice key, bool is_prefix, unsigned access)
{
    const struct hf_inside *inside = data;

    (void)is_prefix;
    return inside->on_key(inside->data, key, true, access);
}

static void visit_list(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_inside outer = *inside;

    if (inside->on_key)
        (void)hf_broker_visit(&(struct hf_inside){.data = &outer, .on_key = pass_as_prefix},
                              "group:", list_prefix(args), HF_ACCESS_READ);
}

int32_t group_slot_of_subcommand(const struct hf_args *args)
{
    return (int32_t)hf_group_slot(args->at[2]);
}

/* Unless it is inside another command, a RESET on several slots becomes `_group-reset` (shard/route/groups.c). */
static int32_t slot_of_reset(const struct hf_args *args, const struct hf_definition *topic, struct hf_choice choice)
{
    int64_t partition;

    (void)choice;
    if (!hf_arg_is(args, 4, "PARTITION"))
        return hf_whole_topic_slot(topic);
    return arg_in(args, 5, 0, INT32_MAX, &partition) ? hf_partition_slot(topic, partition) : HF_SLOT_NONE;
}

static const struct hf_placing placing_reset = {3, slot_of_reset, hf_topic_definition};

#define GROUP_DOC(complexity, args, summary) HF_DOC(HF_GROUP_TOPIC, "0.3.0", complexity, args, summary)

static const struct hf_command subcommands[] = {
    {
        .name = "hf.group|commit",
        .op = HF_OP_HF_GROUP_COMMIT,
        .level = HF_LEVEL_TOPICS,
        .arity = -6,
        .flags = HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_TENANT,
        .plan = plan_commit,
        .apply = apply_commit,
        .visit = group_visit_commit,
        .slot = group_slot_of_subcommand,
        GROUP_DOC("O(1)",
                  "group:string topic:string partition:integer offset:integer [IFEQ expected:integer] "
                  "[METADATA text:string] [MEMBER id:string] [GENERATION generation:integer]",
                  "Commits the offset of the next record that a group will read. With IFEQ, returns a FENCED error "
                  "unless the committed offset is the expected one, or -1 for none. Without MEMBER, the group must "
                  "not have members, and its offsets then never expire. A member receives FENCED if its GENERATION is "
                  "stale, or without that option, unless it owns the partition and advances its offset."),
    },
    {
        .name = "hf.group|offset",
        .level = HF_LEVEL_TOPICS,
        .arity = 5,
        .flags = HF_CMD_READ | HF_CMD_FAST | HF_CMD_TENANT,
        .read = read_offset,
        .visit = visit_reader,
        .slot = group_slot_of_subcommand,
        GROUP_DOC("O(1)", "group:string topic:string partition:integer",
                  "Returns the offset that a group has committed for a partition, or nil."),
    },
    {
        .name = "hf.group|offsets",
        .level = HF_LEVEL_TOPICS,
        .arity = -3,
        .flags = HF_CMD_READ | HF_CMD_TENANT,
        .read = read_offsets,
        .visit = visit_reader,
        .slot = group_slot_of_subcommand,
        GROUP_DOC("O(N log N) for N offsets", "group:string [topic:string [ALL]]",
                  "Returns a map for each committed offset of a group: topic, partition, offset, end, lag, the time "
                  "of the commit, and metadata. The end and the lag are -1 if the partition's shard is unreachable. "
                  "ALL adds the partitions without a commit, with the offset and time -1, and allows * as the topic. "
                  "These are in the topics that the user may read and the group has committed in or subscribes to. "
                  "Their lag counts from the first offset, and is part of the group's."),
    },
    {
        .name = "hf.group|list",
        .level = HF_LEVEL_TOPICS,
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_EVERY_SHARD | HF_CMD_TENANT,
        .read = read_list,
        .visit = visit_list,
        GROUP_DOC("O(N log N) for N groups and offsets", "[prefix:string]",
                  "Returns a map for each group, or each whose name has a prefix: name, state, members and lag."),
    },
    {
        .name = "hf.group|describe",
        .level = HF_LEVEL_TOPICS,
        .arity = 3,
        .flags = HF_CMD_READ | HF_CMD_TENANT,
        .read = read_describe,
        .visit = visit_reader,
        .slot = group_slot_of_subcommand,
        GROUP_DOC("O(N log N) for N members and offsets", "group:string",
                  "Returns a map that describes a group and its members with their partitions, or nil."),
    },
    {
        .name = "hf.group|reset",
        .op = HF_OP_HF_GROUP_RESET,
        .weigh = hf_weigh_copy,
        .level = HF_LEVEL_TOPICS,
        .arity = -5,
        .flags = HF_CMD_WRITE | HF_CMD_TENANT,
        .plan = plan_reset,
        .apply = apply_reset,
        .placing = &placing_reset,
        .audit = {HF_AUDIT_TOPICS, 2, 2, 0, false},
        .visit = group_visit_commit,
        .slot = group_slot_of_subcommand,
        GROUP_DOC("O(N) for N partitions",
                  "group:string topic:string [PARTITION partition:integer] (FIRST | END | OFFSET offset:integer | "
                  "SHIFT delta:integer)",
                  "Moves the offsets of a group without members, within the range of each partition. Returns the new "
                  "offsets. SHIFT does not count the gaps that restores have left."),
    },
    {
        .name = "hf.group|delete",
        .op = HF_OP_HF_GROUP_DELETE,
        .level = HF_LEVEL_TOPICS,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_TENANT,
        .plan = plan_delete,
        .apply = apply_delete,
        .categories = HF_CATEGORY_DANGEROUS,
        .audit = {HF_AUDIT_TOPICS, 2, 1, 0, false},
        .visit = visit_delete,
        .slot = group_slot_of_subcommand,
        GROUP_DOC("O(1); with TOPIC, O(N log N) for N offsets", "group:string [TOPIC topic:string]",
                  "Deletes a group without members, and returns 1, or 0 if it does not exist. With TOPIC, deletes "
                  "only its offsets in that topic, and returns their number."),
    },
    HF_ROW_HELP("hf.group", HF_GROUP_TOPIC),
    {.name = NULL},
};

const struct hf_command hf_commands_group[] = {
    {
        .name = "hf.group",
        .arity = -2,
        .subcommands = subcommands,
        GROUP_DOC("Depends on the subcommand", "", "Commits offsets and manages the consumer groups of topics."),
    },
    {.name = NULL},
};
