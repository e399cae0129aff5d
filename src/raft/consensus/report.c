/* report.c: what the members report to each other once a second and on every new link: feature level, zone, disk space,
 * the oldest entry that is still needed, and the index that the receiver has acknowledged. The layouts are in codec.h.
 */
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>

static void send_level(struct hf_consensus *c, uint64_t to)
{
    struct hf_buf buf = {0};

    hf_buf_put_u32(&buf, HF_LEVEL_MAX);
    hf_consensus_put_placement(c, to, &buf);
    if (c->config.apply_bytes != 0) {
        if (buf.len == sizeof(uint32_t))
            hf_buf_put(&buf, (uint8_t[3]){0}, 3); /* the same as no placement */
        hf_buf_put_u64(&buf, c->config.apply_bytes);
    }
    if (hf_peers_link(c->peers, to, HF_CHANNEL_RAFT))
        hf_consensus_send_simple(c, to, HF_MSG_LEVEL, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

void hf_consensus_on_level(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint32_t level = hf_read_u32(&r);
    struct hf_other *o = hf_consensus_other(c, from);

    if (r.failed || !o)
        return;
    o->level = level;
    hf_consensus_read_placement(c, o, &r);
    o->apply_bytes = hf_read_u64(&r);
}

uint64_t hf_consensus_members_apply_bytes(struct hf_consensus *c, bool *is_complete)
{
    uint64_t lowest = c->config.apply_bytes;

    *is_complete = c->is_raft_open;
    for (unsigned i = 0; c->is_raft_open && i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        const struct hf_other *o = hf_consensus_other(c, s->id);

        if (s->role == RAFT_SPARE || s->id == c->config.node_id)
            continue;
        if (o && o->apply_bytes != 0)
            lowest = hf_min_u64(lowest, o->apply_bytes);
        else
            *is_complete = false;
    }
    return lowest;
}

/* The first configuration has no names, because all founders must compute the same one, whatever their release. The
 * leader adds them later (members/change.c). */
static void send_name(struct hf_consensus *c, uint64_t to)
{
    const struct raft_server *self = hf_consensus_server(c, c->config.node_id);
    char name[HF_MEMBER_NAME_BYTES + 1];
    struct hf_buf *buf;

    if (!c->identity.name[0] || (self && strcmp(hf_consensus_member_name(self, name), c->identity.name) == 0))
        return;
    buf = hf_consensus_message(c);
    hf_buf_put_slice(buf, hf_slice_str(c->identity.name));
    hf_consensus_send_note(c, to, HF_MSG_NAME, hf_buf_slice(buf));
}

void hf_consensus_on_name(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    struct hf_slice name = hf_read_slice(&r);
    struct hf_other *o = hf_consensus_other(c, from);

    if (!r.failed && o && hf_member_name_is_good(name))
        snprintf(o->announced_name, sizeof o->announced_name, "%.*s", (int)name.len, (const char *)name.ptr);
}

static void send_match(struct hf_consensus *c, uint64_t to)
{
    raft_index match = 0;
    struct hf_buf *buf;

    if (!c->is_raft_open || c->is_held || !hf_consensus_is_leader(c) || !hf_peers_link(c->peers, to, HF_CHANNEL_RAFT) ||
        raft_match_index(&c->raft, to, &match) != 0 || match == 0)
        return;
    buf = hf_consensus_message(c);
    hf_buf_put_u64(buf, raft_current_term(&c->raft));
    hf_buf_put_u64(buf, match);
    hf_consensus_send_simple(c, to, HF_MSG_MATCH, hf_buf_slice(buf));
}

/* R75: within a term, no entry that its leader has counted is truncated. This detects losses that the files cannot
 * show, such as a directory that was restored from an older copy. */
void hf_consensus_on_match(struct hf_consensus *c, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint64_t term = hf_read_u64(&r), match = hf_read_u64(&r), last = hf_journal_next_index(c->journal) - 1;
    char why[HF_DAMAGED_WHY_BYTES];

    if (r.failed || term != raft_current_term(&c->raft) || match <= last)
        return;
    snprintf(why, sizeof why,
             "the journal in %s ends at index %" PRIu64 ", but this node has acknowledged entries up to %" PRIu64
             "; run holdfast repair --dir %s --from-peers",
             c->dir, last, match, c->dir);
    c->hooks->on_fatal_damage(c, HF_E_CORRUPT, why);
}

/* A new link needs the lineage before the match index. It is repeated until the member follows. */
static void send_lineage(struct hf_consensus *c, uint64_t to)
{
    struct hf_other *o = hf_consensus_other(c, to);
    raft_index match = 0;

    if (o && hf_consensus_is_leader(c) && !c->is_held && !hf_consensus_is_mute(c) &&
        (o->told_term != c->raft.current_term || (raft_match_index(&c->raft, to, &match) == 0 && match == 0)))
        hf_consensus_send_lineage(c, o);
}

void hf_consensus_send_reports(struct hf_consensus *c, uint64_t to)
{
    hf_consensus_send_clock(c, to);
    send_name(c, to); /* first, so that the leader has all names when it raises the level */
    send_level(c, to);
    hf_consensus_send_pace(c, to);
    hf_consensus_send_room(c, to);
    hf_consensus_send_committed(c, to, true);
    send_lineage(c, to);
    hf_consensus_send_conflict(c, to);
    hf_consensus_send_stops(c, to);
    send_match(c, to);
    hf_consensus_send_resigned(c, to);
}

void hf_consensus_on_status(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    struct hf_other *o = hf_consensus_other(c, from);
    uint64_t needs, term;
    uint8_t flags;

    (void)hf_read_u64(&r); /* HF_MSG_CLOCK has the wall clock too */
    needs = hf_read_u64(&r);
    term = hf_read_u64(&r);
    flags = hf_read_u8(&r);
    if (!hf_reader_done(&r) || !o)
        return;
    o->disk = flags;
    if (needs != 0) {
        o->needs_from = needs;
        o->needs_term = term;
    }
    hf_consensus_review_disks(c);
}

void hf_consensus_send_status(struct hf_consensus *c)
{
    struct hf_buf buf = {0};

    if (!c->is_raft_open || c->is_held)
        return;
    hf_buf_put_u64(&buf, (uint64_t)c->env->wall_ms(c->env));
    hf_buf_put_u64(&buf, hf_consensus_is_leader(c) ? hf_consensus_needed_from(c) : 0);
    hf_buf_put_u64(&buf, raft_current_term(&c->raft));
    hf_buf_put_u8(&buf, c->disk);
    for (uint32_t i = 0; i < c->n_others; i++)
        if (hf_peers_link(c->peers, c->others[i].id, HF_CHANNEL_RAFT))
            hf_consensus_send_simple(c, c->others[i].id, HF_MSG_STATUS, hf_buf_slice(&buf));
    hf_buf_free(&buf);
    for (uint32_t i = 0; i < c->n_others; i++)
        hf_consensus_send_reports(c, c->others[i].id);
    hf_consensus_watch_clocks(c);
}
