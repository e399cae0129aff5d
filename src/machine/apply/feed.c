/* feed.c: submits committed entries to the state. Every node uses this path. */
#include "apply/apply.h"

#include "base/mem.h"
#include "command/ops.h"

/* Settings, the level, the map and restore points have effects outside the state: in `identity`, in a fork, in the
 * archive. These must not outlast their entry in a power cut (R1017). */
bool hf_state_may_precede_disk(const struct hf_log_entry *e)
{
    struct hf_entry_reader reader;
    struct hf_slice payload;
    uint16_t op;

    if (hf_entry_preview(&reader, hf_slice(e->data, e->len)) != 0)
        return false;
    while (hf_entry_next(&reader, &op, &payload))
        if (op == HF_OP_SETTING || op == HF_OP_LEVEL || (op >= HF_OP_FIRST_COMMON && op < HF_OP_FIRST_TENANT))
            return false;
    return true;
}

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
