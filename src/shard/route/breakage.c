/* breakage.c: with one shard, records the commands that would fail with several, for the check before the first split.
 * command/confine.c does the same inside scripts and triggers. */
#include "map/breakage.h"
#include "command/ops.h"
#include "route/internal.h"

/* Following a Redis server prevents a split only while it lasts. */
const char *breakage_refusal(const struct hf_dispatch_req *req, int32_t slot)
{
    if (slot == HF_SLOT_ONE_SHARD && !hf_has_prefix_str(hf_slice_str(req->command->name), "hf.follow"))
        return HF_ERR_ONE_SHARD;
    if (req->command->special == HF_SPECIAL_LISTEN && !req->is_for_cluster)
        return "ERR in a cluster with several shards, HF.WATCH is available only on the port of cluster-listen";
    return NULL;
}

void breakage_record(struct hf_router *r, const struct hf_dispatch_req *req, unsigned kind)
{
    const struct hf_command *command = req->counts_as ? req->counts_as : req->command;
    struct hf_slice user = req->user ? hf_slice(req->user->name, req->user->name_len) : hf_slice_str("");
    struct hf_examples *examples = hf_stats_examples(r->parts.stats);
    struct hf_buf text = {0};

    if (kind == 0 || command->id >= hf_command_count() || hf_examples_count(examples, command->name, kind, user))
        return;
    if (command->special == HF_SPECIAL_LISTEN)
        hf_buf_put(&text, req->args.at[1].ptr,
                   req->args.at[1].len < HF_EXAMPLE_TEXT_BYTES ? req->args.at[1].len : HF_EXAMPLE_TEXT_BYTES);
    else
        definitions_explain(r, req, hf_breaks_choice(kind), &text);
    hf_examples_note(examples, command->name, kind, user, hf_buf_slice(&text));
    hf_buf_free(&text);
}

/* A shortcut for commands such as MGET, which can have many keys. */
static bool has_only_untagged_keys(const struct hf_command *cmd, const struct hf_args *args)
{
    if (cmd->keys.first != 1 || cmd->keys.last != -1 || cmd->visit != NULL)
        return false;
    for (uint32_t i = 1; i < args->n; i += (uint32_t)cmd->keys.step)
        if (args->at[i].len != 0 && memchr(args->at[i].ptr, '{', args->at[i].len) != NULL)
            return false;
    return true;
}

void breakage_check(struct hf_router *r, const struct hf_dispatch_req *req, int32_t slot)
{
    enum hf_untagged other = r->untagged == HF_UNTAGGED_SPREAD ? HF_UNTAGGED_TOGETHER : HF_UNTAGGED_SPREAD;
    int32_t other_slot = 0;
    unsigned kind;

    if (breakage_refusal(req, slot) != NULL) {
        breakage_record(r, req, HF_BREAKS_ALWAYS);
        return;
    }
    /* An import sends its keys singly if HF.MRESTORE is refused. */
    if (!topics_may_cross(r, req) || (slot >= 0 && req->command->slot != NULL) || req->command->op == HF_OP_RESTORE)
        return;
    if (other == HF_UNTAGGED_SPREAD || !has_only_untagged_keys(req->command, &req->args))
        other_slot = hf_command_slot(req->command, &req->args, other);
    kind = (slot == HF_SLOT_SEVERAL ? 1u << r->untagged : 0) | (other_slot == HF_SLOT_SEVERAL ? 1u << other : 0);
    if (slot == HF_SLOT_TOPICS || other_slot == HF_SLOT_TOPICS)
        topics_count(r, req);
    if (kind != 0)
        breakage_record(r, req, kind | (parts_can_divide(r, req) ? HF_BREAKS_UNLESS_DIVIDED : 0));
}
