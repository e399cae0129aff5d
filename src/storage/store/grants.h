/* grants.h: leases and sessions. Both are grants: they have an id and an expiry, and all are kept in memory. Private to
 * src/storage/store. */
#ifndef HF_STORE_GRANTS_H
#define HF_STORE_GRANTS_H

#include "base/heap.h"
#include "base/list.h"
#include "base/table.h"
#include "disk/connection.h"
#include "disk/file.h"
#include "store/realm_grants.h"
#include "store/turns.h"

#define STORE_LEASE_SEED   0x6c6561736573ull
#define STORE_SESSION_SEED 0x73657373696f6e73ull
#define STORE_RESULT_SEED  0x726573756c7473ull

/* What the root or one realm has in a table of grants. That of a realm exists only while it is not empty. */
struct grant_owner {
    struct hf_table_link link;
    uint64_t realm;
    struct hf_list all;      /* in order of id */
    struct owned_heap ended; /* by id */
    uint32_t n, n_live;
    uint64_t result_bytes;
    struct hf_list guests; /* its results in the sessions of nodes, in an order that differs between nodes */
};

/* The common part of a lease and a session. A grant is live until log time reaches its expiry; then it has ended and
 * awaits removal. */
struct grant {
    struct hf_table_link link;
    struct grant_owner *owner;
    uint64_t id; /* hf_store_grant_id */
    int64_t ttl_ms, expires_at_ms;
    uint64_t digest[2];
    struct hf_list_node in_all;
    uint32_t heap_pos;  /* 1-based position in `due`, or in its owner's `ended` */
    uint32_t dirty_pos; /* 1-based position in `dirty`; 0 = unchanged since the last freeze */
    bool is_ended;
    bool is_stored; /* the database has rows of it, or a frozen generation does */
};

struct grant_vec {
    struct grant **at;
    uint32_t n, cap;
};

/* All leases, or all sessions. */
struct grants {
    struct hf_table table;
    uint32_t n; /* including ended ones */
    struct grant_owner root;
    struct hf_table owners; /* of realms */
    struct hf_heap due;     /* live grants by (expiry, id) */
    struct hf_heap ended;   /* the owners' heaps of ended grants */
    struct grant_vec dirty;
    uint64_t *removed; /* ids to delete from the database */
    uint32_t n_removed, removed_cap;
    uint64_t digest[2]; /* sum of the terms */
};

/* A lease's term of the digest is XXH3-128 with the seed STORE_LEASE_SEED of (u64 id, i64 ttl, i64 expiry). It omits
 * the number of keys, because each key has its own term. The realm is added to the seed, also for a session. */
struct lease {
    struct grant g;
    uint64_t n_keys;      /* rows attached to it */
    struct hf_heap rows;  /* the changed ones among them */
    struct hf_buf passed; /* once it has ended: all stored keys before this one have changed */
    bool is_undone;       /* during undo: remove the lease with its last key */
};

struct leases {
    struct grants t;
};

/* A stored result. Its term of the digest is XXH3-128 with the seed STORE_RESULT_SEED of (u64 session, u64 seq, u64
 * hash[0], u64 hash[1], u8 1 if the reply is dropped, reply). */
struct result {
    struct hf_list_node in_unsaved, in_guests;
    struct session *session;
    uint64_t seq, hash[2], digest[2];
    uint32_t reply_len;
    bool is_dropped, is_stored;
    uint8_t reply[];
};

/* A session's term of the digest is XXH3-128 with the seed STORE_SESSION_SEED of (u64 id, i64 ttl, i64 expiry, u64
 * lowest_seq). */
struct session {
    struct grant g;
    uint64_t lowest_seq;
    struct result **cells; /* open addressing by seq, at most half full; NULL until there is a result */
    uint32_t mask, n_results;
    uint32_t n_guests;      /* those of its results that belong to realms, if it is the session of a node */
    uint64_t bytes;         /* as they count against HF_SESSIONS_RESULT_BYTES_MAX */
    bool has_stored;        /* the database has results of it ... */
    bool has_stored_behind; /* ... and may have some below lowest_seq */
};

struct sessions {
    struct grants t;            /* its digest includes the results */
    uint64_t bytes, live_bytes; /* of the root */
    uint64_t realms_bytes;
    struct hf_list unsaved; /* the results since the last freeze */
    uint64_t unsaved_bytes;
};

static inline struct grant *grant_next(const struct grant *g)
{
    return HF_LIST_NEXT(struct grant, g, in_all);
}

/* The id as callers see it. */
static inline uint64_t grant_shown_id(const struct grant *g)
{
    return g->owner->realm != 0 ? g->id ^ HF_LEASE_IN_REALM : g->id;
}

/* Iterates over the grants of all owners in no order, from NULL to NULL. */
static inline struct grant *grants_next(const struct grants *t, const struct grant *g)
{
    return g ? hf_table_next(&t->table, &g->link) : hf_table_first(&t->table);
}

