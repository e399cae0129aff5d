/* sim.h: the state of a simulator run, shared by sim.c (options), run.c (the phases of one seed), nodes.c (nodes and
 * their disks), clients.c (clients and the register workload), work_*.c (other workloads), audit.c (checks of replies),
 * unknown.c (causes of UNKNOWN), logs.c (checks of logs), shards.c (Raft groups), faults.c, and members.c (operators
 * and joining nodes). */
#ifndef HF_SIM_SIM_H
#define HF_SIM_SIM_H

#include "archive/archive.h"
#include "entry/entry.h"
#include "integrity/integrity.h"
#include "local/local.h"
#include "pipeline/pipeline.h"
#include "replica/replica.h"
#include "route/route.h"
#include "sim/hash.h"
#include "sim/history.h"
#include "sim/model.h"
#include "sim/vfs.h"
#include "sim/world.h"

#define NODES_MAX          14
#define SHARDS_MAX         16 /* including those whose split was canceled */
#define CLIENTS            5
#define GROUP_CLIENTS      4
#define KAFKA_CLIENTS      6
#define KEYS               1000
#define TURN_MS            5u
#define FAULT_MS           16000u
#define HEAL_MS            6000u  /* time of service after all faults have ended */
#define SERVE_MS           20000u /* a command must have succeeded by then */
#define CONVERGE_MS        90000u /* joining nodes try dead addresses for a while */
#define DIGESTS_MAX        4096
#define CLIENT_PATIENCE_MS 12000u
#define UNKNOWN_TIMEOUT_MS 3000u /* also no-leader-timeout */
#define PIPELINE_MAX       4
#define WORDS_MAX          72
#define TEXT_MAX           512 /* length of a command */
#define TOUCHED_MAX        2
#define IDS_MAX            64
#define VERSIONS_MAX       8192
#define COUNTERS_MAX       256

/* Fault kinds; each seed enables a subset. Their names are in faults.c. */
enum {
    FAULT_CRASH = 1 << 0,
    FAULT_PAUSE = 1 << 1,
    FAULT_CUT = 1 << 2,
    FAULT_STOP = 1 << 3,
    FAULT_CLOCK = 1 << 4,
    FAULT_HANDOVER = 1 << 5,
    FAULT_HANG = 1 << 6,      /* disk writes stall for seconds */
    FAULT_AIM = 1 << 7,       /* targets nodes that send, receive or install a copy of the state */
    FAULT_LONG = 1 << 8,      /* nodes stay down longer */
    FAULT_MEMBERS = 1 << 9,   /* operators and joining nodes */
    FAULT_WIPE = 1 << 10,     /* disks are lost */
    FAULT_SHORT = 1 << 11,    /* short journals: a node that was down needs a copy of the state */
    FAULT_KILL = 1 << 12,     /* processes exit without a power loss */
    FAULT_EIO = 1 << 13,      /* disk operations fail */
    FAULT_FULL = 1 << 14,     /* disks are full for a while */
    FAULT_ROT = 1 << 15,      /* files of a stopped node are damaged (with MEMBERS, it rejoins after repair) */
    FAULT_DAMAGE = 1 << 16,   /* any file of any node is damaged, and no operator helps */
    FAULT_SHAPES = 1 << 17,   /* partitions of all shapes */
    FAULT_MESSAGES = 1 << 18, /* Raft messages are lost, delayed, duplicated or reordered */
    FAULT_CORRUPT = 1 << 19,  /* bits flip in transit */
    FAULT_SLOW = 1 << 20,     /* disks work, but each sync is slow */
    FAULT_LOST = 1 << 21,     /* writes to the database are lost: its pages are intact, but old */
    FAULT_APPLY = 1 << 22,    /* a node stores a wrong value once */
    FAULT_UPKEEP = 1 << 23,   /* scrubs and compactions are requested */
    FAULT_ARCHIVE = 1 << 24,  /* the cluster has an archive, whose store fails */
    FAULT_SPARES = 1 << 25,   /* with MEMBERS: operators name spares, which replace silent voters */
    FAULT_FAILOVER = 1 << 26, /* the leader's port refuses connections, whether its process has ended or not */
    FAULT_SHARDS = 1 << 27,   /* there are idle nodes, with which an operator splits shards */
    FAULT_TIER = 1 << 28,     /* the cluster has a tier, whose store fails */
    FAULT_CLONE = 1 << 29,    /* a copy of a running node's disk is started on another machine */
    FAULT_REVERT = 1 << 30,   /* after the run, disks return to a snapshot */
};
#define FAULTS_HEALED (FAULT_DAMAGE | FAULT_LOST | FAULT_APPLY) /* nodes repair themselves in these seeds only */
#define FAULTS_DISK   (FAULT_KILL | FAULT_EIO | FAULT_FULL | FAULT_SLOW)
#define FAULTS_NET    (FAULT_SHAPES | FAULT_MESSAGES | FAULT_CORRUPT)

/* Event counters. Their names are in run.c. */
enum hf_sim_tally {
    TALLY_KILL,
    TALLY_EIO,         /* failures scheduled */
    TALLY_EIO_STOPPED, /* a node reported the error and stopped */
    TALLY_EIO_LEADER,  /* on the leader, while clients waited */
    TALLY_EIO_START,   /* a node did not start */
    TALLY_FULL,
    TALLY_FULL_LEADER, /* on the leader, while clients waited */
    TALLY_FULL_STOPPED,
    TALLY_ROT,
    TALLY_ROT_FOUND, /* the node refused to start, or stopped */
    TALLY_SLOW,
    TALLY_CLONE,
    TALLY_CLONE_STOPPED,
    TALLY_SHAPE,
    TALLY_FLAP,         /* flapping or swizzled */
    TALLY_SHAPE_LEADER, /* the leader was cut off from a majority */
    TALLY_LOST,
    TALLY_DOUBLED,
    TALLY_LATE,
    TALLY_CORRUPT,
    TALLY_CORRUPT_NOTICED, /* the reader closed the stream */
    TALLY_LOST_WRITE,      /* of the database */
    TALLY_WRONG_APPLY,
    TALLY_WRONG_ANSWER, /* after an incorrect apply */
    TALLY_HEALED,       /* a state was replaced without an operator */
    TALLY_REJOINED,     /* a journal was replaced without an operator */
    TALLY_UNDECIDED,    /* an operator had to choose the right state */
    TALLY_SCRUB,
    TALLY_COMPACTION,
    TALLY_LOOP_READ,
    TALLY_REPLACEMENT, /* of a voter by a spare */
    TALLY_FAST_ELECTION,
    TALLY_ASSIGNED, /* a consumer received further partitions */
    TALLY_FENCED,   /* a consumer that had lost a partition to another was refused */
    TALLY_SPLIT,
    TALLY_CANCEL,
    TALLY_MOVE, /* of a replica of a shard */
    TALLY_IDLE, /* a member became idle */
    TALLY_COMMITTED,
    TALLY_ABORTED,
    TALLY_FENCED_PRODUCER,
    TALLY_DELAYED, /* a request of a producer */
    TALLY_ORDER,   /* of a tenant */
    TALLY_OBJECT,  /* in the tier at the end */
    TALLY_POINT,   /* in the archive at the end */
    TALLY_CREATED, /* a tenant */
    TALLY_RESTORED,
    TALLY_DROPPED,
    TALLY_CALL, /* of a function */
    TALLY_DEPLOYMENT,
    TALLY_FIRING,
    TALLY_LOST_CALL,   /* a forwarded write has a definite reply although its link was lost */
    TALLY_UNKNOWN_CUT, /* from here on, replies UNKNOWN by their cause */
    TALLY_UNKNOWN_GAP,
    TALLY_UNKNOWN_STOP,
    TALLY_UNKNOWN_OPAQUE,
    TALLY_UNKNOWN_FOREIGN,
    TALLY_UNKNOWN_PARTS,
    TALLIES
};

