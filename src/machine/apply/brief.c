/* brief.c: runs a few short reads on the loop while no other thread uses the store, to save two thread switches.
 *
 * The loop submits all jobs that use the store and receives their completions, so it knows when none is out, and needs
 * no lock. All earlier entries have then been applied and their feed delivered, so the reads see what they would see on
 * the state thread (R1030). The first read that is aborted (store/pause.h) goes there with those after it. */
#include "apply/internal.h"

#define READS_MAX 8u /* so many cost the loop less than passing a job to the state thread */

static bool is_store_free(const struct hf_state *st)
{
    return st->n_users == 0 && st->longs.lanes.n == 0 && !st->stall.rest;
}

void brief_run(struct hf_state *st)
{
    struct state_job *j = st->open;

    if (!j || j->n > READS_MAX || j->entry_bytes != 0 || j->is_check || !is_store_free(st) || !st->are_settings_told ||
        st->is_failed || st->is_stopped || st->is_halted || hf_store_error(st->store, NULL) != 0)
        return;
    for (; j->n_done < j->n && j->items[j->n_done] & ITEM_IS_READ; j->n_done++) {
        struct hf_state_read *req = (struct hf_state_read *)(j->items[j->n_done] & ~ITEM_IS_READ);

        if (!req->is_short || !(req->tried ? inline_try(st, req, true) : long_reads_try_briefly(st, req)))
            break;
        hf_counter_add(st->stats.brief_reads, 1);
    }
    if (j->n_done < j->n)
        return;
    st->open = NULL;
    state_deliver_items(j, false);
    state_job_recycle(j);
}
