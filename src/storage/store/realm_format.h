/* realm_format.h: the rows of realms. These functions work on bytes only, so they also serve to verify closed files.
 * docs/internals/store.md describes the format. Private to src/storage. */
#ifndef HF_STORE_REALM_FORMAT_H
#define HF_STORE_REALM_FORMAT_H

#include "disk/row.h"
#include "store/realms.h"

#define REALM_SCRIPTS   (HF_DATABASE_BROKER + 1) /* the database of a realm's scripts */
#define REALM_DATABASES (REALM_SCRIPTS + 1)
#define REALM_LISTS     (HF_REALMS_BROKER + 1u)

/* The store's own rows are in this keyspace. A name is a letter and a u32, which is 0 unless stated. */
#define KEYSPACE_OWN   UINT32_MAX
#define OWN_NAME_BYTES 5u
enum own_row {
    OWN_HEAD = 'h',
    OWN_DIRECTORY = 'd', /* with a keyspace, and a further u32: the bucket that begins at this tag */
    OWN_FLUSHED = 'f',   /* the set of the u32 keyspaces that are garbage */
    OWN_LIST = 'l',      /* in realm 0, with an hf_realm_list: a stream that has the ids as places */
};

struct keyspace_sums {
    uint64_t keys, expiring, bytes;
};

struct realm_head {
    uint64_t id;
    enum hf_realm_state state;
    uint16_t slot, record_len;
    uint32_t next_keyspace, n_flushed;
    uint32_t keyspaces[REALM_DATABASES];
    struct keyspace_sums sums[REALM_DATABASES + 1]; /* the last element covers all flushed keyspaces */
    uint64_t charged[HF_CHARGES];
    uint8_t record[HF_REALM_RECORD_MAX];
};

static inline void realm_prefix(uint8_t *to, uint64_t realm, uint32_t keyspace)
{
    to[0] = REALM_MARK;
    hf_store_u64(to + 1, realm);
    hf_store_u32(to + 9, keyspace);
}
static inline uint64_t realm_of_key(struct hf_slice key)
{
    return hf_load_u64(key.ptr + 1);
}
static inline uint32_t keyspace_of_key(struct hf_slice key)
{
    return hf_load_u32(key.ptr + 9);
}
static inline struct hf_slice name_of_key(struct hf_slice key)
{
    return hf_slice(key.ptr + REALM_PREFIX_BYTES, key.len - REALM_PREFIX_BYTES);
}
static inline struct hf_slice own_name(uint8_t *to, enum own_row letter, uint32_t number)
{
    to[0] = (uint8_t)letter;
    hf_store_u32(to + 1, number);
    return hf_slice(to, OWN_NAME_BYTES);
}

/* Sets the head of an absent realm. */
void realm_head_init(struct realm_head *h, uint64_t id);
/* Returns false if the bytes are invalid. */
bool realm_head_read(struct realm_head *h, uint64_t id, struct hf_slice bytes);
void realm_head_write(const struct realm_head *h, struct hf_buf *to);
/* Returns one bit for each hf_realm_list that must have the realm. */
unsigned realm_head_lists(const struct realm_head *h);
/* Returns the database that has this keyspace, or REALM_DATABASES if it was flushed. */
unsigned realm_head_database(const struct realm_head *h, uint32_t keyspace);
/* Returns the number of keys in a keyspace, or 0 if it was flushed. */
uint64_t realm_head_keys(const struct realm_head *h, uint32_t keyspace);

/* The directory of a keyspace has the tag of each key, which is the upper half of its hash and so locates its row. The
 * range of all tags is halved until each part has at most BUCKET_TAGS_MAX, and no further (R766). Each part is a
 * bucket: a string of u8 depth, which counts the halvings, and its tags in ascending order. An empty keyspace has no
 * bucket. */
#define TAG_BITS          32u
#define TAG_BYTES         sizeof(uint32_t)
#define BUCKET_TAGS_MAX   64u /* unless all are equal */
#define BUCKET_NAME_BYTES (OWN_NAME_BYTES + TAG_BYTES)

struct tag_bucket {
    uint32_t first, n;
    unsigned depth;
    const uint8_t *tags;
};

static inline uint32_t tag_of_hash(uint64_t hash)
{
    return (uint32_t)(hash >> TAG_BITS);
}
static inline uint32_t bucket_tag(const struct tag_bucket *b, uint32_t i)
{
    return hf_load_u32(b->tags + i * TAG_BYTES);
}
static inline uint64_t bucket_width(unsigned depth)
{
    return UINT64_C(1) << TAG_BITS >> depth;
}
static inline uint64_t bucket_end(const struct tag_bucket *b)
{
    return b->first + bucket_width(b->depth);
}
/* Returns false, and leaves *b unchanged, if the length or the depth is invalid. */
bool bucket_read(struct tag_bucket *b, uint32_t first, struct hf_slice value);

/* Adds a row to *sum, which is 0 over all rows of realms if heads, directories and lists agree with the keys. Returns
 * false if the row is invalid. */
bool realm_check_row(uint64_t *sum, uint64_t hash, enum hf_type type, bool expires, struct hf_slice key,
                     struct hf_slice value);

#endif