/* The consumers of random numbers; each has its own sequence. */
#define ENDS 7
enum hf_sim_drawer {
    DRAW_NODES, /* restarting nodes */
    DRAW_FAULTS,
    DRAW_AIM,
    DRAW_MEMBERS,
    DRAW_RETURN, /* return of former members */
    DRAW_CLIENT, /* plus the client's number */
    DRAW_REPLY = DRAW_CLIENT + CLIENTS + 1,
    DRAW_PROBE = DRAW_REPLY + CLIENTS + 1,
    DRAW_DISK, /* disk faults */
    DRAW_NET,  /* network faults other than blocked links */
    DRAW_DAMAGE,
    DRAW_UPKEEP,
    DRAW_END, /* failed nodes, plus the node's number modulo ENDS */
    DRAW_ARCHIVE = DRAW_END + ENDS,
    DRAW_FAILOVER,
    DRAW_CONSUMER, /* plus the consumer's number */
    DRAW_CONSUMER_REPLY = DRAW_CONSUMER + GROUP_CLIENTS,
    DRAW_OPERATOR = DRAW_CONSUMER_REPLY + GROUP_CLIENTS,
    DRAW_TIER,
    DRAW_KAFKA,                                    /* plus the position in sim.producers */
    DRAW_KAFKA_REPLY = DRAW_KAFKA + KAFKA_CLIENTS, /* plus the client's number */
    DRAW_RESET = DRAW_KAFKA_REPLY + CLIENTS + GROUP_CLIENTS + KAFKA_CLIENTS + 2,
};

struct sim;
struct request;

/* An injected fault. */
struct hf_sim_event {
    uint64_t turn;
    unsigned kind; /* FAULT_... */
    char text[80];
};

/* The parameters of a run. All fields except the seed may be 0. */
struct hf_sim_spec {
    uint64_t seed;
    uint64_t salt; /* varies the delays, but no other choice */
    bool is_traced, is_hashed;
    uint64_t until_ms;  /* stop at this time without a verdict, and print the nodes' status */
    uint64_t faults_ms; /* duration of the fault phase, instead of FAULT_MS */
    unsigned without;   /* FAULT_... bits to remove from the seed's choice */
    unsigned with;      /* bits to add */
    unsigned works;     /* bits of enum work, instead of the seed's choice */
    bool has_only;      /* inject faults only in the turns listed in `only` (sorted) */
    const uint64_t *only;
    size_t n_only;
    void (*on_event)(void *data, const struct hf_sim_event *e); /* may be NULL */
    void *data;
};

struct hf_sim_outcome {
    bool is_ok;
    uint64_t hash, end_ms;
    unsigned faults, works; /* as chosen by the seed or the spec */
    char kind[96];          /* the text of the first failure without its variable parts */
    char complaint[1024];
    uint64_t tally[TALLIES];
};

/* The membership as last known to a node. */
struct member_view {
    unsigned n, n_spares;
    struct {
        uint64_t id;
        bool is_voter;
    } members[16];
};

enum standing {
    STANDING_NONE = 0, /* the node number is not in use yet */
    STANDING_MEMBER,   /* a member, or joining */
    STANDING_REMOVED,  /* learned of its removal and stopped */
    STANDING_WIPED,    /* its disk is lost */
};

/* The damage done to a node's data in its current life. */
enum harm {
    HARM_NONE = 0,
    HARM_DAMAGE, /* checksums detect it before the data is used */
    HARM_LOST,   /* a lost write in the state; fingerprints detect it */
    HARM_APPLY,  /* an incorrect apply, or a copy from such a node; replies may be wrong until it is outvoted */
};

/* What has happened to a disk, and can explain an error in a reply. */
enum mishap {
    MISHAP_DAMAGE = 1 << 0, /* any enum harm */
    MISHAP_EIO = 1 << 1,    /* an operation has failed */
    MISHAP_FULL = 1 << 2,
};

/* The node that has a Raft id. */
struct holder {
    unsigned number, life; /* life: 1 + that of the node; 0 = the id is unused */
    bool is_lost;          /* its disk */
};

/* The map of a shard from an entry on. */
struct shard_map {
    struct shard_map *older;
    uint64_t index, position; /* position: in the common log */
    struct hf_map *map;
};

/* One Raft group: shard 0, or an incarnation of another shard. */
struct shard {
    unsigned number; /* in sim.shards */
    uint32_t id;
    uint8_t incarnation[16];
    struct shard *parent; /* NULL for shard 0 */
    uint64_t fork_index;  /* the last entry that it shares with its parent */
    struct hf_model *model;
    struct hf_sim_logs *logs;
    struct shard_map *maps;        /* since its fork, newest first */
    uint64_t applied, position;    /* the newest entry that any node has applied, and its position in the common log */
    struct hf_log_entry **entries; /* the committed log, if the cluster may split */
    size_t n_entries, entries_cap;
    struct {
        uint64_t ms, index;
    } *delivered; /* when which entry was the newest that any node had */
    size_t n_delivered, delivered_cap;
    struct hf_buf positions; /* u64 per index since its fork: the position in the common log */
    struct hf_buf feed_sums; /* u32 per index: checksum of the entry's feed; 0 = none yet */
    struct {
        uint64_t index;
        char digest[40];
    } digests[DIGESTS_MAX];
    struct holder ids[IDS_MAX];
    struct node *trusted;   /* the operator's choice when replicas differ and no majority agrees */
    uint64_t copied_ms;     /* when the operator last saw a transfer of a copy */
    uint64_t leader_gap_ms; /* the latest gap in the marks that one of its leaders has recorded */
    bool has_misjudged;     /* a right state was outvoted, and replaced by a wrong one */
    unsigned mishaps;       /* MISHAP_... of its nodes, at any time */
    /* the shard's clock: one reading, the time of that reading, and the latest term in which it was read */
    int64_t clock_began_at;
    uint64_t clock_began_ms, clock_term;
    uint64_t clock_from; /* the term of the leader whose clock was read */
    bool has_stamped;    /* a leader has applied an entry from after that reading */
    /* The time for which some node was paused: since the last entry, and in all leader changes since that reading. */
    int64_t paused_ms, paused_in_changes_ms;
    uint64_t clock_checked_ms;
};

/* A node's uninterrupted contact with the leader of a shard (unknown.c). */
#define STEADY_ROUNDS 8u
struct hf_sim_touch {
    uint64_t term; /* 0 = it has none */
    const struct hf_link *link;
    uint64_t last_ms;           /* when it last had one */
    uint64_t since_ms, awaited; /* awaited: the index that ends this round */
    uint64_t round_ms[STEADY_ROUNDS], n_rounds;
    uint64_t steady_ms; /* the latest time from which a contact has lasted long enough to resolve all writes */
};

