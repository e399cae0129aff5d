/* peer.h: streams between nodes. This folder dials every other member, accepts their connections, authenticates them,
 * and carries typed messages with checksums, size limits and bounded queues. It knows nothing of Raft or of commands.
 * Loop thread only. peer/frame.h describes the wire format.
 *
 * A link is one authenticated stream, dialed by either side. There is at most one dialed link per member and channel,
 * and it is redialed with back-off. Accepted links come and go. Both ends may send on a link. */
#ifndef HF_PEER_PEER_H
#define HF_PEER_PEER_H

#include "base/buf.h"
#include "base/env.h"
#include "base/stats.h"
#include "tls/tls.h"

#include <stdint.h>

struct hf_peers;
struct hf_link;

/* RAFT carries consensus messages and pings, PROXY client commands and their replies, STATE copies of the state (dialed
 * on demand: hf_peers_want_state), JOIN the requests of nodes that are not members yet (hf_peers_dial_join), and SHARD
 * everything between shards (shards.h). The numbers are on the wire. */
enum hf_channel {
    HF_CHANNEL_RAFT = 0,
    HF_CHANNEL_PROXY = 1,
    HF_CHANNEL_STATE = 2,
    HF_CHANNEL_JOIN = 3,
    HF_CHANNEL_SHARD = 4,
    HF_CHANNELS = 5
};

/* Version 6 is that of release 0.6.0, and lower ones are refused. Hellos still announce 1 as the lowest, or an older
 * listener would refuse first, without naming the way to upgrade. */
#define HF_PEER_PROTOCOL_MIN   1
#define HF_PEER_PROTOCOL_FLOOR 6
#define HF_PEER_PROTOCOL_MAX   6
#define HF_PEER_SECRETS        2 /* the current one and a former one */
#define HF_PEER_SEED_BYTES     32
#define HF_PEER_FRAME_BYTES    (256u << 10) /* a longer message is split into frames */
#define HF_PEER_TYPE_MAX       0xefu        /* higher message types are reserved for peer */

/* A joining node is not trusted yet, so the number of accepted links, the message size and the queue are small. */
#define HF_PEER_JOIN_LINKS_MAX         16u
#define HF_PEER_JOIN_MESSAGE_BYTES_MAX (64u << 10)
#define HF_PEER_JOIN_QUEUE_BYTES_MAX   (1u << 20)
/* Limits of the STATE channel. message_bytes_max and queue_bytes_max apply as well. */
#define HF_PEER_STATE_MESSAGE_BYTES_MAX (4u << 20)
#define HF_PEER_STATE_QUEUE_BYTES_MAX   (16u << 20)

/* Hashes of computations that all nodes must perform identically. Two nodes compare the hashes that both have, and
 * refuse the link if one differs (R77). The reason then begins with HF_PEER_PROBE_REFUSAL. */
#define HF_PEER_PROBES_MAX    32u
#define HF_PEER_PROBE_REFUSAL "scripts give different results on the two nodes"
struct hf_peer_probes {
    unsigned n;
    uint32_t hashes[HF_PEER_PROBES_MAX];
};

/* The protocols in which a node serves clients. The numbers are on the wire. */
enum hf_protocol {
    HF_PROTOCOL_REDIS = 1,
    HF_PROTOCOL_REDIS_CLUSTER = 2,
    HF_PROTOCOL_SENTINEL = 3,
    HF_PROTOCOL_KAFKA = 4,
    HF_PROTOCOL_KAFKA_SECOND = 5,
};

/* Where a node serves clients: at most one address per protocol. */
#define HF_ENDPOINTS_MAX 6u
struct hf_endpoint {
    uint8_t protocol;  /* enum hf_protocol, or a number that a later release defines */
    char address[256]; /* host:port */
};
struct hf_endpoints {
    unsigned n;
    struct hf_endpoint items[HF_ENDPOINTS_MAX];
};
/* Does nothing if the address is empty, the protocol already has one, or the list is full. */
void hf_endpoints_add(struct hf_endpoints *list, uint8_t protocol, const char *address);
/* Returns "" if the list has no address for the protocol. */
const char *hf_endpoints_find(const struct hf_endpoints *list, uint8_t protocol);

/* The first message from each side. Addresses have at most 255 bytes. */
struct hf_hello {
    uint16_t protocol_min, protocol_max;
    enum hf_channel channel;
    uint8_t cluster_id[16];
    uint8_t incarnation[16]; /* all zero until a recovery gives the cluster a new one (R20) */
    uint64_t node_id;        /* may be 0 on JOIN: not a member yet */
    uint64_t target_id;      /* the node that the dialer wants; 0 in the reply and on JOIN */
    uint64_t store_id;       /* random; identifies the data directory (R19) */
    bool is_formed;          /* false: the directory is empty and waits for the cluster to form */
    char address[256];       /* the sender's peer address, as in the cluster's configuration */
    struct hf_endpoints endpoints;
    struct hf_peer_probes probes;
    uint32_t shard, generation; /* only on SHARD, where target_id is 0 and there are no endpoints */
    /* Set by peer itself: whether the sender supports TLS, and whether it knows the cluster's secret and will prove
     * that for this nonce. */
    bool has_tls, has_secret;
    uint8_t nonce[16];
    /* Likewise: the sender's process, and for how long that has had links with members. */
    uint64_t process_id, tenure_ms;
};

