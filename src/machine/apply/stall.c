/* stall.c: interrupts the queue of the state thread while memory or disk space is short. The loop limits the queue by
 * the size of its entries, but each short entry may use a whole budget (command/budget.h).
 *
 * The state thread then cuts its job before the next entry, and returns all later jobs of entries and reads unrun.
 * Maintenance continues. The loop collects the items in order, and submits them again when there is room. */
#include "apply/internal.h"

#define SLACK_BYTES      (16u << 20) /* beyond the store's memory, so that the usual throttles act first */
#define OUTPUT_BYTES_MAX (32u << 20) /* replies and feed of one job */

/* ---- on the state thread ------------------------------------------------------------------------- */

bool stall_cuts_job(struct state_job *j)
{
    struct stall *stall = &j->st->stall;

    if (j->is_resumed || j->kind == JOB_SWAP || j->kind == JOB_SUSPEND)
        stall->is_cutting = false;
    j->is_cut = stall->is_cutting && (j->kind == JOB_ITEMS || j->kind == JOB_REPORT);
    return j->is_cut;
}

bool stall_cuts_entry(struct state_job *j)
{
    struct hf_store *store = j->st->store;

    if (j->is_resumed && j->n_done == 0) /* the loop has decided that there is room */
        return false;
    j->is_cut = j->reply_bytes + j->feed.records.len > OUTPUT_BYTES_MAX ||
                hf_store_held_bytes(store) > hf_store_memory_max(store) + SLACK_BYTES ||
                commit_disk_demand(store) >= j->disk_room;
    j->st->stall.is_cutting = j->is_cut;
    return j->is_cut;
}

/* ---- on the loop thread -------------------------------------------------------------------------- */

static bool is_obsolete(const struct state_job *j)
{
    return j->database != j->st->database || j->st->is_closing;
}

void stall_abandon(struct hf_state *st)
{
    struct state_job *rest = st->stall.rest;

    if (!rest || !is_obsolete(rest))
        return;
    st->stall.rest = NULL;
    state_deliver_items(rest, true);
    state_job_recycle(rest);
}

void stall_take_rest(struct state_job *j)
{
    struct stall *stall = &j->st->stall;

    if (is_obsolete(j))
        return;
    if (!stall->rest) {
        stall->rest = state_job_new(j->st, JOB_ITEMS);
        stall->rest->database = j->database;
        stall->rest->is_resumed = true;
    }
    for (uint32_t i = j->n_done; i < j->n; i++) {
        uint32_t bytes = j->items[i] & ITEM_IS_READ ? 0 : ((const struct hf_state_entry *)j->items[i])->entry->len;

        state_job_push(stall->rest, j->items[i]);
        stall->rest->entry_bytes += bytes;
        j->entry_bytes -= bytes;
    }
    j->n = j->n_done;
}

void stall_go_on(struct hf_state *st)
{
    struct state_job *rest = st->stall.rest;

    if (rest) {
        if (st->n_out != 0 || is_obsolete(rest) || commit_is_memory_full(st))
            return;
        st->stall.rest = NULL;
        st->n_out++;
        state_submit(st, rest);
        st->env->post(st->env, &st->task);
    }
    if (st->stall.owes_report && !st->is_closing && !st->is_suspended)
        state_submit(st, state_job_new(st, JOB_REPORT));
    st->stall.owes_report = false;
}
