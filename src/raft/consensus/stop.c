/* stop.c: the stop of writes after a member has reported an applied entry that the leader lacks (R904 to R906).
 *
 * Each further write would be lost if the operator chooses that member's log. The leader verifies the report against
 * its lineage. The stop is not a log entry, because earlier releases could not apply one. Instead all members store the
 * verified reports and send them to each other once a second. A lifted report is kept, because its member repeats it.
 *
 * The report of a recovery is kept in the same way, and stops reads too (R961). No log has its entry, whose term is 0.
 * The hash identifies the recovered incarnation, so that lifting the report does not admit a later recovery.
 *
 * Invariant: the state of a report only advances, from active to lifted (enum hf_stop_state). Members therefore reach
 * the same table in any order of their messages, and a delayed message cannot renew a stop that was lifted. */
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The last term of a lineage has no end, so an entry beyond the log needs a test of its own. */
static enum hf_verdict check(const struct hf_consensus *c, struct hf_position entry)
{
    return entry.index > hf_consensus_last_index(c) ? HF_ENTRY_LACKING : hf_lineage_check(&c->lineage, entry);
}

/* A report that another leader has verified does not concern a log that has the entry. */
uint64_t hf_consensus_stopped_by(const struct hf_consensus *c)
{
    for (const struct hf_stop *s = c->stops.items; s < c->stops.items + c->stops.n; s++)
        if (!s->is_lifted && s->entry.term != 0 && check(c, s->entry) != HF_ENTRY_PRESENT)
            return s->member;
    return 0;
}

/* A sum does not depend on the order of the table, so all leaders derive the same number from the same reports. */
uint64_t hf_consensus_accepted_loss(const struct hf_consensus *c)
{
    uint64_t sum = 0;

    for (const struct hf_stop *s = c->stops.items; s < c->stops.items + c->stops.n; s++)
        sum += s->needs_fence ? s->entry.index + s->entry.hash : 0;
    return sum;
}

void hf_consensus_describe_stop(const struct hf_consensus *c, char name[HF_NODE_NAME_BYTES], char *out, size_t size)
{
    uint64_t id = hf_consensus_is_leader(c) ? hf_consensus_stopped_by(c) : 0;
    const struct raft_server *s = hf_consensus_server(c, id);

    name[0] = out[0] = 0;
    if (id == 0)
        return;
    if (s && !hf_consensus_is_tombstone(s))
        hf_consensus_member_name(s, name);
    else
        snprintf(name, HF_NODE_NAME_BYTES, "%" PRIu64, id);
    snprintf(out, size,
             "writes are stopped: node %s has applied entries that the leader lacks, so disks were probably reverted. "
             "To keep these entries, stop all nodes and run holdfast recover on that node; to continue without them, "
             "run holdfast member accept-loss %s (docs/operate/snapshots.md)",
             name, name);
}

static struct hf_buf *encode(struct hf_consensus *c)
{
    struct hf_buf *buf = hf_consensus_message(c);

    for (const struct hf_stop *s = c->stops.items; s < c->stops.items + c->stops.n; s++) {
        struct hf_stored_stop *out = (void *)hf_buf_append(buf, sizeof *out);

        HF_ASSERT(s->is_lifted || !s->needs_fence);
        hf_store_u64(out->member, s->member);
        hf_position_store(&out->entry, s->entry);
        out->state = s->needs_fence ? HF_STOP_NEEDS_FENCE : s->is_lifted ? HF_STOP_LIFTED : HF_STOP_ACTIVE;
    }
    return buf;
}

void hf_consensus_send_stops(struct hf_consensus *c, uint64_t to)
{
    if (c->stops.n != 0)
        hf_consensus_send_note(c, to, HF_MSG_STOPS, hf_buf_slice(encode(c)));
}

void hf_consensus_show_stop(struct hf_consensus *c)
{
    hf_gauge_set(c->stops.gauge, hf_consensus_is_leader(c) && hf_consensus_stopped_by(c) != 0);
}

static void publish(struct hf_consensus *c)
{
    hf_consensus_save_side(c, HF_STOPS_NAME, hf_buf_slice(encode(c)));
    for (uint32_t i = 0; i < c->n_others; i++)
        hf_consensus_send_stops(c, c->others[i].id);
    hf_consensus_show_stop(c);
}

/* Returns whether the report was news. Several members may hear of one recovery, so such reports are equal regardless
 * of the member. In a full table, an active report replaces the oldest lifted one, because only it protects data. */
