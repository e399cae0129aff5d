/* feed.c: sends this shard's feed to the guests that follow it (follow.c).
 *
 * Every member keeps the recent feed, because it may become the leader. A guest thus resumes at its index after a
 * failover, or after its link was full. If that index is too old, it receives a gap. */
#include "command/feed.h"

#include "base/util.h"
#include "mesh/internal.h"
#include "placement/fork.h"
#include "placement/step.h"

/* The size of each half of the recent feed. */
#define HALF_BYTES_MAX (4u << 20)
/* The entries with which a child continues its parent's log (R241). */
#define FORK_ENTRIES 2u
/* A node that learns of a child later than this has just started, and its clients must not receive old records. */
#define FORK_MS 60000u
#define WANTS   (HF_FEED_KEYS | HF_FEED_MESSAGES)

/* After a split, a shard still expires the keys of the other side. */
static bool is_owned(const struct hf_mesh *m, const struct hf_feed_record *r)
{
    const struct hf_map *map = hf_state_map(m->parts.state);
    uint32_t own = hf_mesh_shard(m), slot;

    if (r->change.is_all || r->index <= m->feed.shrunk_index || !hf_map_is_sharded(map))
        return true;
    slot = hf_key_slot(r->change.key, hf_map_untagged(map));
    return own < map->n_shards ? map->owners[slot] == own : hf_map_is_waiting(map, slot);
}

/* Appends the records that the guest wants and lacks. */
static void select_records(const struct hf_mesh *m, const struct contact *guest, struct hf_slice records,
                           struct hf_buf *out)
{
    struct hf_reader in = hf_reader(records);
    unsigned wants = guest->feed.wants;
    struct hf_feed_record r;
    uint64_t index = 0;

    for (const uint8_t *from = in.p; hf_feed_next(&in, &index, &r); from = in.p) {
        if (r.index <= guest->feed.after || r.realm != 0)
            continue;
        if (r.kind == HF_FEED_KEY ? (wants & HF_FEED_KEYS) && is_owned(m, &r)
                                  : r.kind == HF_FEED_MESSAGE && r.is_shard && (wants & HF_FEED_MESSAGES))
            hf_buf_put(out, from, (size_t)(in.p - from));
    }
}

static bool is_full(const struct contact *guest)
{
    return hf_link_queued(guest->link) > QUEUED_BYTES_MAX;
}

static bool has_realms(const struct contact *guest)
{
    return guest->realms.is_started && guest->realms.table.n != 0;
}

/* Brings the guest up to date, unless its link refuses the message. */
static void send_records(const struct hf_mesh *m, struct contact *guest, struct shared *records, bool is_gap)
{
    uint64_t until = m->feed.index > guest->feed.after ? m->feed.index : guest->feed.after;
    uint8_t head[FEED_HEADER_BYTES];

    hf_store_u64(head, guest->feed.number);
    hf_store_u64(head + 8, until);
    head[16] = (uint8_t)((is_gap ? FEED_GAP : 0) | (has_realms(guest) ? FEED_HAS_REALMS : 0));
    if (hf_shared_send(records, guest->link, MESSAGE_FEED, hf_slice(head, sizeof head)) != 0)
        return;
    guest->feed.after = until;
    if (has_realms(guest))
        hf_guest_realms_on_sent(&guest->realms);
    hf_counter_add(m->feed.sent_bytes, records->bytes.len);
}

/* Sends what the guest lacks of these n parts of the feed. Without is_due, an empty message is omitted. */
static void send_parts(const struct hf_mesh *m, struct contact *guest, const struct hf_slice *parts, size_t n,
                       bool is_gap, bool is_due)
{
    struct shared *message = hf_shared_new();
    struct hf_buf *out = &message->bytes;
    size_t empty_bytes = 0;

    if (has_realms(guest)) {
        hf_buf_put_u32(out, 0);
        hf_guest_realms_begin(m, guest, is_gap ? m->feed.index : guest->feed.after, out);
        for (size_t i = 0; i < n; i++)
            hf_guest_realms_select(guest, parts[i], out);
        hf_store_u32(out->data, (uint32_t)(out->len - sizeof(uint32_t)));
        empty_bytes = sizeof(uint32_t) + sizeof(uint64_t);
    }
    for (size_t i = 0; i < n && guest->feed.wants != 0; i++)
        select_records(m, guest, parts[i], out);
    if (out->len != empty_bytes || is_due)
        send_records(m, guest, message, is_gap);
    else
        guest->feed.after = m->feed.index;
    hf_shared_release(message);
}

static void catch_up(const struct hf_mesh *m, struct contact *guest)
{
    const struct recent_feed *f = &m->feed;
    bool is_gap = guest->feed.after < f->halves[0].after;
    struct hf_slice halves[] = {hf_buf_slice(&f->halves[0].records), hf_buf_slice(&f->halves[1].records)};

    if ((guest->feed.wants != 0 || has_realms(guest)) && !is_full(guest))
        send_parts(m, guest, halves, !is_gap && guest->feed.after < f->index ? 2 : 0, is_gap, true);
}

static void restart(struct recent_feed *f, uint64_t index)
{
    if (index > f->index)
        f->index = index;
    for (size_t i = 0; i < 2; i++) {
        hf_buf_free(&f->halves[i].records);
        f->halves[i].after = f->index;
    }
}

