/* net.h: the Redis front: client connections, pipelining, limits and back-pressure. It owns the clients' streams,
 * parses RESP and resolves commands in the table. It runs LOCAL commands itself and submits the others to the
 * connection's route. Replies are written in request order, each in the protocol version that was in effect when its
 * command was read. Loop thread only. */
#ifndef HF_REDIS_NET_H
#define HF_REDIS_NET_H

#include "base/env.h"
#include "base/stats.h"
#include "client/client.h"
#include "client/drain.h"
#include "command/command.h"
#include "command/local_ops.h"
#include "dispatch/dispatch.h"
#include "load/load.h"
#include "map/map.h"
#include "resp/resp.h"
#include "route/route.h"

struct hf_net;

struct hf_net_config {
    uint64_t output_bytes_max;     /* a client with more unread output is disconnected (default 1 GiB) */
    uint64_t output_lasting_bytes; /* likewise if above this for output_lasting_ms without a break; 0 = never */
    uint64_t output_lasting_ms;
    uint64_t pubsub_bytes_max, pubsub_lasting_bytes, pubsub_lasting_ms; /* the same limits for subscribers */
    uint64_t backlog_bytes;           /* memory for recent key changes, for HF.WATCH FROM */
    uint64_t seed;                    /* random, different at each start */
    uint64_t output_soft_bytes;       /* above this, reading from the client pauses (default 1 MiB) */
    uint64_t idle_timeout_ms;         /* 0 = never */
    uint64_t no_leader_disconnect_ms; /* time without a leader until dependent clients are closed; 0 = never */
    uint32_t pipeline_max;            /* commands of one connection in flight or queued; more wait unparsed */
    int64_t min_replicas;             /* min-replicas-to-write */
    uint32_t (*voters)(void *data);   /* of the shard, 0 = unknown. Gets the data of `ops`, only with min_replicas */
    struct hf_load *load;             /* borrowed */
    struct hf_mesh *mesh;             /* borrowed */
    struct hf_resp_limits limits;     /* can be changed at run time through hf_net_config_live */
};

enum hf_net_port { HF_NET_PORT_ORDINARY, HF_NET_PORT_CLUSTER, HF_NET_PORT_SENTINEL };

/* `ops` supplies the node's part of what LOCAL commands need; net adds the part about connections. All pointers except
 * `config` are borrowed. */
struct hf_net *hf_net_open(struct hf_env *env, const struct hf_net_config *config, struct hf_clients *clients,
                           struct hf_dispatcher *dispatcher, struct hf_router *router, struct hf_local_ops *ops,
                           struct hf_stats *stats);
/* Opens a port, as hf_clients_listen does. */
HF_MUST_CHECK int hf_net_listen(struct hf_net *net, enum hf_net_port port, const char *address, bool is_tls);
struct hf_net_config *hf_net_config_live(struct hf_net *net);
/* Reports whether a write would be on fewer replicas than min_replicas when it is acknowledged. */
bool hf_net_lacks_replicas(const struct hf_net *net);
/* Selects the keyspace events to publish: a result of hf_notify_event_classes. */
void hf_net_want_events(struct hf_net *net, uint32_t classes);
/* Call it after hf_clients_config.is_held or refusal has changed, or the node has learned whether clients need a
 * password. Connections of `default` must then log in again if one is needed. */
void hf_net_admit(struct hf_net *net);
/* Enters or continues a phase, and returns whether it has ended. */
bool hf_net_drain(struct hf_net *net, enum hf_drain phase);
/* The leader or its reachability may have changed. May be called from any callback on the loop. */
void hf_net_leader_changed(struct hf_net *net);
/* Sets what is known of the shards: `cluster` is borrowed until the next call, and is NULL unless there are several.
 * The map, which may be NULL, and the shard are those of this node's state. */
void hf_net_set_shards(struct hf_net *net, const struct hf_cluster_view *cluster, const struct hf_map *map,
                       uint32_t shard);
/* Passes a message that was published in another shard to the subscribers. */
void hf_net_deliver(struct hf_net *net, struct hf_slice channel, struct hf_slice message);
/* Closes all ports and connections, flushing queued output, and frees net. Calls done after the last connection has
 * closed. */
void hf_net_close(struct hf_net *net, void (*done)(void *data), void *data);

#endif
