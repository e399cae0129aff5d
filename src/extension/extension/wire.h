/* wire.h: the library's client: the requests of SQL.PAGES as typed calls. It knows nothing of SQLite.
 *
 * A `struct hf_wire` belongs to one open database, and one thread uses it at a time. It borrows a socket from the
 * process's pool while it has a snapshot or the lock, and a background thread renews both. Calls block, repeat a
 * request on other nodes where that is safe, and give up after the timeout. Results point into the handle, and are
 * valid until its next call. After fork(), a handle works in the child, but has lost its lock. */
#ifndef HF_EXTENSION_WIRE_H
#define HF_EXTENSION_WIRE_H

#include "base/buf.h"

#define HF_WIRE_PAGE_BYTES    4000u /* HF_PAGE_BYTES */
#define HF_WIRE_VERSION_BYTES 24u
#define HF_WIRE_READ_PAGES    256u /* the most for one hf_wire_read */
#define HF_WIRE_WHY_BYTES     640u

/* Every result except the first two means that the request had no effect. */
enum hf_wire_result {
    HF_WIRE_OK,
    HF_WIRE_UNKNOWN,     /* only from hf_wire_commit: the transaction may have been committed */
    HF_WIRE_BUSY,        /* the wait for the writer has ended */
    HF_WIRE_LOST,        /* the snapshot or the lock is gone; a new transaction can succeed */
    HF_WIRE_UNAVAILABLE, /* no node is reachable, or no leader has answered in time */
    HF_WIRE_DENIED,      /* the password or the permissions */
    HF_WIRE_NO_DATABASE,
    HF_WIRE_MISCONFIGURED, /* a variable, a parameter, TLS, or a cluster without SQL.PAGES */
    HF_WIRE_FULL,          /* a disk or a size limit */
    HF_WIRE_REFUSED,       /* any other error of the server, or a malformed reply */
    HF_WIRE_NO_MEMORY,
    HF_WIRE_INTERRUPTED,
};

/* u32 file, u32 pages, and the sum. */
struct hf_wire_version {
    uint8_t bytes[HF_WIRE_VERSION_BYTES];
};

static inline uint32_t hf_wire_version_file(const struct hf_wire_version *v)
{
    return hf_load_u32(v->bytes);
}

static inline uint32_t hf_wire_version_pages(const struct hf_wire_version *v)
{
    return hf_load_u32(v->bytes + 4);
}

static inline bool hf_wire_version_eq(const struct hf_wire_version *a, const struct hf_wire_version *b)
{
    return memcmp(a->bytes, b->bytes, sizeof a->bytes) == 0;
}

struct hf_wire_page {
    uint32_t number;
    const uint8_t *bytes; /* HF_WIRE_PAGE_BYTES */
};

/* A version, and how it differs from the one in the request. */
struct hf_wire_snapshot {
    struct hf_wire_version version;
    bool knows_changes; /* otherwise any page may differ */
    const uint32_t *changed;
    size_t n_changed;
    const struct hf_wire_page *pages; /* some pages of `version` */
    size_t n_pages;
    uint64_t confirmed_us; /* it has all writes that were acknowledged before this CLOCK_BOOTTIME; 0 = unknown */
};

struct hf_wire;

/* ---- handles ------------------------------------------------------------------------------------------- */

/* Returns the value of a parameter of the database's URI, or NULL. */
typedef const char *hf_wire_parameter_fn(void *data, const char *name);

/* Reads the variables and the parameters, and sends nothing. `parameter` may be NULL. On failure, fills `why`. */
enum hf_wire_result hf_wire_open(const char *database, hf_wire_parameter_fn *parameter, void *data,
                                 struct hf_wire **out, char why[HF_WIRE_WHY_BYTES]);
/* A handle that writes needs these. `patience` is called repeatedly while the handle is in the writer's queue, and
 * returns the microseconds until the next call, or 0 to give up. It may sleep, and need not return. `is_interrupted`
 * ends any wait. */
typedef uint32_t hf_wire_patience_fn(void *data);
void hf_wire_set_waits(struct hf_wire *w, hf_wire_patience_fn *patience, bool (*is_interrupted)(void *data),
                       void *data);
/* Releases the lock and the snapshot. Accepts NULL. */
void hf_wire_close(struct hf_wire *w);
/* Equal only for handles with the same cluster, user, password and tenant, and never reused in a process. Cached pages
 * belong to this number and the database's name. */