/* Returns true if older records were discarded. */
static bool keep(struct recent_feed *f, struct hf_slice records, uint64_t index)
{
    bool discards = f->halves[1].records.len + records.len > HALF_BYTES_MAX;

    if (records.len > HALF_BYTES_MAX) {
        restart(f, index);
        return true;
    }
    if (discards) {
        struct hf_buf spare = f->halves[0].records;

        spare.len = 0;
        f->halves[0] = f->halves[1];
        f->halves[1] = (struct feed_half){spare, f->index};
    }
    hf_buf_put(&f->halves[1].records, records.ptr, records.len);
    f->index = index;
    return discards;
}

/* Guests that are up to date and want the same records share them. With is_due, they receive the index even without
 * records, so that the one from which they would resume stays recent. */
static void distribute(struct hf_mesh *m, struct hf_slice records, uint64_t before, bool is_due)
{
    struct shared *selected[WANTS + 1] = {0};

    HF_LIST_EACH (struct contact, guest, &m->guests, in_owner) {
        struct shared **s = &selected[guest->feed.wants];

        if ((guest->feed.wants == 0 && !has_realms(guest)) || guest->feed.after >= m->feed.index)
            continue;
        if (guest->feed.after != before || is_full(guest)) {
            catch_up(m, guest);
            continue;
        }
        if (has_realms(guest)) {
            send_parts(m, guest, &records, 1, false, is_due);
            continue;
        }
        if (*s == NULL) {
            *s = hf_shared_new();
            select_records(m, guest, records, &(*s)->bytes);
        }
        if ((*s)->bytes.len != 0 || is_due)
            send_records(m, guest, *s, false);
        else
            guest->feed.after = m->feed.index;
    }
    for (size_t i = 0; i <= WANTS; i++)
        if (selected[i] != NULL)
            hf_shared_release(selected[i]);
}

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_mesh *m = data;
    struct hf_reader in = hf_reader(records);
    uint64_t index = 0, before = m->feed.index;
    struct hf_feed_record r;

    while (hf_feed_next_except_keys(&in, &index, &r))
        if (r.kind == HF_FEED_GAP)
            restart(&m->feed, r.index);
    if (index > m->feed.index)
        distribute(m, records, before, keep(&m->feed, records, index));
}

void hf_guest_on_follow(struct hf_mesh *m, struct contact *guest, struct hf_slice payload)
{
    const struct recent_feed *f = &m->feed;
    struct hf_reader in = hf_reader(payload);
    uint64_t number = hf_read_u64(&in), after = hf_read_u64(&in);
    unsigned wants = hf_read_u8(&in) & WANTS;

    if (in.failed || !f->is_on || guest->is_outdated) {
        hf_link_close(guest->link);
        return;
    }
    guest->feed.number = number;
    guest->feed.wants = wants;
    guest->realms.is_started = true;
    if (after == AFTER_NOW)
        guest->feed.after = f->index;
    else if (after == AFTER_FORK)
        guest->feed.after = hf_mesh_now(m) - f->forked_ms < FORK_MS ? f->fork_index : 0;
    else if (after != AFTER_SENT)
        guest->feed.after = after;
    catch_up(m, guest);
}

/* Returns 0 if it is unknown. */
static uint64_t find_fork_index(const struct hf_state *state)
{
    struct hf_slice text = hf_settings_find(hf_state_settings(state), HF_SETTING_SPLIT_INDEX);
    const uint8_t *end = memchr(text.ptr, ' ', text.len);
    int64_t index;

    if (end == NULL || !hf_parse_int64(hf_slice(text.ptr, (size_t)(end - text.ptr)), &index))
        return 0;
    return (uint64_t)index + FORK_ENTRIES;
}

static void note_split(struct hf_mesh *m)
{
    const struct hf_map *map = hf_state_map(m->parts.state);
    bool is_pending = map != NULL && map->split.is_pending;
    struct recent_feed *f = &m->feed;

    if (f->is_parent)
        f->shrunk_index = f->index;
    f->is_parent = is_pending && map->split.parent == hf_mesh_shard(m);
    if (is_pending && map->n_shards == hf_mesh_shard(m)) {
        f->fork_index = find_fork_index(m->parts.state);
        f->forked_ms = hf_mesh_now(m);
    }
}

void hf_recent_feed_update(struct hf_mesh *m)
{
    struct recent_feed *f = &m->feed;
    bool is_wanted = m->peers != NULL && (hf_map_is_sharded(m->map) || hf_mesh_shard(m) != 0);

    if (is_wanted && !f->is_on) {
        hf_dispatcher_add_listener(m->parts.dispatcher, &f->listener);
        restart(f, hf_dispatcher_set_wants(m->parts.dispatcher, &f->listener, WANTS));
    } else if (!is_wanted && f->is_on) {
        hf_dispatcher_remove_listener(m->parts.dispatcher, &f->listener);
        restart(f, 0);
    }
    f->is_on = is_wanted;
    if (is_wanted)
        note_split(m);
    HF_LIST_EACH (struct contact, guest, &m->guests, in_owner)
        hf_guest_realms_on_map(&guest->realms);
}

void hf_recent_feed_init(struct hf_mesh *m)
{
    m->feed.index = 1; /* a guest at 0 has a gap */
    m->feed.listener = (struct hf_feed_listener){.data = m, .on_feed = on_feed};
    m->feed.sent_bytes = hf_stats_counter(m->parts.stats, "shard_relayed_bytes_total", NULL,
                                          "Key changes and shard messages sent to nodes of other shards");
}
