/* follow.c: requests the feeds of the other shards from their leaders. See follow.h, and feed.c for the other side. */
#include "command/hidden.h"
#include "mesh/internal.h"

#include <string.h>

static uint32_t count_shards(const struct hf_mesh *m)
{
    return hf_map_is_sharded(m->map) ? m->map->n_shards : 1;
}

/* Returns NULL unless the feed of this shard is wanted. */
static struct other *followed(const struct hf_mesh *m, uint32_t shard)
{
    struct other *o = shard != hf_mesh_shard(m) ? m->others[shard] : NULL;

    return o != NULL && (shard < m->following.n_shards || !hf_list_is_empty(&o->realms)) ? o : NULL;
}

static uint32_t count_candidates(const struct hf_mesh *m)
{
    return m->following.realms.n != 0 ? HF_SHARDS_MAX : m->following.n_shards;
}

void hf_follow_prepare(struct other *o, uint64_t after)
{
    if (followed(o->m, o->id) != NULL)
        return;
    o->stream = (struct stream){.after = after, .sure_ms = hf_mesh_now(o->m)};
    memcpy(o->stream.incarnation, o->incarnation, sizeof o->incarnation);
}

void hf_follow_release(struct other *o)
{
    if (o->m->following.wants == 0 && hf_list_is_empty(&o->realms))
        hf_call_cancel(&o->stream.probe);
}

static struct contact *leader_of(const struct other *o)
{
    HF_LIST_EACH (struct contact, c, &o->contacts, in_owner)
        if (c->id == o->foreign.leader && c->link != NULL && c->view != NULL)
            return c;
    return NULL;
}

static bool has_stream(const struct other *o, const struct contact *leader)
{
    return leader != NULL && o->stream.first != 0 && leader->stream == o->stream.first &&
           o->stream.term == o->foreign.term;
}

struct contact *hf_follow_sender(const struct other *o)
{
    struct contact *leader = leader_of(o);

    return has_stream(o, leader) ? leader : NULL;
}

uint64_t hf_follow_request(struct other *o)
{
    struct contact *leader = leader_of(o);
    struct stream *s = &o->stream;
    uint64_t number = ++o->m->following.number, after = AFTER_SENT;
    uint8_t bytes[FEED_HEADER_BYTES];

    if (leader == NULL)
        return number;
    if (!has_stream(o, leader)) {
        if (s->after != AFTER_NOW && memcmp(s->incarnation, o->incarnation, sizeof s->incarnation) != 0) {
            s->after = AFTER_NOW; /* a recovered shard uses indexes again */
            s->missed = o->m->following.wants;
            HF_LIST_EACH (struct hf_realm_feed, f, &o->realms, in_owner)
                f->has_missed = true;
        }
        memcpy(s->incarnation, o->incarnation, sizeof s->incarnation);
        leader->stream = s->first = number;
        s->term = o->foreign.term;
        s->proof = 0;
        after = s->after;
        hf_call_cancel(&s->probe);
        hf_realms_introduce(o, leader);
    }
    hf_store_u64(bytes, number);
    hf_store_u64(bytes + 8, after);
    bytes[16] = (uint8_t)o->m->following.wants;
    hf_mesh_send(leader->link, MESSAGE_FOLLOW, hf_slice(bytes, sizeof bytes));
    return number;
}

/* The leader has answered a linearizable read, so its next message covers all writes from before that read (R522). */
static void on_probe(void *data, struct hf_dispatch_req *req)
{
    struct other *o = data;

    if (hf_reply_first_tag(hf_dispatch_reply(req)) != HF_REPLY_ERROR && has_stream(o, leader_of(o)))
        o->stream.proof = hf_follow_request(o);
}

static void probe(struct other *o)
{
    struct hf_slice word = hf_slice_str(HF_COMMAND_REPORTERS);

    o->stream.probed_ms = hf_mesh_now(o->m);
    hf_lane_call(hf_lane_open(hf_mesh_dispatcher(o->m, o->id)), &o->stream.probe,
                 &(struct hf_call_spec){.words = {&word, 1}, .cb = on_probe, .data = o});
}

void hf_mesh_follow_tick(struct hf_mesh *m)
{
    for (uint32_t id = 0; id < count_candidates(m); id++) {
        struct other *o = followed(m, id);

        if (o == NULL)
            continue;
        o->foreign.on_use(&o->foreign);
        if (o->stream.proof != 0 || !has_stream(o, leader_of(o))) /* a full link drops the reply */
            (void)hf_follow_request(o);
        else if (o->stream.probe == NULL)
            probe(o);
    }
}

