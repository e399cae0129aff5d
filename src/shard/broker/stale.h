/* stale.h: decides whether a write of a Kafka client may be an attempt that the client has abandoned (R160). Loop
 * thread only.
 *
 * A client that gets no response repeats its request at the next leader and continues. The first attempt must not take
 * effect after that, but most requests carry nothing that identifies a repetition. The node therefore estimates when a
 * request was sent, and refuses it in these cases:
 *
 * 1. It has waited in this node for more than HF_STALE_MS, and another node has become the leader meanwhile.
 * 2. Its connection has lasted through an absence of this node, and another node has become the leader since the
 *    absence began. A node is absent while its process stalls, while it hears no majority, and from a loss of
 *    leadership without a transfer until it knows a leader again. The request may have waited in a socket, in the
 *    accept queue or in the network. TCP doubles its pauses between retransmissions, so the connection remains suspect
 *    for as long again as the absence has lasted.
 * 3. The leader is the same, but this node would forward the request, which has waited as in 1 or 2. It is refused if
 *    the client has closed the connection, or if the absence has lasted for HF_STALE_LONG_MS.
 *
 * A request for another shard is always forwarded, and the leaders of that shard count as well (R327). Case 3 also
 * applies on the leader if the request has waited for a split.
 *
 * Only the boot clock is used. */
#ifndef HF_BROKER_STALE_H
#define HF_BROKER_STALE_H

#include "broker/broker.h"

/* A client is assumed to wait at least this long for a response. */
#define HF_STALE_MS 500u
/* A client may have given up after this time without closing its connection, as kafkajs does. */
#define HF_STALE_LONG_MS 5000u

struct hf_stale_client {
    uint64_t opened_ms;
    bool has_closed; /* its side of the connection */
    bool is_refused; /* set by hf_stale_judge. All later writes are refused too, so that none overtakes a refused one */
};

struct hf_stale_request {
    uint64_t received_ms;
    /* For `seen` in transaction/transaction.h: the log had this revision when the leader last changed. A client that
     * follows the leader returns to connections that have seen nothing since. */
    uint64_t revision;
    bool is_guarded;    /* apply detects a delayed attempt, so waiting in this node is harmless */
    bool is_unanswered; /* the client expects no response, so a closed connection means nothing */
    /* With several shards. The times are 0 if there was no such event. */
    bool is_foreign;     /* it goes to another shard */
    uint64_t elected_ms; /* when this node last found a new leader of that shard */
    uint64_t moved_ms;   /* when it last saw the beginning or the end of a split that can concern the request */
};

/* Begins to watch this node for absences. The functions below may be called from then until hf_broker_stop. */
void hf_stale_watch(struct hf_broker *b);
/* For a connection that has just been accepted, and a request that has just arrived. */
struct hf_stale_client hf_stale_new_client(struct hf_broker *b);
struct hf_stale_request hf_stale_new_request(struct hf_broker *b);
/* For the guard of the client's lane (hf_lane_set_guard). */
enum hf_clearance hf_stale_judge(struct hf_broker *b, struct hf_stale_client *client,
                                 const struct hf_stale_request *request);

#endif
