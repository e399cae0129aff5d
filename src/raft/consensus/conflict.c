/* conflict.c: a node that has applied entries which its leader lacks (R900 to R903).
 *
 * Raft excludes that, unless disks have returned to an earlier state. This node may then have the last copy of
 * acknowledged writes. It ignores every leader and candidate that lacks them, so the core neither truncates its log nor
 * installs a copy. It still campaigns, and follows any leader that has the entries.
 *
 * While it has no such leader, it is in conflict: it reports the entry to the others (stop.c), and nothing may replace
 * its data. The file `conflict` keeps that across restarts, after which the state may be behind the applied index.
 *
 * Invariant: the entry of a conflict is durable here, and the conflict ends only under a leader that has it. */
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* A leader without a majority steps down within fewer election timeouts than this. */
#define RIVAL_TIMEOUTS 3ull

/* Returns one of this node's entries that the log of a leader or a candidate lacks; term 0 = none. If a term had two
 * leaders, the core would take their entries for equal, so uncommitted ones count too. */
static struct hf_position find_lacking(const struct hf_consensus *c, const struct hf_buf *lineage)
{
    struct hf_position committed = hf_lineage_find(&c->lineage, c->commit_index);

    return hf_lineage_check(lineage, committed) == HF_ENTRY_LACKING ? committed
                                                                    : hf_lineage_find_reuse(&c->lineage, lineage);
}

/* Whether this node has committed another entry at that index. An uncommitted one may differ, as Raft allows. */
static bool differs(const struct hf_consensus *c, struct hf_position theirs)
{
    return theirs.index <= c->commit_index && hf_lineage_check(&c->lineage, theirs) == HF_ENTRY_LACKING;
}

/* A leader of an earlier release sends no lineage, so only the terms in its messages can show a conflict. */
static bool contradicts(const struct hf_consensus *c, const struct raft_message *m, struct hf_log_entry *const *entries)
{
    const struct raft_append_entries *append = &m->append_entries;
    const struct raft_install_snapshot *copy = &m->install_snapshot;

    if (m->type == RAFT_INSTALL_SNAPSHOT)
        return copy->last_index > c->commit_index
                   ? copy->last_term < hf_lineage_find(&c->lineage, c->commit_index).term
                   : differs(c, (struct hf_position){copy->last_index, copy->last_term, 0});
    for (unsigned i = 0; i < append->n_entries; i++)
        if (differs(c, (struct hf_position){entries[i]->index, entries[i]->term, 0}))
            return true;
    return differs(c, (struct hf_position){append->prev_log_index, append->prev_log_term, 0});
}

void hf_consensus_describe_conflict(const struct hf_consensus *c, char *out, size_t size)
{
    snprintf(out, size,
             "this node has applied committed entries up to index %" PRIu64
             ", but the leader lacks some of them: other nodes have probably returned from disk snapshots. This node "
             "keeps its data, and does not serve (docs/operate/snapshots.md)",
             c->conflict.applied_index);
}

static void report(struct hf_consensus *c)
{
    char text[sizeof c->problem];

    hf_consensus_describe_conflict(c, text, sizeof text);
    HF_LOG_ERROR("consensus", text, "index=%" PRIu64 " term=%" PRIu64, c->conflict.entry.index, c->conflict.entry.term);
    hf_gauge_set(c->conflict.gauge, (int64_t)c->conflict.applied_index);
}

static void send_claim(struct hf_consensus *c, uint64_t to, struct hf_position entry)
{
    struct hf_buf *buf = hf_consensus_message(c);

    if (!hf_peers_link(c->peers, to, HF_CHANNEL_RAFT))
        return;
    hf_buf_put_u64(buf, c->raft.current_term);
    hf_position_put(buf, entry);
    hf_consensus_send_simple(c, to, HF_MSG_CONFLICT, hf_buf_slice(buf));
}

static void begin_conflict(struct hf_consensus *c, uint64_t leader, struct hf_position entry)
{
    struct hf_stored_conflict stored;

    HF_ASSERT(!c->conflict.is_active && entry.term != 0 && entry.index <= c->durable_index);
    c->conflict.is_active = true;
    c->conflict.entry = entry;
    c->conflict.applied_index = hf_consensus_stored_index(c); /* a start must find it in the journal */
    hf_store_u64(stored.applied_index, c->conflict.applied_index);
    hf_position_store(&stored.entry, entry);
    hf_consensus_save_side(c, HF_CONFLICT_NAME, hf_slice(&stored, sizeof stored));
    report(c);
    hf_consensus_send_conflict(c, leader);
    c->leader_id = 0; /* its read indexes belong to another log */
    if (hf_consensus_can_step(c))
        hf_consensus_after_step(c);
}

void hf_consensus_end_conflict(struct hf_consensus *c)
{
    if (!c->conflict.is_active)
        return;
    HF_LOG_INFO("consensus", "the leader has this node's entries again", "index=%" PRIu64, c->conflict.entry.index);
    c->conflict = (struct hf_conflict){.gauge = c->conflict.gauge};
    hf_gauge_set(c->conflict.gauge, 0);
    hf_consensus_save_side(c, HF_CONFLICT_NAME, (struct hf_slice){0});
}