/* grants.c. The caller owns each grant, which is embedded in a lease or a session. */
void grants_free(struct grants *t);
struct grant *grants_find(const struct grants *t, uint64_t id);
/* Takes a caller's id. Returns NULL unless the grant is live, and belongs to the entered realm or root. */
struct grant *grants_find_own(const struct hf_store *s, const struct grants *t, uint64_t id);
/* Returns the first grant of the entered realm or root whose id, as callers see it, is >= from. */
struct grant *grants_from(const struct hf_store *s, const struct grants *t, uint64_t from);
/* Returns an empty owner if the realm has none. */
const struct grant_owner *grants_owner(const struct grants *t, uint64_t realm);
/* The first creates the owner if necessary, and the second frees it if it is empty. */
struct grant_owner *grants_hold_owner(struct grants *t, uint64_t realm);
void grants_release_owner(struct grants *t, struct grant_owner *owner);
bool grants_have_room(const struct grants *t, uint64_t realm, uint32_t root_max);
/* Inserts a live grant with a new id and marks it as changed. The caller then sets its digest. */
void grants_insert(struct grants *t, struct grant *g, uint64_t realm);
/* Changes the ttl and expiry of a live grant. */
void grants_renew(struct grants *t, struct grant *g, int64_t ttl_ms, int64_t expires_at_ms);
void grants_set_digest(struct grants *t, struct grant *g, uint64_t low, uint64_t high);
void grants_mark(struct grants *t, struct grant *g); /* as changed */
void grants_end(struct grants *t, struct grant *g);
/* For undo: makes an ended grant live again. */
void grants_revive(struct grants *t, struct grant *g, int64_t ttl_ms, int64_t expires_at_ms);
/* Ends and returns the first live grant with expiry <= now_ms, or returns NULL. */
struct grant *grants_end_due(struct grants *t, int64_t now_ms);
/* Removes the grant from all structures. The caller frees it. */
void grants_remove(struct grants *t, struct grant *g);
/* The grant of a realm has a second row in its table, with the negated id, and with the realm in column ttl_ms. The
 * schema is thus the same with and without tenants. This query returns the realm as its fifth column. */
#define GRANTS_SQL(table, column)                                                                                      \
    "SELECT g.id, g.ttl_ms, g.expires_at, g." column ", o.ttl_ms FROM " table " g LEFT JOIN " table                    \
    " o ON o.id = -g.id WHERE g.id >= 0 OR o.id IS NULL ORDER BY g.id"
/* Validates a row of that query. n counts those of the root and those of realms. */
bool grants_count_row(uint32_t n[2], uint64_t id, uint64_t realm, uint32_t root_max);
/* Appends the steps for these second rows. */
void grants_freeze_owners(const struct grants *t, struct hf_buf *steps, enum stmt put, enum stmt erase);
/* Call when all changes and removals have become steps for the writer. */
void grants_written(struct grants *t);
void grants_check(const struct grants *t, int64_t now_ms);

static inline struct grant *grants_first_ended(const struct grants *t)
{
    return owners_first(&t->ended, &(struct round){0});
}

/* Load the tables, which files of earlier releases may lack. If out is NULL, only the sum is computed. */
int leases_load(const struct refusal *r, struct leases *out, uint64_t sum[2]);
int sessions_load(const struct refusal *r, struct sessions *out, uint64_t sum[2]);
void leases_free(struct leases *t);
void sessions_free(struct sessions *t);
/* Call when log time has advanced. */
void leases_advance(struct hf_store *s, int64_t now_ms);
void sessions_advance(struct hf_store *s, int64_t now_ms);
/* Convert the changes since the last freeze to steps for the writer. */
void leases_freeze(struct hf_store *s);
void sessions_freeze(struct hf_store *s);
void leases_check(const struct hf_store *s);
void sessions_check(const struct hf_store *s);
/* The heap of the changed rows with this lease, which must exist. */
struct hf_heap *leases_heap(const struct leases *t, uint64_t id);
bool leases_is_live(const struct leases *t, uint64_t id);
/* Counts a row with a lease (expires_at_ms < 0) that is added or removed. */
void leases_count(struct hf_store *s, int64_t expires_at_ms, bool is_new);
void leases_forget_keys(struct leases *t);
/* Verifies the key count of every lease against the index keys_by_lease. */
int leases_check_counts(const struct refusal *r);
void lease_remove(struct hf_store *s, struct lease *l);
/* For undo: makes the lease live with this ttl and expiry, whatever its current state. */
struct lease *lease_put_back(struct leases *t, uint64_t realm, uint64_t id, int64_t ttl_ms, int64_t expires_at_ms);
void session_remove(struct sessions *t, struct session *session);

#endif
