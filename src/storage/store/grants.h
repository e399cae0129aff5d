/* grants.h: leases and sessions. Both are grants: they have an id and an expiry, and all are kept in memory. Private to
 * src/storage/store. */
#ifndef HF_STORE_GRANTS_H
#define HF_STORE_GRANTS_H

#include "base/heap.h"
#include "base/table.h"
#include "disk/file.h"
#include "store/store.h"

#define STORE_LEASE_SEED   0x6c6561736573ull
#define STORE_SESSION_SEED 0x73657373696f6e73ull
#define STORE_RESULT_SEED  0x726573756c7473ull

/* A lease or a session: something that a client was granted for a time. It is alive until log time reaches its expiry;
 * from then on it has ended, and waits to be removed. */
struct grant {
    struct hf_table_link link;
    uint64_t id;
    int64_t ttl_ms, expires_at_ms;
    uint64_t digest[2];
    struct grant *before, *after; /* in order of id */
    uint32_t heap_pos;            /* 1-based place in `due` or `ended` */
    uint32_t dirty_pos;           /* 1-based place among those changed since the last freezing, 0 = is not */
    bool is_ended;
    bool is_stored; /* the database has something of it, or will have */
};

struct grant_vec {
    struct grant **at;
    uint32_t n, cap;
};

/* All leases, or all sessions. */
struct grants {
    struct hf_table table;
    uint32_t n; /* ended ones included */
    struct grant *first, *last;
    struct hf_heap due;   /* heap of those alive, least (expiry, id) first; at[0] unused, as in `ended` */
    struct hf_heap ended; /* heap of those ended, least id first */
    struct grant_vec dirty;
    uint64_t n_ends;   /* how often one has ended */
    uint64_t *removed; /* ids that are to go from the database */
    uint32_t n_removed, removed_cap;
    uint64_t digest[2]; /* sum of the summands */
};

/* Summand of the digest: XXH3-128 with seed STORE_LEASE_SEED of (u64 id, i64 ttl, i64 expiry). The number of its keys
 * is not part of it: they are, one by one. */
struct lease {
    struct grant g;
    uint64_t n_keys;     /* rows present that have it */
    struct hf_heap rows; /* the changed ones among them */
    bool is_undone;      /* to be removed with the last of its keys, while a command is undone */
};

struct leases {
    struct grants t;
};

/* A kept result. Summand of the digest: XXH3-128 with seed STORE_RESULT_SEED of (u64 session, u64 seq, u64 hash[0], u64
 * hash[1], u8 1 when the reply is dropped, reply). */
struct result {
    struct result *before, *after; /* of those since the last freezing */
    struct session *session;
    uint64_t seq, hash[2], digest[2];
    uint32_t reply_len;
    bool is_dropped, is_stored;
    uint8_t reply[];
};

/* Summand of the digest: XXH3-128 with seed STORE_SESSION_SEED of (u64 id, i64 ttl, i64 expiry, u64 lowest). */
struct session {
    struct grant g;
    uint64_t lowest_seq;
    struct result **cells; /* open addressing by seq, at most half full; NULL until there is a result */
    uint32_t mask, n_results;
    uint64_t bytes;         /* as they count against HF_SESSIONS_RESULT_BYTES_MAX */
    bool has_stored;        /* the database has results of it ... */
    bool has_stored_behind; /* ... and may have some below lowest_seq */
};

struct sessions {
    struct grants t; /* its digest has the results in it */
    uint64_t bytes, live_bytes;
    struct result *unsaved_first, *unsaved_last;
    uint64_t unsaved_bytes;
};

/* grants.c: the part that is the same for both. The grant is the owner's, embedded in what it grants. */
void grants_free(struct grants *t);
struct grant *grants_find(const struct grants *t, uint64_t id);
/* The first one with an id >= from. */
struct grant *grants_from(const struct grants *t, uint64_t from);
/* Alive and changed; its digest is to be set. None of this id may be there. */
void grants_insert(struct grants *t, struct grant *g);
/* Another ttl and expiry, for one that is alive. */
void grants_renew(struct grants *t, struct grant *g, int64_t ttl_ms, int64_t expires_at_ms);
void grants_set_digest(struct grants *t, struct grant *g, uint64_t low, uint64_t high);
void grants_mark(struct grants *t, struct grant *g); /* changed */
void grants_end(struct grants *t, struct grant *g);
/* Alive again: undo. */
void grants_revive(struct grants *t, struct grant *g, int64_t ttl_ms, int64_t expires_at_ms);
/* Ends the first one alive whose expiry is not after now; NULL when there is none. */
struct grant *grants_end_due(struct grants *t, int64_t now_ms);
/* Out of everything; to be freed by the caller. */
void grants_remove(struct grants *t, struct grant *g);
/* What was changed or removed is the writer's. */
void grants_written(struct grants *t);
void grants_check(const struct grants *t, int64_t now_ms);

static inline struct grant *grants_first_ended(const struct grants *t)
{
    return hf_heap_first(&t->ended);
}

/* Of all tables; none when the file is of a release that has no such table. With out NULL only the sums are made. */
int leases_load(const struct refusal *r, struct leases *out, uint64_t sum[2]);
int sessions_load(const struct refusal *r, struct sessions *out, uint64_t sum[2]);
void leases_free(struct leases *t);
void sessions_free(struct sessions *t);
/* Log time has moved. */
void leases_advance(struct leases *t, int64_t now_ms);
void sessions_advance(struct sessions *t, int64_t now_ms);
/* Changes since the last freezing become steps for the writer. */
void leases_freeze(struct hf_store *s);
void sessions_freeze(struct hf_store *s);
void leases_check(const struct hf_store *s);
void sessions_check(const struct hf_store *s);
/* The heap of the changed rows that have this lease, which must be there. */
struct hf_heap *leases_heap(const struct leases *t, uint64_t id);
bool leases_is_live(const struct leases *t, uint64_t id);
/* A row with this expiry (< 0) comes or goes. */
void leases_count(struct hf_store *s, int64_t expires_at_ms, bool is_new);
void leases_forget_keys(struct leases *t);
/* The number of keys of every lease, against the index of the keys. */
int leases_check_counts(const struct refusal *r);
void lease_remove(struct hf_store *s, struct lease *l);
/* Alive, with this ttl and expiry, whatever has become of it: undo. */
struct lease *lease_put_back(struct leases *t, uint64_t id, int64_t ttl_ms, int64_t expires_at_ms);
void session_remove(struct sessions *t, struct session *session);

#endif