static bool merge(struct hf_consensus *c, const struct hf_stop *stop)
{
    struct hf_stop *lifted = NULL;

    for (struct hf_stop *s = c->stops.items; s < c->stops.items + c->stops.n; s++) {
        if ((s->member == stop->member || s->entry.term == 0) &&
            memcmp(&s->entry, &stop->entry, sizeof s->entry) == 0) {
            bool is_news = (stop->is_lifted && !s->is_lifted) || (stop->needs_fence && !s->needs_fence);

            s->is_lifted |= is_news;
            s->needs_fence |= stop->needs_fence;
            return is_news;
        }
        if (s->is_lifted && (!lifted || s->entry.term < lifted->entry.term))
            lifted = s;
    }
    if (c->stops.n < HF_MEMBERS_MAX)
        c->stops.items[c->stops.n++] = *stop;
    else if (lifted && !stop->is_lifted)
        *lifted = *stop;
    else
        return false;
    return true;
}

static bool merge_all(struct hf_consensus *c, struct hf_slice bytes)
{
    struct hf_reader in = hf_reader(bytes);
    bool is_news = false;

    for (const struct hf_stored_stop *stored; (stored = (const void *)hf_reader_take(&in, sizeof *stored)) != NULL;) {
        struct hf_stop s = {.member = hf_load_u64(stored->member),
                            .entry = hf_position_load(&stored->entry),
                            .is_lifted = stored->state != HF_STOP_ACTIVE,
                            .needs_fence = stored->state == HF_STOP_NEEDS_FENCE};

        /* A log that has the entry is not concerned, but the lineage is incomplete until the core has started. */
        if (s.member != 0 && (!c->is_raft_open || check(c, s.entry) != HF_ENTRY_PRESENT))
            is_news |= merge(c, &s);
    }
    return is_news;
}

void hf_consensus_on_stops(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    if (hf_consensus_knows(c, from) && !hf_consensus_is_estranged(c, from) && merge_all(c, payload))
        publish(c);
}

/* A false report would stop a sound cluster. So only the leader accepts one, from a configured member that knows no
 * later term, and only if its own log lacks the entry (R904). The handshake has refused other incarnations. */
void hf_consensus_on_conflict(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    uint64_t term = hf_read_u64(&in);
    struct hf_stop stop = {.member = from, .entry = hf_position_read(&in)};
    char name[HF_NODE_NAME_BYTES], text[HF_STOP_TEXT_BYTES];

    if (!hf_reader_done(&in) || !hf_consensus_is_leader(c) || !hf_consensus_is_configured(c, from) ||
        term > c->raft.current_term || stop.entry.term > term || check(c, stop.entry) != HF_ENTRY_LACKING ||
        !merge(c, &stop))
        return;
    hf_consensus_describe_stop(c, name, text, sizeof text);
    HF_LOG_ERROR("consensus", text, "member=%" PRIu64 " index=%" PRIu64, from, stop.entry.index);
    publish(c);
}

bool hf_consensus_is_superseded(const struct hf_consensus *c)
{
    for (uint32_t i = 0; i < c->stops.n; i++)
        if (!c->stops.items[i].is_lifted && c->stops.items[i].entry.term == 0)
            return true;
    return false;
}

bool hf_consensus_hears_of_recovery(struct hf_consensus *c, uint64_t from, const char *why)
{
    struct hf_stop stop = {.member = from, .entry.index = UINT64_MAX};

    if (strstr(why, "superseded: ") != why && strstr(why, "recovered elsewhere: ") != why) /* also as in 0.6.0 */
        return false;
    if (strstr(why, "superseded: by ") == why)
        stop.entry.hash = strtoull(why + strlen("superseded: by "), NULL, 16);
    if (merge(c, &stop))
        publish(c);
    return true;
}

/* The operator accepts the loss of all reports that are known now. dispatch/history.c then makes the state skip the
 * numbers that the lost entries may have issued. */
bool hf_consensus_lift_stop(struct hf_consensus *c, char *reply, size_t size)
{
    uint64_t member = hf_consensus_is_superseded(c) ? c->config.node_id : hf_consensus_stopped_by(c);

    snprintf(reply, size, "%s",
             member == 0 ? "ERR writes are not stopped in this shard"
                         : "OK writes resume; the nodes that have the lost entries keep their data until you run "
                           "holdfast repair on them");
    if (member == 0)
        return false;
    HF_LOG_WARN("consensus", "writes resume without the entries that the leader lacks", "member=%" PRIu64, member);
    for (uint32_t i = 0; i < c->stops.n; i++)
        c->stops.items[i].is_lifted = c->stops.items[i].needs_fence = true;
    publish(c);
    return true;
}

void hf_consensus_load_stops(struct hf_consensus *c)
{
    struct hf_buf buf = {0};

    if (hf_consensus_load_side(c, HF_STOPS_NAME, &buf) == 0)
        (void)merge_all(c, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}
