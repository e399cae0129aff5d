/* row.h: a row in memory, as the cache holds it and the writer stores it, and the rowid that its key determines. */
#ifndef HF_DISK_ROW_H
#define HF_DISK_ROW_H

#include "base/buf.h"
#include "base/util.h"
#include "disk/disk.h"
#include "disk/tree_node.h"

#include <stdint.h>

/* ---- rows ---------------------------------------------------------------------------------------- */

/* What a row has in place of its value. */
enum row_form {
    ROW_WHOLE,
    ROW_BARE, /* a changed string whose value is that of the stored row; it has only the u32 length */
    ROW_STUB, /* nothing: a savepoint's note that the row was clean. Never in the cache */
};

/* One row in memory. The fixed part is followed by the row's canonical encoding, which is contiguous so that its hash
 * (its term of the digest, version 1) takes one pass:
 *
 *   u64 version, i64 expires_at_ms, u32 key length, u8 type (little-endian), key bytes, value bytes
 *
 * The upper four bits of the type byte are the number of the key's database (0 for the broker's). For a collection,
 * only the first SUM_DIGEST_BYTES of the value are hashed; they do not depend on the shape of the tree.
 *
 * Tree nodes are rows too. They have no type, their id is both their rowid and their 8-byte key, and their value is the
 * tree node. The patch of a leaf (store/patch.c) has the same id and one more byte in its key.
 *
 * A frozen row belongs to the writer. Its bytes do not change, and the state thread must not rely on the fields that
 * describe the stored row (rowid, needs_table, due_at, indexed_at) until the row is settled. */
struct row {
    uint64_t hash; /* of the key; see key_hash */
    int64_t rowid; /* in table `keys`; 0 = not in the database; or ROWID_UNKNOWN */
    uint32_t size; /* bytes allocated, fixed part included */
    uint32_t value_len;
    uint32_t list_pos;  /* position in the list of changed rows */
    uint32_t heap_pos;  /* 1-based position in the heap of its expiry or lease; 0 = in none */
    uint32_t due_pos;   /* likewise in the heap of collections with expiring items */
    uint32_t undo_mark; /* the last command that saved a copy for undo */
    int64_t due_at;     /* its time in table `due`; 0 = none */
    int64_t indexed_at; /* row_indexed_at of the stored row */
    uint8_t generation; /* 0 = clean (equal to the stored row); the cache's number = changed; else frozen */
    bool present;       /* false: deleted, and the deletion is not written yet */
    bool referenced;    /* the eviction clock skips it once */
    bool needs_table;   /* row_needs_table of the stored row */
    bool is_node;
    uint8_t form; /* enum row_form */
    uint8_t canon[];
};

#define CANON_HEADER    21u
#define TYPE_MASK       15u /* of the type byte */
#define ROWID_UNKNOWN   1   /* the row may be in the database */
#define NODE_KEY_BYTES  8u
#define PATCH_KEY_BYTES 9u
#define RUN_ROW_MAX     1300u /* bytes of key and value */

static inline uint64_t row_version(const struct row *r)
{
    return hf_load_u64(r->canon);
}
/* A negative value is the negated id of the row's lease. */
static inline int64_t row_expires(const struct row *r)
{
    return (int64_t)hf_load_u64(r->canon + 8);
}
static inline uint32_t row_key_len(const struct row *r)
{
    return hf_load_u32(r->canon + 16);
}
static inline enum hf_type row_type(const struct row *r)
{
    return (enum hf_type)(r->canon[20] & TYPE_MASK);
}
static inline struct hf_slice row_key(const struct row *r)
{
    return hf_slice(r->canon + CANON_HEADER, row_key_len(r));
}
static inline struct hf_slice row_value(const struct row *r)
{
    return hf_slice(r->canon + CANON_HEADER + row_key_len(r), r->value_len);
}
static inline bool row_is_patch(const struct row *r)
{
    return r->is_node && row_key_len(r) == PATCH_KEY_BYTES;
}
/* The value of a key in keys_by_expiry or keys_by_lease; 0 = it has no entry. */
static inline int64_t row_indexed_at(const struct row *r)
{
    return r->present ? row_expires(r) : 0;
}
/* Whether a change from or to this row must be written to table `keys`, and not to a sorted run. A large row would gain
 * little, and would keep its space after it is replaced. */
static inline bool row_needs_table(const struct row *r)
{
    return r->present && (r->form == ROW_BARE || (uint64_t)row_key_len(r) + r->value_len > RUN_ROW_MAX);
}
static inline bool type_has_items(enum hf_type type)
{
    return type >= HF_TYPE_HASH;
}
/* The type that commands see. */
static inline enum hf_type type_shown(enum hf_type type)
{
    return type == HF_TYPE_LONG ? HF_TYPE_STRING : type;
}
/* How many bytes of a value the digest covers. */
static inline size_t type_digest_len(enum hf_type type, size_t value_len)
{
    return type_has_items(type) && value_len > SUM_DIGEST_BYTES ? SUM_DIGEST_BYTES : value_len;
}
/* The earliest expiry of the row's items; 0 = none expires. */
static inline int64_t row_due(const struct row *r)
{
    struct item_sum sum;

    if (!r->present || !type_has_items(row_type(r)) || r->value_len < SUM_BYTES)
        return 0;
    sum_read(row_value(r).ptr, &sum);
    return sum.due;
}

/* ---- places in the database ---------------------------------------------------------------------- */

