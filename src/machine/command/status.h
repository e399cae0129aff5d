/* status.h: the status of a node, as INFO, ROLE and the HTTP port report it. */
#ifndef HF_COMMAND_STATUS_H
#define HF_COMMAND_STATUS_H

#include "base/buf.h"
#include "base/stats.h"

#include <stdbool.h>
#include <stdint.h>

/* Everything INFO, ROLE, HELLO and the status tools tell about this node, gathered on the loop thread. Strings
 * are borrowed from the provider. */
struct hf_node_peer_status {
    uint64_t id;
    const char *address;          /* peer address */
    const char *client_address;   /* host:port clients use, "" when unknown */
    const char *cluster_address;  /* and those that speak Redis Cluster's protocol; "" also when it has no such port */
    const char *sentinel_address; /* likewise, its Sentinel port */
    const char *role;             /* "voter", "standby", "spare" */
    bool is_connected;
    uint64_t match_index;     /* known on the leader only, else 0 */
    uint64_t last_contact_ms; /* age; UINT64_MAX = never */
    const char *name;         /* as operators call it; the id in digits unless it was given one */
    uint32_t level;           /* feature level it announced, 0 = not heard */
};
/* A state copy on its way from or to this node. */
struct hf_node_copy_status {
    uint64_t member;
    bool is_sending;
    const char *phase;
    uint64_t index, done_bytes, total_bytes, bytes_per_second;
};
struct hf_node_status {
    uint64_t node_id;
    const char *cluster_id;
    const char *role;                                   /* leader follower candidate unavailable */
    uint64_t term, leader_id;                           /* 0 = none known */
    uint64_t last_leader_id;                            /* the same, or the one before; 0 = none since the start */
    const char *leader_address, *leader_client_address; /* "" when unknown */
    uint64_t first_index, last_index, commit_index, applied_index, durable_index, snapshot_index;
    const char *voters; /* "1,2,3" */
    bool has_lease;     /* of reads, as leader, now */
    uint32_t n_peers;
    const struct hf_node_peer_status *peers; /* the other members */
    int client_port, peer_port, http_port;
    const char *client_address; /* of this node */
    const char *cluster_address;
    bool is_for_cluster; /* who asks came by the port for Redis Cluster's protocol */
    uint64_t uptime_ms, pid;
    uint64_t connected_clients, blocked_clients, maxclients;
    uint64_t rss_bytes, rss_peak_bytes, disk_free_bytes, journal_bytes, journal_tail_bytes, database_bytes;
    int64_t last_commit_ms; /* wall clock of the last durable SQLite commit (LASTSAVE) */
    const char *config_file, *data_dir;
    struct hf_stats *stats;    /* the registry: command and latency statistics, totals */
    const char *problem;       /* "" or why the node is not ready, for /readyz and status */
    const char *warning;       /* "" or what keeps nobody from serving, but somebody should look at */
    bool is_ready;             /* knows a leader and has applied what was committed when it started */
    bool is_serving;           /* the same, except that disk space may be low: reads and deletes work */
    const char *name;          /* of this node */
    const char *sentinel_name; /* what clients of Sentinel call the leader */
    const char *self_role;     /* "voter", "standby", "spare", "" when it is no member */
    const char *peer_address;
    uint32_t level, level_max; /* the cluster's feature level; what this release supports */
    uint32_t n_copies;
    const struct hf_node_copy_status *copies;
    uint64_t journal_bytes_max; /* what the journal on disk is kept under */
    struct hf_slice integrity;  /* the lines of that section of INFO */
};

#endif
