/* tenant.c: connections of tenants. The shard of a tenant's slot leads all its partitions, and coordinates all its
 * groups and transactions. */
#include "command/realm.h"
#include "kafka/internal.h"

/* R628: fetch sessions, producers' errors and seen revisions belong to the connection, so its realm is permanent. */
bool hf_kafka_bind(struct hf_kafka_call *call)
{
    struct hf_kafka_conn *c = hf_kafka_flight_of(call)->conn;

    if (!c->is_bound) {
        c->is_bound = true;
        c->session.realm = c->session.client.realm;
    }
    return c->session.realm == c->session.client.realm;
}

uint32_t hf_kafka_slot_for(const struct hf_kafka_call *call, uint32_t slot)
{
    return call->session->realm != 0 ? hf_realm_slot(call->session->realm) : slot;
}

uint32_t hf_kafka_controller_shard(struct hf_kafka_call *call)
{
    const struct hf_map *map = call->session->realm != 0 ? hf_kafka_map(call) : NULL;

    return map != NULL ? map->owners[hf_realm_slot(call->session->realm)] : 0;
}

bool hf_kafka_is_elsewhere(struct hf_kafka_call *call)
{
    return call->session->realm != 0 && hf_kafka_controller_shard(call) != hf_kafka_own_shard(call);
}

bool hf_kafka_follows_tenant(struct hf_kafka_call *call, bool is_idempotent)
{
    return call->session->realm != 0 &&
           hf_kafka_follows_split(call, hf_realm_slot(call->session->realm), is_idempotent);
}
