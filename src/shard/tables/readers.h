/* readers.h: runs SQL requests that only read, at a snapshot of this node's state, on threads of their own. Loop thread
 * only. */
#ifndef HF_TABLES_READERS_H
#define HF_TABLES_READERS_H

#include "base/sql_limits.h"
#include "dispatch/dispatch.h"

/* Open read-only and deferred transactions on one node. Each has a connection. */
#define HF_READERS_TRANSACTIONS_MAX 256u

struct hf_readers;
struct hf_engine;
struct hf_pages_snapshot;

/* The pointers are borrowed until hf_readers_close. */
struct hf_readers_config {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_proposer *proposer;
    struct hf_versions *versions;
    struct hf_holders *holders; /* may be NULL */
    struct hf_stats *stats;
    struct hf_call_stats *call_stats;
    const struct hf_sql_limits *limits; /* may change at any time */
    const char *temp_dir;
    uint64_t node_id;
    uint64_t seed; /* different at each start */
};

/* The number by which the shares of SQL's resources know the request's user. All users of a tenant have one. */
uint64_t hf_tables_user_of(const struct hf_dispatch_req *req);
/* Reports whether its user may run HF.CHECK START. */
bool hf_tables_may_check(const struct hf_dispatch_req *req);

/* Threads and connections start at their first use. */
struct hf_readers *hf_readers_open(const struct hf_readers_config *config);
/* For hf_dispatch_sql.read and hf_dispatch_sql.leave. */
void hf_readers_read(struct hf_readers *r, struct hf_dispatch_req *req);
void hf_readers_leave(struct hf_readers *r, const struct hf_lane *lane);
/* Appends a struct hf_activity for each running statement. */
void hf_readers_list(const struct hf_readers *r, struct hf_buf *out);
/* Call it when the state may have been suspended. If so, running queries and open transactions return no further
 * results from this node, even after its repair (R70). */
void hf_readers_check_state(struct hf_readers *r);
/* For the further functions of hf_dispatch_sql. hf_readers_has_deferred also reports one that has just expired. */
void hf_readers_forward(struct hf_readers *r, struct hf_dispatch_req *req);
bool hf_readers_defers(const struct hf_readers *r);
bool hf_readers_has_deferred(const struct hf_readers *r, const struct hf_lane *lane, uint64_t id);

/* An idle transaction of a writer. */
struct hf_deferral {
    const struct hf_lane *lane;
    const struct hf_rights_user *owner;
    uint64_t user, id, turn, realm;
    struct hf_slice database;
    const struct hf_engine *engine;     /* in which it is open and deferrable */
    struct hf_pages_snapshot *snapshot; /* has the pages that it has read */
};
/* Continues the transaction at its snapshot. Returns false if the node is at its limit and the user has its share. */
bool hf_readers_adopt(struct hf_readers *r, const struct hf_deferral *deferral);

/* Interrupts the running queries, joins the threads and ends all requests. Call it after hf_dispatcher_stop and before
 * hf_state_close. */
void hf_readers_stop(struct hf_readers *r);
/* Call it after hf_state_close. */
void hf_readers_close(struct hf_readers *r);

#endif