/* Rows are stored in the order of their keys' hashes. Database 0 uses the positive rowids: the upper 43 bits of the
 * hash, which are the scan position, and 20 bits that distinguish keys at the same position. The other databases share
 * the negative rowids: 4 bits for the database, 39 bits of the hash, and the same 20 bits. The lowest five bits of a
 * hash are replaced by the number of the database, so equal keys in two databases have different hashes.
 *
 * The broker's database has the last range of negative rowids, and its tree nodes have ids from BROKER_FIRST_NODE on.
 * FLUSHALL can thus spare both. */
#define DATABASE_BITS       4u
#define PLACES_MAX          (HF_DATABASE_BROKER + 1)
#define HASH_PLACE_MASK     31u
#define BROKER_FIRST_NODE   (UINT64_C(1) << 62)
#define SQL_IS_BROKER_ROW   "slot BETWEEN -(1 << 59) AND -1"
#define SQL_IS_BROKER_NODE  "id >= (1 << 62)"
#define SQL_IS_BROKER_TREE  "substr(nodes, 9, 1) >= x'40'" /* in `dropped`: the highest byte of the first id */
#define STORE_CLEAN_ROW_MAX (64u << 10)
#define STORE_GROUP_BITS    43u
#define STORE_ORDINAL_BITS  20u
#define OTHER_GROUP_BITS    (STORE_GROUP_BITS - DATABASE_BITS)

/* The number of bits of a scan position in this database, if a position in database 0 has `bits`. */
static inline unsigned group_bits_in(unsigned bits, unsigned database)
{
    return database != 0 && bits > OTHER_GROUP_BITS ? OTHER_GROUP_BITS : bits;
}
static inline unsigned hash_database(uint64_t hash)
{
    return (unsigned)(hash & HASH_PLACE_MASK);
}
static inline unsigned rowid_database(int64_t rowid)
{
    return rowid >= 0 ? 0 : 1 + (unsigned)(((uint64_t)rowid & INT64_MAX) >> (OTHER_GROUP_BITS + STORE_ORDINAL_BITS));
}
static inline bool row_is_brokers(const struct row *r)
{
    return r->is_node ? hf_load_u64(row_key(r).ptr) >= BROKER_FIRST_NODE : hash_database(r->hash) == HF_DATABASE_BROKER;
}
/* The rows of realms (store/realms.h) share the broker's place. Their keys begin with REALM_MARK, u64 realm and u32
 * keyspace. Table `databases` has two more rows, with their number and with that of the rows of their brokers. */
#define REALM_MARK         0xffu
#define REALM_PREFIX_BYTES 13u
#define SUMS_OF_REALMS     PLACES_MAX
#define SUMS_OF_BROKERS    (PLACES_MAX + 1)
#define SUMS_MAX           (PLACES_MAX + 2)
static inline bool key_is_in_realm(unsigned place, struct hf_slice key)
{
    return place == HF_DATABASE_BROKER && key.len >= REALM_PREFIX_BYTES && key.ptr[0] == REALM_MARK;
}
/* Not for tree nodes. */
static inline bool row_is_in_realm(const struct row *r)
{
    return key_is_in_realm(hash_database(r->hash), row_key(r));
}
/* Scan position: 1 .. 2^bits - 1; 0 becomes 1. */
static inline uint64_t hash_group(uint64_t hash, unsigned bits)
{
    uint64_t group = hash >> (64u - bits);

    return group ? group : 1;
}
static inline int64_t rowid_at(unsigned database, uint64_t group, uint32_t ordinal)
{
    uint64_t place = group << STORE_ORDINAL_BITS | ordinal;

    if (database != 0)
        place |= 1ull << 63 | (uint64_t)(database - 1) << (OTHER_GROUP_BITS + STORE_ORDINAL_BITS);
    return (int64_t)place;
}
#define STORE_ORDINAL_MAX ((1u << STORE_ORDINAL_BITS) - 1)

/* XXH3-64 of the key with the cluster's seed. The lowest bits are replaced by the number of the database. */
uint64_t key_hash(uint64_t key_seed, unsigned database, struct hf_slice key);

/* ---- lists of rows ------------------------------------------------------------------------------- */

struct row_ref {
    uint64_t hash;
    union {
        struct row *row;
        size_t at; /* store/ahead.c: index of the expected key */
    };
};

struct row_vec {
    struct row_ref *at;
    uint32_t n, cap;
};

/* Prefetches for a loop that has reached row i, because the rows are scattered in memory. Unless it is inlined
 * first, GCC finds that the function has no effect, and removes the calls. */
static inline __attribute__((always_inline)) void row_vec_prefetch(const struct row_vec *v, uint32_t i)
{
    const uint32_t ahead = 12;

    if (i + ahead >= v->n)
        return;
    __builtin_prefetch(v->at[i + ahead].row);
    __builtin_prefetch(v->at[i + ahead].row->canon + CANON_HEADER);
}

/* Sorts by the upper 32 bits of the hash. */
void sort_refs(struct row_ref *at, uint32_t n);
void row_free(struct row *r);

/* ---- patches ------------------------------------------------------------------------------------- */

/* The value of a patch is the u64 hash of the leaf, followed for each change by: u16 offset, u16 number of bytes
 * removed, u16 number of bytes inserted, those bytes, and the u64 hash of the leaf after the change. */
uint64_t patch_hash_leaf(struct hf_slice leaf, uint64_t key_seed);
/* Replaces *out with the current leaf, given the version in the database. Returns false if that version is damaged. */
bool patch_apply(const struct row *patch, struct hf_slice stored, uint64_t key_seed, struct hf_buf *out);

#endif