struct node {
    struct sim *sim;
    unsigned number;
    struct hf_sim_node *fake;       /* NULL while down */
    struct hf_replica *node;        /* NULL while down or idle */
    struct hf_replica *idle;        /* while it runs and belongs to no shard */
    struct hf_consensus *consensus; /* also while the replica opens */
    struct shard *shard;            /* the last one that it was in; initially shard 0 */
    uint64_t fork_index;            /* the last entry that it keeps in a fork that it has begun; 0 = none */
    uint64_t position;              /* in the common log, at the last check */
    struct hf_stats *stats;
    struct hf_sim_vfs *vfs;
    struct hf_sim_disk *disk;      /* while down */
    unsigned starts, counts_since; /* counts_since: the value of `starts` when it last knew the time */
    struct hf_feed_listener listener;
    uint64_t fed_index;     /* the last index that its feed reported */
    uint64_t clock_from;    /* the term of the leader that its clock came from */
    uint64_t restart_at_ms; /* 0 = up */
    uint64_t resume_at_ms;  /* 0 = not paused */
    bool has_failed;        /* it reported a fatal error and runs no more events */
    bool is_ending;         /* being shut down; its reports are ignored */
    bool wants_restart;     /* to repair itself */
    /* A node that is paused again in the turn in which it resumes has run no event, so its pause continues. */
    uint64_t paused_since_ms, resumed_ms;
    uint64_t received_before_heal; /* bytes of copies, by this process */
    struct hf_lane *probe_lane;
    bool is_probing, is_transferring;
    /* membership */
    enum standing standing;
    unsigned life;    /* incremented when another node takes over the directory */
    unsigned may_ask; /* bit i: node i is among its join addresses */
    bool is_joiner;   /* starts with --join */
    bool is_ghost;    /* lost its disk but runs under its old identity: it must stay out, or get a new id */
    bool knows_it_is_removed;
    bool was_voter;          /* in this life, or it need not become one */
    bool was_demoted;        /* an operator may have demoted it */
    uint64_t id;             /* 0 = none yet */
    uint64_t old_id;         /* in the previous life */
    uint64_t aimed_until_ms; /* it has just received a copy */
    char name[24];           /* --name */
    char replaces[24];       /* --replaces */
    uint64_t ghost_until_ms, generation, n_installs;
    uint64_t reads_hang_until_ms; /* none runs on the loop before */
    struct member_view view;      /* at the last check */
    /* used by unknown.c */
    struct hf_sim_touch touch[SHARDS_MAX];
    struct {
        uint64_t index, term; /* of the last entry that its state was given */
        uint64_t term_index;  /* of the first such entry of that term */
        uint64_t applied_term;
        uint64_t gap_ms;      /* when it last skipped entries, or could not apply them */
        uint64_t catch_up_ms; /* when its state was last given an entry while catching up after a repair */
    } delivery;
    /* used by faults_disk.c */
    struct {
        uint64_t full_until_ms, seen; /* 0 = not full; seen: number of failed operations */
        bool is_crammed;              /* so full that the node may stop */
        uint64_t slow_until_ms, sync_ms;
        bool needs_repair, has_failed; /* has_failed: an operation failed in this life */
        char damaged[64];              /* the path damaged in this life; "" = none */
    } disk_trouble;
    /* used by integrity.c */
    struct {
        enum harm harm;
        bool may_rejoin;               /* more than its state was damaged */
        bool has_bad_blocks;           /* they stay when the state is replaced */
        bool is_harmed_again;          /* since the node reported its fault */
        bool is_replaced;              /* its state is a copy that is not confirmed yet */
        uint64_t wrong_index;          /* where it stored a wrong value, or took a copy with one; 0 = neither */
        uint64_t disputed_number;      /* of the disputed database that it is replacing; 0 = none */
        bool will_misapply;            /* corrupt the next string that it stores */
        uint64_t wrong_from, wrong_to; /* indexes of wrong replies that no report has covered yet; 0 = none */
        uint64_t check;                /* the number of the scrub that ends the run; 0 = none is requested */
        struct hf_fault fault;         /* at the last check */
    } integrity;
};

/* Workloads; each seed enables a subset. */
enum work {
    WORK_REGISTER,
    WORK_READS,
    WORK_ONCE,
    WORK_BANK,
    WORK_LIST,
    WORK_LOCK,
    WORK_HASH,
    WORK_STRING,
    WORK_QUEUE,
    WORK_SET,
    WORK_ZSET,
    WORK_WAIT,
    WORK_STREAM,
    WORK_SCRIPT,
    WORK_TOPIC,
    WORK_SQL,
    WORK_GROUP,
    WORK_RIGHTS, /* from here on, only in seeds with shards and a few others */
    WORK_SCAN,
    WORK_RETENTION,
    WORK_TENANT,
    WORK_KAFKA,
    WORK_REALM, /* only with --works */
    WORK_CALLS, /* these two depend on the number of the seed */
    WORK_TIMERS,
    WORKS
};
#define WORKS_APART (1u << WORK_GROUP | 1u << WORK_KAFKA) /* these have clients of their own */

/* The known state of an element of a queue with blocking consumers. */
enum element { ELEMENT_PUSHED = 1, ELEMENT_TAKEN = 2, ELEMENT_LEFT = 4 };

/* The same for a stream entry; ACKNOWLEDGED: a client attempted to acknowledge it. */
enum entry_state { ENTRY_ADDED = 1, ENTRY_GIVEN = 2, ENTRY_ACKNOWLEDGED = 4, ENTRY_THERE = 8 };
#define STREAM_RECENT 8u
struct stream_entry {
    uint64_t value;
    char id[48]; /* "" = none yet */
};

/* The outcome of a command. */
enum answer {
    ANSWER_GIVEN,   /* it has a reply, which may be an error from apply */
    ANSWER_NONE,    /* it did not happen */
    ANSWER_UNKNOWN, /* it may have happened, or may happen later */
};

/* A client's session for HF.ONCE. */
#define ONCE_OPS 6
struct once_op {
    uint64_t seq; /* 0 = free */
    bool is_busy, is_answered;
    int64_t reply;
    char command[64];
};
struct client_once {
    uint64_t session, next_seq; /* 0 = none */
    bool is_opening;
    bool is_in_hash; /* the counter is a hash field */
    struct once_op ops[ONCE_OPS];
    unsigned counter; /* in sim.counters */
};

struct client_bank {
    unsigned of[2]; /* accounts whose versions are known, if n_known is 2 */
    unsigned n_known;
    uint64_t versions[2];
    int64_t values[2];
};

#define LOCKS 3
struct client_lock {
    uint64_t token[LOCKS], old_token[LOCKS], lease; /* 0 = none */
};

/* An idempotent producer, and the values of the batch that it repeats. */
struct client_producer {
    int64_t id; /* 0 = none */
    int32_t sequence;
    uint64_t first_value;
    unsigned n; /* 0 = no batch */
};

/* The state of a client's SQL stream, and what its open transaction has read. */
#define SQL_DATABASES 4u
struct client_sql {
    const char *database; /* NULL = `default` */
    struct hf_sql_stream stream;
    unsigned from;
    bool has_read; /* the balances */
    int64_t balances[2];
};

struct client_scan {
    int64_t cursor;
    uint64_t missing; /* bits of the keys that it must still return */
};

