/* rows.c: the rows of the internal commands. A payload has the fields of the command's words, in the same order, so one
 * shape describes both. */
#include "group/handlers.h"

#include "command/budget.h"
#include "command/slot.h"
#include "group/consumer.h"
#include "group/ops.h"
#include "topic/topic.h"

/* The first rebalance of a group waits this long for more members, so that consumers that start together do not take
 * partitions from each other. */
#define GATHER_MS 300

/* ---- shapes -------------------------------------------------------------------------------------- */

static bool is_in_range(char letter, int64_t value)
{
    return letter == 'l' || (value >= INT32_MIN && value <= INT32_MAX);
}

static void skip_fields(struct hf_reader *in, const char *letters, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (letters[i] == 's')
            (void)hf_read_slice(in);
        else if (!is_in_range(letters[i], hf_payload_int64(in)))
            in->failed = true;
    }
}

bool group_payload_is(struct hf_reader *in, const char *shape)
{
    size_t n_fixed = strcspn(shape, "(");
    struct hf_reader rest = *in;

    skip_fields(&rest, shape, n_fixed);
    if (shape[n_fixed] == '(')
        for (uint32_t n = hf_read_u32(&rest); n > 0 && !rest.failed; n--)
            skip_fields(&rest, shape + n_fixed + 1, strlen(shape) - n_fixed - 2);
    in->failed = !hf_reader_done(&rest);
    return !in->failed;
}

/* Checks the words, and appends them to the payload unless it is NULL. */
static bool encode(const struct hf_args *args, const char *shape, struct hf_buf *payload)
{
    size_t n_fixed = strcspn(shape, "("), n_words = args->n - 1;
    size_t n_each = shape[n_fixed] == '(' ? strlen(shape) - n_fixed - 2 : 0;

    if (n_words < n_fixed || (n_each == 0 ? n_words != n_fixed : (n_words - n_fixed) % n_each != 0))
        return false;
    for (size_t i = 0; i <= n_words; i++) {
        int64_t value = 0;
        char letter;

        if (payload && i == n_fixed && n_each != 0)
            hf_buf_put_u32(payload, (uint32_t)((n_words - n_fixed) / n_each));
        if (i == n_words)
            break;
        letter = shape[i < n_fixed || n_each == 0 ? i : n_fixed + 1 + (i - n_fixed) % n_each];
        if (letter != 's' && (!hf_parse_int64(args->at[i + 1], &value) || !is_in_range(letter, value)))
            return false;
        if (payload && letter == 's')
            hf_buf_put_slice(payload, args->at[i + 1]);
        else if (payload)
            hf_buf_put_u64(payload, (uint64_t)value);
    }
    return true;
}

bool group_words_are(const struct hf_args *args, const char *shape, struct hf_reply *out)
{
    if (encode(args, shape, NULL))
        return true;
    hf_reply_error(out, HF_ERR_SYNTAX);
    return false;
}

int64_t group_word_int(const struct hf_args *args, uint32_t i)
{
    int64_t value;

    return hf_arg_int64(args, i, &value) ? value : 0;
}

struct hf_group_sender group_sender_of_payload(struct hf_reader *in)
{
    struct hf_group_sender sender;

    sender.group = hf_read_slice(in);
    sender.member = hf_read_slice(in);
    sender.instance = hf_read_slice(in);
    sender.generation = (int32_t)hf_payload_int64(in);
    return sender;
}

struct hf_group_sender group_sender_of_words(const struct hf_args *args)
{
    return (struct hf_group_sender){args->at[1], args->at[2], args->at[3], (int32_t)group_word_int(args, 4)};
}

/* ---- plans --------------------------------------------------------------------------------------- */

