/* guess.c: tries a write with HF_CMD_MAY_READ as a linearizable read first, so that it needs no entry if it changes
 * nothing, like the pop of an empty list. If it would change something, it starts again as a write.
 *
 * A wrong guess costs a gate and a read. Commands with the same name and the same key or script share a cell, and after
 * a wrong guess the cell lets some of them go straight to the log. Their number grows unless 2 of 3 guesses are right.
 */
#include "apply/limit.h"
#include "base/util.h"
#include "dispatch/internal.h"

#define DOUBT_MAX      6u   /* so at least one of 65 commands is tried */
#define NAME_BYTES_MAX 256u /* that are hashed */

static struct guess_cell *cell_of(const struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = req->lane->d;
    uint32_t at = req->command->doc.group == HF_GROUP_SCRIPTING ? 1 : 0;
    struct hf_slice name;

    if (at == 0 && !hf_command_next_key(req->command, &req->args, &at))
        at = 1;
    name = req->args.at[at];
    return &d->guesses[hf_crc32c((uint32_t)req->context.carrier.realm << 10 ^ req->command->id ^
                                     (uint32_t)name.len << 16,
                                 name.ptr, hf_min_u64(name.len, NAME_BYTES_MAX)) %
                       (sizeof d->guesses / sizeof *d->guesses)];
}

/* At maxmemory, a write can be refused although it would change nothing. */
static bool may_be_refused(const struct hf_dispatch_req *req)
{
    const struct hf_dispatcher *d = req->lane->d;

    return (req->command->flags & HF_CMD_DENYOOM) && d->admit != NULL && hf_state_limit(d->state)->bytes != 0 &&
           hf_state_size(d->state).bytes >= hf_state_limit(d->state)->bytes;
}

void hf_guess_begin(struct hf_dispatch_req *req)
{
    struct guess_cell *cell = cell_of(req);

    if (may_be_refused(req))
        return;
    if (cell->n_skipped != 0) {
        cell->n_skipped--;
        return;
    }
    if (!cell->was_right) /* or a burst of a slow script would run twice */
        cell->n_skipped = 1u << DOUBT_MAX;
    req->is_guess = true;
    req->level = HF_READ_LINEARIZABLE;
    req->writer = req->command;
    req->command = hf_command_reader(req->writer);
}

void hf_guess_count(const struct hf_dispatch_req *req, bool is_right)
{
    struct guess_cell *cell = cell_of(req);

    cell->was_right = is_right;
    if (is_right) {
        cell->n_skipped = 0;
        if (cell->doubt != 0)
            cell->doubt--;
        return;
    }
    cell->n_skipped = (uint8_t)(1u << cell->doubt);
    cell->doubt = (uint8_t)hf_min_u64(cell->doubt + 2u, DOUBT_MAX);
}

/* Beside other writes, it shares their entry instead of making them wait. CLIENT PAUSE must hold it in any case. */
void hf_guess_review(struct hf_dispatch_req *req)
{
    const struct hf_lane *lane = req->lane;

    if (lane->inlining.write_seq > req->seq || lane->kind == KIND_WRITE || lane->kind == KIND_SQL ||
        lane->d->pause.until_ms != 0)
        hf_dispatch_write_after_all(req);
}
