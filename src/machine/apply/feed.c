/* feed.c: submits committed entries to the state. Every node uses this path. */
#include "apply/apply.h"

#include "base/mem.h"

bool hf_state_feed(struct hf_state *st, struct hf_log_entry *e, struct hf_state_entry *claimed)
{
    struct hf_state_entry *req;

    if (hf_state_is_suspended(st)) {
        if (claimed) {
            claimed->is_failed = true;
            claimed->cb(claimed);
        }
        return true;
    }
    req = claimed ? claimed : hf_calloc(1, sizeof *req);
    req->entry = hf_log_entry_ref(e);
    hf_state_apply(st, req);
    return !hf_state_is_full(st);
}