bool hf_consensus_refuses_leader(struct hf_consensus *c, struct hf_other *o, uint64_t term,
                                 const struct raft_message *m, struct hf_log_entry *const *entries)
{
    struct hf_position lacking = {0};
    bool has_lineage = o->lineage_term == term;

    /* A deposed leader may lack committed entries without any fault, and the core's reply tells it the newer term
     * (R902). A leader that was found to agree only appends during its term, so one check is enough. */
    if (term < c->raft.current_term || (term == o->agreed_term && !c->conflict.is_active) || c->has_failed)
        return false;
    if (has_lineage)
        lacking = find_lacking(c, &o->lineage);
    if (lacking.term == 0 && m && contradicts(c, m, entries))
        lacking = hf_lineage_find(&c->lineage, c->commit_index);
    if (lacking.term == 0 && has_lineage && hf_lineage_check(&o->lineage, c->conflict.entry) == HF_ENTRY_PRESENT)
        hf_consensus_end_conflict(c);
    if (lacking.term == 0 && !c->conflict.is_active) {
        o->agreed_term = has_lineage && m ? term : 0;
        o->refused_term = 0;
        return false;
    }
    if (o->refused_term != term) {
        o->refused_entry = lacking;
        o->refused_since_ms = hf_consensus_now(c);
    }
    o->refused_term = term;
    if (c->conflict.is_active || lacking.index > c->durable_index) /* a crash could still lose that entry here */
        return true;
    /* A node that has a working leader is not the one that was left behind, and the other leader soon steps down. If it
     * does not, the members have changed since the snapshot, and each side has a majority (R908). */
    if (!hf_consensus_hears_leader(c) || hf_consensus_leader(c) == o->id)
        begin_conflict(c, o->id, lacking);
    else if (hf_consensus_now(c) - o->refused_since_ms > RIVAL_TIMEOUTS * c->config.election_timeout_ms)
        send_claim(c, o->id, o->refused_entry);
    return true;
}

/* A reverted node can have the higher last term, so the core would elect it although it lacks committed entries (R903).
 * The core denies a candidate with an older log itself, and its reply carries our term. */
bool hf_consensus_refuses_candidate(const struct hf_consensus *c, const struct hf_other *o,
                                    const struct raft_request_vote *m)
{
    struct hf_position last = hf_lineage_find(&c->lineage, hf_consensus_last_index(c));

    if (m->last_log_term < last.term || (m->last_log_term == last.term && m->last_log_index < last.index))
        return false;
    if (hf_lineage_find(&o->lineage, UINT64_MAX).term != m->last_log_term)
        return c->conflict.is_active;
    return find_lacking(c, &o->lineage).term != 0;
}

/* A comparison of digests may precede any message of a leader. Of two nodes with different logs, the one with the
 * higher commit index sees the difference, and then neither asks nor answers. */
bool hf_consensus_is_estranged(struct hf_consensus *c, uint64_t id)
{
    const struct hf_other *o = hf_consensus_other(c, id);

    if (c->conflict.is_active || !o)
        return c->conflict.is_active;
    return (o->refused_term != 0 && o->refused_term >= c->raft.current_term) || differs(c, o->committed);
}

void hf_consensus_send_committed(struct hf_consensus *c, uint64_t to, bool is_forced)
{
    struct hf_position committed = hf_lineage_find(&c->lineage, c->commit_index);
    struct hf_other *o = hf_consensus_other(c, to);
    struct hf_buf buf = {0};

    if (!o || (!is_forced && o->told_committed_term == committed.term) || !hf_peers_link(c->peers, to, HF_CHANNEL_RAFT))
        return;
    o->told_committed_term = committed.term;
    hf_position_put(&buf, committed);
    hf_consensus_send_simple(c, to, HF_MSG_COMMITTED, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

void hf_consensus_on_committed(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    struct hf_position committed = hf_position_read(&in);
    struct hf_other *o = hf_consensus_other(c, from);

    if (o && !in.failed)
        o->committed = committed;
}

void hf_consensus_send_conflict(struct hf_consensus *c, uint64_t to)
{
    if (c->conflict.is_active && c->is_raft_open)
        send_claim(c, to, c->conflict.entry);
}

void hf_consensus_load_conflict(struct hf_consensus *c, bool has_identity)
{
    struct hf_buf buf = {0};
    int rc = hf_consensus_load_side(c, HF_CONFLICT_NAME, &buf);
    struct hf_reader in = hf_reader(hf_buf_slice(&buf));
    const struct hf_stored_conflict *stored = (const void *)hf_reader_take(&in, sizeof *stored);

    c->conflict.applied_index = stored ? hf_load_u64(stored->applied_index) : 0;
    c->conflict.entry = stored ? hf_position_load(&stored->entry) : (struct hf_position){0};
    c->conflict.is_active = has_identity ? rc == 0 && hf_reader_done(&in) : rc == HF_E_FOREIGN;
    if (has_identity && c->conflict.is_active)
        report(c);
    hf_buf_free(&buf);
}
