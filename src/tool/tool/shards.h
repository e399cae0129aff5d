/* shards.h: the cluster as HF.SHARD LIST shows it, and its presentation. */
#ifndef HF_TOOL_SHARDS_H
#define HF_TOOL_SHARDS_H

#include "map/map.h"
#include "tool/json.h"

#include <stdio.h>

struct hf_tool;
struct redisContext;
struct redisReply;

#define HF_LISTED_NAMES_BYTES (HF_SHARD_NODES_MAX * HF_MAP_NAME_BYTES)

enum hf_listed_role { HF_LISTED_IDLE, HF_LISTED_ASSIGNED, HF_LISTED_LEARNER, HF_LISTED_SPARE, HF_LISTED_VOTER };
enum hf_listed_state { HF_LISTED_SERVING, HF_LISTED_SPLITTING, HF_LISTED_CLEANING, HF_LISTED_UNREACHABLE };

struct hf_listed_node {
    char name[HF_MAP_NAME_BYTES], machine[HF_MAP_NAME_BYTES], zone[HF_MAP_NAME_BYTES];
    char address[272]; /* for clients; "" = unknown */
    enum hf_listed_role role;
    uint32_t shard; /* HF_SHARD_NONE if it is idle */
    uint64_t id;    /* among the members of its shard */
    bool is_connected, is_ready;
    bool must_vote; /* its readiness probe would fail if it were idle */
    uint32_t level;
    int64_t free_bytes; /* -1 = unknown */
    uint64_t copy_done, copy_bytes;
    uint64_t reads; /* since its start; 0 = none, or unknown */
};

struct hf_listed_shard {
    struct hf_slots slots;
    enum hf_listed_state state;
    char leader[HF_MAP_NAME_BYTES], preferred[HF_MAP_NAME_BYTES];        /* "" = none */
    char machines[HF_LISTED_NAMES_BYTES], staged[HF_LISTED_NAMES_BYTES]; /* separated by commas */
    uint32_t staged_voters, level;
    uint64_t keys, databases, bytes, writes, reads, common_lag;
};

struct hf_listing {
    uint64_t version;
    enum hf_untagged untagged;
    char operator_name[128]; /* the owner of the lock; "" = none */
    bool may_lack_idle;      /* the leader of shard 0 is new, and has not heard from all idle nodes yet */
    bool is_splitting;
    uint32_t parent;      /* of that split, whose child is n_shards */
    struct hf_slots gift; /* the slots of the child */
    uint32_t n_shards, n_nodes;
    char spares[HF_MAP_TEXT_BYTES_MAX + 1]; /* machines, separated by commas */
    struct hf_listed_shard shards[HF_SHARDS_MAX];
    struct hf_listed_node nodes[]; /* each name occurs once */
};

/* Returns NULL unless the reply, which may be NULL, is a listing. Free the result with hf_free. */
struct hf_listing *hf_listing_parse(const struct redisReply *reply);
/* Sends HF.SHARD LIST once, and returns the same. */
struct hf_listing *hf_listing_ask(struct redisContext *link);

/* Whether a list such as "e,f,g" has this name. */
static inline bool hf_names_have(const char *list, const char *name)
{
    size_t n = strlen(name);

    for (const char *at = list; n != 0 && (at = strstr(at, name)) != NULL; at++)
        if ((at == list || at[-1] == ',') && (at[n] == ',' || at[n] == 0))
            return true;
    return false;
}

/* Copies the first name of such a list, and advances the list. Returns false at its end. */
static inline bool hf_names_next(const char **list, char name[HF_MAP_NAME_BYTES])
{
    size_t n = strcspn(*list, ",");

    if (**list == 0)
        return false;
    snprintf(name, HF_MAP_NAME_BYTES, "%.*s", (int)n, *list);
    *list += n + ((*list)[n] != 0);
    return true;
}

static inline const struct hf_listed_node *hf_listing_find(const struct hf_listing *l, const char *name)
{
    for (uint32_t i = 0; i < l->n_nodes; i++)
        if (strcmp(l->nodes[i].name, name) == 0)
            return &l->nodes[i];
    return NULL;
}

/* Whether a rebalance is running or was interrupted. */
static inline bool hf_listing_has_staged(const struct hf_listing *l)
{
    for (uint32_t k = 0; k < l->n_shards; k++)
        if (l->shards[k].staged_voters != 0)
            return true;
    return false;
}

/* hf_listing_parse has checked that each slot has an owner. */
static inline uint32_t hf_listing_owner(const struct hf_listing *l, uint32_t slot)
{
    for (uint32_t k = 0; k < l->n_shards; k++)
        if (hf_slots_have(&l->shards[k].slots, slot))
            return k;
    return HF_SHARD_NONE;
}

/* Returns the node that should receive a change of the shard's members: its leader, or else another connected voter,
 * but not `except`, which may be NULL. Returns NULL if there is none with a known address. */
static inline const struct hf_listed_node *hf_listing_contact(const struct hf_listing *l, uint32_t shard,
                                                              const struct hf_listed_node *except)
{
    const struct hf_listed_node *found = NULL;

    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->shard == shard && n->role == HF_LISTED_VOTER && n->is_connected && *n->address &&
            (!except || n->id != except->id) && (!found || strcmp(n->name, l->shards[shard].leader) == 0))
            found = n;
    return found;
}

/* Two listings, from which rates are calculated. */
struct hf_shard_view {
    struct hf_listing *now, *before; /* `before` may be NULL */
    uint64_t interval_ms;
};

/* Takes `first`, and asks the server for a second listing after a short time. */
void hf_shard_view_sample(struct hf_shard_view *v, const struct hf_tool *tool, const char *server,
                          struct hf_listing *first);
void hf_shard_view_free(struct hf_shard_view *v);
/* Prints the table of shards, what is moving, the idle nodes and warnings. */
void hf_shard_view_print(const struct hf_shard_view *v);
json_t *hf_shard_view_shard_json(const struct hf_shard_view *v, uint32_t shard);
/* Adds the members that describe the whole cluster, and returns the object. */
json_t *hf_shard_view_add_json(const struct hf_shard_view *v, json_t *object);
/* A list such as "e,f,g" as an array. */
json_t *hf_names_json(const char *list);
json_t *hf_slots_json(const struct hf_slots *slots);

/* Whether the connected node belongs to a cluster with several shards. */
bool hf_tool_has_shards(struct hf_tool *tool);
/* For subcommands that concern one shard. Both need a connection, and do nothing in a cluster with one shard.
 * The first reports on stderr which shard that is. The second connects to the shard of the node with this name; it
 * prints an error and returns false if it cannot. */
void hf_tool_note_shard(struct hf_tool *tool);
bool hf_tool_move_to_shard_of(struct hf_tool *tool, const char *name);
/* Connects to an address that the cluster has reported. If the tool knows its cluster's ID, the server must have the
 * same. On failure, returns NULL and fills `why`. */
struct redisContext *hf_tool_connect_member(const struct hf_tool *tool, const char *address, char *why,
                                            size_t why_size);

#endif