/* The topics of the workloads, except those of the consumers. */
#define TENANTS 2u
enum { TOPIC_T, TOPIC_X, TOPIC_Y, TOPIC_C, TOPIC_R, TOPIC_D, TOPIC_TENANT };

#define RETENTION_PARTITIONS 2u
#define TOPIC_PARTITIONS     2u
struct sim_partition {
    struct hf_buf values; /* u64 by offset; 0 = not known */
    uint64_t trimmed;     /* the highest offset in any trim that was sent */
};

struct client {
    struct sim *sim;
    unsigned number, at;    /* at: the node that it is connected to */
    const char *user;       /* the ACL user; NULL = `default` */
    uint64_t realm;         /* of its next request */
    struct hf_route *route; /* if the cluster may split */
    struct hf_lane *lane;   /* to the node's own shard; NULL = not connected */
    struct request *busy[PIPELINE_MAX];
    unsigned n_busy;
    /* The pipelined commands, in order. */
    struct {
        uint64_t index;    /* of the reply; 0 = none */
        uint32_t position; /* 1 + that of a write in its entry; 0 = not known */
        uint32_t first_place,
            last_place; /* the positions at which a read has its reply; UINT32_MAX = after the entry */
        int32_t slot;
        bool is_write, is_promising;
    } batch[PIPELINE_MAX];
    unsigned n_batch;
    uint64_t floor; /* the index of the node's shard that session reads on this lane must reflect */
    uint64_t next_ms;
    bool is_disappointed;                 /* received an error, so it may try another node */
    uint32_t pipelined_key, pipelined_op; /* 1 + the last operation of the pipeline on that key, 0 = none */
    struct {
        uint32_t key;
        uint64_t version, value;
    } seen; /* of a versioned key */
    struct client_once once;
    struct client_bank bank;
    struct client_lock lock;
    struct client_producer producer;
    struct client_sql sql;
    struct client_scan scan;
};

typedef void hf_sim_done_cb(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply);

/* The last time that a request was proposed by its node, or left it (unknown.c). */
struct hf_sim_attempt {
    uint64_t ms, term;  /* ms 0 = never */
    uint64_t steady_ms; /* of its node's touch with the shard at that time */
    struct hf_link *link;
    struct shard *shard;
    bool is_forwarded, is_foreign, has_lost_link;
    bool lacks_spare; /* its entry reached its node while that was catching up after a repair */
};

struct request {
    struct hf_dispatch_req req; /* must be first: the lane frees the block */
    struct client *client;      /* NULL once the client has abandoned it */
    struct node *probe;
    /* The sender's callback, called once. The reply is empty unless the answer is GIVEN. */
    hf_sim_done_cb *done;
    uint64_t started_ms;
    uint64_t invoked; /* sim.clock at that time */
    uint64_t realm;
    struct hf_rights_user *held; /* the user of a tenant, which may be dropped meanwhile */
    struct {
        uint32_t key, op; /* in the key's history */
    } touched[TOUCHED_MAX];
    unsigned n_touched;
    bool wants_version;
    struct hf_sim_attempt attempt;
    /* used by audit.c */
    struct shard *shard;            /* whose log the reply reflects */
    unsigned place;                 /* in the client's batch */
    uint64_t delivered[SHARDS_MAX]; /* the newest entry that any node of each shard had when it was sent */
    uint64_t floor;                 /* the client's floor at that time */
    int32_t slot;                   /* hf_command_slot */
    bool is_placed;                 /* its sender has set the slot, and the model lacks it */
    bool is_sharded;                /* the node had several shards when it was sent */
    unsigned served_by;             /* bit i: the state of node i may have computed the reply */
    uint64_t sum[2];                /* of a write */
    uint64_t foreign_index;         /* of a reply from another shard */
    uint64_t args[3];               /* for the sender's use */
    struct hf_slice words[WORDS_MAX];
    char bytes[];
};

/* A partition that changes over time (faults_net.c). */
struct hf_sim_shape {
    uint64_t until_ms; /* 0 = none */
    struct hf_prng prng;
    bool is_flapping, is_swizzled, is_open;
    enum hf_sim_barrier barrier; /* none: the links are silent */
    bool blocks[HF_SIM_NODES_MAX][HF_SIM_NODES_MAX];
    uint64_t next_ms;
    unsigned stopped; /* number of links that swizzling has stopped */
    bool is_restoring;
};
struct hf_sim_bad_messages;

/* A split or a move that the operator works towards. */
struct split_plan {
    uint64_t until_ms; /* it is abandoned then */
    struct shard *parent;
    bool is_move;              /* its one node replaces a voter of the parent */
    unsigned nodes, n_nodes;   /* nodes: bits */
    const struct node *victim; /* the one of them whose data may be lost */
    uint32_t from;             /* the first slot to move */
    uint64_t cut_ms;           /* for which the child will be cut off; 0 = it will not */
    uint64_t cancel_ms;        /* after which shard 0 will cancel; 0 = its own limit */
    uint64_t crash_ms;         /* after which a node will crash, counted while the split is pending; 0 = none will */
};

enum key_kind { KEY_PLAIN, KEY_COUNTER, KEY_VERSIONED, KEY_EXPIRING, KEY_KINDS };

