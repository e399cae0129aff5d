/* cluster.c: the members of the cluster as Kafka's brokers.
 *
 * The Raft leader is named as the leader of all partitions, as controller and as coordinator, which saves forwarding.
 * Any node can serve every request, so if the leader has no address for the client, the reachable member with the
 * lowest id takes its place. Members that are not connected are left out, as Kafka leaves out brokers that are down. */
#include "kafka/internal.h"

#include "base/address.h"

/* A member that has just failed is still listed, as in Kafka until its session expires. If its group coordinator
 * disappears from the list first, librdkafka waits for ever to send a transaction's offsets (librdkafka#5511). */
#define LINGER_MS 10000u

static void add_broker(struct hf_kafka_call *call, struct hf_kafka_cluster *cluster, const struct hf_kafka_member *m,
                       const char *address)
{
    struct hf_slice rack = *m->zone ? hf_kafka_copy(call, hf_slice_str(m->zone)) : hf_slice(NULL, 0);

    cluster->brokers.at[cluster->brokers.n++] = (struct hf_kafka_broker){
        (int32_t)m->id, hf_kafka_copy(call, hf_address_host(address)), hf_address_port(address), rack};
}

static void find_brokers(struct hf_kafka_call *call, const struct hf_kafka_members *members,
                         struct hf_kafka_cluster *cluster)
{
    for (const struct hf_kafka_member *m = members->at; m < members->at + members->n; m++) {
        if (*m->address && m->is_connected)
            add_broker(call, cluster, m, m->address);
        else if (m->id == members->self) /* its only addresses are wildcards */
            add_broker(call, cluster, m, call->session->client.laddr);
    }
}

static int32_t choose_leader(const struct hf_kafka_members *members, const struct hf_kafka_cluster *cluster)
{
    int32_t lowest = -1;

    if (members->leader == 0)
        return -1;
    for (uint32_t i = 0; i < cluster->brokers.n; i++) {
        int32_t id = cluster->brokers.at[i].id;

        if ((uint64_t)id == members->leader)
            return id;
        if (lowest < 0 || id < lowest)
            lowest = id;
    }
    return lowest;
}

static void add_replica(struct hf_kafka_cluster *cluster, int32_t id, bool is_in_sync)
{
    cluster->voters.at[cluster->voters.n++] = id;
    if (is_in_sync)
        cluster->in_sync.at[cluster->in_sync.n++] = id;
}

struct hf_kafka_cluster *hf_kafka_cluster(struct hf_kafka_call *call)
{
    const struct hf_kafka_conn *c = hf_kafka_flight_of(call)->conn;
    struct hf_kafka_cluster *cluster = hf_kafka_alloc(call, 1, sizeof *cluster);
    struct hf_kafka_members members = {0};

    c->kafka->config.members(c->kafka->config.data, c->listener, &members);
    cluster->id = hf_kafka_copy(call, hf_slice_str(members.cluster_id));
    cluster->self = (int32_t)members.self;
    cluster->brokers.at = hf_kafka_alloc(call, members.n, sizeof *cluster->brokers.at);
    cluster->voters.at = hf_kafka_alloc(call, members.n, sizeof *cluster->voters.at);
    cluster->in_sync.at = hf_kafka_alloc(call, members.n, sizeof *cluster->in_sync.at);
    find_brokers(call, &members, cluster);
    cluster->leader = choose_leader(&members, cluster);
    cluster->is_leading = cluster->leader == cluster->self;
    for (const struct hf_kafka_member *m = members.at; m < members.at + members.n; m++)
        if (*m->address && !m->is_connected && m->silence_ms < LINGER_MS)
            add_broker(call, cluster, m, m->address);
    if (cluster->leader >= 0)
        add_replica(cluster, cluster->leader, true);
    for (const struct hf_kafka_member *m = members.at; m < members.at + members.n; m++)
        if (m->is_voter && (int32_t)m->id != cluster->leader)
            add_replica(cluster, (int32_t)m->id, m->is_connected);
    return cluster;
}
