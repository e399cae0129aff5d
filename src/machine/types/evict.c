/* evict.c: the internal write by which the leader evicts keys (shard/evictor). The leader chooses them from an earlier
 * state, so every node checks that the reasons still hold. */
#include "command/args.h"
#include "command/hidden.h"
#include "command/limit.h"
#include "command/ops.h"
#include "command/rows.h"
#include "command/stored_map.h"
#include "store/hold.h"
#include "store/realms.h"
#include "store/sample.h"
#include "types/types.h"

static int plan_evict(struct hf_plan *plan, const struct hf_args *args)
{
    hf_buf_put(&plan->payload, args->at[1].ptr, args->at[1].len);
    return 0;
}

static void apply_evict(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_limit limit = hf_limit_of(cx->store);
    uint64_t bytes = hf_read_u64(in);
    unsigned policy = hf_read_u8(in), selected = hf_store_selected(cx->store);
    bool is_wanted = bytes == limit.bytes && policy == limit.policy &&
                     (hf_store_entered(cx->store) != 0 || !hf_store_is_expiry_held(cx->store));
    struct hf_slots slots;
    bool is_sharded = hf_stored_served_slots(cx->store, &slots);
    enum hf_untagged untagged = hf_stored_untagged(cx->store);
    int64_t n = 0;

    while (hf_reader_left(in) != 0 && !in->failed) {
        unsigned database = hf_read_u8(in);
        uint64_t version = hf_read_u64(in);
        struct hf_slice key = hf_read_slice(in);
        struct hf_row row;

        in->failed = in->failed || database >= HF_DATABASES_MAX;
        if (in->failed || !is_wanted || (is_sharded && !hf_slots_have(&slots, hf_key_slot(key, untagged))))
            continue;
        hf_store_select(cx->store, database);
        if (hf_store_peek(cx->store, key, &row) && row.version == version && hf_row_is_evictable(&row)) {
            hf_store_evict(cx->store, key);
            n++;
        }
    }
    hf_store_select(cx->store, selected);
    hf_reply_int(out, n);
}

const struct hf_command hf_commands_internal_evict[] = {
    {
        .name = HF_COMMAND_EVICT,
        .op = HF_OP_EVICT,
        .level = HF_LEVEL_EVICTION,
        .arity = 2,
        .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI | HF_CMD_TENANT,
        .plan = plan_evict,
        .apply = apply_evict,
        HF_EVENT(EVICTED, "evicted"),
    },
    {.name = NULL},
};
