/* lineage.c: the lineage of a log, which lists the first entry of each term with its hash (R901).
 *
 * Raft identifies an entry by its index and term, but nodes whose disks were reverted use both again. Therefore the
 * first entry of a leader contains a random number. Only that process has written the other entries of the term, so the
 * hash identifies them too. The lineage outlasts the journal, and can show that a copy of the state lacks an entry.
 *
 * It is a sequence of encoded positions, in memory, in the file `lineage` and in HF_MSG_LINEAGE.
 * Invariant: its indexes and terms increase, and it omits no term after its first position. An entry thus belongs to
 * the last position at or before its index. Only the oldest terms are dropped, and a check of their entries yields
 * HF_ENTRY_UNKNOWN. A member's lineage is accepted only if it has that order. */
#include "base/hash.h"
#include "consensus/internal.h"
#include "entry/level.h"

#define FILE_NAME "lineage"
#define TERMS_MAX 256u

void hf_position_store(struct hf_stored_position *out, struct hf_position p)
{
    hf_store_u64(out->index, p.index);
    hf_store_u64(out->term, p.term);
    hf_store_u64(out->hash, p.hash);
}

struct hf_position hf_position_load(const struct hf_stored_position *p)
{
    return (struct hf_position){hf_load_u64(p->index), hf_load_u64(p->term), hf_load_u64(p->hash)};
}

void hf_position_put(struct hf_buf *out, struct hf_position p)
{
    hf_position_store((void *)hf_buf_append(out, HF_POSITION_BYTES), p);
}

struct hf_position hf_position_read(struct hf_reader *in)
{
    const void *p = hf_reader_take(in, HF_POSITION_BYTES);

    return p ? hf_position_load(p) : (struct hf_position){0};
}

static struct hf_position start_at(const struct hf_buf *lineage, size_t offset)
{
    HF_ASSERT(offset + HF_POSITION_BYTES <= lineage->len);
    return hf_position_load((const void *)(lineage->data + offset));
}

/* Returns the length of the part that describes the entries up to `index`. */
static size_t length_up_to(const struct hf_buf *lineage, uint64_t index)
{
    size_t len = lineage->len - lineage->len % HF_POSITION_BYTES;

    while (len != 0 && start_at(lineage, len - HF_POSITION_BYTES).index > index)
        len -= HF_POSITION_BYTES;
    return len;
}

struct hf_position hf_lineage_find(const struct hf_buf *lineage, uint64_t index)
{
    size_t len = length_up_to(lineage, index);
    struct hf_position p = len != 0 ? start_at(lineage, len - HF_POSITION_BYTES) : (struct hf_position){0};

    p.index = index;
    return p;
}

static bool do_hashes_differ(struct hf_position a, struct hf_position b)
{
    return a.hash != 0 && b.hash != 0 && a.hash != b.hash;
}

enum hf_verdict hf_lineage_check(const struct hf_buf *lineage, struct hf_position p)
{
    struct hf_position own = hf_lineage_find(lineage, p.index);

    if (own.term == 0 || p.term == 0)
        return HF_ENTRY_UNKNOWN;
    return own.term != p.term || do_hashes_differ(own, p) ? HF_ENTRY_LACKING : HF_ENTRY_PRESENT;
}

struct hf_position hf_lineage_find_reuse(const struct hf_buf *own, const struct hf_buf *other)
{
    for (size_t i = 0, k = 0; i < own->len && k < other->len;) {
        struct hf_position a = start_at(own, i), b = start_at(other, k);

        if (a.term == b.term && do_hashes_differ(a, b))
            return a;
        *(a.term < b.term ? &i : &k) += HF_POSITION_BYTES;
    }
    return (struct hf_position){0};
}

/* The seed is random for each process, so two leaders of one term write different numbers. */
void hf_consensus_fill_barrier(const struct hf_consensus *c, struct hf_log_entry *e)
{
    HF_ASSERT(e->type == HF_ENTRY_BARRIER && e->len == HF_BARRIER_BYTES);
    /* At this level, a random number would make the next start see a hold of 0.6.0 (datadir/hold.h). */
    hf_store_u64(e->data,
                 hf_level_was_held(c->identity.level) ? 0 : hf_hash64(&e->term, sizeof e->term, c->config.seed));
}

