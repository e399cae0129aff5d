/* locate.h: the question on the JOIN channel with which a node finds its place among the shards, and its reply. Any
 * member answers from its own map, and an idle node with the addresses that it knows.
 * A text is a u32 length and printable bytes.
 *
 *   LOCATE   u8 1 from a member or 0, u32 shard, u64 former store id, u64 split version, u64 store id, u32 level,
 *            i64 free bytes, then the texts name, machine, zone and address
 *   LOCATED  u8 code, u64 index, text, u8 count, and that many addresses as texts */
#ifndef HF_MEMBERS_LOCATE_H
#define HF_MEMBERS_LOCATE_H

#include "base/util.h"
#include "datadir/identity.h"
#include "members/idle.h"

#define HF_MSG_LOCATE  3u
#define HF_MSG_LOCATED 4u

/* In a JOIN request, the member to replace of a node that follows its assignment. It is not a valid name. */
#define HF_ASSIGNED_MARK "@"
/* Likewise, of a new node with join-as-learner, which shard 0 admits without an assignment. */
#define HF_LEARNER_MARK "+"

struct hf_locate {
    bool is_member; /* its id and incarnation are in its hello */
    uint32_t shard; /* these three as in its identity */
    uint64_t former_store_id;
    uint64_t split_version;
    struct hf_idle_node node; /* unused from a member */
};

/* The numbers are on the wire. */
enum hf_located_code {
    HF_LOCATED_ELSEWHERE = 0, /* ask at the addresses */
    /* to an idle node */
    HF_LOCATED_LISTED,   /* the leader of shard 0 knows the node */
    HF_LOCATED_WAIT,     /* the text has the reason */
    HF_LOCATED_REFUSED,  /* likewise, and another member would give the same */
    HF_LOCATED_ASSIGNED, /* join here as a learner */
    HF_LOCATED_RESERVED, /* join here as any new node does */
    HF_LOCATED_FORMER,   /* a member of this shard has the name: claim its place */
    /* to a member */
    HF_LOCATED_REMOVED,  /* the configuration at `index` does not contain it */
    HF_LOCATED_CANCELED, /* shard 0 has canceled the split that made its shard */
    HF_LOCATED_CODES
};

struct hf_addresses {
    uint32_t n;
    char items[HF_MEMBERS_MAX][256];
};

struct hf_located {
    enum hf_located_code code;
    uint64_t index;
    char text[256];
    struct hf_addresses addresses;
};

/* Ignores an address that is invalid or already there, or if the list is full. */
void hf_addresses_add(struct hf_addresses *list, struct hf_slice address);
/* Adds those of "host:port,...". */
void hf_addresses_add_list(struct hf_addresses *list, const char *text);
/* Adds the members of a shard, voters first. */
void hf_addresses_add_shard(struct hf_addresses *list, const struct hf_map *map, uint32_t shard);
void hf_addresses_put(struct hf_buf *out, const struct hf_addresses *list);
HF_MUST_CHECK bool hf_addresses_read(struct hf_reader *in, struct hf_addresses *out);

void hf_locate_put(struct hf_buf *out, const struct hf_locate *q);
HF_MUST_CHECK bool hf_locate_decode(struct hf_slice bytes, struct hf_locate *out);
void hf_located_put(struct hf_buf *out, const struct hf_located *a);
HF_MUST_CHECK bool hf_located_decode(struct hf_slice bytes, struct hf_located *out);
/* A message that cannot be sent is dropped, because the question is repeated. The first frees `message`. */
void hf_locate_send_buf(struct hf_link *link, uint8_t type, struct hf_buf *message);
void hf_locate_send(struct hf_link *link, const struct hf_locate *q);
void hf_located_send(struct hf_link *link, const struct hf_located *a);

/* Whether this map proves that shard 0 has canceled the split that made a shard (R243). split_version is that of a map
 * in which the split was pending, or 0 if it is known to have finished. */
bool hf_split_is_canceled(const struct hf_map *map, uint32_t shard, const uint8_t incarnation[16],
                          uint64_t split_version);

/* Derives the id of this process for hellos from the random seed of its start. */
static inline uint64_t hf_members_process_id(uint64_t seed)
{
    struct hf_prng prng;

    hf_prng_seed(&prng, seed ^ UINT64_C(0x70726f6365737300));
    return hf_prng_next(&prng) | 1;
}

#endif
