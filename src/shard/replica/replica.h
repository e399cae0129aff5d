/* replica.h: one node without its client sockets: consensus, state, proposer, proxy and dispatcher. The server adds the
 * client protocols, HTTP and signals. The simulator runs replicas unchanged, on virtual time, streams and files. Loop
 * thread only. */
#ifndef HF_REPLICA_REPLICA_H
#define HF_REPLICA_REPLICA_H

#include "apply/apply.h"
#include "apply/rewrite.h"
#include "archiver/archiver.h"
#include "base/env.h"
#include "base/stats.h"
#include "broker/broker.h"
#include "command/status.h"
#include "consensus/consensus.h"
#include "datadir/repairs.h"
#include "dispatch/dispatch.h"
#include "integrity/integrity.h"
#include "integrity/scrub.h"
#include "members/members.h"
#include "mesh/mesh.h"
#include "operate/operate.h"
#include "propose/propose.h"
#include "proxy/proxy.h"
#include "resp/resp.h"
#include "route/route.h"
#include "tables/tables.h"
#include "tier/tier.h"

struct hf_replica;

struct hf_replica_config {
    struct hf_consensus_config consensus;
    struct hf_state_config state; /* the replica sets store.path to DIR/state-N.db */
    struct hf_proposer_config proposer;
    struct hf_dispatch_config dispatch;
    struct hf_resp_limits limits; /* of proxied commands */
    uint64_t free_bytes_min;      /* below this much free disk, writes that grow the state are refused */
    uint64_t snapshot_rate;       /* limit for sending copies of the state, in bytes per second; 0 = none */
    uint64_t snapshot_chunk_bytes, snapshot_window_bytes; /* for transfers of copies; 0 = default */
    struct hf_operator_config operate;
    struct hf_repair_policy repair;
    struct hf_rewrite_policy rewrite;
    struct hf_scrub_policy scrub;
    struct hf_tier_config tier;
    struct hf_sql_limits sql; /* zeroed = the defaults */
    struct hf_archiver_config archive;
    const struct hf_settings_ops *settings; /* implements CONFIG SET; borrowed. NULL refuses the command */
    /* Returns a self-contained, hf_malloc'ed status for INFO and similar commands, which free it. May be NULL. */
    struct hf_node_status *(*status)(void *data);
    void *status_data;
    /* The leader, or whether it is reachable, may have changed. Called from inside that change. May be NULL. */
    void (*on_leader)(void *data);
    void *leader_data;
    /* The node cannot continue, and `why` describes the remedy. Called once; the owner must exit. */
    void (*on_failed)(void *data, int err, const char *why);
    void *failed_data;
    /* The node needs to be closed and reopened, with the same configuration and new seeds, and not from inside this
     * call. With has_failed it can no longer retire or reply. Required if repair is enabled, and with shards. */
    void (*on_restart)(void *data, bool has_failed);
    void *restart_data;
    /* This node was removed from the cluster; the owner must stop it cleanly. */
    void (*on_removed)(void *data, const char *why);
    void *removed_data;
};

/* Opens and starts all parts. Strings in `config` are copied. `why` receives a message for the operator. */
HF_MUST_CHECK int hf_replica_open(struct hf_env *env, const struct hf_replica_config *config, struct hf_stats *stats,
                                  struct hf_replica **out, char *why, size_t why_size);
/* Transfers leadership if this node has it, waiting at most timeout_ms, and answers what other nodes have sent. Then
 * calls `done`, possibly from inside this call. New commands wait meanwhile. */
void hf_replica_retire(struct hf_replica *node, uint64_t timeout_ms, void (*done)(void *data), void *data);
/* Finishes the state's work and commits it. Lanes must already be closed. */
void hf_replica_close(struct hf_replica *node);
void hf_replica_set_repair_policy(struct hf_replica *node, struct hf_repair_policy policy);
void hf_replica_set_spare_after(struct hf_replica *node, uint64_t after_ms);

/* An idle node (members/idle.h) has none of the parts below, and no status. */
bool hf_replica_is_idle(const struct hf_replica *node);
struct hf_idle *hf_replica_idle(struct hf_replica *node); /* NULL unless it is idle */
/* Whether the node restarts in order to fork or to become idle. */
bool hf_replica_is_leaving(const struct hf_replica *node);

struct hf_dispatcher *hf_replica_dispatcher(struct hf_replica *node);
struct hf_mesh *hf_replica_mesh(struct hf_replica *node);
struct hf_distributor *hf_replica_distributor(struct hf_replica *node);
struct hf_router *hf_replica_router(struct hf_replica *node);
struct hf_broker *hf_replica_broker(struct hf_replica *node);
struct hf_tables *hf_replica_tables(struct hf_replica *node);
struct hf_tier *hf_replica_tier(struct hf_replica *node);
struct hf_archiver *hf_replica_archiver(struct hf_replica *node);
struct hf_rights *hf_replica_rights(struct hf_replica *node); /* the users; valid until hf_replica_close */
struct hf_consensus *hf_replica_consensus(struct hf_replica *node);
struct hf_state *hf_replica_state(struct hf_replica *node);
struct hf_proposer *hf_replica_proposer(struct hf_replica *node);
struct hf_snapshots *hf_replica_snapshots(struct hf_replica *node);
struct hf_compaction *hf_replica_compaction(struct hf_replica *node);
struct hf_space *hf_replica_space(struct hf_replica *node);
struct hf_quota *hf_replica_quota(struct hf_replica *node);
struct hf_integrity *hf_replica_integrity(struct hf_replica *node);
struct hf_scrub *hf_replica_scrub(struct hf_replica *node);
struct hf_operator *hf_replica_operator(struct hf_replica *node);
/* Returns this node's status as one hf_malloc'ed block that includes its strings. The caller frees it. */
struct hf_node_status *hf_replica_status_new(struct hf_replica *node);

#endif
