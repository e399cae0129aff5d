/* cluster.c: the members of all shards as Kafka's brokers.
 *
 * The Raft leader of a shard is named as the leader of its partitions and as the coordinator of its groups, which saves
 * forwarding. Any member can serve these requests, so if the leader has no address for the client, the reachable member
 * with the lowest id takes its place. Members that are not connected are left out, as Kafka leaves out brokers that are
 * down. */
#include "kafka/internal.h"

#include "base/address.h"
#include "topic/topic.h"

static void add_broker(struct hf_kafka_call *call, struct hf_kafka_cluster *cluster,
                       const struct hf_kafka_members *members, const struct hf_kafka_member *m, const char *address)
{
    cluster->brokers.at[cluster->brokers.n++] =
        (struct hf_kafka_broker){.id = hf_kafka_broker_id(members, m->id),
                                 .host = hf_kafka_copy(call, hf_address_host(address)),
                                 .port = hf_address_port(address),
                                 .rack = *m->zone ? hf_kafka_copy(call, hf_slice_str(m->zone)) : hf_slice(NULL, 0),
                                 .is_serving = m->is_connected && (m->is_voter || m->id == members->leader)};
}

static void find_brokers(struct hf_kafka_call *call, const struct hf_kafka_members *members,
                         struct hf_kafka_cluster *cluster)
{
    for (const struct hf_kafka_member *m = members->at; m < members->at + members->n; m++) {
        if (*m->address && m->is_connected)
            add_broker(call, cluster, members, m, m->address);
        else if (m->id == members->self) /* its only addresses are wildcards */
            add_broker(call, cluster, members, m, call->session->client.laddr);
    }
}

static int32_t choose_leader(const struct hf_kafka_members *members, const struct hf_kafka_broker *brokers, uint32_t n)
{
    int32_t lowest = -1;

    if (members->leader == 0)
        return -1;
    for (uint32_t i = 0; i < n; i++) {
        if (brokers[i].id == hf_kafka_broker_id(members, members->leader))
            return brokers[i].id;
        if (lowest < 0 || brokers[i].id < lowest)
            lowest = brokers[i].id;
    }
    return lowest;
}

static void add_replica(struct hf_kafka_shard *shard, int32_t id, bool is_in_sync)
{
    shard->voters.at[shard->voters.n++] = id;
    if (is_in_sync)
        shard->in_sync.at[shard->in_sync.n++] = id;
}

static void add_shard(struct hf_kafka_call *call, struct hf_kafka_cluster *cluster,
                      const struct hf_kafka_members *members)
{
    struct hf_kafka_shard *shard = &cluster->shards[members->shard];
    uint32_t first = cluster->brokers.n;

    shard->voters.at = hf_kafka_alloc(call, members->n, sizeof *shard->voters.at);
    shard->in_sync.at = hf_kafka_alloc(call, members->n, sizeof *shard->in_sync.at);
    find_brokers(call, members, cluster);
    shard->leader = choose_leader(members, cluster->brokers.at + first, cluster->brokers.n - first);
    for (uint32_t i = first; i < cluster->brokers.n; i++)
        cluster->brokers.at[i].is_serving |= cluster->brokers.at[i].id == shard->leader;
    for (const struct hf_kafka_member *m = members->at; m < members->at + members->n; m++)
        if (*m->address && !m->is_connected && m->is_recent)
            add_broker(call, cluster, members, m, m->address);
    if (shard->leader >= 0)
        add_replica(shard, shard->leader, true);
    for (const struct hf_kafka_member *m = members->at; m < members->at + members->n; m++)
        if (m->is_voter && hf_kafka_broker_id(members, m->id) != shard->leader)
            add_replica(shard, hf_kafka_broker_id(members, m->id), m->is_connected);
}

static bool has_successor(const struct hf_kafka_cluster *cluster, const struct hf_kafka_broker *old)
{
    for (const struct hf_kafka_broker *b = cluster->brokers.at; b < cluster->brokers.at + cluster->brokers.n; b++)
        if (b->is_serving && b->port == old->port && hf_slice_eq(b->host, old->host))
            return true;
    return false;
}

/* A parent still lists the learners that have become its child. librdkafka identifies brokers by their addresses too,
 * so it cannot follow two ids with one address. */
static void drop_former_brokers(struct hf_kafka_cluster *cluster)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < cluster->brokers.n; i++)
        if (cluster->brokers.at[i].is_serving || !has_successor(cluster, &cluster->brokers.at[i]))
            cluster->brokers.at[n++] = cluster->brokers.at[i];
    cluster->brokers.n = n;
}

