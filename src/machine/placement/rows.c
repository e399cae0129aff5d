/* rows.c: HF.SHARD, which shard/split runs, and the internal commands that it submits. */
#include "command/rows.h"
#include "command/args.h"
#include "command/operation.h"
#include "common/common.h"
#include "placement/internal.h"
#include "placement/placement.h"
#include "store/pages.h"

/* ---- HF.SHARD ------------------------------------------------------------------------------------ */

static void operate(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    if (ops->shard) {
        ops->shard(ops->shards, op, args);
        return;
    }
    hf_reply_error(&op->reply, "ERR this node does not accept administrative commands");
    hf_operation_done(op);
}

#define SUBCOMMAND(name_, arity_)                                                                                      \
    .name = "hf.shard|" name_, .arity = (arity_), .flags = HF_CMD_OPERATE | HF_CMD_ADMIN | HF_CMD_NO_MULTI,            \
    .operate = operate
#define AUDITED  .audit = {.kind = HF_AUDIT_MEMBERS, .first = 2}
#define DOC(...) HF_DOC(HF_GROUP_HOLDFAST, "0.4.0", __VA_ARGS__)

static const struct hf_command subcommands[] = {
    {SUBCOMMAND("list", 2),
     DOC("O(N) for N nodes", "",
         "Returns a map: version, operator (the owner of the lock), split (the one in progress), shards (each with its "
         "slots, state, size and nodes) and idle (the nodes without a shard). A shard that does not reply within 2 "
         "seconds is listed as unreachable. A node has heard = 1 if its leader, or another member of an unreachable "
         "shard, is connected to it. reads counts the reads since the start of a node, or of a shard's leader.")},
    {SUBCOMMAND("map", 2),
     HF_DOC(HF_GROUP_HOLDFAST, "0.5.0", "O(N) for N nodes", "",
            "Returns the newest map that this node knows, in an internal format for holdfast recover, or null.")},
    {SUBCOMMAND("assign", 4), AUDITED,
     DOC("One change of the map", "node:string shard:integer", "Makes an idle node a learner of a shard.")},
    {.name = "hf.shard|sizes",
     .arity = 4,
     .flags = HF_CMD_READ | HF_CMD_ADMIN | HF_CMD_NO_MULTI,
     .read = placement_read_sizes,
     HF_DOC(HF_GROUP_HOLDFAST, "0.5.0", "O(1) for each call", "cursor:string untagged:string",
            "Returns the next cursor, and the slot and the bytes of further keys, SQL databases or partitions of the "
            "node's shard. The first and the last cursor are empty. Keys are sampled, and their sizes scaled. "
            "Their slots are those under the given choice for untagged keys: spread or together.")},
    {SUBCOMMAND("unassign", 3), AUDITED,
     DOC("One change of the map", "node:string", "Withdraws the assignment of a node that has not joined its shard.")},
    {SUBCOMMAND("check", 2),
     HF_DOC(
         HF_GROUP_HOLDFAST, "0.5.0", "O(N) for N different commands", "",
         "Lists the commands that this node has seen with one shard, and that would fail with several. Each is a map "
         "of command, count, last-time, the flags fails-spread, fails-together, divisible and warning, and examples "
         "(users and keys). The list survives restarts, and CONFIG RESETSTAT clears it.")},
    {SUBCOMMAND("untagged", 3), AUDITED,
     HF_DOC(
         HF_GROUP_HOLDFAST, "0.5.0", "One change of the map", "choice:string",
         "Before the first split, chooses whether the keys without a hash tag will be SPREAD over the slots, or stay "
         "TOGETHER in slot 0.")},
    {SUBCOMMAND("split", -5), AUDITED,
     DOC("One change of the map", "parent:integer slots:string node:string...",
         "Begins to move slots, such as 8192-16383, to a new shard, and returns its id. Its nodes are learners of the "
         "parent that have caught up. The cluster finishes the split, or cancels it after 30 seconds.")},
    {SUBCOMMAND("prefer", -3), AUDITED,
     DOC("One change of the map", "shard:integer [node:string]", "Sets or removes the preferred leader of a shard.")},
    {SUBCOMMAND("pin", -3), AUDITED,
     DOC("One change of the map", "shard:integer [machine:string...]",
         "Sets or removes the machines on which holdfast rebalance keeps a shard.")},
    {SUBCOMMAND("stage", -3), AUDITED,
     DOC("One change of the map", "shard:integer [voters:integer node:string...]",
         "Records or clears the nodes that holdfast rebalance is adding to a shard, and the number of voters that it "
         "aims at, so that it can continue after an interruption.")},
    {SUBCOMMAND("lock", 4),
     DOC("O(1)", "owner:string ttl-ms:integer",
         "Takes or renews the lock that allows one holdfast rebalance at a time. Returns 1, or 0 if another owner "
         "holds it.")},
    {SUBCOMMAND("unlock", 3),
     DOC("O(1)", "owner:string", "Releases that lock. Returns 1, or 0 if this owner does not hold it.")},
    {SUBCOMMAND("spare", -3), AUDITED,
     HF_DOC(
         HF_GROUP_HOLDFAST, "0.5.0", "One change of the common state", "machine:string [OFF]",
         "Makes a machine a spare, or an ordinary one again. The idle nodes of a spare replace voters that have been "
         "silent for spare-after.")},
    HF_ROW_HELP("hf.shard", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_shard[] = {
    {.name = "hf.shard",
     .arity = -2,
     .subcommands = subcommands,
     DOC("Depends on the subcommand", "", "Lists the shards, and carries out the steps of holdfast rebalance.")},
    {.name = NULL},
};

/* ---- internal commands --------------------------------------------------------------------------- */

static int plan_step(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_reader in = hf_reader(args->at[1]);
    struct hf_map_step step;

    if (!placement_read_step(&in, &step))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put(&plan->payload, args->at[1].ptr, args->at[1].len);
    return 0;
}

#define DEFINE_APPLY(name, op)                                                                                         \
    static void apply_##name(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)                      \
    {                                                                                                                  \
        struct hf_map_step step;                                                                                       \
                                                                                                                       \
        if (placement_read_step(in, &step))                                                                            \
            placement_apply_step(cx, (op), &step, out);                                                                \
    }
DEFINE_APPLY(assign, HF_OP_SHARD_ASSIGN)
DEFINE_APPLY(unassign, HF_OP_SHARD_UNASSIGN)
DEFINE_APPLY(untagged, HF_OP_SHARD_UNTAGGED)
DEFINE_APPLY(split, HF_OP_SHARD_SPLIT)
DEFINE_APPLY(finish, HF_OP_SHARD_FINISH)
DEFINE_APPLY(cancel, HF_OP_SHARD_CANCEL)
DEFINE_APPLY(report, HF_OP_SHARD_REPORT)
DEFINE_APPLY(prefer, HF_OP_SHARD_PREFER)
DEFINE_APPLY(pin, HF_OP_SHARD_PIN)
DEFINE_APPLY(stage, HF_OP_SHARD_STAGE)
DEFINE_APPLY(lock, HF_OP_SHARD_LOCK)
DEFINE_APPLY(unlock, HF_OP_SHARD_UNLOCK)
DEFINE_APPLY(recover, HF_OP_SHARD_RECOVER)
DEFINE_APPLY(spare, HF_OP_SHARD_SPARE)
DEFINE_APPLY(recruit, HF_OP_SHARD_RECRUIT)

static void read_survey(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_store_meta *meta = hf_store_meta(cx->store);
    struct hf_pages_totals totals = hf_pages_totals(hf_store_pages(cx->store));
    struct hf_buf facts = {0};

    (void)args;
    hf_buf_put_u64(&facts, meta->applied_index);
    hf_buf_put_u64(&facts, meta->keys);
    hf_buf_put_u64(&facts, totals.n_named + (totals.default_pages != 0));
    hf_buf_put_u64(&facts, hf_common_head(cx->store).position);
    hf_buf_put_u64(&facts, (uint64_t)(cx->clock_ms > meta->log_time_ms ? cx->clock_ms : meta->log_time_ms));
    hf_buf_put_slice(&facts, meta->configuration);
    hf_reply_bulk(out, hf_buf_slice(&facts));
    hf_buf_free(&facts);
}

#define WRITE(name_, op_, flags_)                                                                                      \
    .name = "_shard-" #name_, .op = (op_), .level = (op_) < HF_OP_SHARD_SPARE ? HF_LEVEL_SHARDS : HF_LEVEL_MACHINES,   \
    .arity = 2, .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | (flags_)
#define STEP(name_, op_, flags_) {WRITE(name_, op_, flags_), .plan = plan_step, .apply = apply_##name_}
#define CHANGES_MAP              (HF_CMD_COMMON | HF_CMD_RIGHTS)

const struct hf_command hf_commands_placement_internal[] = {
    STEP(assign, HF_OP_SHARD_ASSIGN, CHANGES_MAP),
    STEP(unassign, HF_OP_SHARD_UNASSIGN, CHANGES_MAP),
    {.name = "_shard-untagged",
     .op = HF_OP_SHARD_UNTAGGED,
     .level = HF_LEVEL_UNTAGGED,
     .arity = 2,
     .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | CHANGES_MAP,
     .plan = plan_step,
     .apply = apply_untagged},
    STEP(split, HF_OP_SHARD_SPLIT, CHANGES_MAP),
    STEP(finish, HF_OP_SHARD_FINISH, CHANGES_MAP),
    STEP(cancel, HF_OP_SHARD_CANCEL, CHANGES_MAP),
    STEP(report, HF_OP_SHARD_REPORT, CHANGES_MAP),
    STEP(prefer, HF_OP_SHARD_PREFER, CHANGES_MAP),
    STEP(pin, HF_OP_SHARD_PIN, CHANGES_MAP),
    STEP(stage, HF_OP_SHARD_STAGE, CHANGES_MAP),
    STEP(spare, HF_OP_SHARD_SPARE, CHANGES_MAP),
    STEP(recruit, HF_OP_SHARD_RECRUIT, CHANGES_MAP),
    STEP(lock, HF_OP_SHARD_LOCK, 0),
    STEP(unlock, HF_OP_SHARD_UNLOCK, 0),
    STEP(recover, HF_OP_SHARD_RECOVER, HF_CMD_RIGHTS), /* a recovered shard 0 refuses HF_CMD_COMMON */
    {WRITE(drop, HF_OP_SHARD_DROP, 0), .plan = placement_plan_drop, .apply = placement_apply_drop},
    /* A hook of the dispatcher can delay the reply only of a command of this group. */
    {.name = HF_COMMAND_SURVEY, .arity = 2, .flags = HF_CMD_READ, .read = read_survey, .doc.group = HF_GROUP_TOPIC},
    {.name = NULL},
};