uint64_t hf_wire_login(const struct hf_wire *w);
/* The message of the last failure. It contains no secret. */
const char *hf_wire_why(const struct hf_wire *w);

/* ---- reading ------------------------------------------------------------------------------------------- */

/* Begins a snapshot. `known` is the version of the caller's cache, or NULL. */
enum hf_wire_result hf_wire_begin(struct hf_wire *w, const struct hf_wire_version *known, struct hf_wire_snapshot *out);
/* The same, but linearizable at any read level. */
enum hf_wire_result hf_wire_begin_latest(struct hf_wire *w, const struct hf_wire_version *known,
                                         struct hf_wire_snapshot *out);
bool hf_wire_is_linearizable(const struct hf_wire *w);
/* These two fail at other levels than `bounded`. The first continues with an earlier snapshot,
 * without a request, if that is recent enough. The second makes one attempt to begin a linearizable one. */
bool hf_wire_reuse(struct hf_wire *w, const struct hf_wire_version *version, uint64_t confirmed_us);
bool hf_wire_confirm(struct hf_wire *w, const struct hf_wire_version *known, struct hf_wire_snapshot *out);

struct hf_wire_range {
    uint32_t first, count;
};

/* Reads pages of exactly `version`. *pages has one element for each requested page, in order. Returns HF_WIRE_LOST if
 * no node has the version any more. Without ranges, it only makes the node retain the version. */
enum hf_wire_result hf_wire_read(struct hf_wire *w, const struct hf_wire_version *version,
                                 const struct hf_wire_range *ranges, size_t n_ranges,
                                 const struct hf_wire_page **pages);
/* Ends the snapshot, and releases the lock, but not a kept turn. */
void hf_wire_end(struct hf_wire *w);

/* ---- writing ------------------------------------------------------------------------------------------- */

/* Whether another handle of the process has the database's writer. */
bool hf_wire_is_locked_here(const struct hf_wire *w);
/* Waits briefly for the database's writer, or with `can_retry` not at all. If *is_current, the handle has the lock.
 * Otherwise `newer` describes the current version, and the snapshot remains. With `can_retry`, the handle then keeps
 * its turn for some milliseconds, also after hf_wire_end. */
enum hf_wire_result hf_wire_lock(struct hf_wire *w, const struct hf_wire_version *version, bool can_retry,
                                 bool *is_current, struct hf_wire_snapshot *newer);
/* Waits for the lock while the handle has patience, and begins a snapshot of the version that is current then. */
enum hf_wire_result hf_wire_begin_locked(struct hf_wire *w, const struct hf_wire_version *known,
                                         struct hf_wire_snapshot *out);
/* The size to which a commit can make the database grow, as of the lock; 0 = no known limit. */
uint32_t hf_wire_pages_cap(const struct hf_wire *w);
/* Whether a renewal has shown that another connection has had the writer meanwhile. It does not wait. */
bool hf_wire_has_lost_lock(struct hf_wire *w);
/* Returns HF_WIRE_REFUSED if the commit would refuse this row of hf_commands, which has the format of `commands`. A
 * server that cannot tell accepts it. */
enum hf_wire_result hf_wire_check(struct hf_wire *w, struct hf_slice row);
/* Releases the lock, if the handle has it, and discards the parts. */
void hf_wire_unlock(struct hf_wire *w);
/* Sends a part of a large transaction. A failure releases the lock. */
enum hf_wire_result hf_wire_write(struct hf_wire *w, struct hf_slice differences);

struct hf_wire_commit {
    struct hf_wire_version before;
    uint32_t n_pages; /* afterwards */
    struct hf_slice differences, commands;
};

struct hf_wire_committed {
    struct hf_wire_version version;
    bool is_exact;
};

/* Commits the parts and `commit` exactly once, and releases the lock in any case. After a success, the handle's
 * snapshot is out->version. */
enum hf_wire_result hf_wire_commit(struct hf_wire *w, const struct hf_wire_commit *commit,
                                   struct hf_wire_committed *out);

/* ---- other requests ------------------------------------------------------------------------------------ */

struct hf_answer; /* see answer.h */

/* Sends `SQL.QUERY DATABASE database arguments...`. The handle keeps its snapshot and its lock. */
enum hf_wire_result hf_wire_query(struct hf_wire *w, const struct hf_slice *arguments, size_t n,
                                  const struct hf_answer **reply);

#endif