static int plan_words(struct hf_plan *plan, const struct hf_args *args)
{
    static const char *const shapes[] = {
        [HF_OP_GROUP_JOIN - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_JOIN,
        [HF_OP_GROUP_SYNC - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_SYNC,
        [HF_OP_GROUP_LEAVE - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_LEAVE,
        [HF_OP_GROUP_COMMIT - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_COMMIT,
        [HF_OP_GROUP_DELETE - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_DELETE,
        [HF_OP_GROUP_TICK - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_TICK,
        [HF_OP_GROUP_EXPEL - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_EXPEL,
        [HF_OP_GROUP_BEAT - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_BEAT,
        [HF_OP_GROUP_DELETE_OFFSETS - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_DELETE_OFFSETS,
        [HF_OP_GROUP_ALTER - (int)HF_OP_FIRST_GROUP] = GROUP_SHAPE_ALTER,
    };

    return encode(args, shapes[plan->op - HF_OP_FIRST_GROUP], &plan->payload) ? 0 : hf_plan_refuse(plan, HF_ERR_SYNTAX);
}

static int plan_join(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_int64(plan, GATHER_MS);
    return plan_words(plan, args);
}

static bool waits_for_phase(const struct hf_args *args, struct hf_waits *out)
{
    (void)args;
    *out = (struct hf_waits){.is_shared = true};
    return true;
}

/* ---- rights -------------------------------------------------------------------------------------- */

#define ANY_ACCESS 0u /* read or write */

static bool visit_names(const struct hf_args *args, const struct hf_inside *inside, const char *prefix, uint32_t first,
                        uint32_t step, unsigned access)
{
    for (uint32_t i = first; i < args->n; i += step)
        if (!hf_broker_visit(inside, prefix, args->at[i], access))
            return false;
    return true;
}

static void visit_member(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)hf_broker_visit(inside, "group:", args->at[1], HF_ACCESS_WRITE);
}

static void visit_commit(const struct hf_args *args, const struct hf_inside *inside)
{
    if (hf_broker_visit(inside, "group:", args->at[1], HF_ACCESS_WRITE))
        (void)visit_names(args, inside, "topic:", 6, 5, HF_ACCESS_READ);
}

static void visit_delete_offsets(const struct hf_args *args, const struct hf_inside *inside)
{
    if (hf_broker_visit(inside, "group:", args->at[1], HF_ACCESS_WRITE))
        (void)visit_names(args, inside, "topic:", 2, 2, HF_ACCESS_READ);
}

static void visit_offsets(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)hf_broker_visit(inside, "group:", args->at[1], ANY_ACCESS);
}

static void visit_describe(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)visit_names(args, inside, "group:", 1, 1, ANY_ACCESS);
}

static void visit_delete(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)visit_names(args, inside, "group:", 1, 1, HF_ACCESS_WRITE);
}

static void visit_settings(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)visit_names(args, inside, "group:", 1, 1, HF_ACCESS_READ);
}

static void visit_alter(const struct hf_args *args, const struct hf_inside *inside)
{
    (void)visit_names(args, inside, "group:", 2, 3, HF_ACCESS_READ | HF_ACCESS_WRITE);
}

/* ---- slots --------------------------------------------------------------------------------------- */

uint32_t hf_group_slot(struct hf_slice name)
{
    int32_t slot = hf_prefix_slot(name);

    return slot < 0 ? 0 : (uint32_t)slot;
}

static int32_t slot_of_names(const struct hf_args *args, uint32_t first, uint32_t step)
{
    int32_t slot = HF_SLOT_NONE;

    for (uint32_t i = first; i < args->n; i += step)
        slot = hf_slot_join(slot, (int32_t)hf_group_slot(args->at[i]));
    return slot;
}

static int32_t slot_of_first(const struct hf_args *args)
{
    return (int32_t)hf_group_slot(args->at[1]);
}

static int32_t slot_of_all(const struct hf_args *args)
{
    return slot_of_names(args, 1, 1);
}

static int32_t slot_of_alter(const struct hf_args *args)
{
    return slot_of_names(args, 2, 3);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ROW(name_, arity_, flags_)                                                                                     \
    .name = (name_), .arity = (arity_), .flags = (flags_) | HF_CMD_NO_MULTI | HF_CMD_TENANT, .level = HF_LEVEL_TOPICS, \
    .doc.group = HF_GROUP_TOPIC
#define WRITES(name_, arity_, op_, plan_, apply_)                                                                      \
    ROW(name_, arity_, HF_CMD_WRITE), .op = (op_), .plan = (plan_), .apply = (apply_)
#define READS(name_, arity_, read_) ROW(name_, arity_, HF_CMD_READ), .read = (read_)

#define OF_MEMBER .visit = visit_member, .slot = slot_of_first, .stands_for = "hf.group|commit"

#define OF_CONSUMERS(name_, arity_, flags_)                                                                            \
    .name = (name_), .arity = (arity_), .flags = (flags_) | HF_CMD_NO_MULTI | HF_CMD_TENANT,                           \
    .level = HF_LEVEL_ASSIGNORS, .doc.group = HF_GROUP_TOPIC

const struct hf_command hf_commands_group_internal[] = {
    {WRITES("_group-join", -10, HF_OP_GROUP_JOIN, plan_join, group_apply_join), OF_MEMBER},
    {READS("_group-joined", 5, group_read_joined), OF_MEMBER, .waits = waits_for_phase},
    {WRITES("_group-sync", -7, HF_OP_GROUP_SYNC, plan_words, group_apply_sync), OF_MEMBER},
    {READS("_group-synced", 5, group_read_synced), OF_MEMBER, .waits = waits_for_phase},
    {READS("_group-heartbeat", 5, group_read_heartbeat), OF_MEMBER},
    {WRITES("_group-leave", -2, HF_OP_GROUP_LEAVE, plan_words, group_apply_leave), OF_MEMBER},
    {WRITES("_group-commit", -6, HF_OP_GROUP_COMMIT, plan_words, group_apply_commit), .visit = visit_commit,
     .slot = slot_of_first, .stands_for = "hf.group|commit"},
    {READS("_group-offsets", -4, group_read_offsets), .visit = visit_offsets, .slot = slot_of_first,
     .stands_for = "hf.group|offsets"},
    {READS("_group-describe", -1, group_read_describe), .visit = visit_describe, .slot = slot_of_all,
     .stands_for = "hf.group|describe"},
    {READS("_group-list", -1, group_read_list), .stands_for = "hf.group|list"},
    {WRITES("_group-delete", -1, HF_OP_GROUP_DELETE, plan_words, group_apply_delete), .visit = visit_delete,
     .slot = slot_of_all, .stands_for = "hf.group|delete", .audit = {HF_AUDIT_TOPICS, 1, 0, 0, false}},
    {.name = "_group-delete-offsets",
     .arity = -2,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | HF_CMD_TENANT,
     .level = HF_LEVEL_KAFKA_ADMIN,
     .doc.group = HF_GROUP_TOPIC,
     .op = HF_OP_GROUP_DELETE_OFFSETS,
     .plan = plan_words,
     .apply = group_apply_delete_offsets,
     .visit = visit_delete_offsets,
     .slot = slot_of_first,
     .stands_for = "hf.group|delete",
     .audit = {HF_AUDIT_TOPICS, 1, 1, 0, false}},
    {OF_CONSUMERS("_group-examine", -14, HF_CMD_READ), .read = group_read_examine, OF_MEMBER},
    {OF_CONSUMERS("_group-beat", -14, HF_CMD_WRITE), .op = HF_OP_GROUP_BEAT, .plan = plan_words,
     .apply = group_apply_beat, OF_MEMBER},
    {OF_CONSUMERS("_group-reader", 4, HF_CMD_READ), .read = group_read_reader, .visit = visit_offsets,
     .slot = slot_of_first, .stands_for = "hf.group|offsets"},
    {OF_CONSUMERS("_group-consumers", -1, HF_CMD_READ), .read = group_read_consumers, .visit = visit_describe,
     .slot = slot_of_all, .stands_for = "hf.group|describe"},
    {OF_CONSUMERS("_group-settings", -1, HF_CMD_READ), .read = group_read_settings, .visit = visit_settings,
     .slot = slot_of_all, .stands_for = "hf.group|describe"},
    {OF_CONSUMERS("_group-alter", -2, HF_CMD_WRITE), .op = HF_OP_GROUP_ALTER, .plan = plan_words,
     .apply = group_apply_alter, .visit = visit_alter, .slot = slot_of_alter, .stands_for = "config|set"},
    {.name = "_group-reset",
     .arity = -5,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | HF_CMD_TENANT,
     .level = HF_LEVEL_SHARDS,
     .doc.group = HF_GROUP_TOPIC,
     .op = HF_OP_GROUP_RESET_WITHIN,
     .plan = group_plan_reset_within,
     .apply = group_apply_reset_within,
     .weigh = hf_weigh_copy,
     .visit = group_visit_commit,
     .slot = group_slot_of_subcommand,
     .stands_for = "hf.group|reset"},
    {READS("_group-commits", -1, group_read_commits)},
    {WRITES("_group-tick", -2, HF_OP_GROUP_TICK, plan_words, group_apply_tick)},
    {READS("_group-sessions", 2, group_read_sessions)},
    {WRITES("_group-expel", -3, HF_OP_GROUP_EXPEL, plan_words, group_apply_expel)},
    {.name = NULL},
};
