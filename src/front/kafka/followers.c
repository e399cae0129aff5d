/* followers.c: fetching from followers.
 *
 * The choice of a node never affects what a consumer reads, because a fetch is a linearizable read on every node. It
 * only avoids nodes that would be slow, or would have to forward the fetch.
 *
 * Each follower checks its own health and reports it to the leader, which adds what it knows of the follower's log. A
 * follower that is not healthy returns its consumers to the leader. A redirection has no records, so a consumer that
 * cannot follow it would starve. The leader recognizes such a consumer by its unchanged positions, and serves it. */
#include "kafka/followers.h"

#include "base/address.h"
#include "base/backoff.h"
#include "base/hash.h"
#include "consensus/zones.h"
#include "kafka/internal.h"

#define CHECK_MS 500u
/* The leader sends a report every second, whatever the heartbeat. */
#define SILENCE_MAX_MS 2000u
/* A follower is behind for BEHIND_MS after it has forwarded this many fetches in a row, over at least FORWARDED_MS. */
#define FORWARDED_MAX 3u
#define FORWARDED_MS  1000u
#define BEHIND_MS     5000u
/* After this many failed checks in a row, a fetch that is still in progress loses its connection. */
#define FAILED_CHECKS_MAX 3u

/* How long the leader serves a consumer that has not followed a redirection. */
#define HOLD_MIN_MS 10000u
#define HOLD_MAX_MS 300000u
/* Above the clients' timeouts for a broker that does not respond, and below their leases of 5 minutes. */
#define FORGET_MS 120000u

static uint64_t now_ms(const struct hf_kafka *kafka)
{
    return kafka->common.env->boot_ms(kafka->common.env);
}

static struct hf_consensus *consensus_of(const struct hf_kafka *kafka)
{
    return hf_broker_parts(kafka->common.broker)->consensus;
}

static bool leads(const struct hf_kafka *kafka)
{
    return hf_consensus_role(consensus_of(kafka)) == HF_ROLE_LEADER;
}

/* ---- this node's health --------------------------------------------------------------------------- */

static bool hears_leader(const struct hf_consensus_status *st)
{
    for (uint32_t i = 0; i < st->n_members; i++)
        if (st->members[i].id == st->leader_id)
            return st->members[i].silence_ms <= SILENCE_MAX_MS;
    return false;
}

static bool check_health(struct hf_kafka *kafka)
{
    const struct hf_broker_parts *parts = hf_broker_parts(kafka->common.broker);
    const struct hf_clients_config *clients = &kafka->common.clients->config;
    struct hf_kafka_followers *f = &kafka->followers;
    bool has_applied = hf_state_applied_index(parts->state) >= f->committed[0];
    struct hf_consensus_status st;

    hf_consensus_status(parts->consensus, &st);
    f->committed[0] = f->committed[1];
    f->committed[1] = st.commit_index;
    if (st.leader_id != 0)
        f->last_leader = st.leader_id;
    return has_applied && kafka->drain == HF_DRAIN_NONE && hears_leader(&st) && now_ms(kafka) >= f->behind_until_ms &&
           !clients->is_held && clients->refusal == NULL &&
           (hf_dispatcher_unready(parts->dispatcher) & ~(uint32_t)HF_UNREADY_DISK) == 0;
}

/* A command cannot be withdrawn from its lane, so its client has to connect again, here or at the leader. */
static void close_stuck(struct hf_kafka *kafka)
{
    HF_LIST_EACH_SAFE (struct hf_kafka_conn, c, &kafka->conns, in_conns)
        if (c->first_call != NULL && c->first_call->call.number == c->consumer.last_call)
            hf_kafka_conn_close(c, true);
}

static void on_check(struct hf_timer *timer)
{
    struct hf_kafka *kafka = timer->data;
    struct hf_kafka_followers *f = &kafka->followers;

    hf_kafka_observe_members(kafka, hf_mesh_shard(kafka->config.mesh));
    f->is_healthy = check_health(kafka);
    f->n_failed_checks = f->is_healthy ? 0 : f->n_failed_checks + 1;
    hf_consensus_offer_reads(consensus_of(kafka), f->is_healthy);
    if (f->n_failed_checks >= FAILED_CHECKS_MAX && !leads(kafka))
        close_stuck(kafka);
    kafka->common.env->timer_start(kafka->common.env, timer, CHECK_MS);
}

