/* due.c: the leader's search for transactions that have timed out, and for ids that have expired. */
#include "command/stored_map.h"
#include "store/items.h"
#include "topic/place.h"
#include "topic/realm.h"
#include "topic/visit.h"
#include "transaction/state.h"

#define IDS_A_VISIT 256u /* of each set */

static void add_due(struct hf_visit *v, struct hf_slice set)
{
    uint8_t id[HF_TRANSACTIONAL_ID_BYTES_MAX];
    struct hf_transaction t;
    struct hf_item item;
    uint64_t work = 0;

    for (uint32_t rank = 0;
         rank < IDS_A_VISIT && work < HF_VISIT_STEP_WORK && hf_store_item_at(v->store, set, rank, &item) &&
         hf_visit_is_due(v, (int64_t)hf_item_score(&item), 0);
         rank++) {
        hf_reply_array(v->out, 2);
        hf_reply_bulk_str(v->out, "_txn-expire");
        hf_reply_bulk(v->out, item.name);
        hf_visit_again(v, v->now_ms);
        /* The commands of a step may share an entry. */
        (void)hf_transaction_load(v->store, hf_slice(memcpy(id, item.name.ptr, item.name.len), item.name.len), &t);
        work +=
            1 + hf_transaction_partitions(v->store, &t) + t.n_groups + t.offsets_bytes / HF_TRANSACTION_MEMBER_BYTES;
    }
    v->work += (uint32_t)hf_min_u64(work, HF_VISIT_STEP_WORK);
}

void hf_transaction_visit(struct hf_visit *v)
{
    /* A child of shard 0 has the root's rows until the cleanup. */
    if (v->subject.realm == 0 ? hf_stored_shard(v->store) != 0 : hf_slot_ownership(v->store, 0) != HF_OWNED)
        return;
    if (hf_broker_realm_is_behind(v->store)) {
        hf_reply_array(v->out, 1);
        hf_reply_bulk_str(v->out, "_realm-restored");
        hf_visit_again(v, v->now_ms);
        return;
    }
    add_due(v, HF_TRANSACTIONS_OPEN);
    add_due(v, HF_TRANSACTIONS_IDLE);
}
