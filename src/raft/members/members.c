/* members.c: opens, starts and closes a member of the Raft group, and handles the hooks that consensus calls. */
#include "members/internal.h"

#include <stdio.h>

static void on_message(struct hf_consensus *c, uint64_t from, uint8_t type, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);

    if (type == HF_MSG_OPERATE) {
        hf_members_on_operate(c, from, payload);
    } else if (type == HF_MSG_OPERATED) {
        hf_members_on_operated(c, from, payload);
    } else if (type == HF_MSG_ASK_SILENCE) {
        hf_members_on_ask_silence(c, from, payload);
    } else if (type == HF_MSG_SILENCE) {
        hf_members_on_silence(c, from, payload);
    } else if (type == HF_MSG_DRAIN) {
        hf_members_on_drain(c, from, payload);
    } else if (type == HF_MSG_DRAINED) {
        hf_members_on_drained(c, from, payload);
    } else {
        uint64_t index = hf_read_u64(&r);

        if (hf_reader_done(&r) && hf_consensus_knows(c, from))
            hf_members_on_removed(c, index, "the leader");
    }
}

static void on_step(struct hf_consensus *c)
{
    hf_members_roster_on_step(c);
    if (c->membership->operation.is_active || c->membership->requests)
        c->env->post(c->env, &c->membership->request_task);
}

static void on_tick(struct hf_consensus *c)
{
    hf_members_check_succession(c);
    hf_members_look_for_members(c);
    hf_members_operate_progress(c);
    hf_members_check_spares(c);
    hf_members_watch(c);
}

static const struct hf_membership_hooks hooks = {
    .on_message = on_message,
    .on_step = on_step,
    .on_tick = on_tick,
    .on_stored = hf_members_try_form,
    .on_configuration = hf_members_check_self,
    .on_installed = hf_members_ask_for_vote_soon,
    .on_leaving = hf_members_operate_leaving,
    .on_fatal_damage = hf_members_fail_damaged,
    .on_unreadable = hf_members_on_unreadable,
};

static int read_list(struct hf_consensus *c, const char *list, char *why, size_t why_size)
{
    struct hf_member *self = &c->membership->listed[0];

    if (list && *list)
        return hf_members_parse(list, c->membership->listed, &c->membership->n_listed, why, why_size);
    self->id = c->config.node_id;
    snprintf(self->address, sizeof self->address, "%s", *c->peer_address ? c->peer_address : c->listen_address);
    c->membership->n_listed = 1;
    return 0;
}

static int open_files(struct hf_consensus *c, char *why, size_t why_size)
{
    struct hf_fs *fs = c->env->fs;
    struct hf_choosing *k = &c->membership->choosing;
    int rc;

    k->is_waiting = hf_choice_load(fs, c->dir, HF_CHOICE_REJOIN_NAME, &k->awaited);
    rc = hf_members_is_repair_enabled(c) ? hf_damaged_finish_rejoin(fs, c->dir, why, why_size) : 0;
    k->is_waiting = k->is_waiting && hf_choice_load(fs, c->dir, HF_CHOICE_REJOIN_NAME, &k->awaited); /* unless wiped */
    if (rc == 0 && k->is_waiting) {
        snprintf(why, why_size, HF_CHOICE_WAITING "%s to serve", k->awaited.action);
        return HF_E_CORRUPT;
    }
    if (rc == 0)
        rc = hf_members_open_identity(c, why, why_size);
    if (rc == 0)
        rc = hf_members_open_ancestors(c, why, why_size);
    if (rc == 0)
        rc = hf_damaged_check(fs, c->dir, why, why_size);
    if (rc < 0)
        return rc;
    c->config.node_id = c->identity.node_id;
    if (!*c->peer_address && c->identity.is_joining && !hf_address_is_dialable(c->listen_address)) {
        hf_free(c->peer_address); /* a former founder had its address only in the list of members */
        c->config.peer_address = c->peer_address = hf_strdup(c->identity.address);
    }
    rc = hf_consensus_open_log(c, why, why_size);
    if (rc < 0 || c->identity.is_formed || c->identity.is_joining || c->recovered.next_index <= 1)
        return rc;
    /* The node stopped after writing the first entry, before it recorded that in its identity. */
    c->identity.is_formed = true;
    rc = hf_identity_save(fs, c->dir, &c->identity);
    if (rc < 0)
        snprintf(why, why_size, "cannot write %s/identity: %s", c->dir, hf_strerror(rc));
    return rc;
}

