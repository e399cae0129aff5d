/* status.h: the status of a node, as INFO, ROLE and the HTTP port report it. */
#ifndef HF_COMMAND_STATUS_H
#define HF_COMMAND_STATUS_H

#include "base/buf.h"
#include "base/stats.h"

#include <stdint.h>

/* The data that INFO, ROLE, HELLO and the status tools report, gathered on the loop thread. Strings are borrowed from
 * the provider. */
struct hf_node_peer_status {
    uint64_t id;
    const char *address;          /* peer address */
    const char *client_address;   /* host:port for clients; "" if unknown */
    const char *cluster_address;  /* for Redis Cluster clients; also "" if there is no such port */
    const char *sentinel_address; /* likewise for Sentinel clients */
    const char *role;             /* "voter", "standby", "spare" */
    bool is_connected;
    uint64_t match_index;     /* known only on the leader, otherwise 0 */
    uint64_t last_contact_ms; /* age; UINT64_MAX = never */
    const char *name;         /* the name for operators; by default the id in decimal */
    uint32_t level;           /* the feature level that it announced; 0 = unknown */
    uint32_t sqlite_version;  /* likewise; 3040001 is 3.40.1 */
    bool is_spare;            /* a learner that may replace a dead voter */
    const char *zone;         /* "" = none, or unknown */
    uint64_t lag_entries;     /* on the leader; counted from the election if it has been absent since */
    uint64_t lag_ms;          /* on the leader: the age of the oldest entry that it has not acknowledged */
};
/* A state copy that this node is sending or receiving. */
struct hf_node_copy_status {
    uint64_t member;
    bool is_sending;
    const char *phase;
    uint64_t index, done_bytes, total_bytes, bytes_per_second;
};
/* Above the number of I/O threads and distinct names of executors. */
#define HF_NODE_THREADS_MAX 192
struct hf_node_thread {
    char name[16];
    uint64_t cpu_us;
};

#define HF_ERR_LOADING                                                                                                 \
    "LOADING This node is catching up with its cluster; the command was not executed; retry later or at another node"

/* The reasons why a node is not ready (docs/operate/monitoring.md). A health check may ignore some of them. */
enum hf_unready {
    HF_UNREADY_SERVICE = 1 << 0, /* it has no leader, has a fault, awaits its vote, admits no clients, or is stopping */
    HF_UNREADY_BEHIND = 1 << 1,  /* it has not caught up, so its state may lack the cluster's feature level */
    HF_UNREADY_COPY = 1 << 2,    /* it needs a copy of the state to catch up */
    HF_UNREADY_DIFFERS = 1 << 3, /* replicas differ, and no majority decides which is right */
    HF_UNREADY_DISK = 1 << 4,    /* disk space is low; reads and deletes work */
    HF_UNREADY_STALLED = 1 << 5  /* one entry has taken seconds so far, or has ended an earlier start */
};

/* Empty without HF_UNREADY_STALLED. */
struct hf_node_stall {
    char lines[512]; /* of INFO */
    char problem[2400];
};

/* With this as its only argument, INFO runs on the loop thread, without a store. */
#define HF_INFO_NOWAIT "nowait"

struct hf_node_status {
    uint64_t node_id;
    const char *cluster_id;
    const char *role;                                   /* leader follower candidate unavailable */
    uint64_t term, leader_id;                           /* 0 = none known */
    uint64_t last_leader_id;                            /* the current or most recent leader; 0 = none since the
                                                         * start */
    const char *leader_address, *leader_client_address; /* "" if unknown */
    uint64_t first_index, last_index, commit_index, applied_index, durable_index, snapshot_index;
    uint64_t users_index;    /* that the node's users reflect; a damaged node borrows them from another member */
    const char *voters;      /* "1,2,3" */
    bool has_lease;          /* this node leads and holds a read lease */
    uint64_t conflict_index; /* its applied index, while its leader lacks some of these entries; otherwise 0 */
    const char *stopped_by;  /* on the leader: the member whose conflict has stopped writes; "" or NULL = none */
    uint32_t n_peers;
    const struct hf_node_peer_status *peers; /* the other members */
    int client_port, peer_port, http_port;
    const char *client_address; /* of this node */
    const char *cluster_address;
    bool is_for_cluster; /* the client is connected to the Redis Cluster port */
    uint64_t uptime_ms, pid;
    uint64_t connected_clients, blocked_clients, maxclients;
    uint64_t rss_bytes, rss_peak_bytes, disk_free_bytes, journal_bytes, journal_tail_bytes, database_bytes;
    struct hf_node_thread threads[HF_NODE_THREADS_MAX];
    uint32_t n_threads, io_threads;
    int64_t last_commit_ms; /* wall clock of the last durable SQLite commit (LASTSAVE) */
    const char *config_file, *data_dir;
    struct hf_stats *stats;    /* the registry: command and latency statistics, totals */
    const char *problem;       /* "" or why the node is not ready, for /readyz and status */
    const char *warning;       /* "" or a problem that needs attention but does not stop service */
    uint32_t unready;          /* bits of enum hf_unready; 0 = the node is ready */
    bool is_serving;           /* it knows a leader and has a usable state, which may be behind */
    bool serves_only_others;   /* its shard has no leader at all, but it serves the slots of other shards */
    uint64_t shards_unreached; /* one bit for each other shard whose leader this node does not reach */
    const char *name;          /* of this node */
    const char *sentinel_name; /* the leader's name for Sentinel clients */
    const char *self_role;     /* "voter", "standby", "spare", or "" if it is not a member */
    const char *peer_address;
    bool is_spare;             /* this node */
    const char *zone;          /* of this node; "" = none */
    const char *critical_zone; /* a zone whose loss would cost the majority; "" = none */
    const char *leader_zones;  /* the setting */
    const char *preference;    /* on the leader: why it is not in the first of those zones; or "" */
    const char *machine;       /* of this node */
    uint32_t shard, n_shards;  /* of this node; of the cluster, 1 if it has no map */
    uint32_t level, level_max; /* the cluster's feature level; the highest that this release supports */
    uint32_t sqlite_version;
    uint32_t n_copies;
    const struct hf_node_copy_status *copies;
    uint64_t journal_bytes_max; /* size limit of the journal on disk */
    struct hf_slice integrity;  /* the lines of the INFO section of that name */
    struct hf_slice archive;    /* likewise */
    char refusals[8192];        /* the lines of INFO about refused links */
    struct hf_node_stall stall;
};

#endif
