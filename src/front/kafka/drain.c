/* drain.c: sends the clients away before this node is removed. A former leader normally goes on forwarding, so its
 * clients still regard it as their leader and coordinator, and some look for the next one only after an error. */
#include "kafka/internal.h"

/* The requests of a group's members and of a transaction. */
static bool is_for_coordinator(const struct hf_kafka_api *api)
{
    switch (api->key) {
    case 8:  /* OffsetCommit */
    case 9:  /* OffsetFetch */
    case 11: /* JoinGroup */
    case 12: /* Heartbeat */
    case 14: /* SyncGroup */
    case 24: /* AddPartitionsToTxn */
    case 25: /* AddOffsetsToTxn */
    case 26: /* EndTxn */
    case 28: /* TxnOffsetCommit */
    case 68: /* ConsumerGroupHeartbeat */
        return true;
    default:
        return false;
    }
}

static bool is_for_leader(const struct hf_kafka_api *api)
{
    return api != NULL && ((api->flags & HF_KAFKA_PIPELINED) != 0 || is_for_coordinator(api));
}

bool hf_kafka_drain_redirects(struct hf_kafka_call *call)
{
    struct hf_kafka_conn *c = hf_kafka_flight_of(call)->conn;
    const struct hf_kafka_cluster *cluster;

    if (c->kafka->drain == HF_DRAIN_NONE)
        return false;
    cluster = hf_kafka_cluster(call);
    if (c->kafka->drain == HF_DRAIN_REDIRECT && cluster->own->leader == cluster->self) /* the leader has no port */
        return false;
    c->expects_leader = false;
    c->kafka->redirected_until_ms = c->session.env->boot_ms(c->session.env) + HF_DRAIN_QUIET_MS;
    return true;
}

bool hf_kafka_drain_refuses(struct hf_kafka_call *call)
{
    hf_kafka_flight_of(call)->conn->expects_leader |= is_for_leader(call->api);
    return is_for_coordinator(call->api) && hf_kafka_drain_redirects(call);
}

bool hf_kafka_drain(struct hf_kafka *kafka, enum hf_drain phase)
{
    struct hf_env *env = kafka->common.env;
    bool has_ended = phase != HF_DRAIN_REDIRECT || env->boot_ms(env) >= kafka->redirected_until_ms;

    kafka->drain = phase;
    HF_LIST_EACH (struct hf_kafka_conn, c, &kafka->conns, in_conns) {
        if (phase == HF_DRAIN_REDIRECT)
            has_ended &= !c->expects_leader;
        else if (c->first_call != NULL && !hf_kafka_conn_is_blocked(c))
            has_ended &= !is_for_leader(c->first_call->call.api);
    }
    return has_ended;
}
