/* current.c: see current.h. The loop may read the published entry, because only the loop releases it. */
#include "apply/current.h"

#include "apply/internal.h"

void current_begin(struct hf_state *st, const struct hf_log_entry *e)
{
    struct hf_current *c = &st->current;

    if (e->index > c->last_index)
        c->attempt = NULL;
    current_set_command(c, e, 0);
    atomic_store_explicit(&c->began_ns, st->env->boot_ns(st->env), memory_order_relaxed);
    atomic_store_explicit(&c->entry, e, memory_order_release);
}

void current_end(struct hf_state *st, const struct hf_log_entry *e, int err)
{
    struct hf_current *c = &st->current;

    atomic_store_explicit(&c->entry, NULL, memory_order_relaxed);
    if (!c->attempt || err == HF_E_NOMEM) /* the node ends; other errors name their own cause */
        return;
    c->attempt->position = 0;
    if (err == 0 && e->index >= c->attempt->fatal_position >> 16)
        c->attempt->fatal_position = 0;
}

const struct hf_log_entry *hf_state_current(struct hf_state *st, uint32_t *command, uint64_t *elapsed_ms)
{
    const struct hf_log_entry *e = atomic_load(&st->current.entry);
    uint64_t began_ns;

    *command = atomic_load(&st->current.command);
    began_ns = atomic_load(&st->current.began_ns);
    *elapsed_ms = (st->env->boot_ns(st->env) - began_ns) / 1000000;
    return e == atomic_load(&st->current.entry) ? e : NULL;
}

void hf_state_record_attempt(struct hf_state *st, volatile struct hf_attempt *attempt, uint64_t last_index)
{
    st->current.attempt = attempt;
    st->current.last_index = last_index;
}
