/* self.c: who this node is, from the file DIR/identity to what follows from it.
 *
 * The loop thread waits for no disk, so a change goes like this: whoever wants it changes `identity_next` and calls
 * hf_consensus_save_identity. A thread writes that. When it is durable, and not before, it becomes `identity`, by which
 * the node speaks and acts, and the steps that waited for it are taken (follow_up): a node that others count on as a
 * member is one after a crash too, and one that was removed never starts again (R19). Changes that come while the file
 * is being written are written next, together. */
#include "base/crashpoint.h"
#include "consensus/internal.h"

static void write_identity(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    hf_crash_point("identity-before-save");
    c->saving.rc = hf_identity_save(c->env->fs, c->dir, &c->saving.identity);
    if (c->saving.rc == 0)
        hf_crash_point("identity-saved");
}

static void follow_up(struct hf_consensus *c, const struct hf_identity *was)
{
    const struct hf_identity *is = &c->identity;

    hf_consensus_level_saved(c);
    if (is->is_removed && !was->is_removed)
        hf_consensus_removal_saved(c);
    else if (is->node_id != 0 && was->node_id == 0)
        hf_consensus_joined(c);
    else if (was->is_joining && !is->is_joining)
        hf_consensus_ask_for_vote_soon(c);
    else if (is->is_formed && !was->is_formed)
        hf_consensus_formed(c);
    else if (!is->is_formed && !is->is_joining)
        hf_consensus_try_form(c);
}

static void on_written(struct hf_job *job);

static void begin_saving(struct hf_consensus *c)
{
    c->saving.is_running = true;
    c->saving.is_stale = false;
    c->saving.identity = c->identity_next;
    c->saving.job = (struct hf_job){.data = c, .run = write_identity, .done = on_written};
    c->env->executor_submit(c->env, c->meta_executor, &c->saving.job);
}

static void on_written(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    struct hf_identity was = c->identity;

    c->saving.is_running = false;
    if (c->is_closing || c->has_failed)
        return;
    if (c->saving.rc < 0) {
        hf_consensus_fail(c, c->saving.rc, "cannot write %s/identity: %s", c->dir, hf_strerror(c->saving.rc));
        return;
    }
    c->identity = c->saving.identity;
    if (c->saving.is_stale)
        begin_saving(c);
    follow_up(c, &was);
}

void hf_consensus_save_identity(struct hf_consensus *c)
{
    if (c->claim.is_lost || c->claim.is_granted) /* R74: claim.c writes the next one */
        return;
    if (c->saving.is_running)
        c->saving.is_stale = true;
    else
        begin_saving(c);
}