/* Encryption of links. Each side presents a certificate that is signed by an authority of the context and names it as a
 * node of this cluster: the DNS name NODE.domain, where NODE is its name or id. No secret is needed then. */
struct hf_peers_encryption {
    struct hf_tls *tls;             /* NULL: links are not encrypted */
    struct hf_tls_context *context; /* has a certificate and requires one; peer takes a reference */
    const char *domain;             /* copied */
    bool is_optional;               /* allow plain links with nodes that have no TLS */
    /* Returns a member's name: "" if it has only its id, NULL if the member is unknown. If the function is NULL, all
     * members are unknown. */
    const char *(*name_of)(void *data, uint64_t node_id);
    /* Returns the machine of a known member, whose certificate it may use: "" if it has none, NULL if it may have any.
     * If the function is NULL, no member has one. */
    const char *(*machine_of)(void *data, const char *name);
    void *data;
};

/* The secrets that other nodes must prove to be admitted. */
struct hf_peer_secrets {
    const char *known[HF_PEER_SECRETS]; /* copied; NULL or "" = none. A proof of either is accepted */
    bool is_optional;                   /* also admit nodes without a secret */
    uint8_t seed[HF_PEER_SEED_BYTES];   /* for nonces; from the kernel, and new at each start */
};

/* In a field that has a default, 0 selects it. */
struct hf_peers_config {
    const char *listen_address; /* copied */
    struct hf_hello self;       /* our hello; hf_peers_update_self changes it */
    uint64_t process_id;        /* random, and new at each start */
    struct hf_peer_secrets secrets;
    struct hf_peers_encryption encryption;
    uint64_t message_bytes_max; /* longest message accepted or sent (entry limit plus overhead) */
    uint64_t queue_bytes_max;   /* hf_link_send refuses above this many unsent bytes (default 32 MiB) */
    uint64_t connect_timeout_ms, redial_min_ms, redial_max_ms; /* defaults 500, 50, 500 */
    uint64_t handshake_timeout_ms;                             /* default 2000; then the stream is closed */
    uint32_t strangers_max;     /* accepted streams in the handshake (default 64); the oldest is closed */
    uint64_t refused_redial_ms; /* default 1000: delay before redialing a member that refused us */
    uint64_t keepalive_ms;      /* default 1000: interval of keepalives on an idle link */
    uint64_t silence_max_ms;    /* default 5000: a link that is silent for this long is closed */
};

struct hf_peers_events {
    void *data;
    /* Decides on a hello, either incoming or the reply to ours. Return false to refuse it; `why`, a short text, is sent
     * back and logged on both sides. Also called for a hello that is meant for another node and so cannot make a link,
     * because this reason for refusing it may be the more important one. */
    bool (*on_hello)(void *data, const struct hf_hello *theirs, bool is_dialed, char *why, size_t why_size);
    /* The other side refused us. Not called if it has yet to prove that it belongs to the cluster. */
    void (*on_refused)(void *data, uint64_t node_id, const char *why);
    void (*on_link_up)(void *data, struct hf_link *link);
    /* The last event of a link. Unsent and partly received messages are lost. */
    void (*on_link_down)(void *data, struct hf_link *link);
    /* A whole message arrived. The payload is borrowed for the call. */
    void (*on_message)(void *data, struct hf_link *link, uint8_t type, struct hf_slice payload);
    /* Part of a large message arrived, so the other side is alive. Never called for a small message: a stream that
     * happens to be split inside every message would otherwise appear to make progress. */
    void (*on_progress)(void *data, struct hf_link *link);
};

/* Starts listening, or returns an error such as HF_E_ADDRINUSE. events and stats are borrowed. A protocol_max of 0 in
 * self selects HF_PEER_PROTOCOL_MIN to HF_PEER_PROTOCOL_MAX. No function of this header calls an event. */
HF_MUST_CHECK int hf_peers_open(struct hf_env *env, const struct hf_peers_config *config,
                                const struct hf_peers_events *events, struct hf_stats *stats, struct hf_peers **out);
/* Closes all links without further events, and frees p. Queued bytes are still sent if that needs no waiting. Must not
 * be called from an event. */
void hf_peers_close(struct hf_peers *p);
void hf_peers_update_self(struct hf_peers *p, const struct hf_hello *self);
/* Replaces the TLS context for new links. */
void hf_peers_set_context(struct hf_peers *p, struct hf_tls_context *context);

