/* due.c: the leader's search for transactions that have timed out, and for ids that have expired. */
#include "command/args.h"
#include "command/stored_map.h"
#include "store/items.h"
#include "topic/place.h"
#include "topic/realm.h"
#include "topic/topic.h"
#include "transaction/state.h"

#define IDS_PER_ROUND 256u /* of each set */

/* Adds a command for the ids of this set that are due, and returns the time until the next round that the set needs, or
 * -1. */
static int64_t add_due(struct hf_store *s, struct hf_slice set, int64_t now_ms, struct hf_reply *commands, uint32_t *n)
{
    struct hf_item item;
    uint32_t rank = 0;

    for (; rank < IDS_PER_ROUND && hf_store_item_at(s, set, rank, &item); rank++) {
        int64_t deadline_ms = (int64_t)hf_item_score(&item);

        if (deadline_ms > now_ms)
            return rank > 0 ? 0 : deadline_ms - now_ms;
        hf_reply_array(commands, 2);
        hf_reply_bulk_str(commands, "_txn-expire");
        hf_reply_bulk(commands, item.name);
        ++*n;
    }
    return rank > 0 ? 0 : -1;
}

/* The other side of a split has the rows too, until the cleanup. */
static bool coordinates(struct hf_store *s)
{
    return hf_store_entered(s) != 0 ? hf_slot_ownership(s, 0) == HF_OWNED : hf_stored_shard(s) == 0;
}

void hf_transaction_read_due(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_reply commands = {0};
    int64_t now_ms, open_ms = -1, idle_ms = -1;
    uint32_t n = 0;
    unsigned before;

    if (!hf_arg_int64(args, 1, &now_ms) || now_ms < 0) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    before = hf_broker_enter(cx->store);
    if (coordinates(cx->store) && hf_broker_realm_is_behind(cx->store)) {
        hf_reply_array(&commands, 1);
        hf_reply_bulk_str(&commands, "_realm-restored");
        n = 1;
        open_ms = 0;
    } else if (coordinates(cx->store)) {
        open_ms = add_due(cx->store, HF_TRANSACTIONS_OPEN, now_ms, &commands, &n);
        idle_ms = add_due(cx->store, HF_TRANSACTIONS_IDLE, now_ms, &commands, &n);
    }
    hf_store_select(cx->store, before);

    hf_reply_array(out, 3);
    hf_reply_int(out, open_ms < 0 || (idle_ms >= 0 && idle_ms < open_ms) ? idle_ms : open_ms);
    hf_reply_bulk_str(out, "");
    hf_reply_array(out, n);
    hf_buf_put(&out->buf, commands.buf.data, commands.buf.len);
    hf_reply_free(&commands);
}