struct sim {
    uint64_t seed;
    struct hf_sim_spec spec;
    struct hf_sim_world *world;
    struct hf_prng prng; /* of the current drawer (hf_sim_draw_as); separate from the world's */
    uint64_t turn;       /* steps of TURN_MS since the start */
    unsigned faults;     /* FAULT_... */
    unsigned rarity[3];  /* this seed's rates of node, disk and network faults; 1 = often */
    unsigned n;          /* number of initial members, which have the lowest node numbers */
    unsigned n_all;      /* including nodes that may join */
    bool is_upgraded;    /* it began at the level of the previous release */
    struct node nodes[NODES_MAX];
    struct hf_sim_clone *clone; /* NULL: none runs */
    struct client clients[CLIENTS];
    struct client visitor; /* reads from a node that was just resumed, before it catches up */
    struct client consumers[GROUP_CLIENTS];
    struct hf_sim_group *group; /* NULL unless the consumers are working */
    struct client producers[KAFKA_CLIENTS];
    struct hf_sim_kafka *kafka;       /* NULL without their workload */
    struct hf_sim_realms *realms;     /* likewise */
    struct hf_sim_apps *apps;         /* likewise */
    struct shard *shards[SHARDS_MAX]; /* in the order of their forks */
    unsigned n_shards;
    bool may_split;               /* the nodes have names and machines, and clients use routes */
    bool was_sharded;             /* at any time */
    struct hf_buf common_digests; /* u64 for each index of shard 0 that made a change; 0 = none yet */
    struct client operator;
    struct split_plan plan;
    struct {
        unsigned nodes; /* bits */
        uint64_t until_ms;
    } cut;
    struct {
        uint64_t granted, revoked; /* the last two generations that were acknowledged */
    } rights;
    uint64_t scanned_keys; /* bits of those that were acknowledged */
    struct hf_audit *audit;
    unsigned works;            /* bits of enum work */
    uint64_t token;            /* a client's token, for other clients to wait for */
    bool is_bank_open;         /* the accounts have been created */
    unsigned list_base;        /* clients append to a sliding window of lists */
    uint64_t lock_high[LOCKS]; /* the highest token that any client received */
    struct {
        uint64_t session, sent, answered; /* for a counter of one session: sequence numbers sent and answered */
        bool is_in_hash;
    } counters[COUNTERS_MAX];
    unsigned n_counters;
    struct {
        struct hf_buf elements; /* bits of enum element, by value */
        uint64_t n_unsure;      /* elements that may have reached no client */
        uint64_t n_doubted;     /* those that a suspect has handed out, in a reply that the audit withholds */
    } waits;
    struct {
        struct hf_buf entries;                        /* bits of enum entry_state, by value */
        struct stream_entry recent[4][STREAM_RECENT]; /* entries known to clients, per stream */
    } streams;
    struct {
        bool has_small_blocks;
        unsigned created; /* bits of TOPIC_... */
        uint64_t last_value;
        struct hf_buf places; /* u64 by value: its partition and offset; 0 = not known */
        struct sim_partition partitions[TOPIC_PARTITIONS];
    } topic;
    struct {
        struct hf_buf values[2][RETENTION_PARTITIONS]; /* u64 by offset; 0 = not known */
        int64_t first;                                 /* in the last reply */
    } retention;
    struct {
        bool has_database, has_table;
        struct hf_buf fates; /* a byte for each order */
    } tenants[TENANTS];
    struct {
        struct {
            bool exists, has_tables;
            uint64_t n_done;
        } databases[SQL_DATABASES];
        struct hf_buf fates; /* a byte for each transfer */
    } sql;
    struct {
        struct hf_sim_disk *disk; /* NULL = none */
        uint64_t down_until_ms;
        struct hf_buf writes; /* for points.c */
    } archive;
    struct {
        struct hf_sim_disk *disk; /* NULL = none */
        struct hf_object_store *objects;
        struct hf_keys *keys; /* NULL = not encrypted */
        uint64_t grace_ms, down_until_ms;
        bool has_failed; /* or stalled, at any time */
    } tier;
    struct hf_history keys[KEYS];
    uint32_t key_base; /* clients use a sliding window of keys, so that histories stay short */
    uint64_t next_value;
    uint64_t clock; /* incremented at every invocation and completion */
    uint64_t acked, unknown, failed, reads;
    struct {
        const struct shard *shard;
        uint64_t version, value;
    } versions[VERSIONS_MAX]; /* observed versions and their values */
    uint64_t heal_ms;
    bool is_healing, is_ending, is_broken, trace, is_telling; /* is_ending: clients send no more commands */
    char complaint[1024];
    const char *complaint_format;
    bool has_no_model;     /* a scripted case sends commands that the model lacks, and checks the replies itself */
    bool explains_unknown; /* each UNKNOWN needs a cause. The nodes must have UNKNOWN_TIMEOUT_MS */
    bool heals;            /* auto-repair */
    bool knows_harm;       /* all damage is recorded in the nodes, so any other report is a false alarm */
    struct {               /* a recent copy of a file, to simulate a lost write */
        struct node *node; /* NULL = none */
        unsigned life;
        uint64_t until_ms;
        char path[64];
        struct hf_buf bytes;
    } earlier;
    bool has_leases;   /* read leases; each node has its own lease length and clock drift */
    uint64_t by_lease; /* read gates that passed by lease, on nodes that have stopped */
    /* Lets a scripted case change a node's configuration before it starts. May be NULL. */
    void (*tune)(struct sim *s, struct node *n, struct hf_consensus_config *c);
    void (*sizes)(const struct sim *s, struct hf_replica_config *c); /* overrides the seed's sizes; may be NULL */
    /* sizes of this seed's nodes */
    uint64_t journal_max, journal_pin, snapshot_rate, chunk_bytes;
    uint64_t spare_after_ms; /* the setting */
    /* operators: one request at a time */
    struct hf_member_request ask;
    bool is_asking;
    struct shard *asked;
    uint64_t asked_ms, answered_ms, wiped_ms, longest_pause_ms;
    unsigned crashes, pauses, partitions, hangs, wipes, installs, joins, changes, removals, refusals;
    uint64_t tally[TALLIES];
    struct hf_sim_shape shape;
    struct {
        const struct client *client; /* NULL = none is due */
        unsigned from, to;           /* the blocked direction */
        uint64_t at_ms;
    } reset;
    struct hf_sim_bad_messages *messages;
};

/* Reseeds `prng` from the seed, the turn and the drawer only, so that removing something from a run does not change the
 * numbers of other drawers. */
