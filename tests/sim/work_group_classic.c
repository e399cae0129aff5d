/* work_group_classic.c: a consumer of the classic group protocol. An eager one releases all partitions before it joins.
 * A cooperative one keeps them, and joins again after it has released some. */
#include "sim/work_group.h"

#include "base/util.h"

#include <inttypes.h>

/* ---- Kafka's encoding of subscriptions and assignments ------------------------------------------------- */

static void put_number(struct hf_buf *out, uint32_t value, unsigned bytes)
{
    while (bytes-- > 0)
        hf_buf_put_u8(out, (uint8_t)(value >> 8 * bytes));
}

static uint32_t read_number(struct hf_reader *in, unsigned bytes)
{
    uint32_t value = 0;

    while (bytes-- > 0)
        value = value << 8 | hf_read_u8(in);
    return value;
}

static void put_topic(struct hf_buf *out, unsigned topic)
{
    put_number(out, 2, 2);
    hf_buf_printf(out, "g%u", topic);
}

static unsigned read_topic(struct hf_reader *in)
{
    return work_topic_of(in, hf_read_bytes(in, read_number(in, 2)));
}

static void put_partitions(struct hf_buf *out, uint32_t set)
{
    uint32_t n_topics = 0;

    for (unsigned t = 0; t < WORK_TOPICS; t++)
        n_topics += (set & work_bits_of(t)) != 0;
    put_number(out, n_topics, 4);
    for (unsigned t = 0; t < WORK_TOPICS; t++) {
        if (!(set & work_bits_of(t)))
            continue;
        put_topic(out, t);
        put_number(out, (uint32_t)__builtin_popcount(set & work_bits_of(t)), 4);
        for (unsigned i = 0; i < WORK_PARTITIONS; i++) {
            if (set >> (t * WORK_PARTITIONS + i) & 1)
                put_number(out, i, 4);
        }
    }
}

static uint32_t read_partitions(struct hf_reader *in)
{
    uint32_t set = 0;

    for (uint32_t n_topics = read_number(in, 4); n_topics > 0 && !in->failed; n_topics--) {
        unsigned t = read_topic(in);

        for (uint32_t n = read_number(in, 4); n > 0 && !in->failed; n--)
            set |= 1u << (t * WORK_PARTITIONS + read_number(in, 4) % WORK_PARTITIONS);
    }
    return set;
}

/* The user data is the revision, so that a new revision starts a rebalance. */
static void add_subscription(struct sim_consumer *k)
{
    struct hf_buf out = {0};

    put_number(&out, 1, 2);
    put_number(&out, (uint32_t)__builtin_popcount(k->topics), 4);
    for (unsigned t = 0; t < WORK_TOPICS; t++) {
        if (k->topics >> t & 1)
            put_topic(&out, t);
    }
    put_number(&out, 4, 4);
    put_number(&out, k->revision, 4);
    put_partitions(&out, k->owned);
    hf_buf_put_slice(&k->next, hf_buf_slice(&out));
    hf_buf_free(&out);
}

/* ---- the leader's assignment --------------------------------------------------------------------------- */

#define LISTED_MAX 32u /* including the members that have crashed */

struct listed {
    struct hf_slice id;
    uint32_t subscribed, owned, assigned;
};

static void read_listed(struct hf_reader *reply, struct listed *m)
{
    struct hf_reader in;

    hf_sim_read_array(reply);
    *m = (struct listed){.id = hf_sim_read_bulk(reply)};
    hf_sim_read_bulk(reply);
    in = hf_reader(hf_sim_read_bulk(reply));
    uint32_t version = read_number(&in, 2), len;

    for (uint32_t n = read_number(&in, 4); n > 0 && !in.failed; n--)
        m->subscribed |= work_bits_of(read_topic(&in));
    len = read_number(&in, 4);
    hf_read_bytes(&in, len == UINT32_MAX ? 0 : len);
    m->owned = version >= 1 ? read_partitions(&in) : 0;
    reply->failed |= in.failed;
}

/* A partition belongs to the subscriber with the highest hash, but only after all others have released it. */
static void add_assignments(struct sim *s, struct sim_consumer *k, struct hf_reader *in)
{
    struct listed members[LISTED_MAX];
    uint32_t n = hf_sim_read_array(in);

    in->failed |= n > LISTED_MAX;
    if (in->failed)
        return;
    for (uint32_t i = 0; i < n; i++)
        read_listed(in, &members[i]);
    for (unsigned bit = 0; bit < WORK_BITS; bit++) {
        struct listed *best = NULL;
        uint32_t highest = 0, n_owners = 0;

        for (struct listed *m = members; m < members + n; m++) {
            uint32_t hash = hf_crc32c(bit, m->id.ptr, m->id.len);

            n_owners += m->owned >> bit & 1;
            if ((m->subscribed & s->group->partitions) >> bit & 1 && hash >= highest) {
                best = m;
                highest = hash;
            }
        }
        if (best != NULL && n_owners == (best->owned >> bit & 1))
            best->assigned |= 1u << bit;
    }
    for (const struct listed *m = members; m < members + n; m++) {
        struct hf_buf out = {0};

        put_number(&out, 0, 2);
        put_partitions(&out, m->assigned);
        put_number(&out, UINT32_MAX, 4);
        hf_buf_put_slice(&k->next, m->id);
        hf_buf_put_slice(&k->next, hf_buf_slice(&out));
        hf_buf_free(&out);
    }
}

