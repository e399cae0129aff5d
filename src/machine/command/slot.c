/* slot.c: see slot.h. */
#include "command/slot.h"

#include "command/nest.h"
#include "command/ops.h"

#include <string.h>

/* Planning refuses deeper commands. The wrappers of a whole request do not count towards its limit. */
#define DEPTH_MAX (HF_NEST_DEPTH_MAX + 4)

struct search {
    int32_t slot;
    uint32_t depth;
};

int32_t hf_slot_join(int32_t a, int32_t b)
{
    if (a == HF_SLOT_ONE_SHARD || b == HF_SLOT_ONE_SHARD)
        return HF_SLOT_ONE_SHARD;
    if (a == HF_SLOT_ALL || b == HF_SLOT_ALL) /* the whole would have to be atomic */
        return HF_SLOT_SEVERAL;
    if (a == HF_SLOT_NONE || b == HF_SLOT_NONE)
        return a == HF_SLOT_NONE ? b : a;
    return a == b ? a : HF_SLOT_SEVERAL;
}

int32_t hf_prefix_slot(struct hf_slice prefix)
{
    const uint8_t *open = prefix.len != 0 ? memchr(prefix.ptr, '{', prefix.len) : NULL;
    const uint8_t *close = open ? memchr(open, '}', prefix.len - (size_t)(open - prefix.ptr)) : NULL;

    return close != NULL && close != open + 1 ? (int32_t)hf_key_slot(prefix) : HF_SLOT_SEVERAL;
}

static bool add(struct search *s, int32_t slot)
{
    s->slot = hf_slot_join(s->slot, slot);
    return s->slot >= HF_SLOT_NONE;
}

static bool add_key(void *data, struct hf_slice key, bool is_prefix, unsigned access)
{
    (void)access;
    return add(data, is_prefix ? hf_prefix_slot(key) : (int32_t)hf_key_slot(key));
}

static int32_t slot_at(const struct hf_command *cmd, const struct hf_args *args, uint32_t depth);

static bool add_command(void *data, const struct hf_args *words)
{
    struct search *s = data;
    struct hf_reply none = {.discard = true};
    const struct hf_command *row;

    if (words->n == 0 || s->depth == DEPTH_MAX)
        return true;
    row = hf_command_resolve_internal(words);
    if (row == NULL)
        row = hf_command_resolve(words, &none);
    return row == NULL || add(s, slot_at(row, words, s->depth + 1));
}

static int32_t keys_slot_at(const struct hf_command *cmd, const struct hf_args *args, uint32_t depth)
{
    struct search s = {cmd->flags & HF_CMD_COMMON ? 0 : HF_SLOT_NONE, depth};

    for (uint32_t at = 0; hf_command_next_key(cmd, args, &at);)
        if (!add(&s, (int32_t)hf_key_slot(args->at[at])))
            return s.slot;
    /* What the rows of topics visit are names of permissions. */
    if (cmd->visit != NULL && cmd->doc.group != HF_GROUP_TOPIC && cmd->special != HF_SPECIAL_NODE)
        cmd->visit(args, &(struct hf_inside){.data = &s, .on_command = add_command, .on_key = add_key});
    return s.slot;
}

static int32_t slot_at(const struct hf_command *cmd, const struct hf_args *args, uint32_t depth)
{
    int32_t slot;

    if (cmd->flags & HF_CMD_ONE_SHARD)
        return HF_SLOT_ONE_SHARD;
    if (cmd->flags & HF_CMD_EVERY_SHARD)
        return HF_SLOT_ALL;
    if (cmd->slot)
        return cmd->slot(args);
    slot = keys_slot_at(cmd, args, depth);
    /* A retry must reach the shard that has the reply, whichever node it is sent to. */
    return cmd->op == HF_OP_ONCE && slot == HF_SLOT_NONE ? 0 : slot;
}

int32_t hf_command_slot(const struct hf_command *cmd, const struct hf_args *args)
{
    return slot_at(cmd, args, 0);
}

bool hf_command_leaves_slot(const struct hf_command *cmd, const struct hf_args *args, int32_t slot)
{
    int32_t used = hf_command_slot(cmd, args);

    return used != HF_SLOT_NONE && (used < 0 || used != slot);
}
