/* delay.h: delays the replies of applied writes, until the other shards have their changes (shard/distributor). Loop
 * thread only. */
#ifndef HF_DISPATCH_DELAY_H
#define HF_DISPATCH_DELAY_H

#include "dispatch/dispatch.h"

struct hf_delay {
    void *data;
    /* Reports whether the reply of this WRITE is delayed. Unless it is a renewal, it is alone in its lane. */
    bool (*concerns)(const struct hf_dispatch_req *req);
    /* Such a write was applied. The callee may change its reply and outcome. It must call hf_delay_end, after the
     * return and before hf_dispatcher_close. */
    void (*begin)(void *data, struct hf_dispatch_req *req);
    /* Returns the shards, as bits, for which this applied proposal must wait. They are collected in
     * req->awaited, and delay its reply even if it was not alone in its lane. */
    uint64_t (*debtors)(void *data, const struct hf_dispatch_req *req, const struct hf_propose_req *op);
};
/* `delay` is borrowed until it is replaced; NULL = none. */
void hf_dispatcher_set_delay(struct hf_dispatcher *d, const struct hf_delay *delay);
/* Reports whether `debtors` can return any shard for this proposal. */
bool hf_delay_may_have_debts(const struct hf_dispatch_req *req, const struct hf_propose_req *op);
/* Call it for each applied proposal of a write. */
void hf_delay_note(struct hf_dispatch_req *req, const struct hf_propose_req *op);
/* The replies of a lane keep their order. */
void hf_delay_end(struct hf_dispatch_req *req);

#endif