static void add_entry(struct hf_buf *lineage, const struct hf_log_entry *e)
{
    /* Earlier releases write zeroes, which identify nothing. */
    bool is_unique = e->type == HF_ENTRY_BARRIER && e->len == HF_BARRIER_BYTES && hf_load_u64(e->data) != 0;

    if (e->term <= hf_lineage_find(lineage, UINT64_MAX).term)
        return;
    if (lineage->len >= TERMS_MAX * HF_POSITION_BYTES) {
        lineage->len -= HF_POSITION_BYTES;
        memmove(lineage->data, lineage->data + HF_POSITION_BYTES, lineage->len);
    }
    hf_position_put(lineage, (struct hf_position){e->index, e->term, is_unique ? hf_hash64(e->data, e->len, 0) : 0});
}

void hf_consensus_note_entry(struct hf_consensus *c, const struct hf_log_entry *e)
{
    if (e->index <= c->marker.index) /* a start replays such entries, but the file describes them already */
        return;
    c->lineage.len = length_up_to(&c->lineage, e->index - 1); /* the entry may replace those of a former leader */
    add_entry(&c->lineage, e);
}

/* Ends the lineage at the marker. One that does not lead there may lack terms, and is replaced. */
static void end_at(struct hf_buf *lineage, const struct hf_marker *m)
{
    lineage->len = hf_lineage_find(lineage, m->index).term == m->term ? length_up_to(lineage, m->index) : 0;
    if (lineage->len == 0 && m->index != 0)
        hf_position_put(lineage, (struct hf_position){m->index, m->term, 0});
}

void hf_consensus_load_lineage(struct hf_consensus *c)
{
    (void)hf_consensus_load_side(c, FILE_NAME, &c->lineage);
    end_at(&c->lineage, &c->marker);
}

/* The journal may be cut at the marker, so the file must have the terms up to there. A start finds the later ones. */
void hf_consensus_save_lineage(struct hf_consensus *c, const struct hf_marker *m)
{
    if (m->term != c->lineage_saved_term)
        hf_consensus_save_side(c, FILE_NAME, hf_slice(c->lineage.data, length_up_to(&c->lineage, m->index)));
    c->lineage_saved_term = m->term;
}

/* A copy replaces this node's log with that of the leader, and so its lineage too. */
void hf_consensus_adopt_lineage(struct hf_consensus *c, const struct hf_marker *m)
{
    const struct hf_other *leader = hf_consensus_other(c, c->leader_id);

    c->lineage.len = 0;
    if (leader && leader->lineage_term == c->leader_term)
        hf_buf_put(&c->lineage, leader->lineage.data, leader->lineage.len);
    end_at(&c->lineage, m);
    c->lineage_saved_term = 0;
    hf_consensus_save_lineage(c, m);
}

void hf_consensus_send_lineage(struct hf_consensus *c, struct hf_other *o)
{
    uint64_t term = hf_consensus_is_leader(c) ? c->raft.current_term : 0;
    struct hf_buf lineage = {0}, *buf;

    if (!hf_peers_link(c->peers, o->id, HF_CHANNEL_RAFT))
        return;
    o->told_term = term;
    hf_buf_put(&lineage, c->lineage.data, c->lineage.len);
    if (term > hf_lineage_find(&lineage, UINT64_MAX).term) { /* the first heartbeat precedes the first entry */
        struct hf_log_entry *e =
            hf_log_entry_new(HF_ENTRY_BARRIER, hf_journal_next_index(c->journal), term, HF_BARRIER_BYTES);

        hf_consensus_fill_barrier(c, e);
        add_entry(&lineage, e);
        hf_log_entry_unref(e);
    }
    buf = hf_consensus_message(c);
    hf_buf_put_u64(buf, term);
    hf_buf_put(buf, lineage.data, lineage.len);
    hf_consensus_send_simple(c, o->id, HF_MSG_LINEAGE, hf_buf_slice(buf));
    hf_buf_free(&lineage);
}

void hf_consensus_on_lineage(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    uint64_t term = hf_read_u64(&in);
    struct hf_other *o = hf_consensus_other(c, from);
    struct hf_position last = {0};

    if (in.failed || !o || !hf_consensus_knows(c, from) || payload.len > sizeof term + TERMS_MAX * HF_POSITION_BYTES)
        return;
    while (!hf_reader_done(&in)) {
        struct hf_position p = hf_position_read(&in);

        if (in.failed || p.index <= last.index || p.term <= last.term)
            return;
        last = p;
    }
    if (term != 0 && (term != last.term || term < c->raft.current_term))
        return;
    o->lineage.len = 0;
    hf_buf_put(&o->lineage, payload.ptr + sizeof term, payload.len - sizeof term);
    o->lineage_term = term;
    o->agreed_term = 0;
    if (term != 0)
        (void)hf_consensus_refuses_leader(c, o, term, NULL, NULL);
}