/* A lost node does not touch its files. It has a blank journal, and an empty state with file number 0. */
static int open_as_lost(struct hf_consensus *c, char *why, size_t why_size)
{
    int rc;

    if (c->journal)
        hf_journal_close(c->journal);
    c->journal = NULL;
    hf_marker_free(&c->marker);
    rc = hf_members_lose(c, why, why_size);
    return rc < 0 ? rc : hf_journal_open_blank(c->env, c->stats, &c->journal);
}

int hf_members_open(struct hf_env *env, const struct hf_consensus_config *config,
                    const struct hf_consensus_events *events, struct hf_stats *stats, struct hf_consensus **out,
                    char *why, size_t why_size)
{
    struct hf_consensus *c = hf_consensus_new(env, config, events, stats);
    int rc;

    c->hooks = &hooks;
    c->membership = hf_calloc(1, sizeof *c->membership);
    c->membership->level_next = c->level;
    c->membership->succession.gauge =
        hf_stats_gauge(stats, "raft_recovered_elsewhere", NULL,
                       "1 if this node refuses reads and writes, because its cluster was recovered elsewhere.");
    hf_members_operate_init(c);
    hf_members_spares_init(c);
    rc = read_list(c, config->members, why, why_size);
    if (rc == 0)
        rc = hf_consensus_lock(c, why, why_size);
    if (rc == 0) {
        rc = open_files(c, why, why_size);
        if (rc == HF_E_CORRUPT)
            rc = open_as_lost(c, why, why_size);
    }
    if (rc < 0) {
        hf_members_close(c);
        return rc;
    }
    c->membership->identity_next = c->identity;
    c->membership->may_be_demoted = c->identity.wants_vote && !c->identity.is_joining;
    *out = c;
    return 0;
}

int hf_members_start(struct hf_consensus *c, uint64_t durable_index, uint64_t applied_index, char *why, size_t why_size)
{
    int rc = c->membership->claim.is_lost ? 0 : hf_consensus_check_parts(c, durable_index, why, why_size);

    if (rc < 0)
        rc = hf_members_lose(c, why, why_size);
    if (rc == 0)
        rc = hf_consensus_prepare(c, durable_index, applied_index, why, why_size);
    if (rc < 0)
        return rc;
    if (!c->membership->claim.is_lost)
        hf_consensus_delete_old(c);
    rc = hf_members_listen(c, why, why_size);
    if (rc < 0)
        return rc;
    if (c->membership->claim.is_lost) {
        hf_members_claim_start(c);
        return 0;
    }
    if (!c->marker.install_pending && !hf_consensus_was_member(c)) {
        if (c->identity.is_joining)
            hf_members_join_begin(c);
        else
            hf_members_try_form(c);
    }
    return hf_consensus_run(c, why, why_size);
}

void hf_members_close(struct hf_consensus *c)
{
    struct hf_membership *membership;

    if (!c)
        return;
    membership = c->membership;
    c->is_closing = true;
    hf_members_operate_close(c);
    hf_members_answer_choice(c, HF_E_CANCELED);
    hf_members_join_close(c);
    c->env->timer_stop(c->env, &c->membership->drain_timer);
    c->env->timer_stop(c->env, &c->membership->damage.timer);
    c->env->timer_stop(c->env, &c->membership->spares.timer);
    hf_consensus_free(c); /* waits for the jobs that use `membership` */
    hf_members_roster_free(&membership->roster);
    hf_buf_free(&membership->succession.ancestors);
    hf_free(membership);
}