static bool has_address(const struct hf_kafka_cluster *cluster, const char *address)
{
    for (const struct hf_kafka_broker *b = cluster->brokers.at; b < cluster->brokers.at + cluster->brokers.n; b++)
        if (b->port == hf_address_port(address) && hf_slice_eq(b->host, hf_address_host(address)))
            return true;
    return false;
}

static void add_removed_voters(struct hf_kafka_call *call, struct hf_kafka_cluster *cluster)
{
    const struct hf_kafka_conn *c = hf_kafka_flight_of(call)->conn;
    struct hf_kafka_members of = {0};

    for (; of.shard < cluster->n_shards; of.shard++)
        HF_LIST_EACH (struct hf_kafka_voter, v, &c->kafka->ports[c->listener].voters[of.shard], in_shard)
            if (v->is_removed && cluster->brokers.n < cluster->n_shards * HF_KAFKA_MEMBERS_MAX &&
                !has_address(cluster, v->member.address))
                add_broker(call, cluster, &of, &v->member, v->member.address);
}

struct hf_kafka_cluster *hf_kafka_cluster(struct hf_kafka_call *call)
{
    static const struct hf_kafka_shard pending = {.leader = -1};
    const struct hf_kafka_conn *c = hf_kafka_flight_of(call)->conn;
    struct hf_kafka_cluster *cluster = hf_kafka_alloc(call, 1, sizeof *cluster);
    uint32_t own = hf_kafka_own_shard(call);
    struct hf_kafka_members members;

    cluster->map = hf_mesh_map(c->kafka->config.mesh);
    cluster->n_shards = cluster->map != NULL ? cluster->map->n_shards : 1;
    cluster->shards = hf_kafka_alloc(call, cluster->n_shards, sizeof *cluster->shards);
    cluster->brokers.at =
        hf_kafka_alloc(call, (size_t)cluster->n_shards * HF_KAFKA_MEMBERS_MAX, sizeof *cluster->brokers.at);
    hf_kafka_members(c, own, &members);
    cluster->id = hf_kafka_copy(call, hf_slice_str(members.cluster_id));
    cluster->self = hf_kafka_broker_id(&members, members.self);
    for (uint32_t shard = 0; shard < cluster->n_shards; shard++) {
        if (members.shard != shard)
            hf_kafka_members(c, shard, &members);
        add_shard(call, cluster, &members);
        hf_kafka_voters_note(c->kafka, c->listener, &members);
    }
    if (cluster->n_shards > 1)
        drop_former_brokers(cluster);
    add_removed_voters(call, cluster);
    cluster->controller = cluster->shards[hf_kafka_controller_shard(call)].leader;
    cluster->own = own < cluster->n_shards ? &cluster->shards[own] : &pending;
    cluster->is_of_tenant = call->session->realm != 0;
    cluster->home = cluster->is_of_tenant ? &cluster->shards[hf_kafka_controller_shard(call)] : cluster->own;
    return cluster;
}

void hf_kafka_withhold_partial(struct hf_kafka_call *call, const struct hf_kafka_cluster *cluster)
{
    bool lists_self = false, lists_other = false;

    for (uint32_t i = 0; i < cluster->brokers.n; i++) {
        lists_self |= cluster->brokers.at[i].id == cluster->self;
        lists_other |= cluster->brokers.at[i].id != cluster->self;
    }
    if (!lists_self || (!lists_other && call->req.outcome == HF_OUTCOME_NO_LEADER))
        call->is_silent = call->closes = true;
}

const struct hf_kafka_shard *hf_kafka_shard_of(const struct hf_kafka_cluster *cluster, uint32_t slot)
{
    if (cluster->is_of_tenant)
        return cluster->home;
    return &cluster->shards[cluster->n_shards > 1 ? cluster->map->owners[slot] : 0];
}

void hf_kafka_read_topic(struct hf_kafka_call *call, struct hf_kafka_topic *out)
{
    bool has_slot = hf_kafka_read_array(call) > 4;
    int64_t n_partitions, slot;

    out->error = (int16_t)hf_kafka_read_int(call);
    out->name = hf_kafka_read_bytes(call);
    out->id = hf_kafka_read_bytes(call);
    n_partitions = hf_kafka_read_int(call);
    slot = has_slot ? hf_kafka_read_int(call) : 0;
    out->placement = (struct hf_placement){.is_tagged = !has_slot || hf_kafka_read_int(call) != 0};
    if (out->error != HF_KAFKA_NONE)
        return;
    if (n_partitions < 0 || n_partitions > HF_TOPIC_PARTITIONS_MAX || slot < 0 || slot >= HF_KEY_SLOTS) {
        call->reply.failed = true;
        return;
    }
    out->placement.slot = hf_kafka_slot_for(call, (uint32_t)slot);
    out->placement.n_partitions = (uint32_t)n_partitions;
}