static void note_forwarded(struct hf_kafka *kafka)
{
    struct hf_kafka_followers *f = &kafka->followers;

    if (f->n_forwarded++ == 0)
        f->first_forwarded_ms = now_ms(kafka);
    if (f->n_forwarded >= FORWARDED_MAX && now_ms(kafka) - f->first_forwarded_ms >= FORWARDED_MS) {
        f->behind_until_ms = now_ms(kafka) + BEHIND_MS;
        f->n_forwarded = 0;
    }
}

void hf_kafka_followers_conclude(struct hf_kafka_flight *flight)
{
    struct hf_kafka *kafka = flight->conn->kafka;
    struct hf_kafka_followers *f = &kafka->followers;

    if (flight->has_failed || flight->call.req.command == NULL)
        return;
    if (flight->call.req.is_for_leader && !leads(kafka)) {
        hf_counter_add(f->forwarded, 1);
        note_forwarded(kafka);
    } else {
        hf_counter_add(f->served, 1);
        f->n_forwarded = 0;
    }
}

static struct hf_counter *count_fetches(struct hf_kafka *kafka, const char *labels)
{
    return hf_stats_counter(kafka->common.stats, "kafka_fetches_total", labels,
                            "Kafka fetches that this node has served, forwarded to the leader because it was behind, "
                            "redirected to a follower, or returned to the leader");
}

void hf_kafka_followers_start(struct hf_kafka *kafka)
{
    struct hf_kafka_followers *f = &kafka->followers;

    f->served = count_fetches(kafka, "result=\"served\"");
    f->forwarded = count_fetches(kafka, "result=\"forwarded\"");
    f->redirected = count_fetches(kafka, "result=\"redirected\"");
    f->returned = count_fetches(kafka, "result=\"returned\"");
    f->check = (struct hf_timer){.data = kafka, .cb = on_check};
    kafka->common.env->timer_start(kafka->common.env, &f->check, CHECK_MS);
}

void hf_kafka_followers_stop(struct hf_kafka *kafka)
{
    kafka->common.env->timer_stop(kafka->common.env, &kafka->followers.check);
    kafka->followers.is_healthy = false;
    hf_consensus_offer_reads(consensus_of(kafka), false);
}

/* ---- routes ---------------------------------------------------------------------------------------- */

static bool is_near_voters(const struct hf_kafka_members *members, const struct hf_kafka_member *m)
{
    for (uint32_t i = 0; i < members->n; i++)
        if (members->at[i].is_voter && strcmp(members->at[i].zone, m->zone) == 0)
            return true;
    return false;
}

static bool is_candidate(const struct hf_kafka_conn *c, const struct hf_kafka_members *members,
                         const struct hf_kafka_member *m, struct hf_slice rack)
{
    if (rack.len != 0 ? !hf_slice_eq(rack, hf_slice_str(m->zone)) : !is_near_voters(members, m))
        return false;
    return m->id == members->self || (*m->address && (m->is_voter || !c->consumer.avoids_learners) &&
                                      hf_consensus_serves_reads(consensus_of(c->kafka), m->id));
}

/* Rendezvous hashing: every leader makes the same choice, and a node that comes or goes moves only its own consumers.
 * The client's port is not part of the key, because it changes with each connection. */
static int32_t choose(struct hf_kafka_call *call, struct hf_kafka_conn *c, struct hf_slice rack)
{
    struct hf_slice host = hf_address_host(call->session->client.addr);
    uint64_t key = hf_hash64(call->client_id.ptr, call->client_id.len, hf_hash64(host.ptr, host.len, 0));
    const struct hf_kafka_member *best = NULL;
    struct hf_kafka_members members;
    uint64_t best_score = 0;

    hf_kafka_members(c, hf_kafka_own_shard(call), &members);
    for (const struct hf_kafka_member *m = members.at; m < members.at + members.n; m++) {
        uint64_t score = hf_hash64(&m->id, sizeof m->id, key);

        if (m->id == members.self && !c->kafka->config.spreads_consumers)
            score = UINT64_MAX;
        if (score >= best_score && is_candidate(c, &members, m, rack)) {
            best = m;
            best_score = score;
        }
    }
    if (best == NULL || best->id == members.self) {
        c->consumer.n_redirections = 0; /* its return had a reason */
        return HF_KAFKA_ROUTE_HERE;
    }
    c->consumer.is_for_learner = !best->is_voter;
    return hf_kafka_broker_id(&members, best->id);
}

