/* map.h: the map, which assigns slots and nodes to shards. Only shard 0 changes it, and every shard has a copy among
 * its replicated settings. A cluster has no map until its first node is assigned. Any thread.
 *
 * The settings are lines of fields, each of which is separated by one space and may be empty:
 *
 *   shard.map   the version, and "together" for HF_UNTAGGED_TOGETHER; a line with the slots of each shard
 *               (hf_slots_format); during a split, a last line with "split", the parent and the slots of the child
 *   shard.N     incarnation, generation, level, 1 if it is cleaning or 0, preferred leader, machines, staged voters,
 *               staged nodes; and a line for each node with name, id, store id, 1 if it votes or 0, machine, zone,
 *               address
 *   shard.self  the id of the shard that has this state. It exists only while hf_map_is_sharded, and is not copied */
#ifndef HF_MAP_MAP_H
#define HF_MAP_MAP_H

#include "map/slots.h"

#define HF_SHARDS_MAX      64u
#define HF_SHARD_NODES_MAX 16u
#define HF_SHARD_NONE      UINT32_MAX

#define HF_SETTING_SHARD_PREFIX "shard."
#define HF_SETTING_MAP          "shard.map" /* changes with every change of the map */
#define HF_SETTING_OWN_SHARD    "shard.self"
#define HF_MAP_NAME_BYTES       65u
#define HF_MAP_TEXT_BYTES_MAX   4096u /* of one setting */

struct hf_map_node {
    char name[HF_MAP_NAME_BYTES]; /* unique in the cluster */
    char machine[HF_MAP_NAME_BYTES], zone[HF_MAP_NAME_BYTES];
    char address[256]; /* for peers */
    uint64_t id;       /* among the members of its shard; 0 = it is assigned, but has not joined yet */
    uint64_t store_id;
    bool is_voter;
};

/* The members are those that the shard's leader has last reported, so the shard's own configuration may be newer. */
struct hf_map_shard {
    uint8_t incarnation[16];
    uint32_t generation;                                   /* raised by each recovery, which changes the incarnation */
    uint32_t level;                                        /* feature level */
    bool is_cleaning;                                      /* it may still store data of the other side of a split */
    char preferred[HF_MAP_NAME_BYTES];                     /* the node that should lead; "" = any */
    char machines[HF_SHARD_NODES_MAX * HF_MAP_NAME_BYTES]; /* "e,f,g": its replicas stay there; "" = anywhere */
    /* HF.SHARD STAGE. Only rebalance interprets these, to recognize what an interrupted run has left. */
    uint32_t staged_voters;                              /* the intended number of voters; 0 = nothing is staged */
    char staged[HF_SHARD_NODES_MAX * HF_MAP_NAME_BYTES]; /* "d-1,e-1": the nodes that it adds */
    uint32_t n_nodes;
    struct hf_map_node nodes[HF_SHARD_NODES_MAX];
};

struct hf_map {
    uint64_t version;             /* from 1 */
    uint32_t n_shards;            /* their ids are 0 to n_shards - 1, and each has a slot; shard 0 has slot 0 */
    enum hf_untagged untagged;    /* changes only while the map is not sharded */
    uint8_t owners[HF_KEY_SLOTS]; /* the parent remains the owner until a split has finished */
    struct {
        bool is_pending; /* the child is shards[n_shards], and nobody serves its slots */
        uint32_t parent;
        struct hf_slots slots;
    } split;
    struct hf_map_shard shards[]; /* always has room for n_shards + 1 */
};

/* Returns a map of version 0 with one empty shard that owns all slots. Free any map with hf_free. */
struct hf_map *hf_map_new(void);
struct hf_map *hf_map_copy(const struct hf_map *m);
/* Gives the slots of the pending split to its child. Frees m, and returns the result. */
struct hf_map *hf_map_finish_split(struct hf_map *m);

/* Whether the rules for several shards apply. m may be NULL. */
static inline bool hf_map_is_sharded(const struct hf_map *m)
{
    return m != NULL && (m->n_shards > 1 || m->split.is_pending);
}

/* m may be NULL. */
static inline enum hf_untagged hf_map_untagged(const struct hf_map *m)
{
    return m != NULL ? m->untagged : HF_UNTAGGED_SPREAD;
}

/* Whether commands for this slot must wait for the end of a split. */
static inline bool hf_map_is_waiting(const struct hf_map *m, uint32_t slot)
{
    return m->split.is_pending && hf_slots_have(&m->split.slots, slot);
}

/* The number of entries of `shards`, including the child of a pending split. */
static inline uint32_t hf_map_n_listed(const struct hf_map *m)
{
    return m->n_shards + (m->split.is_pending ? 1 : 0);
}

void hf_map_slots_of(const struct hf_map *m, uint32_t shard, struct hf_slots *out);
/* Returns the node with this name and sets *shard, or returns NULL. The nodes of a pending child are found in it. */
const struct hf_map_node *hf_map_find_node(const struct hf_map *m, struct hf_slice name, uint32_t *shard);

/* The number by which clients know a node. It is unique in the cluster, and in shard 0 it is the member's id. */
#define HF_SHARD_IDS 1000000u /* with several shards, the ids of members are below this */
static inline uint64_t hf_node_number(uint32_t shard, uint64_t member_id)
{
    return (uint64_t)shard * HF_SHARD_IDS + member_id;
}

/* Appends the name and value of each setting of the map, encoded by hf_buf_put_slice. Returns false and appends nothing
 * if a field has a space or a control character, or a value exceeds HF_MAP_TEXT_BYTES_MAX. */
bool hf_map_encode(const struct hf_map *m, struct hf_buf *out);
/* Finds the map in a list of settings with that encoding. Returns NULL if there is none, or if it is malformed. */
struct hf_map *hf_map_decode(struct hf_slice settings);
/* Returns the slots of a shard, including those that wait, from the value of HF_SETTING_MAP alone. */
bool hf_map_decode_slots(struct hf_slice value, uint32_t shard, struct hf_slots *out);
enum hf_untagged hf_map_decode_untagged(struct hf_slice value);
/* Returns the value of HF_SETTING_OWN_SHARD in such a list, or 0. */
uint32_t hf_map_decode_own_shard(struct hf_slice settings);

#endif
