/* kafka.h: the front for Kafka's protocol. It owns the clients' streams, turns each request into commands of the table
 * (api.h), and writes the responses in the order of the requests. Loop thread only. */
#ifndef HF_KAFKA_KAFKA_H
#define HF_KAFKA_KAFKA_H

#include "broker/broker.h"
#include "client/client.h"
#include "client/drain.h"
#include "route/route.h"

/* A larger request closes its connection. The first limit is Kafka's default of socket.request.max.bytes. */
#define HF_KAFKA_REQUEST_BYTES_MAX          (100u << 20)
#define HF_KAFKA_STRANGER_REQUEST_BYTES_MAX (64u << 10) /* before a required login */

struct hf_kafka;

/* A client receives the addresses that the members have for the listener by which it came. */
enum hf_kafka_listener { HF_KAFKA_LISTENER_MAIN, HF_KAFKA_LISTENER_SECOND, HF_KAFKA_LISTENERS };

#define HF_KAFKA_MEMBERS_MAX HF_SHARD_NODES_MAX
struct hf_kafka_members {
    char cluster_id[33];
    uint32_t shard;
    uint64_t self, leader; /* 0 = none */
    uint32_t n;
    struct hf_kafka_member {
        uint64_t id;
        char address[256]; /* host:port; "" = it has no such listener, or has not reported it yet */
        char zone[HF_ZONE_BYTES];
        bool is_voter, is_connected;
        /* It was heard within HF_VIEW_RECENT_MS, and is still listed, as in Kafka until its session expires. If a
         * group's coordinator disappears first, librdkafka waits for ever to send a transaction's offsets
         * (librdkafka#5511). */
        bool is_recent;
    } at[HF_KAFKA_MEMBERS_MAX];
};

/* The numbers may be changed at any time through hf_kafka_config_live; 0 turns each off. */
struct hf_kafka_config {
    uint64_t idle_timeout_ms;
    uint64_t no_leader_disconnect_ms; /* time without a leader until all connections are closed */
    bool spreads_consumers;           /* consumers without a rack are directed to followers too */
    uint64_t fetch_session_bytes_max; /* of all fetch sessions together */
    uint64_t seed;                    /* random, for hash tables */
    struct hf_mesh *mesh;             /* borrowed */
    struct hf_load *load;             /* borrowed */
    /* Lists the members of this node's shard. */
    void (*members)(void *data, enum hf_kafka_listener listener, struct hf_kafka_members *out);
    void *data;
};

/* All pointers except `config` are borrowed. */
struct hf_kafka *hf_kafka_open(const struct hf_kafka_config *config, struct hf_clients *clients,
                               struct hf_broker *broker, struct hf_router *router, const struct hf_local_ops *node);
/* Opens a port, as hf_clients_listen does. */
HF_MUST_CHECK int hf_kafka_listen(struct hf_kafka *kafka, enum hf_kafka_listener listener, const char *address,
                                  bool is_tls);
struct hf_kafka_config *hf_kafka_config_live(struct hf_kafka *kafka);
/* Like hf_net_admit. */
void hf_kafka_admit_clients(struct hf_kafka *kafka);
/* Like hf_net_drain. */
bool hf_kafka_drain(struct hf_kafka *kafka, enum hf_drain phase);
/* Returns the number of clients that wait for records and are not included in hf_dispatcher_blocked. */
uint32_t hf_kafka_blocked(const struct hf_kafka *kafka);
/* Like hf_local_ops.clients. */
void hf_kafka_visit_clients(struct hf_kafka *kafka, bool (*cb)(void *arg, struct hf_client *client), void *arg);
/* Closes all ports and connections, after a short wait for the responses to appends that have started, and frees the
 * front. Then calls done, but never from inside this call. */
void hf_kafka_close(struct hf_kafka *kafka, void (*done)(void *data), void *data);

#endif