/* Add keeps dialed links to this member, one per channel; adding it again with another address redials. Remove closes
 * all its links. */
void hf_peers_add(struct hf_peers *p, uint64_t node_id, const char *address);
void hf_peers_remove(struct hf_peers *p, uint64_t node_id);

/* Keeps a dialed STATE link to this member while it is wanted. Does nothing unless the member has been added;
 * hf_peers_remove cancels it. */
void hf_peers_want_state(struct hf_peers *p, uint64_t node_id, bool is_wanted);
/* Keeps one JOIN link to `address`, redialed with back-off; NULL ends that. The hello has target id 0, and may have
 * node id 0 and an all-zero cluster id. The other side receives it through on_hello as usual. A refusal arrives through
 * on_refused with node id 0. JOIN links belong to no member, so hf_peers_remove and hf_peers_silence_ms ignore them. */
void hf_peers_dial_join(struct hf_peers *p, const char *address);
struct hf_link *hf_peers_join_link(struct hf_peers *p); /* NULL when there is none now */
/* Why there is no JOIN link; "" until the first attempt at this address has ended. */
const char *hf_peers_join_why(const struct hf_peers *p);
/* The same for the RAFT link to a member. */
const char *hf_peers_why(const struct hf_peers *p, uint64_t node_id);

/* For the next `ms`, redials the RAFT link to this member immediately and then without back-off, so that
 * hf_peers_is_port_closed is current. Only a few attempts per second are hurried that end other than by a refusal. */
void hf_peers_probe(struct hf_peers *p, uint64_t node_id, uint64_t ms);
/* Whether the last attempt to connect to this member was refused by its host, and no link with it is up. A timeout, an
 * unreachable host, and a connection that is accepted and then closed do not count. */
bool hf_peers_is_port_closed(const struct hf_peers *p, uint64_t node_id);

/* The dialed link to a member; NULL unless it is up. */
struct hf_link *hf_peers_link(struct hf_peers *p, uint64_t node_id, enum hf_channel channel);

/* Sends one message made of n parts, which are copied. `type` is at most HF_PEER_TYPE_MAX. Writes are combined per loop
 * turn. Errors mean that nothing was sent: HF_E_BUSY if the queue would exceed queue_bytes_max (one message counts as
 * at most half of that), HF_E_LIMIT if the message exceeds message_bytes_max, or HF_E_CLOSED.
 *
 * Messages keep their order, except that an urgent one of up to 16 KiB may overtake the unsent frames of others. Urgent
 * messages also have about 1 MiB of queue beyond queue_bytes_max, so that bulk data cannot block a heartbeat. */
HF_MUST_CHECK int hf_link_send(struct hf_link *link, uint8_t type, bool urgent, const struct hf_slice *parts, size_t n);
/* Bytes that a link sends without copying. They must not change until it calls release(data), which never happens
 * inside the call that lends them. */
struct hf_link_loan {
    struct hf_slice bytes;
    void (*release)(void *data);
    void *data;
};
/* Sends a message that is not urgent: `head`, which is copied, and then the loan. On an error, release is not
 * called. */
HF_MUST_CHECK int hf_link_send_loan(struct hf_link *link, uint8_t type, struct hf_slice head,
                                    const struct hf_link_loan *loan);
/* Inside on_message: returns the buffer that contains exactly the payload, or NULL if there is none. The caller may
 * take its memory and leave it empty. */
struct hf_buf *hf_link_message_block(struct hf_link *link);
uint64_t hf_link_node_id(const struct hf_link *link); /* may be 0 on an accepted JOIN link; 0 on SHARD */
enum hf_channel hf_link_channel(const struct hf_link *link);
bool hf_link_is_dialed(const struct hf_link *link);
const struct hf_hello *hf_link_hello(const struct hf_link *link); /* theirs */
size_t hf_link_queued(const struct hf_link *link);
bool hf_link_is_encrypted(const struct hf_link *link);
/* Whether the other side may use this name: its certificate has it, or the link has no certificate. A node on a machine
 * with another name ("" = none) may also have the certificate of that machine or, if it is called NAME-1 to NAME-15,
 * that of NAME. */
bool hf_link_certifies(const struct hf_link *link, const char *name, const char *machine);
/* A pointer for the channel's owner. */
void hf_link_set_data(struct hf_link *link, void *data);
void *hf_link_data(const struct hf_link *link);
/* Closes one link, for example after a protocol violation. on_link_down follows, and a dialed link is redialed
 * later. */
void hf_link_close(struct hf_link *link);
/* The time since the last byte from this member on any link; UINT64_MAX = never. */
uint64_t hf_peers_silence_ms(const struct hf_peers *p, uint64_t node_id);

#endif