/* This node may learn of a child late, so its feed is no more certain than that of any possible parent. */
static void add_streams(struct hf_mesh *m, uint64_t after)
{
    struct following *f = &m->following;
    uint64_t sure_ms = hf_mesh_now(m);

    for (uint32_t id = 0; id < f->n_shards; id++)
        if (followed(m, id) != NULL && m->others[id]->stream.sure_ms < sure_ms)
            sure_ms = m->others[id]->stream.sure_ms;
    for (; f->n_shards < count_shards(m); f->n_shards++) {
        struct other *o;

        if (f->n_shards == hf_mesh_shard(m))
            continue;
        o = hf_mesh_other(m, f->n_shards);
        hf_follow_prepare(o, after);
        o->stream.confirmed = f->wants;
        if (sure_ms < o->stream.sure_ms)
            o->stream.sure_ms = sure_ms;
    }
}

void hf_follow_update(struct hf_mesh *m)
{
    if (m->following.wants != 0)
        add_streams(m, AFTER_FORK);
    hf_realms_update(m);
    for (uint32_t id = 0; id < count_candidates(m); id++) {
        struct other *o = followed(m, id);

        if (o != NULL && !has_stream(o, leader_of(o)))
            (void)hf_follow_request(o);
    }
}

void hf_mesh_follow(struct hf_mesh *m, const struct hf_follower *follower, unsigned wants)
{
    struct following *f = &m->following;

    if (wants == f->wants)
        return;
    if (f->wants == 0)
        add_streams(m, AFTER_NOW);
    if (wants & ~f->wants) {
        f->raised = f->number + 1;
        f->raised_ms = hf_mesh_now(m);
    }
    f->follower = follower;
    f->wants = wants;
    for (uint32_t id = 0; id < f->n_shards; id++) {
        struct other *o = followed(m, id);

        if (o == NULL)
            continue;
        o->stream.confirmed &= wants;
        o->stream.missed &= wants;
        (void)hf_follow_request(o);
        hf_follow_release(o);
    }
    if (wants == 0)
        f->n_shards = 0;
}

void hf_follow_receive(struct other *from, struct hf_slice payload)
{
    const struct following *f = &from->m->following;
    struct stream *s = &from->stream;
    struct hf_reader in = hf_reader(payload);
    uint64_t number = hf_read_u64(&in), until = hf_read_u64(&in);
    uint8_t flags = hf_read_u8(&in);
    struct hf_slice realms = flags & FEED_HAS_REALMS ? hf_read_slice(&in) : hf_slice(NULL, 0);
    bool is_gap = (flags & FEED_GAP) != 0;

    if (in.failed || followed(from->m, from->id) == NULL || s->first == 0 || number < s->first)
        return;
    s->after = until;
    if (is_gap)
        s->missed = f->wants;
    if (number >= f->raised && s->proof != 0 && number >= s->proof) {
        s->sure_ms = s->probed_ms;
        s->proof = 0;
    }
    if (number >= f->raised && (s->confirmed != f->wants || s->missed != 0)) {
        unsigned missed = s->missed;

        s->confirmed = f->wants;
        s->missed = 0;
        f->follower->on_confirmed(f->follower->data, from->id, missed);
    }
    if (!hf_list_is_empty(&from->realms))
        hf_realms_receive(from, realms, is_gap);
    if (f->wants != 0 && hf_reader_left(&in) != 0)
        f->follower->on_records(f->follower->data, hf_read_bytes(&in, hf_reader_left(&in)));
}

bool hf_mesh_awaits_feeds(struct hf_mesh *m)
{
    const struct following *f = &m->following;
    bool awaits = false;

    for (uint32_t id = 0; id < f->n_shards; id++) {
        struct other *o = followed(m, id);

        if (o == NULL || (o->stream.confirmed | o->stream.missed) == f->wants)
            continue;
        if (o->foreign.leader != 0 && hf_mesh_now(m) - f->raised_ms < HF_FOLLOW_HOLD_MS)
            awaits = true;
        else
            o->stream.missed |= f->wants & ~o->stream.confirmed;
    }
    return awaits;
}

uint64_t hf_mesh_feed_lag_ms(const struct hf_mesh *m, uint32_t shard)
{
    const struct other *o = followed(m, shard);

    return o != NULL ? hf_mesh_now(m) - o->stream.sure_ms : 0;
}

bool hf_mesh_knows_leader(const struct hf_mesh *m, uint32_t shard)
{
    return m->others[shard] != NULL && m->others[shard]->foreign.leader != 0;
}
