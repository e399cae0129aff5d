/* net.h: the client side: listener, connections, pipelining, limits, back-pressure. Owns client sockets (through
 * env streams). Reads RESP, resolves commands in the table, runs LOCAL ones itself and gives the others to the
 * connection's lane; writes replies in the order of the requests, in the protocol the connection spoke when it sent
 * them. Loop thread only. */
#ifndef HF_REDIS_NET_H
#define HF_REDIS_NET_H

#include "acl/rights.h"
#include "base/env.h"
#include "base/stats.h"
#include "command/command.h"
#include "command/local_ops.h"
#include "dispatch/dispatch.h"
#include "resp/resp.h"

struct hf_net;

/* As hf_net_config.refusal, it answers every command. */
extern const char hf_net_no_rights[];

struct hf_net_config {
    const char *address;           /* host:port to listen on; "" = nowhere. Copied. */
    const char *cluster_address;   /* the same for clients of Redis Cluster; NULL or "" = nowhere. Copied. */
    const char *sentinel_address;  /* and for the Sentinel port */
    bool is_held;                  /* clients may connect, and are not heard before hf_net_admit */
    bool is_unconfirmed;           /* no leader has reported yet whether clients need a password */
    const char *refusal;           /* error that answers all but INFO and its like, static text; NULL = none */
    uint32_t clients_max;          /* beyond it: "-ERR max number of clients reached" and close */
    uint64_t output_bytes_max;     /* a client whose unread output exceeds this is disconnected (default 1 GiB) */
    uint64_t output_lasting_bytes; /* the same when it exceeds this for output_lasting_ms on end; 0 = never */
    uint64_t output_lasting_ms;
    uint64_t pubsub_bytes_max, pubsub_lasting_bytes,
        pubsub_lasting_ms;      /* the same for clients that listen to channels */
    uint32_t events;            /* of keys that are told, as hf_net_event_classes */
    uint64_t history_bytes;     /* memory for the changes of late, for HF.WATCH FROM */
    uint64_t seed;              /* random, another one each time that a node starts */
    uint64_t held_bytes_max;    /* answers of all clients: beyond it who has the most is disconnected; 0 = never */
    uint64_t output_soft_bytes; /* above this no further commands are read from the client (default 1 MiB) */
    uint64_t idle_timeout_ms;   /* 0 = never */
    uint64_t no_leader_disconnect_ms; /* then connections that need a leader are closed; 0 = never */
    bool is_bulk_default;             /* the operator has not set limits.bulk_bytes_max */
    uint32_t pipeline_max;            /* commands of one connection in flight or queued; more wait unparsed */
    struct hf_resp_limits limits;     /* may be changed live through hf_net_config_live */
    struct hf_rights *rights; /* borrowed: the users. NULL: there are none but `default`, which may do everything */
};

/* ops: the node's answers for LOCAL commands; net fills in the `clients` member itself. Borrowed: dispatcher, ops,
 * stats. HF_E_ADDRINUSE etc. from listening. */
HF_MUST_CHECK int hf_net_open(struct hf_env *env, const struct hf_net_config *config, struct hf_dispatcher *dispatcher,
                              struct hf_local_ops *ops, struct hf_stats *stats, struct hf_net **out);
/* A client that came in elsewhere, as on_accept of a listener brings it. */
struct hf_net_arrival {
    bool is_cluster, is_sentinel;
    const char *address, *own_address; /* "host:port" of both ends, where the stream does not know them; else NULL */
    const char *program;               /* what CLIENT LIST calls it until it says more, NULL = nothing */
    bool must_have_password;           /* who needs none is not let in */
    struct hf_slice certificate_name;  /* as in struct hf_client; lives as long as the stream */
    bool is_certificate_login;
};
void hf_net_take(struct hf_net *net, struct hf_stream *s, const struct hf_net_arrival *arrival);
struct hf_net_config *hf_net_config_live(struct hf_net *net);
/* For the letters of notify-keyspace-events. */
uint32_t hf_net_event_classes(const char *letters);
void hf_net_want_events(struct hf_net *net, uint32_t classes);
/* Whether clients need a password is known now, or known anew: those that are here come under it, whoever has not given
 * one included. */
void hf_net_admit(struct hf_net *net);
/* Who leads, or whether it can be reached, may have changed. From anywhere on the loop. */
void hf_net_leader_changed(struct hf_net *net);
/* Stop accepting; existing connections go on. */
void hf_net_stop_accepting(struct hf_net *net);
/* Close all connections (flushing what is queued) and free; done is called when the last one is gone. */
void hf_net_close(struct hf_net *net, void (*done)(void *data), void *data);
uint32_t hf_net_clients(const struct hf_net *net);

#endif