/* ---- requests ------------------------------------------------------------------------------------------ */

/* After any error, the consumer joins again. */
static void handle_error(struct sim *s, struct sim_consumer *k, const struct request *r, int64_t error)
{
    k->is_member = false;
    if (error == HF_KAFKA_UNKNOWN_MEMBER_ID || error == HF_KAFKA_FENCED_INSTANCE_ID) {
        work_keep(s, k, 0);
        work_set_member(k, hf_slice_str(""));
    } else if (error == HF_KAFKA_ILLEGAL_GENERATION) {
        work_keep(s, k, 0);
    } else if (error != HF_KAFKA_REBALANCE_IN_PROGRESS && error != HF_KAFKA_COORDINATOR_NOT_AVAILABLE &&
               error != HF_KAFKA_MEMBER_ID_REQUIRED) {
        work_complain(s, r, error);
    }
    k->client->next_ms = 0;
}

static void on_synced(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_consumer *k = work_receive(s, r, answer, reply);
    struct hf_reader in = hf_reader(reply);
    int64_t error = (hf_sim_read_array(&in), hf_sim_read_int(&in));
    uint32_t assigned = 0;

    if (k == NULL)
        return;
    if (error == HF_GROUP_WAIT) {
        work_begin(k, "_group-synced", &k->id, on_synced);
        work_add(k, "%" PRId64, k->id.epoch);
        k->client->next_ms = 0;
        return;
    }
    if (error != HF_KAFKA_NONE) {
        handle_error(s, k, r, error);
        return;
    }
    hf_sim_read_bulk(&in);
    hf_sim_read_bulk(&in);
    struct hf_reader assignment = hf_reader(hf_sim_read_bulk(&in));

    if (hf_reader_left(&assignment) != 0) {
        read_number(&assignment, 2);
        assigned = read_partitions(&assignment);
    }
    if (in.failed || assignment.failed)
        work_complain(s, r, error);
    k->is_member = (k->owned & ~assigned) == 0;
    work_keep(s, k, assigned);
    work_assign_to(s, k, assigned, r->req.index);
}

static void on_joined(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_consumer *k = work_receive(s, r, answer, reply);
    struct hf_reader in = hf_reader(reply);
    int64_t error = (hf_sim_read_array(&in), hf_sim_read_int(&in));
    struct hf_slice member = hf_sim_read_bulk(&in);
    int64_t generation = hf_sim_read_int(&in);

    if (k == NULL)
        return;
    k->client->next_ms = 0;
    if (error == HF_KAFKA_NONE || error == HF_GROUP_WAIT || error == HF_KAFKA_MEMBER_ID_REQUIRED)
        work_set_member(k, member);
    if (error == HF_GROUP_WAIT) {
        work_begin(k, "_group-joined", &k->id, on_joined);
        work_add(k, "%" PRId64, generation);
    } else if (error != HF_KAFKA_NONE) {
        handle_error(s, k, r, error);
    } else {
        for (int i = 0; i < 3; i++)
            hf_sim_read_bulk(&in);
        hf_sim_read_int(&in);
        k->id.epoch = generation;
        k->client->next_ms = hf_sim_now_ms(s) + (work_below(s, 2) ? work_below(s, 500) : 0);
        work_begin(k, "_group-sync", &k->id, on_synced);
        work_add(k, "%" PRId64 " consumer p", generation);
        add_assignments(s, k, &in);
    }
    if (in.failed)
        work_complain(s, r, error);
}

static void on_heartbeat(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct sim_consumer *k = work_receive(s, r, answer, reply);
    struct hf_reader in = hf_reader(reply);
    int64_t error = hf_sim_read_int(&in);

    if (k != NULL && error != HF_KAFKA_NONE)
        handle_error(s, k, r, error);
    else if (k != NULL)
        k->confirmed_ms = r->started_ms;
}

void work_classic_turn(struct sim *s, struct sim_consumer *k)
{
    if (k->is_member && k->known_partitions == s->group->partitions) {
        work_begin(k, "_group-heartbeat", &k->id, on_heartbeat);
        work_add(k, "%" PRId64, k->id.epoch);
        return;
    }
    /* A static member that returns keeps its assignment even if its subscription has changed, so it joins twice. */
    if (k->known_partitions != s->group->partitions && k->id.member[0] != '\0') {
        k->known_partitions = s->group->partitions;
        k->revision++;
    }
    k->is_member = false;
    if (!k->is_cooperative)
        work_keep(s, k, 0);
    work_begin(k, "_group-join", &k->id, on_joined);
    work_add(k, "c h consumer %d %d %d p", HF_GROUP_JOIN_NEEDS_ID, WORK_SESSION_MS, WORK_REBALANCE_MS);
    add_subscription(k);
}
