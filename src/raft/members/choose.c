/* choose.c: HF.MEMBER CHOICE, which needs no leader. It reports where this node's log ends, and stores what the tool
 * has decided (map/choice.h). */
#include "base/util.h"
#include "members/internal.h"

#include <inttypes.h>
#include <stdio.h>

void hf_members_answer_choice(struct hf_consensus *c, int rc)
{
    struct hf_choosing *k = &c->membership->choosing;
    struct hf_member_request *req = k->request;
    /* The node of a child whose split may have been canceled cannot be recovered. */
    bool is_usable = c->is_raft_open && !c->identity.is_joining && c->identity.split_version == 0;
    char text[128], incarnation[33];

    if (!req)
        return;
    k->request = NULL;
    hf_format_hex(incarnation, c->identity.incarnation, sizeof c->identity.incarnation);
    if (rc == 0)
        snprintf(text, sizeof text, "OK %s %" PRIu64 " %" PRIu64, incarnation,
                 is_usable ? hf_consensus_last_term(c) : 0, is_usable ? hf_journal_next_index(c->journal) - 1 : 0);
    else
        snprintf(text, sizeof text, "UNKNOWN the choice may not have been stored: %s", hf_strerror(rc));
    req->cb(req, rc, text);
}

static void write_choice(struct hf_job *job)
{
    struct hf_consensus *c = job->data;
    struct hf_choosing *k = &c->membership->choosing;

    k->rc = *k->next.action ? hf_choice_save(c->env->fs, c->dir, HF_CHOICE_NAME, &k->next) : 0;
}

static void on_written(struct hf_job *job)
{
    struct hf_consensus *c = job->data;

    hf_members_answer_choice(c, c->membership->choosing.rc);
}

const char *hf_members_choose(struct hf_consensus *c, struct hf_member_request *req)
{
    struct hf_choosing *k = &c->membership->choosing;

    if (k->request || c->is_closing)
        return "TRYAGAIN another choice is being stored";
    *k->next.action = 0;
    if (*req->other && !hf_choice_parse(req->other, &k->next))
        return "ERR this is not a choice of holdfast rebalance --lost";
    k->request = req;
    k->job = (struct hf_job){.data = c, .run = write_choice, .done = on_written};
    c->env->executor_submit(c->env, c->meta_executor, &k->job);
    return NULL;
}

void hf_members_set_recovering(struct hf_consensus *c, bool (*is_recovering)(void *data))
{
    c->membership->choosing.is_recovering = is_recovering;
}
