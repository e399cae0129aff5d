/* net.h: the client side: connections, pipelining, limits, back-pressure. Owns client sockets (through
 * env streams). Reads RESP, resolves commands in the table, runs LOCAL ones itself and gives the others to the
 * connection's lane; writes replies in the order of the requests, in the protocol the connection spoke when it sent
 * them. Loop thread only. */
#ifndef HF_REDIS_NET_H
#define HF_REDIS_NET_H

#include "base/env.h"
#include "base/stats.h"
#include "client/client.h"
#include "command/command.h"
#include "command/local_ops.h"
#include "dispatch/dispatch.h"
#include "resp/resp.h"

struct hf_net;

struct hf_net_config {
    uint64_t output_bytes_max;     /* a client whose unread output exceeds this is disconnected (default 1 GiB) */
    uint64_t output_lasting_bytes; /* the same when it exceeds this for output_lasting_ms on end; 0 = never */
    uint64_t output_lasting_ms;
    uint64_t pubsub_bytes_max, pubsub_lasting_bytes,
        pubsub_lasting_ms;      /* the same for clients that listen to channels */
    uint64_t backlog_bytes;     /* memory for the changes of late, for HF.WATCH FROM */
    uint64_t seed;              /* random, another one each time that a node starts */
    uint64_t held_bytes_max;    /* answers of all clients: beyond it who has the most is disconnected; 0 = never */
    uint64_t output_soft_bytes; /* above this no further commands are read from the client (default 1 MiB) */
    uint64_t idle_timeout_ms;   /* 0 = never */
    uint64_t no_leader_disconnect_ms; /* then connections that need a leader are closed; 0 = never */
    bool is_bulk_default;             /* the operator has not set limits.bulk_bytes_max */
    uint32_t pipeline_max;            /* commands of one connection in flight or queued; more wait unparsed */
    struct hf_resp_limits limits;     /* may be changed live through hf_net_config_live */
};

enum hf_net_port { HF_NET_PORT_ORDINARY, HF_NET_PORT_CLUSTER, HF_NET_PORT_SENTINEL };

/* `ops` supplies the node's part of what LOCAL commands need; net adds the part about connections. All pointers except
 * `config` are borrowed. */
struct hf_net *hf_net_open(struct hf_env *env, const struct hf_net_config *config, struct hf_clients *clients,
                           struct hf_dispatcher *dispatcher, struct hf_local_ops *ops, struct hf_stats *stats);
/* Opens a port, as hf_clients_listen does. */
HF_MUST_CHECK int hf_net_listen(struct hf_net *net, enum hf_net_port port, const char *address, bool is_tls);
struct hf_net_config *hf_net_config_live(struct hf_net *net);
void hf_net_want_events(struct hf_net *net, uint32_t classes);
/* Call it after hf_clients_config.is_held or refusal has changed, or the node has learned whether clients need a
 * password. Connections of `default` must then log in again if one is needed. */
void hf_net_admit(struct hf_net *net);
/* Who leads, or whether it can be reached, may have changed. From anywhere on the loop. */
void hf_net_leader_changed(struct hf_net *net);
/* Close all ports and connections (flushing what is queued) and free; done is called when the last one is gone. */
void hf_net_close(struct hf_net *net, void (*done)(void *data), void *data);

#endif
