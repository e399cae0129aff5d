/* events.c: derives the keyspace events of a changed key from the row of the op that changed it. */
#include "command/events.h"

#include "command/command.h"
#include "command/feed.h"
#include "command/ops.h"

void hf_key_events(const struct hf_feed_record *r, void (*cb)(void *data, enum hf_event_class class, const char *name),
                   void *data)
{
    const struct hf_change *c = &r->change;
    const struct hf_command *row = hf_command_by_op(r->op);
    struct hf_op_events op = row ? row->events : (struct hf_op_events){0};
    struct hf_event events[2] = {op.event};
    bool exists = c->after != HF_TYPE_NONE, existed = c->before != HF_TYPE_NONE;
    bool moves_key = op.destination && op.event.class == HF_EVENTS_GENERIC; /* as opposed to one of its members */

    if (c->is_all)
        return;
    if (c->has_expired)
        cb(data, HF_EVENTS_EXPIRED, "expired");
    if (!existed && !exists)
        return;
    if (!existed || (exists && (moves_key || r->op == HF_OP_COPY || r->op == HF_OP_RESTORE)))
        cb(data, HF_EVENTS_NEW, "new");
    if (r->op == 0 && c->before == HF_TYPE_HASH) /* only the expiry of hash fields changes a key without a command */
        cb(data, HF_EVENTS_HASH, "hexpired");
    if (op.destination && exists && (moves_key || c->items >= c->items_before))
        events[0].name = op.destination;
    if (exists || !(op.is_del_only || op.event.class == HF_EVENTS_STRING)) {
        if (op.refine)
            op.refine(r, events);
        for (size_t i = 0; i < 2; i++)
            if (events[i].name)
                cb(data, events[i].class, events[i].name);
    }
    if (!exists && !moves_key && op.event.class != HF_EVENTS_EVICTED)
        cb(data, HF_EVENTS_GENERIC, "del");
}
