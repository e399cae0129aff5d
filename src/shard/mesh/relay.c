/* relay.c: delivers the messages of PUBLISH to the nodes of the other shards, at most once (R222).
 *
 * Every such node has a link to this shard's leader, which sends it the messages of the entries of its own term. They
 * use no other log. A message is u64 term, u64 number within that term, and slices with channel and text. A node
 * accepts only messages that are newer than its last one from that shard.
 *
 * The others need a moment to find a new leader, so it repeats its first messages for the links that arrive early. */
#include "base/mem.h"
#include "command/feed.h"
#include "mesh/internal.h"

/* For this long after its first message, a leader keeps up to this much for new links. */
#define EARLY_MS        2000u
#define EARLY_BYTES_MAX (1u << 20)
/* A longer message is shared by the links instead of copied. */
#define COPIED_BYTES_MAX (16u << 10)

struct shared *hf_shared_new(void)
{
    struct shared *s = hf_calloc(1, sizeof *s);

    s->n_users = 1;
    return s;
}

void hf_shared_release(void *shared)
{
    struct shared *s = shared;

    if (--s->n_users != 0)
        return;
    hf_buf_free(&s->bytes);
    hf_free(s);
}

int hf_shared_send(struct shared *s, struct hf_link *link, enum message type, struct hf_slice head)
{
    struct hf_slice parts[] = {head, hf_buf_slice(&s->bytes)};
    int rc;

    if (s->bytes.len <= COPIED_BYTES_MAX)
        return hf_link_send(link, (uint8_t)type, false, parts, 2);
    rc = hf_link_send_loan(link, (uint8_t)type, head, &(struct hf_link_loan){parts[1], hf_shared_release, s});
    s->n_users += rc == 0;
    return rc;
}

/* `shared` has the bytes, or is NULL. */
static void send_to(const struct hf_mesh *m, const struct contact *guest, struct hf_slice bytes, struct shared *shared)
{
    int rc;

    if (guest->is_outdated)
        return;
    if (hf_link_queued(guest->link) > QUEUED_BYTES_MAX)
        rc = HF_E_BUSY;
    else if (shared == NULL)
        rc = hf_link_send(guest->link, MESSAGE_PUBLISHED, false, &bytes, 1);
    else
        rc = hf_shared_send(shared, guest->link, MESSAGE_PUBLISHED, hf_slice(NULL, 0));
    if (rc != 0)
        hf_counter_add(m->relay.dropped, 1);
}

static void relay(struct hf_mesh *m, uint64_t term, const struct hf_feed_record *r)
{
    struct relay *own = &m->relay;
    struct shared *s = hf_shared_new();

    if (own->last.term != term) {
        own->last = (struct position){term, 0};
        hf_buf_free(&own->early);
        m->parts.env->timer_start(m->parts.env, &own->early_timer, EARLY_MS);
    }
    hf_buf_put_u64(&s->bytes, term);
    hf_buf_put_u64(&s->bytes, ++own->last.number);
    hf_buf_put_slice(&s->bytes, r->channel);
    hf_buf_put_slice(&s->bytes, r->message);
    if (hf_timer_is_active(&own->early_timer) && own->early.len + s->bytes.len <= EARLY_BYTES_MAX)
        hf_buf_put_slice(&own->early, hf_buf_slice(&s->bytes));
    HF_LIST_EACH (struct contact, guest, &m->guests, in_owner)
        send_to(m, guest, hf_buf_slice(&s->bytes), s);
    hf_shared_release(s);
}

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_mesh *m = data;
    const struct hf_consensus *c = m->parts.consensus;
    struct hf_reader in = hf_reader(records);
    uint64_t index = 0, first_index;
    struct hf_feed_record r;

    if (hf_consensus_role(c) != HF_ROLE_LEADER || (first_index = hf_consensus_own_term_index(c)) == 0)
        return;
    while (hf_feed_next_except_keys(&in, &index, &r))
        if (r.realm == 0 && r.kind == HF_FEED_MESSAGE && !r.is_shard && r.index >= first_index)
            relay(m, hf_consensus_term(c), &r);
}

static void on_early_timer(struct hf_timer *timer)
{
    hf_buf_free(timer->data);
}

void hf_relay_greet(const struct hf_mesh *m, const struct contact *guest)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&m->relay.early));

    while (hf_reader_left(&in) != 0)
        send_to(m, guest, hf_read_slice(&in), NULL);
}

void hf_relay_receive(struct other *from, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    struct hf_slice channel, message;
    struct position at;

    at.term = hf_read_u64(&in);
    at.number = hf_read_u64(&in);
    channel = hf_read_slice(&in);
    message = hf_read_slice(&in);
    if (in.failed || at.term < from->heard.term || (at.term == from->heard.term && at.number <= from->heard.number))
        return;
    from->heard = at;
    if (from->m->relay.deliver != NULL && !hf_is_sentinel_channel(channel))
        from->m->relay.deliver(from->m->relay.deliver_data, channel, message);
}

void hf_mesh_set_subscriber(struct hf_mesh *m, hf_mesh_subscriber *deliver, void *data)
{
    m->relay.deliver = deliver;
    m->relay.deliver_data = data;
}

void hf_relay_init(struct hf_mesh *m)
{
    struct relay *own = &m->relay;

    own->dropped = hf_stats_counter(m->parts.stats, "shard_messages_dropped_total", NULL,
                                    "Published messages not sent to a node of another shard because its link was full");
    own->early_timer = (struct hf_timer){.data = &own->early, .cb = on_early_timer};
    own->listener = (struct hf_feed_listener){.data = m, .on_feed = on_feed};
}

void hf_relay_update(struct hf_mesh *m)
{
    struct relay *own = &m->relay;
    bool is_wanted = m->peers != NULL && hf_map_is_sharded(m->map);

    hf_recent_feed_update(m);
    if (is_wanted == own->is_on)
        return;
    own->is_on = is_wanted;
    if (!is_wanted) {
        hf_dispatcher_remove_listener(m->parts.dispatcher, &own->listener);
        m->parts.env->timer_stop(m->parts.env, &own->early_timer);
        hf_buf_free(&own->early);
        return;
    }
    hf_dispatcher_add_listener(m->parts.dispatcher, &own->listener);
    (void)hf_dispatcher_set_wants(m->parts.dispatcher, &own->listener, HF_FEED_MESSAGES);
}
