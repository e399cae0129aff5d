/* shards.h: links between nodes of different shards (HF_CHANNEL_SHARD). They are authenticated like all others, but
 * have their own events. Member ids repeat between shards, so hf_link_node_id is 0 and only the hello has the id. Loop
 * thread only. */
#ifndef HF_PEER_SHARDS_H
#define HF_PEER_SHARDS_H

#include "peer/peer.h"

/* A node may have a thousand of these links, so their keepalive_ms and silence_max_ms are longer by this factor. */
#define HF_PEER_SHARD_PATIENCE 3u

struct hf_shard_events {
    void *data;
    /* As in hf_peers_events. The other side is a node of this cluster; the callee checks its name and incarnation. */
    bool (*on_hello)(void *data, struct hf_link *link, char *why, size_t why_size);
    void (*on_link_up)(void *data, struct hf_link *link);
    void (*on_link_down)(void *data, struct hf_link *link);
    void (*on_message)(void *data, struct hf_link *link, uint8_t type, struct hf_slice payload);
    void (*on_refused)(void *data, struct hf_link *link, const char *why); /* authenticated; may be NULL */
};

/* Copies the events. Until then, such links are refused. */
void hf_peers_serve_shards(struct hf_peers *p, const struct hf_shard_events *events);
/* Sets these fields for the hellos of new links. */
void hf_peers_set_shard(struct hf_peers *p, uint32_t shard, uint32_t generation);
const struct hf_hello *hf_peers_self(const struct hf_peers *p);

/* The refusal of a dialer that has found a new cluster at the address of its shard 0 (R485). It follows "node ID". */
#define HF_PEER_NOT_FIRST_SHARD " belongs to another incarnation of shard 0"
/* Sets the event for that refusal. `theirs` is authenticated and has this cluster's id. was_formed is from the hello
 * that it has refused, and `data` from hf_peers_events. */
typedef void hf_disowned_cb(void *data, const struct hf_hello *theirs, bool was_formed);
void hf_peers_on_disowned(struct hf_peers *p, hf_disowned_cb *cb);

/* Keeps a link to the address, redialed with back-off. Each of its links begins with `data` as hf_link_data. */
struct hf_shard_dial;
struct hf_shard_dial *hf_shard_dial_open(struct hf_peers *p, const char *address, void *data);
/* Required before hf_peers_close. If the link is up, on_link_down follows, with NULL as its data. */
void hf_shard_dial_close(struct hf_shard_dial *dial);
/* Ends the delay before the next attempt. */
void hf_shard_dial_hurry(struct hf_shard_dial *dial);

/* The time since the last byte arrived. */
uint64_t hf_link_silence_ms(const struct hf_link *link);

/* An accepted JOIN link, which its owner keeps for an idle node, no longer counts towards HF_PEER_JOIN_LINKS_MAX. */
void hf_link_exempt(struct hf_link *link);

#endif