/* The leader is named as the preferred replica if possible, even if this node has lost it. After an error,
 * librdkafka 2.0 and kafkajs keep trying the same follower. */
static int32_t way_back(const struct hf_kafka_conn *c)
{
    struct hf_kafka_members members;
    uint64_t leader;

    hf_kafka_members(c, hf_mesh_shard(c->kafka->config.mesh), &members);
    leader = members.leader != 0 ? members.leader : c->kafka->followers.last_leader;
    for (const struct hf_kafka_member *m = members.at; m < members.at + members.n; m++)
        if (m->id == leader && leader != members.self) /* without an address, another node represents it */
            return *m->address ? hf_kafka_broker_id(&members, leader) : HF_KAFKA_ROUTE_HERE;
    return HF_KAFKA_ROUTE_LEADER;
}

int32_t hf_kafka_route(struct hf_kafka_call *call, struct hf_slice rack)
{
    struct hf_kafka_conn *c = hf_kafka_flight_of(call)->conn;
    struct hf_kafka *kafka = c->kafka;

    if (rack.len == 0 && !kafka->config.spreads_consumers)
        return HF_KAFKA_ROUTE_HERE;
    if (!leads(kafka) && !kafka->followers.is_healthy)
        return way_back(c);
    c->consumer.last_call = call->number;
    if (!leads(kafka) || now_ms(kafka) < c->consumer.held_until_ms)
        return HF_KAFKA_ROUTE_HERE;
    if (now_ms(kafka) >= c->consumer.forget_at_ms)
        c->consumer = (struct hf_kafka_consumer){.last_call = call->number};
    return choose(call, c, rack);
}

bool hf_kafka_follows_routes(struct hf_kafka_call *call)
{
    return hf_kafka_flight_of(call)->conn->consumer.last_call == call->number;
}

static bool has_not_followed(const struct hf_kafka_consumer *consumer, uint64_t positions)
{
    for (uint32_t i = 0; i < consumer->n_redirections; i++)
        if (consumer->redirections[i] == positions)
            return true;
    return consumer->n_redirections == HF_KAFKA_REDIRECTIONS_MAX;
}

int32_t hf_kafka_take_route(struct hf_kafka_call *call, int32_t route, uint64_t positions)
{
    struct hf_kafka_conn *c = hf_kafka_flight_of(call)->conn;
    struct hf_kafka_consumer *consumer = &c->consumer;

    if (!leads(c->kafka)) {
        hf_counter_add(c->kafka->followers.returned, 1);
        return route;
    }
    if (has_not_followed(consumer, positions)) {
        /* Java's client accepts only a replica of the partition, and learners are not reported as replicas. */
        consumer->avoids_learners |= consumer->is_for_learner;
        consumer->n_redirections = 0;
        consumer->held_until_ms = now_ms(c->kafka) + hf_backoff_ms(HOLD_MIN_MS, HOLD_MAX_MS, consumer->n_holds++);
        consumer->forget_at_ms = consumer->held_until_ms + FORGET_MS;
        return HF_KAFKA_ROUTE_HERE;
    }
    consumer->redirections[consumer->n_redirections++] = positions;
    consumer->forget_at_ms = now_ms(c->kafka) + FORGET_MS;
    hf_counter_add(c->kafka->followers.redirected, 1);
    return route;
}

uint64_t hf_kafka_position_hash(struct hf_slice topic, int32_t partition, int64_t offset)
{
    int64_t numbers[] = {partition, offset};

    return hf_hash64(numbers, sizeof numbers, hf_hash64(topic.ptr, topic.len, 0));
}
