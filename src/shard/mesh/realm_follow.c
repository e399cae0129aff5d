/* realm_follow.c: adds realms to the streams of follow.c. See realms.h, and realm_feed.c for the other side. */
#include "command/realm.h"
#include "mesh/internal.h"

#include <string.h>

/* Longer messages would not be urgent, and FOLLOW could overtake them. */
#define LIST_BYTES_MAX (8u << 10)

/* Returns NULL for this node's shard. */
static struct other *source_of(const struct hf_realm_feed *f)
{
    return f->shard != hf_mesh_shard(f->m) ? hf_mesh_other(f->m, f->shard) : NULL;
}

static uint32_t find_owner(const struct hf_mesh *m, uint64_t realm)
{
    return hf_map_is_sharded(m->map) ? m->map->owners[hf_realm_slot(realm)] : hf_mesh_shard(m);
}

static void put_request(struct hf_buf *to, const struct hf_realm_feed *f, unsigned flags)
{
    hf_buf_put_u64(to, f->realm);
    hf_buf_put_u64(to, f->raised);
    hf_buf_put_u8(to, (uint8_t)(f->wants | flags | (f->wants_past ? REALM_PAST : 0)));
}

void hf_realms_introduce(const struct other *o, struct contact *leader)
{
    struct hf_buf list = {0};

    if (leader->has_realms || !hf_list_is_empty(&o->realms))
        hf_mesh_send(leader->link, MESSAGE_REALMS, hf_slice(NULL, 0));
    leader->has_realms = !hf_list_is_empty(&o->realms);
    HF_LIST_EACH (const struct hf_realm_feed, f, &o->realms, in_owner) {
        put_request(&list, f, 0);
        if (list.len < LIST_BYTES_MAX && &f->in_owner != o->realms.last)
            continue;
        hf_mesh_send(leader->link, MESSAGE_REALMS, hf_buf_slice(&list));
        list.len = 0;
    }
    hf_buf_free(&list);
}

/* Without a stream, the next one will include the change. */
static void send_change(const struct hf_realm_feed *f, unsigned flags)
{
    struct other *o = source_of(f);
    struct contact *leader = o != NULL ? hf_follow_sender(o) : NULL;
    struct hf_buf list = {0};

    if (leader == NULL)
        return;
    put_request(&list, f, flags);
    leader->has_realms = true;
    hf_mesh_send(leader->link, MESSAGE_REALMS, hf_buf_slice(&list));
    hf_buf_free(&list);
    if (!(flags & REALM_REMOVED))
        (void)hf_follow_request(o);
}

static void attach(struct hf_realm_feed *f, uint64_t after)
{
    struct other *o;

    f->shard = find_owner(f->m, f->realm);
    o = source_of(f);
    if (o == NULL) {
        f->raised = 0;
        f->wants_past = f->has_missed = false;
        return;
    }
    hf_follow_prepare(o, after);
    hf_list_append(&o->realms, &f->in_owner);
    send_change(f, 0);
}

static void detach(struct hf_realm_feed *f)
{
    struct other *o = source_of(f);

    if (o == NULL)
        return;
    send_change(f, REALM_REMOVED);
    hf_list_remove(&o->realms, &f->in_owner);
    hf_follow_release(o);
}

/* The feed up to the state's map is delivered in the same event as that map. */
static void read_own_status(struct hf_realm_feed *f)
{
    struct realm_status status = hf_realm_status(f->m, f->realm);

    f->is_served = status.is_served;
    if (status.heir != NULL)
        memcpy(f->heir, status.heir, sizeof f->heir);
}

void hf_realm_feed_open(struct hf_mesh *m, struct hf_realm_feed *f, uint64_t realm,
                        const struct hf_realm_feed_events *events)
{
    struct other *o;

    *f = (struct hf_realm_feed){.realm = realm, .m = m, .events = events};
    hf_table_add(&m->following.realms, &f->link, hf_realm_feed_hash(realm));
    attach(f, AFTER_NOW);
    o = source_of(f);
    if (o == NULL)
        read_own_status(f);
    else if (hf_follow_sender(o) == NULL)
        (void)hf_follow_request(o);
}

void hf_realm_feed_close(struct hf_realm_feed *f)
{
    struct hf_table *all = &f->m->following.realms;

    detach(f);
    hf_table_remove(all, &f->link);
    if (all->n == 0)
        hf_table_free(all);
}

void hf_realm_feed_want(struct hf_realm_feed *f, unsigned wants)
{
    if (wants == f->wants)
        return;
    if ((wants & ~f->wants) && source_of(f) != NULL) {
        if (f->raised == 0)
            f->raised_ms = hf_mesh_now(f->m);
        f->raised = ++f->m->following.number;
    }
    f->wants = wants;
    f->wants_past = f->wants_past && (wants & HF_FEED_KEYS);
    send_change(f, 0);
}

