/* stint.h: a slice of long work on the loop thread. When it is over, the work must continue from a timer without delay,
 * so that sockets are read first; a posted task would run again in the same turn. */
#ifndef HF_BASE_STINT_H
#define HF_BASE_STINT_H

#include "base/env.h"

#define HF_STINT_NS 1000000u
/* An item takes about 0.1 microseconds, like a lookup in a table. Their number ends a stint also on virtual time. */
#define HF_STINT_ITEMS         16384u
#define HF_STINT_ITEMS_UNTIMED 256u

/* Zero it at the start of the slice. Short work never reads the clock. */
struct hf_stint {
    uint64_t began_ns, items, timed_items;
    bool is_over;
};

/* Counts work that has been done, and reports whether the slice must end. */
static inline bool hf_stint_count(struct hf_stint *s, struct hf_env *env, uint64_t items)
{
    uint64_t now_ns;

    s->items += items;
    if (s->is_over || s->items - s->timed_items < HF_STINT_ITEMS_UNTIMED)
        return s->is_over;
    now_ns = env->boot_ns(env);
    if (s->timed_items == 0)
        s->began_ns = now_ns;
    s->timed_items = s->items;
    s->is_over = s->items >= HF_STINT_ITEMS || now_ns - s->began_ns >= HF_STINT_NS;
    return s->is_over;
}

#endif
