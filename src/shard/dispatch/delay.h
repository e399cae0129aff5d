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
};
/* `delay` is borrowed until it is replaced; NULL = none. */
void hf_dispatcher_set_delay(struct hf_dispatcher *d, const struct hf_delay *delay);
void hf_delay_end(struct hf_dispatch_req *req);

#endif