void hf_realm_feed_ask_past(struct hf_realm_feed *f)
{
    if (f->wants_past || source_of(f) == NULL)
        return;
    f->wants_past = true;
    send_change(f, 0);
}

bool hf_realm_feed_is_awaited(struct hf_realm_feed *f)
{
    if (f->raised != 0 && hf_mesh_now(f->m) - f->raised_ms >= HF_REALM_HOLD_MS)
        f->has_missed = true;
    return f->raised != 0 && !f->has_missed;
}

uint64_t hf_realm_feed_position(const struct hf_realm_feed *f, uint64_t *middle)
{
    const struct stream *s = &f->m->others[f->shard]->stream;

    *middle = s->middle;
    return s->after < AFTER_SENT ? s->after : 0;
}

/* R608: the old owner's feed must have reached the fork, and the new owner's must begin there. */
static void move(struct hf_realm_feed *f)
{
    const struct other *o;
    bool is_complete;

    detach(f);
    attach(f, AFTER_FORK);
    o = source_of(f);
    is_complete = o != NULL && o->stream.after == AFTER_FORK && o->stream.first == 0 &&
                  memcmp(f->heir, o->incarnation, sizeof f->heir) == 0;
    f->is_served = false;
    f->events->on_moved(f);
    if (is_complete)
        return;
    f->events->on_gap(f);
    if (o != NULL) { /* later subscribers wait for the new owner */
        f->raised = ++f->m->following.number;
        f->raised_ms = hf_mesh_now(f->m);
        send_change(f, 0);
    }
}

void hf_realms_update(struct hf_mesh *m)
{
    const struct hf_table *all = &m->following.realms;

    for (struct hf_realm_feed *f = hf_table_first(all); f != NULL; f = hf_table_next(all, &f->link)) {
        if (f->shard != find_owner(m, f->realm))
            move(f);
        if (source_of(f) == NULL) {
            read_own_status(f);
            f->events->on_status(f);
        }
    }
}

/* ---- receiving ----------------------------------------------------------------------------------- */

static void take_status(struct hf_realm_feed *f, bool is_served, uint64_t number, struct hf_slice heir)
{
    f->is_served = is_served;
    if (heir.len == sizeof f->heir)
        memcpy(f->heir, heir.ptr, heir.len);
    if (f->has_missed)
        f->events->on_gap(f);
    if (number >= f->raised) {
        f->raised = 0;
        f->has_missed = false;
    }
    f->events->on_status(f);
}

static void take_record(struct hf_realm_feed *f, bool is_past, uint64_t index, struct hf_slice bytes)
{
    struct hf_reader in = hf_reader(bytes);
    struct hf_feed_record r;

    if (!hf_feed_next(&in, &index, &r) || in.failed || r.realm != f->realm)
        return;
    if (r.kind == HF_FEED_KEY && is_past)
        f->events->on_past_record(f, &r);
    else if (r.kind == HF_FEED_KEY || r.kind == HF_FEED_MESSAGE)
        f->events->on_record(f, &r);
}

static void take_item(struct hf_realm_feed *f, uint8_t kind, uint64_t number, struct hf_slice bytes)
{
    if (kind == ITEM_SERVED || kind == ITEM_UNSERVED) {
        take_status(f, kind == ITEM_SERVED, number, bytes);
    } else if (kind == ITEM_GAP) {
        f->events->on_gap(f);
    } else if (kind == ITEM_PAST) {
        f->wants_past = false;
        f->events->on_past(f, number);
    } else if (kind == ITEM_RECORD || kind == ITEM_PAST_RECORD) {
        take_record(f, kind == ITEM_PAST_RECORD, number, bytes);
    }
}

void hf_realms_receive(struct other *from, struct hf_slice section, bool is_gap)
{
    struct hf_reader in = hf_reader(section);
    struct hf_realm_feed *last = NULL;

    if (is_gap)
        HF_LIST_EACH (struct hf_realm_feed, f, &from->realms, in_owner)
            f->events->on_gap(f);
    from->stream.middle = hf_read_u64(&in);
    while (hf_reader_left(&in) != 0 && !in.failed) {
        uint8_t kind = hf_read_u8(&in);
        struct hf_realm_feed *f = hf_table_find(&from->m->following.realms, hf_realm_feed_hash(hf_read_u64(&in)));
        uint64_t number = hf_read_u64(&in);
        struct hf_slice bytes = hf_read_slice(&in);

        if (in.failed || f == NULL || f->shard != from->id)
            continue;
        take_item(f, kind, number, bytes);
        last = f;
    }
    if (last != NULL)
        last->events->on_end(last);
}