void hf_sim_draw_as(struct sim *s, unsigned drawer);
void hf_sim_complain(struct sim *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void hf_sim_trace(const struct sim *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
uint64_t hf_sim_now_ms(const struct sim *s);

/* ---- run.c: a scripted case calls these. Between hf_sim_begin and hf_sim_settle it may crash and start nodes
 * (nodes.c), block links, pause nodes, stall disks (world.h), connect clients and send commands (clients.c), and run.
 * is_broken and complaint hold the first failure. */
/* Creates a world without nodes, random faults or random clients; a process has one at a time. Sizes, the world's
 * rules, has_leases, tune and works may be set before hf_sim_begin. Call hf_command_table_init first. */
struct sim *hf_sim_new(uint64_t seed);
/* Starts n nodes, which form a cluster in the next second or two; n_all - n more may join. */
void hf_sim_begin(struct sim *s, unsigned n, unsigned n_all);
/* Runs for `ms`, or until a check fails. Clients work if `works` is not 0. Stopped and paused nodes stay so. */
void hf_sim_run_for(struct sim *s, uint64_t ms);
/* The same with random faults, or after hf_sim_heal with the operators' repairs. */
void hf_sim_run_with_faults(struct sim *s, uint64_t ms);
/* Ends all faults: links work and nodes run. With FAULT_MEMBERS, nodes that lost their disk rejoin. */
void hf_sim_heal(struct sim *s);
/* Heals if necessary, stops the clients, runs until all members have the same state, and checks for leftover files. */
void hf_sim_settle(struct sim *s);
/* After settling: checks the histories, the counters, and the sent commands against the log. Then stops every node and
 * checks for leaks in the world and on the disks. */
bool hf_sim_verdict(struct sim *s);
void hf_sim_free(struct sim *s);
/* Returns true if a check has failed or the run has reached its time limit. */
bool hf_sim_is_over(const struct sim *s);
/* Runs all phases of a seed; returns false on failure. Prints invalid histories to stdout, and with is_traced or
 * until_ms also the status of the nodes. */
bool hf_sim_run_seed(const struct hf_sim_spec *spec, struct hf_sim_outcome *out);

/* Prints the nonzero counters as "name 1, name 2, ...". */
void hf_sim_print_tally(const uint64_t tally[TALLIES]);

/* ---- jobs.c: runs in child processes */
/* The result of one run. A process that died (assertion, sanitizer, leak) or timed out counts as a failure. */
struct hf_sim_job {
    struct hf_sim_spec spec;
    struct hf_sim_outcome outcome;
    struct hf_sim_event *events; /* if wants_events; up to the failure */
    size_t n_events;
    char *text; /* its output; NULL = none */
};
struct hf_sim_jobs {
    unsigned processes;
    unsigned timeout_s; /* CPU time; the real-time limit is ten times that */
    bool wants_events;
    void *data;
    /* Supplies the next run. After it returns false it is not called again. */
    bool (*next)(void *data, struct hf_sim_spec *spec);
    /* Called in request order; the job is freed afterwards. Returns false to start no more runs. */
    bool (*done)(void *data, struct hf_sim_job *job);
};
void hf_sim_jobs_run(const struct hf_sim_jobs *jobs);
/* Returns the command line that repeats a run. Free it with hf_free. */
char *hf_sim_command(const struct hf_sim_spec *spec);

/* ---- bench.c */
struct hf_sim_bench {
    unsigned nodes, seconds, writes; /* virtual seconds; writes: percentage of commands */
    uint64_t rate;                   /* commands per virtual second */
};
/* Prints the speed. Returns false if a command got an error or no reply. */
bool hf_sim_bench(const struct hf_sim_bench *what);

/* ---- minimise.c */
/* Shrinks a failing run and prints the shortest command and its faults. Returns false if the run does not fail. */
bool hf_sim_minimise(const struct hf_sim_spec *spec, unsigned processes, unsigned timeout_s);

/* ---- nodes.c */
void hf_sim_start(struct sim *s, struct node *n);
void hf_sim_set_sizes(const struct sim *s, struct hf_replica_config *c);
/* Starts a node that has not run yet as an idle one. */
void hf_sim_start_idle(struct sim *s, struct node *n);
void hf_sim_stop(struct sim *s, struct node *n, bool is_crash);
/* Ends the process without a power loss. */
void hf_sim_exit(struct sim *s, struct node *n);
/* Called after each turn of the world: removes failed nodes and restarts those that request it. */
void hf_sim_reap(struct sim *s);
/* Discards the disk; the number becomes free for another node. */
void hf_sim_wipe(struct sim *s, struct node *n);
/* Prepares the directory for a new node that replaces the old one (holdfast repair). Returns false if it cannot. */
bool hf_sim_rejoin(struct sim *s, struct node *n);
bool hf_sim_is_running(const struct node *n); /* and not paused */
bool hf_sim_is_up(const struct node *n);      /* running in a shard */
void hf_sim_probe(struct sim *s, struct node *n);
/* Checks the ids, members and journal of every node, and stops nodes that were removed or gave up. */
void hf_sim_watch(struct sim *s);
/* Checks that no later leader exists while a leader holds a read lease. */
void hf_sim_check_leases(struct sim *s);
uint64_t hf_sim_gates_by_lease(const struct sim *s);
/* After settling: checks for leftover files. */
void hf_sim_check_files(struct sim *s, struct node *n);

/* ---- shards.c */
void hf_sim_shards_begin(struct sim *s);
void hf_sim_shards_free(struct sim *s);
/* Returns the newest incarnation of this shard, or NULL. */
struct shard *hf_sim_shard(const struct sim *s, uint32_t id);
/* Returns the shard or the ancestor whose log was the first to have this index. */
struct shard *hf_sim_shard_at(struct shard *sh, uint64_t index);
/* Applies the shard's next committed entry to its model, like hf_model_apply. */
bool hf_sim_apply(struct sim *s, struct shard *sh, struct hf_log_entry *e, const char **why);
/* Sets n->shard from the node's identity. */
void hf_sim_place(struct node *n);
/* Returns the running node with the disk of this environment after placing it, or NULL. */
struct node *hf_sim_node_of(struct sim *s, const struct hf_env *env);
/* Returns the running leader with the highest term, or NULL. */
struct node *hf_sim_leader_of(struct sim *s, const struct shard *sh);
/* Returns false for a child whose nodes have all become idle. */
bool hf_sim_has_nodes(const struct sim *s, const struct shard *sh);
/* Records whether the data of the node's member is lost. */
void hf_sim_set_lost(struct sim *s, const struct node *n, bool is_lost);

/* ---- ownership.c */
/* Checks what the nodes of this run apply; NULL ends that. */
void hf_sim_ownership_watch(struct sim *s);
/* Return the shard's map after this entry, and its newest map; NULL if it has none. */
const struct shard_map *hf_sim_map_at(const struct shard *sh, uint64_t index);
const struct hf_map *hf_sim_map(const struct shard *sh);
/* Reports whether the shard serves the slot after this entry. */
bool hf_sim_serves(const struct shard *sh, uint32_t slot, uint64_t index);
/* Returns the shard that serves the slot now, or NULL. */
struct shard *hf_sim_owner(const struct sim *s, uint32_t slot);
/* Complains unless the shard of the client's node served the slot at the index of this reply. */
void hf_sim_check_served(struct sim *s, const struct request *r, uint32_t slot);
uint64_t hf_sim_position_at(const struct shard *sh, uint64_t index);
void hf_sim_check_fork(struct sim *s, const struct shard *child);
/* Returns true if no split or cleanup is in progress, and all shards have the whole common log. */
bool hf_sim_shards_settled(struct sim *s, char *why, size_t why_size);
/* After settling: checks that each slot has an owner, that no node has data of other shards, and that all serve. */
void hf_sim_check_ownership(struct sim *s);

/* ---- isolation.c */
/* After settling: checks that the trouble of one shard does not delay the others. */
void hf_sim_check_isolation(struct sim *s);

/* ---- operator.c */
void hf_sim_operator_turn(struct sim *s);

/* ---- tags.c */
/* Makes `words` refer to `at` and `bytes`, which receive the same command with tagged keys. */
void hf_sim_tag_keys(struct hf_args *words, struct hf_slice at[WORDS_MAX], struct hf_buf *bytes);

/* ---- clients.c */
/* Connects the client to the node and abandons its previous connection. Returns false if the node is down or paused. */
bool hf_sim_connect(struct client *c, struct node *n);
/* Splits a text at spaces and returns the number of words, which point into it. */
uint32_t hf_sim_split(const char *text, struct hf_slice words[WORDS_MAX]);
const struct hf_command *hf_sim_resolve(const struct hf_args *words);
struct request *hf_sim_new_request(const char *text);
/* Appends the reply to a read of a workload's key in the newest model of its shard. */
void hf_sim_read_model(struct sim *s, const char *text, struct hf_reply *out);
void hf_sim_release_request(struct hf_dispatch_req *req);
/* Sends a command of space-separated words. level and bound_ms (for BOUNDED) apply to reads. */
struct request *hf_sim_send(struct sim *s, struct client *c, const char *text, enum hf_read_level level,
                            uint64_t bound_ms, hf_sim_done_cb *done);
/* The same for words that may contain any bytes. They are copied. */
struct request *hf_sim_send_words(struct sim *s, struct client *c, const struct hf_args *words,
                                  enum hf_read_level level, uint64_t bound_ms, hf_sim_done_cb *done);
/* Like hf_sim_send, for a command that the model lacks. The audit cannot derive its slot from its words. */
struct request *hf_sim_send_to(struct sim *s, struct client *c, uint32_t slot, const char *text,
                               enum hf_read_level level, uint64_t bound_ms, hf_sim_done_cb *done);
/* The same for a linearizable command whose words may contain any bytes. */
struct request *hf_sim_send_words_to(struct sim *s, struct client *c, uint32_t slot, const struct hf_args *words,
                                     hf_sim_done_cb *done);
/* After settling: runs the world until the client has its replies. */
void hf_sim_await(struct sim *s, struct client *c);
bool hf_sim_is_error(struct hf_slice reply, const char *code);
void hf_sim_complain_of_reply(struct sim *s, const struct request *r, struct hf_slice reply);
/* A command that is built word by word. */
struct hf_sim_text {
    char s[TEXT_MAX];
    size_t len;
};
void hf_sim_add(struct hf_sim_text *t, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Sends a command whose reply only the audit checks. A read gets a random level. */
void hf_sim_send_text(struct sim *s, struct client *c, const struct hf_sim_text *t);
/* Chooses a random read level and its bound. */
enum hf_read_level hf_sim_choose_level(struct sim *s, uint64_t *bound_ms);
/* Abandons the client's pending commands; their outcome is unknown. */
void hf_sim_abandon(struct client *c);
/* Abandons the pending commands of all clients of this node, or with NULL of all nodes. */
void hf_sim_abandon_all(struct sim *s, const struct node *n);
/* Returns true if the client may send its next command. It abandons commands that have waited too long. */
bool hf_sim_is_ready(struct sim *s, struct client *c);
void hf_sim_client_turn(struct sim *s, struct client *c);
const char *hf_sim_work_name(enum work w);
/* Reads from a node that was just resumed. */
void hf_sim_visit(struct sim *s, struct node *n);

/* ---- logs.c: checks of logs and leaders */
struct hf_sim_logs *hf_sim_logs_new(void);
void hf_sim_logs_free(struct hf_sim_logs *l);
/* Checks the journals of this run; NULL ends that. */
void hf_sim_logs_watch(struct sim *s);
/* Records that a node received this entry as committed. */
void hf_sim_logs_committed(struct shard *sh, const struct hf_log_entry *e);
void hf_sim_check_leaders(struct sim *s);

/* ---- clock.c */
void hf_sim_check_clock(struct sim *s);

/* ---- audit.c */
void hf_sim_audit_begin(struct sim *s);
void hf_sim_audit_free(struct sim *s);
/* Stops checking applied entries. */
void hf_sim_audit_deafen(void);
void hf_sim_audit_sent(struct sim *s, struct client *c, struct request *r);
/* Checks a reply and classifies it. */
enum answer hf_sim_audit_answer(struct sim *s, struct client *c, struct request *r);
/* After settling: read all data from each node, then compare the sent commands with the log. */
void hf_sim_audit_read_all(struct sim *s, struct node *n);
void hf_sim_audit_log(struct sim *s);

/* ---- unknown.c */
/* Follows the requests and links of this run; NULL ends that. */
void hf_sim_unknown_watch(struct sim *s);
void hf_sim_unknown_turn(struct sim *s);
/* Records that the node's state is given this entry. */
void hf_sim_note_delivery(struct sim *s, struct node *n, const struct hf_log_entry *e);
/* With explains_unknown, complains unless the simulator knows a cause for this reply. */
void hf_sim_explain_unknown(struct sim *s, struct request *r, struct hf_slice text);

/* ---- work_*.c: one turn of a client */
void hf_sim_work_reads(struct sim *s, struct client *c);
void hf_sim_work_once(struct sim *s, struct client *c);
void hf_sim_work_bank(struct sim *s, struct client *c);
void hf_sim_work_list(struct sim *s, struct client *c);
void hf_sim_work_lock(struct sim *s, struct client *c);
void hf_sim_work_hash(struct sim *s, struct client *c);
void hf_sim_work_string(struct sim *s, struct client *c);
void hf_sim_work_queue(struct sim *s, struct client *c);
void hf_sim_work_set(struct sim *s, struct client *c);
void hf_sim_work_zset(struct sim *s, struct client *c);
void hf_sim_work_wait(struct sim *s, struct client *c);
void hf_sim_work_stream(struct sim *s, struct client *c);
void hf_sim_work_script(struct sim *s, struct client *c);
void hf_sim_work_rights(struct sim *s, struct client *c);
void hf_sim_work_scan(struct sim *s, struct client *c);
void hf_sim_work_topic(struct sim *s, struct client *c);
void hf_sim_work_retention(struct sim *s, struct client *c);
void hf_sim_work_tenant(struct sim *s, struct client *c);
/* Returns true if this TOPIC_... is known to exist. Otherwise it may send a request, to create it with these words. */
bool hf_sim_has_topic(struct sim *s, struct client *c, unsigned topic, const char *words);
/* Returns true if a fault explains that this request cannot read a block. */
bool hf_sim_may_lack_blocks(struct sim *s, const struct request *r);
/* Returns an element of an array of u64 that grows with zeros. */
uint8_t *hf_sim_element(struct hf_buf *array, uint64_t i);
/* Complains unless the node has every block of its state on disk, and no file of another segment. */
void hf_sim_check_segments(struct sim *s, struct node *n);
/* After settling, these read all records that the node owns. */
void hf_sim_check_topic(struct sim *s, struct node *n);
void hf_sim_check_retention(struct sim *s, struct node *n);
void hf_sim_check_tenants(struct sim *s, struct node *n);
void hf_sim_check_kafka(struct sim *s, struct node *n);
void hf_sim_topic_free(struct sim *s);
/* Starts the consumers. The higher the mixture, the more of them use the classic protocol; with 0, none does. */
#define GROUP_MIXTURES 4u
void hf_sim_group_begin(struct sim *s, unsigned mixture);
void hf_sim_work_group(struct sim *s, struct client *c);
/* After healing: runs until the group has converged, and then stops the consumers. */
void hf_sim_group_settle(struct sim *s);
void hf_sim_group_free(struct sim *s);
/* Starts the producers, and the reader of their transactions. */
void hf_sim_kafka_begin(struct sim *s);
void hf_sim_kafka_turn(struct sim *s);
/* After healing: runs until every producer has succeeded, and then stops them. */
void hf_sim_kafka_settle(struct sim *s);
void hf_sim_kafka_free(struct sim *s);
#define REALM_ORDERS "{default}o" /* a key that SQL changes, which the model does not follow */
void hf_sim_work_realm(struct sim *s, struct client *c);
/* After settling: reads the data of all tenants, drops them, and checks that nothing remains. */
void hf_sim_check_realms(struct sim *s);
void hf_sim_realms_free(struct sim *s);
void hf_sim_work_calls(struct sim *s, struct client *c);
void hf_sim_work_timers(struct sim *s, struct client *c);
/* After settling: checks those two workloads for the slots that the node serves. */
void hf_sim_check_apps(struct sim *s, struct node *n);
void hf_sim_apps_free(struct sim *s);
void hf_sim_work_sql(struct sim *s, struct client *c);
/* Sends statements that are separated by '|' as one SQL.RUN in c->sql.database. Each runs if the one before it has
 * succeeded. A NULL stream is a new one that ends with the request. */
struct request *hf_sim_send_sql(struct sim *s, struct client *c, const struct hf_sql_stream *stream, const char *text,
                                enum hf_read_level level, uint64_t bound_ms, hf_sim_done_cb *done);
/* Parses its reply. Returns false if that is an error. */
bool hf_sim_sql_results(struct hf_slice reply, struct hf_results *results);
/* Returns false unless all its steps have succeeded. Complains of a failure that no fault or limit explains. */
bool hf_sim_sql_last_step(struct sim *s, const struct request *r, struct hf_slice reply, struct hf_step_result *step);
/* For a request that has failed as a whole: complains unless a fault of a disk explains the error. */
void hf_sim_check_sql_error(struct sim *s, const struct request *r, struct hf_slice reply);
/* After settling: checks the node's tables against the replies. */
void hf_sim_check_sql(struct sim *s, struct node *n);
/* feed.c: registers the listener on a node that has just started. */
void hf_sim_listen(struct node *n);
/* Final check: accounts for every queue element. */
void hf_sim_check_waits(struct sim *s);
/* Final check: accounts for every entry of the log stream. */
void hf_sim_check_streams(struct sim *s);
/* Final check of the counters. */
void hf_sim_check_counters(struct sim *s);

/* ---- faults.c */
/* Returns the name of a FAULT_... bit, or NULL after the last. Workload names are in clients.c. */
const char *hf_sim_fault_name(unsigned bit);
void hf_sim_choose_faults(struct sim *s);
/* Makes the same choices without faults: a fast network and disk, and long journals. */
void hf_sim_choose_calm(struct sim *s);
/* Chooses the timeouts, lease length and clock drift of a starting node. The `tune` callback overrides them. */
void hf_sim_choose_clock(struct sim *s, struct node *n, struct hf_consensus_config *c);
void hf_sim_fault_turn(struct sim *s);
/* Decides whether a fault of this turn (a FAULT_... kind) is injected. Call it once per fault, after all its parameters
 * are drawn and it is known to be possible; skip the fault if it returns false. Traces the fault as `fault @TURN text`
 * and records it for reports. */
bool hf_sim_fault(struct sim *s, unsigned kind, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* Returns a leader of the shard of n, or n if there is none. With NULL, the shard is 0. */
struct node *hf_sim_leader_or(struct sim *s, struct node *n);

/* ---- faults_damage.c */
void hf_sim_damage_turn(struct sim *s);

/* ---- integrity.c */
void hf_sim_integrity_begin(struct sim *s);
void hf_sim_integrity_free(struct sim *s);
/* Records that the node's data is damaged. From now on hf_sim_may_wipe counts it as lost. */
void hf_sim_harm(struct sim *s, struct node *n, enum harm harm);
/* Corrupts the last byte of the next string that the node stores. */
void hf_sim_misapply(struct sim *s, struct node *n);
/* Returns true if the node's state may differ from the others' without its knowledge. */
bool hf_sim_is_suspect(const struct node *n);
/* Records that this state receives an entry whose replies are needed. */
void hf_sim_note_entry(struct sim *s, const struct hf_state *st, const struct hf_state_entry *entry);
bool hf_sim_is_by_suspect(const struct sim *s, const struct request *r);
/* Called for a wrong reply. Returns true if a suspect computed it; that node must later report the reply's index. */
bool hf_sim_excuse(struct sim *s, const struct request *r);
/* Returns the MISHAP_... bits of the shards that may have executed the request. */
unsigned hf_sim_mishaps(struct sim *s, const struct request *r);
/* Checks what a running node reports; is_last: its process is about to end. */
void hf_sim_check_reports(struct sim *s, struct node *n, bool is_last);
/* Called after all faults have ended. Returns false with `why` if a node has a fault or a different state, or has not
 * been scrubbed since. */
bool hf_sim_is_whole(struct sim *s, char *why, size_t why_size);
/* From now on no wrong reply and no differing digest is excused, unless the right state is lost. */
void hf_sim_trust_all(struct sim *s);
/* Whether every right voter has lagged and received a copy of a wrong state, which R69 does not prevent. */
bool hf_sim_is_right_state_lost(struct sim *s, const struct shard *sh);

/* ---- upkeep.c */
void hf_sim_upkeep_turn(struct sim *s);

/* ---- archive.c */
#define HF_SIM_ARCHIVE "/archive"
/* Creates that directory. Call it before the nodes start. */
void hf_sim_archive_begin(struct sim *s);
void hf_sim_archive_turn(struct sim *s);
void hf_sim_archive_set_down(struct sim *s, bool is_down);
/* The history of this node's cluster. The caller closes its store. */
struct hf_archive hf_sim_archive_open(struct sim *s, const struct node *n);
/* After settling: checks the archive, if the cluster has one, against the log. */
void hf_sim_check_archive(struct sim *s, uint64_t last_index);

/* ---- points.c */
/* Records a write that was acknowledged. */
void hf_sim_note_write(struct sim *s, const struct request *r);
/* After settling: checks the restore points, if the cluster has an archive and several shards. */
void hf_sim_check_points(struct sim *s);

/* ---- tier.c */
/* Gives the nodes a tier. Call it before they start. */
void hf_sim_tier_begin(struct sim *s, uint64_t grace_ms);
void hf_sim_tier_encrypt(struct sim *s);
void hf_sim_tier_free(struct sim *s);
void hf_sim_tier_set_down(struct sim *s, bool is_down);
/* Returns the number of objects. */
unsigned hf_sim_tier_count(const struct sim *s);
void hf_sim_tier_turn(struct sim *s);
/* After settling: runs until the tier has exactly the objects that the shards need. */
void hf_sim_check_tier(struct sim *s);

/* ---- faults_disk.c */
/* Returns NULL if the node has no disk. */
struct hf_sim_disk *hf_sim_disk_of(const struct node *n);
void hf_sim_disk_turn(struct sim *s);
/* Returns min-free-disk for this seed's nodes; 0 = not checked. */
uint64_t hf_sim_free_bytes_min(const struct sim *s);
/* Returns true if an injected fault explains why a node failed or (if it has no `node` yet) did not start. */
bool hf_sim_may_fail(struct sim *s, struct node *n, int err, const char *why);

/* ---- faults_clone.c */
/* Call after everything that starts or stops nodes in a turn. */
void hf_sim_clone_turn(struct sim *s, bool with_faults);
void hf_sim_clone_end(struct sim *s);

/* ---- faults_net.c */
void hf_sim_net_turn(struct sim *s);
/* Begins a short partition in which connections from and to the leader are refused. */
void hf_sim_refuse_leader(struct sim *s);
/* After settling: checks that every stream with a flipped bit was closed. */
void hf_sim_net_end(struct sim *s);
void hf_sim_net_free(struct sim *s);

/* ---- members.c */
void hf_sim_member_turn(struct sim *s);
uint64_t hf_sim_spare_after_ms(const struct sim *s);
/* An operator asks this node to demote a member. */
void hf_sim_demote(struct sim *s, struct node *by, uint64_t id);
/* An operator asks this learner to replace a random voter, if a request is safe now. */
void hf_sim_move_to(struct sim *s, struct node *learner);
/* Returns true if the other nodes can form a quorum without this node's disk, in every possible configuration. */
bool hf_sim_may_wipe(struct sim *s, const struct node *victim);
/* Returns true if a child would have a majority of intact nodes with this learner. */
bool hf_sim_may_fork(const struct sim *s, const struct node *n);
/* Returns true if this node knows of a member that is not running. */
bool hf_sim_has_dead_member(const struct sim *s, const struct node *by);
/* Returns true if every node has its expected role; otherwise `why` names one that does not. */
bool hf_sim_members_settled(struct sim *s, char *why, size_t why_size);

/* ---- upgrade.c ----------------------------------------------------------------------------------- */

void hf_sim_upgrade_begin(struct sim *s);
void hf_sim_upgrade_turn(struct sim *s);

#endif
