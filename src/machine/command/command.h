/* command.h: the command table. Each command is one row: what it is called, what it may do, where its keys
 * are, how it is documented, and its handlers. Dispatch, arity errors, COMMAND, GETKEYS and docs/reference/commands.md
 * all read these rows; no other code compares command names.
 *
 * WRITE  plan (leader, loop thread: checks and encodes arguments, sees no state) then apply (every node, state
 *        thread: deterministic). READ read (state thread, after the read gate). LOCAL local (loop thread of the
 *        node the client is connected to). READ|NOGATE: read on the local node's state thread without the gate
 *        (INFO: tells about this node). OPERATE operate (loop thread of the node the client is connected to, answers
 *        later: membership, backups, settings). */
#ifndef HF_COMMAND_COMMAND_H
#define HF_COMMAND_COMMAND_H

#include "audit/audit.h"
#include "base/buf.h"
#include "base/stats.h"
#include "entry/entry.h"
#include "resp/reply.h"
#include "resp/resp.h"
#include "store/store.h"

#include <stdbool.h>
#include <stdint.h>

/* ---- plan ---------------------------------------------------------------------------------------- */

/* A planned command: op and payload for the entry, or a refusal. */
struct hf_plan {
    uint16_t op;
    struct hf_buf payload;   /* reused between commands: reset by hf_command_plan */
    struct hf_reply refusal; /* a definite error when plan returned non-zero */
    struct hf_plan *inner;   /* private: for commands inside commands (nest.h) */
    uint32_t level;          /* the feature level (entry.h) that every node needs to apply it: the highest of the
                              * command's row, its arguments and whatever stands inside it */
    uint32_t level_max;      /* in: the cluster's level if the plan runs inside an entry, else 0 (hf_plan_is_at) */
    uint32_t depth;          /* private: how many commands this one stands in */
    uint8_t database;        /* in which the command runs */
};
void hf_plan_free(struct hf_plan *p);
/* Report whether it, or one inside it, holds too much memory to be kept for the next command. */
bool hf_plan_is_large(const struct hf_plan *p);

/* ---- apply --------------------------------------------------------------------------------------- */

struct hf_reads;

/* All an apply handler can reach. */
struct hf_apply_ctx {
    struct hf_store *store;
    int64_t now_ms;            /* log time of this entry */
    uint64_t revision;         /* index << 16 | position: the version that this command's writes get */
    struct hf_prng prng;       /* seeded from (entry seed, position) */
    uint32_t depth;            /* private: commands inside commands (nest.h) */
    uint64_t given_revision;   /* private: the last one that became the token of a lock or the id of a lease */
    bool are_settings_changed; /* out: a replicated setting was written */
    uint64_t copied_bytes;     /* private: what COPY has made in this entry */
    struct hf_feed *feed;      /* where the changes are told (feed.h); NULL = nobody listens */
    struct hf_slice user;      /* with whose rights scripts run; "" = `default` */
    struct hf_reads *reads;    /* where scripts note the keys that they read; NULL = nobody asks */
};

/* ---- read ---------------------------------------------------------------------------------------- */

struct hf_node_status;

/* A read that may take long uses the store in turns with others (apply/long_read.c). */
struct hf_reader_turn {
    /* Nothing more of the store is needed, but about so many steps of some nanoseconds each: others go on meanwhile.
     * False: see is_over. */
    bool (*has_all)(struct hf_reader_turn *t, uint64_t n_steps);
    bool is_over; /* the read is to end at once: its result is worth nothing */
};

struct hf_read_ctx {
    struct hf_store *store;
    int64_t clock_ms;       /* leader's log clock, 0 = judge by log time only */
    int64_t shown_clock_ms; /* the same or, where that is not known, a guess: for telling how much time is left, never
                             * for what is alive */
    uint64_t seed;
    const struct hf_node_status *status; /* NOGATE commands; else NULL */
    bool needs_tick;             /* set by hf_read_row / hf_read_peek; the handler's reply is then thrown away */
    uint32_t hits, misses;       /* lookups by hf_read_row / hf_read_peek, for HF_METRIC_HITS and HF_METRIC_MISSES */
    struct hf_reader_turn *turn; /* for hf_read_has_all; NULL = nobody waits */
    size_t bytes_max; /* a reply of many values ends when it is longer than this (one value always fits); 0 = none */
    bool is_too_long; /* out: it did; the handler's reply is then thrown away */
    bool is_in_entry; /* it stands in a write: the answer must be the same on all nodes */
    bool is_in_script;
    bool may_wait;        /* XREAD that finds nothing answers with the ids behind which it goes on, as a PUSH */
    bool needs_write;     /* out, of rows with seems_to_read: it has to run as a WRITE; the reply is then thrown away */
    struct hf_slice user; /* with whose rights scripts run; "" = `default` */
    int64_t ready_in_ms;  /* out, of a find_ready that finds nothing: when to ask again, 0 = after a change only */
    struct hf_reads *reads; /* as in hf_apply_ctx */
};

/* The only ways a read handler looks up a key: they notice keys that are due by clock_ms but not by log time. */
bool hf_read_row(struct hf_read_ctx *cx, struct hf_slice key, struct hf_row *row);
bool hf_read_peek(struct hf_read_ctx *cx, struct hf_slice key, struct hf_row *row);
/* As peek, for parts of a string (store/long.h). */
struct hf_string;
bool hf_read_string(struct hf_read_ctx *cx, struct hf_slice key, struct hf_row *row, struct hf_string *string);
/* The same for an item of a key that one of those has found. */
struct hf_item;
bool hf_read_item(struct hf_read_ctx *cx, struct hf_slice key, struct hf_slice name, struct hf_item *item);

/* ---- local --------------------------------------------------------------------------------------- */

/* What a read promises (docs/use/consistency.md). LINEARIZABLE: everything acknowledged to anyone before it was asked.
 * SESSION: everything that this connection has seen or written, and whatever a token that it was given stands for.
 * BOUNDED: everything acknowledged until so many milliseconds before it was asked. EVENTUAL: some state that was. */
enum hf_read_level { HF_READ_LINEARIZABLE = 0, HF_READ_SESSION, HF_READ_BOUNDED, HF_READ_EVENTUAL };

/* The Redis whose commands and replies are followed; clients and scripts decide by it what they may use. */
#define HF_REDIS_VERSION        "7.2.5"
#define HF_REDIS_VERSION_NUMBER 0x00070205

#define HF_CLIENT_NAME_MAX 256 /* bytes of a name set by CLIENT SETNAME, SETINFO or HELLO SETNAME */

enum hf_client_reply_mode { HF_CLIENT_REPLY_ON, HF_CLIENT_REPLY_OFF, HF_CLIENT_REPLY_SKIP };

/* A local handler that leaves its reply empty wants none to be sent (CLIENT REPLY OFF, SHUTDOWN). */

struct hf_fieldset; /* of HIMPORT: local/import.c */

enum hf_subscription {
    HF_SUBSCRIPTION_CHANNEL,
    HF_SUBSCRIPTION_PATTERN,
    HF_SUBSCRIPTION_SHARD,
    HF_SUBSCRIPTION_KEY,    /* HF.WATCH: the number of the database as a byte, and a key ... */
    HF_SUBSCRIPTION_PREFIX, /* ... or the begin of keys */
    HF_SUBSCRIPTION_KINDS,
};
/* Other nodes are told how many listen to a channel, not who watches a key. */
static inline bool hf_subscription_is_told(enum hf_subscription kind)
{
    return kind < HF_SUBSCRIPTION_KEY;
}
/* Of one client. */
#define HF_SUBSCRIPTIONS_MAX       65536u
#define HF_SUBSCRIPTIONS_BYTES_MAX (16u << 20) /* of names */
#define HF_ERR_SUBSCRIPTIONS       "ERR a client can have %u subscriptions, of %u bytes"

/* CLIENT TRACKING: what a client wants to hear of keys whose values it keeps. */
enum hf_tracking_flags {
    HF_TRACKING_ON = 1 << 0,
    HF_TRACKING_BCAST = 1 << 1,
    HF_TRACKING_OPTIN = 1 << 2,
    HF_TRACKING_OPTOUT = 1 << 3,
    HF_TRACKING_NOLOOP = 1 << 4,
    HF_TRACKING_CACHING = 1 << 5, /* CLIENT CACHING: the next command is an exception */
    HF_TRACKING_BROKEN = 1 << 6,  /* `redirect` is gone */
};
struct hf_tracking {
    uint32_t flags;
    uint64_t redirect; /* client that is told in its place, 0 = none */
};
/* Of one client. */
#define HF_TRACKING_PREFIXES_MAX     1024u
#define HF_TRACKING_PREFIX_BYTES_MAX (1u << 20) /* of all */

/* One client connection as LOCAL commands see and change it; net owns it. */
struct hf_client {
    uint64_t id;
    char addr[64], laddr[64];
    char *name, *lib_name, *lib_ver; /* hf_malloc'ed or NULL */
    int protocol;                    /* 2 or 3 */
    struct hf_slice user;            /* name of the user whose rights it has */
    bool authenticated;
    struct hf_slice certificate_name; /* CN of the certificate that it has shown, "" = none. It may have any byte */
    bool is_certificate_login;        /* which logs it in as the user of that name, if there is one */
    bool no_evict, no_touch;
    bool close_after_reply;                 /* QUIT, CLIENT KILL of self, protocol errors */
    bool killed;                            /* to be closed as soon as possible, no further command runs */
    enum hf_client_reply_mode reply_mode;   /* SKIP: the next command's reply is dropped, then ON */
    uint64_t connected_ms, last_command_ms; /* boot clock */
    const char *last_command;               /* static name or NULL */
    uint64_t query_bytes, output_bytes, commands, input_total, output_total;
    int fd;
    enum hf_read_level read_level; /* of its reads, unless HF.READ says otherwise */
    uint64_t bound_ms;             /* with HF_READ_BOUNDED */
    uint64_t token;                /* index that its answers so far reflect; up to date for FRAMING commands only */
    bool is_token_unknown;         /* it lacks answers of a leader of an older release; as up to date as `token` */
    bool wants_tokens;             /* RESP3: each answer carries the index that it reflects, as an attribute */
    uint8_t database;              /* in which its commands run (SELECT) */
    bool is_sentinel;              /* came by the Sentinel port */
    bool is_cluster;               /* came by the cluster port */
    bool is_in_multi;              /* between MULTI and EXEC or DISCARD */
    uint32_t n_queued, n_watched;  /* commands of the transaction so far; keys of WATCH */
    uint64_t multi_bytes;          /* memory of both */
    struct hf_fieldset *fieldsets; /* NULL = none */
    uint32_t n_subscriptions[HF_SUBSCRIPTION_KINDS];
    bool is_blocked;             /* a command of it waits for a key; up to date for hf_local_ops.clients only */
    struct hf_tracking tracking; /* flags 0 = off */
};

/* To channels or to changes of keys. */
static inline bool hf_client_listens(const struct hf_client *c)
{
    uint32_t n = 0;

    for (unsigned i = 0; i < HF_SUBSCRIPTION_KINDS; i++)
        n += c->n_subscriptions[i];
    return n != 0;
}

/* Of the slow log. */
struct hf_slow_command {
    uint64_t id;  /* counts up */
    int64_t at_s; /* since 1970 */
    uint64_t duration_us;
    struct hf_args words; /* long ones are cut off */
    struct hf_slice address, client_name;
};

/* Of ACL LOG: something that was refused to users, once or several times. */
struct hf_refused {
    uint64_t id; /* counts up */
    uint64_t count;
    const char *reason;  /* "auth", "command", "key", "channel" */
    const char *context; /* "toplevel", "multi", "lua" */
    struct hf_slice object, user;
    struct hf_slice client_info;    /* of the last client, as CLIENT LIST has it */
    int64_t created_ms, updated_ms; /* wall clock */
};

/* What LOCAL commands and INFO may ask of the node and of net. `data` is the provider's. Loop thread. */
struct hf_local_ops {
    void *data;
    /* Visit the slow log, the latest command first; cb returns false to stop. And empty it. */
    void (*slow_commands)(void *data, bool (*cb)(void *arg, const struct hf_slow_command *command), void *arg);
    void (*forget_slow)(void *data);
    /* HF.HISTORY of so many seconds, and HF.HOTKEYS: the whole reply. */
    void (*history)(void *data, uint32_t seconds, struct hf_reply *out);
    void (*hot_keys)(void *data, uint32_t n_max, struct hf_reply *out);
    /* The same for ACL LOG. */
    void (*refused)(void *data, bool (*cb)(void *arg, const struct hf_refused *refused), void *arg);
    void (*forget_refused)(void *data);
    /* Visit all client connections of this node; cb returns false to stop. */
    void (*clients)(void *data, bool (*cb)(void *arg, struct hf_client *c), void *arg);
    /* Subscriptions of a client. subscribe: false, it has too many. */
    bool (*subscribe)(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name);
    void (*unsubscribe)(void *data, struct hf_client *client, enum hf_subscription kind, struct hf_slice name);
    void (*subscriptions)(void *data, struct hf_client *client, enum hf_subscription kind,
                          void (*cb)(void *arg, struct hf_slice name), void *arg);
    /* Subscribers of this node or, without is_own, of the cluster as far as is known here; and all names with some. */
    uint64_t (*subscribers)(void *data, bool is_own, enum hf_subscription kind, struct hf_slice name);
    void (*channels)(void *data, bool is_own, enum hf_subscription kind, void (*cb)(void *arg, struct hf_slice name),
                     void *arg);
    /* The command of this client that waits for a key ends; false: there is none. */
    bool (*unblock)(void *data, uint64_t client_id, bool is_error);
    /* CLIENT TRACKING: from now on as this says, with these prefixes besides those that it has; flags 0 ends it. */
    void (*track)(void *data, struct hf_client *client, const struct hf_tracking *how, const struct hf_args *prefixes);
    void (*tracked_prefixes)(void *data, struct hf_client *client, void (*cb)(void *arg, struct hf_slice prefix),
                             void *arg);
    /* Fill in a fresh status (see below); valid until the next call. */
    const struct hf_node_status *(*status)(void *data);
    /* Configuration: name/value pairs matching a glob; value of "maxclients" etc. */
    void (*config_get)(void *data, struct hf_slice pattern, void (*cb)(void *arg, const char *name, const char *value),
                       void *arg);
    void (*config_resetstat)(void *data);
    /* True when user/password are right (or no password is set and user is "default"). Of the node: by its settings. */
    bool (*auth)(void *data, struct hf_slice user, struct hf_slice password);
    bool (*auth_required)(void *data);
    /* The client has the rights of this user from now on. False: user or password are wrong. */
    bool (*login)(void *data, struct hf_client *client, struct hf_slice user, struct hf_slice password);
    bool (*has_user)(void *data, struct hf_slice name);
    /* Orderly stop of this node (SHUTDOWN): leadership is handed over first. */
    void (*shutdown)(void *data);
    /* Followers known to hold everything committed (WAIT). */
    uint32_t (*replicas_in_sync)(void *data);
    int64_t (*wall_ms)(void *data);
    uint64_t (*wall_us)(void *data);
    bool (*debug_allowed)(void *data);
};

struct hf_local_ctx {
    struct hf_client *client;
    const struct hf_local_ops *ops;
};

/* ---- operate ------------------------------------------------------------------------------------- */

/* One operator's request on its way. The provider of hf_operator_ops fills `reply` and calls hf_operation_done, now or
 * later, exactly once. */
struct hf_operation {
    void *data;
    void (*cb)(struct hf_operation *op); /* whoever started it (dispatch) */
    struct hf_reply reply;               /* out: one flat value, possibly an error */
    uint64_t index, term;                /* out: the last entry of the log that it has made or copied; 0 = none */
    void *impl;                          /* the provider's */
};
void hf_operation_done(struct hf_operation *op);

/* What OPERATE commands may ask; the arguments are borrowed for the call. */
struct hf_operator_ops {
    void *data;
    /* nodes are named by name or id; replies "+OK ..." with what was done, or an error that says why not. */
    void (*member)(void *data, struct hf_operation *op, enum hf_member_op what, struct hf_slice node,
                   struct hf_slice other);
    /* START: a map with id, index, term, bytes, digest (hex), level, read-index, live-only. READ: a bulk. */
    void (*backup_start)(void *data, struct hf_operation *op, bool is_stale);
    void (*backup_read)(void *data, struct hf_operation *op, uint64_t id, uint64_t offset, uint64_t n);
    void (*backup_end)(void *data, struct hf_operation *op, uint64_t id);
    /* HF.CHECK START: the number of the check. STATUS: a map. */
    void (*check_start)(void *data, struct hf_operation *op);
    void (*check_status)(void *data, struct hf_operation *op);
    /* CONFIG SET: n pairs, all or nothing. */
    void (*config_set)(void *data, struct hf_operation *op, const struct hf_slice *names, const struct hf_slice *values,
                       uint32_t n);
    /* ACL LOAD and SAVE: from and to this node's `aclfile`. */
    void (*users_load)(void *data, struct hf_operation *op);
    void (*users_save)(void *data, struct hf_operation *op);
    /* HF.COMPACT, which has a provider of its own. */
    void *compaction;
    void (*compact_start)(void *compaction, struct hf_operation *op);
    void (*compact_status)(void *compaction, struct hf_operation *op);
};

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

/* Metrics that INFO reads from the registry by name and that other folders count: whoever counts one registers it
 * under this name. One that nobody registered shows as 0. */
#define HF_METRIC_CONNECTIONS           "net_connections_total"          /* counter: connections accepted */
#define HF_METRIC_REJECTED              "net_connections_rejected_total" /* counter: refused over maxclients */
#define HF_METRIC_INPUT_BYTES           "net_input_bytes_total"          /* counter */
#define HF_METRIC_OUTPUT_BYTES          "net_output_bytes_total"         /* counter */
#define HF_METRIC_COMMANDS              "commands_processed_total"       /* counter: commands read from clients */
#define HF_METRIC_ERRORS                "error_replies_total" /* counter: replies to clients that were errors */
#define HF_METRIC_OPS                   "commands_per_second" /* gauge: over the last second or so */
#define HF_METRIC_TRACKING              "tracking_clients"    /* gauges: CLIENT TRACKING */
#define HF_METRIC_TRACKING_HELP         "Clients that are told when values that they keep are out of date"
#define HF_METRIC_TRACKED_KEYS          "tracking_keys"
#define HF_METRIC_TRACKED_KEYS_HELP     "Keys whose values such clients may keep"
#define HF_METRIC_TRACKED_ITEMS         "tracking_items"
#define HF_METRIC_TRACKED_ITEMS_HELP    "The same, each key counted once for each client"
#define HF_METRIC_TRACKED_PREFIXES      "tracking_prefixes"
#define HF_METRIC_TRACKED_PREFIXES_HELP "Prefixes of which such clients want to hear (BCAST)"
#define HF_METRIC_CHANNELS              "pubsub_channels" /* gauges */
#define HF_METRIC_CHANNELS_HELP         "Channels to which clients of this node listen"
#define HF_METRIC_PATTERNS              "pubsub_patterns"
#define HF_METRIC_PATTERNS_HELP         "Patterns of channels to which clients of this node listen"
#define HF_METRIC_SHARD_CHANNELS        "pubsub_shard_channels"
#define HF_METRIC_SHARD_CHANNELS_HELP   "Shard channels to which clients of this node listen"
#define HF_METRIC_HITS                  "keyspace_hits_total"    /* counter: sum of hf_read_ctx.hits */
#define HF_METRIC_MISSES                "keyspace_misses_total"  /* counter: sum of hf_read_ctx.misses */
#define HF_METRIC_EXPIRED               "keyspace_expired_total" /* counter: keys removed because they were due */

/* Error replies by their first word (INFO errorstats): a fixed list of words, "other" for the rest, so that neither
 * clients nor other nodes can make it grow. */
#define HF_ERROR_WORDS 34
struct hf_error_stats {
    struct hf_counter *of[HF_ERROR_WORDS];
};
/* Registers error_replies_by_word_total{word="ERR"} and so on at the first call. Any thread, but slow: callers keep the
 * result. */
struct hf_error_stats hf_error_stats(struct hf_stats *st);
const char *hf_error_word(uint32_t i);
/* Of a flat reply; NULL when it is no error. */
const char *hf_error_word_of(struct hf_slice flat);
/* Counts a flat reply that is an error; others are left alone. Any thread. */
void hf_error_stats_count(const struct hf_error_stats *errors, struct hf_slice flat);

/* What is counted for each command. rejected: refused before it ran (wrong number of arguments, not permitted,
 * refused by its plan, no leader); failed: ran and gave an error. calls counts those that ran. */
struct hf_command_stats {
    struct hf_counter *calls, *rejected, *failed;
    struct hf_histogram *duration_us;
};

/* ---- the table ----------------------------------------------------------------------------------- */

enum hf_command_flags {
    HF_CMD_WRITE = 1 << 0,
    HF_CMD_READ = 1 << 1,
    HF_CMD_LOCAL = 1 << 2,
    HF_CMD_NOGATE = 1 << 3,
    HF_CMD_FAST = 1 << 4,
    HF_CMD_ADMIN = 1 << 5,
    HF_CMD_NO_AUTH = 1 << 6,    /* allowed before AUTH */
    HF_CMD_LOADING = 1 << 7,    /* allowed while not ready */
    HF_CMD_DENYOOM = 1 << 8,    /* may grow the state: refused when space is low */
    HF_CMD_FRAMING = 1 << 9,    /* LOCAL: runs only when all earlier commands of the connection are answered, because it
                                 * changes the protocol of replies (HELLO, RESET) or shows what they did (CONFIG GET) */
    HF_CMD_SLOW_READ = 1 << 10, /* may visit the whole state (KEYS) */
    HF_CMD_OPERATE = 1 << 11,   /* see above; neither WRITE, READ nor LOCAL */
    HF_CMD_NO_MULTI = 1 << 12,  /* may not stand in a transaction, nor inside another command */
    HF_CMD_CLUSTER = 1 << 15,   /* only for clients of the cluster port */
    HF_CMD_SUBSCRIBED = 1 << 14,     /* a RESP2 client that listens to channels may send it */
    HF_CMD_WRAPS = 1 << 13,          /* WRITE: holds other commands; what they are decides about DENYOOM
                                      * (hf_command_may_grow) */
    HF_CMD_RIGHTS = 1 << 16,         /* WRITE: changes what users may do; never inside another command */
    HF_CMD_OWN_CONNECTION = 1 << 17, /* changes how the connection answers, whose it is, or what comes over it: not for
                                      * one that requests of a browser share */
    HF_CMD_OF_NODE = 1 << 18,        /* LOCAL: only looks at the node, so that HF.NODE may ask any */
    HF_CMD_ANY_USER = 1 << 19,       /* LOCAL: every user that has logged in may run it, whatever its categories */
};

/* Commands that are about the connection rather than the state, and that net (dispatch for WAIT) carries out itself. */
enum hf_special {
    HF_SPECIAL_NONE = 0,
    HF_SPECIAL_MULTI,
    HF_SPECIAL_EXEC,
    HF_SPECIAL_DISCARD,
    HF_SPECIAL_WATCH,
    HF_SPECIAL_UNWATCH,
    HF_SPECIAL_READ,    /* HF.READ level [ms] command...: the inner command is what runs */
    HF_SPECIAL_WAIT,    /* HF.WAIT token [ms]: a NOGATE read that starts when the node has applied the index */
    HF_SPECIAL_IMPORT,  /* HIMPORT SET: HF.HREPLACE is what runs */
    HF_SPECIAL_SELECT,  /* LOCAL; in a transaction it holds for the commands behind it */
    HF_SPECIAL_PUBLISH, /* WRITE: below HF_LEVEL_SUBSCRIBERS net puts the number of receivers into the answer */
    HF_SPECIAL_LISTEN,  /* READ: behind the answer net sends what has changed since its index (HF.WATCH) */
    HF_SPECIAL_NODE,    /* HF.NODE: dispatch asks the node that it names */
    HF_SPECIAL_QUIT,    /* LOCAL, and never queued by MULTI */
    HF_SPECIAL_RESET,   /* as QUIT; net forgets transaction, watched keys, read level, tokens and
                         * fieldsets */
};

/* How long a command waits, and for which keys. */
struct hf_waits {
    int64_t timeout_ms; /* 0 = for ever */
    uint32_t keys_max;  /* only the first ones; 0 = all */
    bool is_shared;     /* what comes is for all that wait, not for the first */
    bool is_timed;      /* the passing of time can make it ready too: find_ready sets ready_in_ms */
};

/* Categories of Redis' ACLs, as bits in the order in which Redis names them. */
enum hf_category {
    HF_CATEGORY_KEYSPACE = 1 << 0,
    HF_CATEGORY_READ = 1 << 1,
    HF_CATEGORY_WRITE = 1 << 2,
    HF_CATEGORY_SET = 1 << 3,
    HF_CATEGORY_SORTED_SET = 1 << 4,
    HF_CATEGORY_LIST = 1 << 5,
    HF_CATEGORY_HASH = 1 << 6,
    HF_CATEGORY_STRING = 1 << 7,
    HF_CATEGORY_BITMAP = 1 << 8,
    HF_CATEGORY_HYPERLOGLOG = 1 << 9,
    HF_CATEGORY_GEO = 1 << 10,
    HF_CATEGORY_STREAM = 1 << 11,
    HF_CATEGORY_PUBSUB = 1 << 12,
    HF_CATEGORY_ADMIN = 1 << 13,
    HF_CATEGORY_FAST = 1 << 14,
    HF_CATEGORY_SLOW = 1 << 15,
    HF_CATEGORY_BLOCKING = 1 << 16,
    HF_CATEGORY_DANGEROUS = 1 << 17,
    HF_CATEGORY_CONNECTION = 1 << 18,
    HF_CATEGORY_TRANSACTION = 1 << 19,
    HF_CATEGORY_SCRIPTING = 1 << 20,
};
#define HF_CATEGORIES 21u
const char *hf_category_name(unsigned i);        /* of the bit i */
uint32_t hf_category_find(struct hf_slice name); /* in any case; 0 = there is none */

/* What a command does to a key. */
enum hf_access { HF_ACCESS_READ = 1 << 0, HF_ACCESS_WRITE = 1 << 1 };

/* Which arguments name channels. Where `keys` has them too, it does so for the sake of slots: they are no keys. */
enum hf_channels {
    HF_CHANNELS_NONE = 0,
    HF_CHANNELS_ONE, /* the first */
    HF_CHANNELS_ALL,
    HF_CHANNELS_PATTERNS,
    HF_CHANNELS_LEFT, /* all, and nobody needs a right for it */
};

enum hf_command_group {
    HF_GROUP_CONNECTION,
    HF_GROUP_GENERIC,
    HF_GROUP_STRING,
    HF_GROUP_HASH,
    HF_GROUP_LIST,
    HF_GROUP_SET,
    HF_GROUP_SORTED_SET,
    HF_GROUP_BITMAP,
    HF_GROUP_HYPERLOGLOG,
    HF_GROUP_GEO,
    HF_GROUP_STREAM,
    HF_GROUP_PUBSUB,
    HF_GROUP_SERVER,
    HF_GROUP_CLUSTER, /* how clients find the leader */
    HF_GROUP_TRANSACTIONS,
    HF_GROUP_SCRIPTING,
    HF_GROUP_HOLDFAST,
};

/* What a command holds besides the keys that its row tells. Each callback returns false to end the visit. */
struct hf_inside {
    void *data;
    /* The words of a command that stands inside. */
    bool (*on_command)(void *data, const struct hf_args *words);
    /* A key that the command itself looks at, is_prefix: all keys that begin so; access: enum hf_access. */
    bool (*on_key)(void *data, struct hf_slice key, bool is_prefix, unsigned access);
};

#define HF_READY_ANYWAY     UINT32_MAX
#define HF_READY_WRONG_TYPE (UINT32_MAX - 1)
#define HF_READY_FAILS      (1u << 30)

struct hf_command {
    const char *name; /* lower case; "client|id" style for subcommands */
    uint16_t op;      /* WRITE only; numbers are for ever (ops.h) */
    int16_t arity;    /* with the name; negative = at least */
    uint32_t flags;
    uint32_t level; /* the feature level from which the cluster can have it in its log; 0 = every cluster. WRITE rows,
                     * and READ rows for when they stand inside another command */
    struct {
        int16_t first, last, step; /* first 0 = none; last < 0 counts from the end */
        int16_t count_at;          /* this argument tells how many more keys follow it; 0 = none */
        int16_t store_from;        /* from this argument on STORE or STOREDIST stands before one more; 0 = none */
        int16_t streams_from; /* from this argument on the word STREAMS stands before keys and as many ids; 0 = no */
    } keys;
    enum hf_channels channels;
    const char *stands_for; /* who may run the command of this name may run this one: it is what that becomes */
    int (*plan)(struct hf_plan *plan, const struct hf_args *args);
    void (*apply)(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
    void (*read)(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
    void (*local)(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
    void (*operate)(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args);
    /* WRITE rows that have `read` as well: do these arguments, of which there are enough, only read? Then the command
     * is a READ command, and needs no place in the log (SORT without STORE). */
    bool (*only_reads)(const struct hf_args *args);
    /* WRITE rows that have `read` as well: it depends on the state whether these arguments only read, and as far as
     * this node has seen they do. Then the command begins as a READ; its handler says needs_write if that was wrong.
     * Any thread. */
    bool (*seems_to_read)(const struct hf_args *args);
    /* Such a row looks at a database that the node has opened. */
    void (*learn)(struct hf_store *store);
    /* Commands that may wait: do these arguments, of which there are enough? Not when they are wrong. */
    bool (*waits)(const struct hf_args *args, struct hf_waits *out);
    /* Rows with `waits`: would the command find something now? Returns the number of the key that has it, from 1 on,
     * with HF_READY_FAILS if another key makes the command fail with WRONGTYPE. Otherwise 0, or HF_READY_WRONG_TYPE: a
     * key has another type, which is an error only for a command that has not begun to wait. HF_READY_ANYWAY: there is
     * an error to report, or no key whose line matters. */
    uint32_t (*find_ready)(struct hf_read_ctx *cx, const struct hf_args *args);
    /* In place of DENYOOM, where that depends on the arguments. */
    bool (*may_grow)(const struct hf_args *args);
    /* Rows that hold commands or name keys in odd places: visits them, up to the first word that plan or read refuses.
     */
    void (*visit)(const struct hf_args *args, const struct hf_inside *inside);
    /* What the audit log tells when the command has run: besides the kind (0 = nothing) the names that stand in the
     * arguments, from `first` on (0 = none), n of them (0 = all), each `step` further (0 = 1); or its answer, which is
     * a name. Never a value, nor anything else that may be secret. */
    struct {
        enum hf_audit_kind kind;
        uint8_t first, n, step;
        bool is_named_by_answer;
    } audit;
    enum hf_special special;
    const struct hf_command *subcommands; /* array ended by name NULL */
    struct {
        enum hf_command_group group;
        const char *summary, *since, *complexity, *args; /* args: "key:key [count:integer]" */
    } doc;
    /* Set by hf_command_table_init. */
    uint16_t id;         /* dense number, for per-command statistics */
    uint32_t categories; /* enum hf_category: Redis' own, or from flags and group; and what the row says itself */
    uint8_t access[2];   /* enum hf_access: of the first key and of the others */
    bool has_variable_access;
};

/* Builds the lookup from arrays of rows, each ended by a row without a name; the lists of arrays end with NULL.
 * `internal` has rows that no client can name. Once per process, before anything else (idempotent, not thread-safe);
 * hf_commands_init in local.h does it with all rows there are. */
void hf_command_table_init(const struct hf_command *const *sources, const struct hf_command *const *internal);
/* Case-insensitive; NULL when unknown. Any thread. */
const struct hf_command *hf_command_find(struct hf_slice name);
/* The row that runs: descends into subcommands, and is a READ row of the same name and id for a WRITE row whose
 * arguments only read. On failure returns NULL with the exact Redis error in err:
 * unknown command, unknown subcommand, wrong number of arguments. */
const struct hf_command *hf_command_resolve(const struct hf_args *args, struct hf_reply *err);
/* The READ row of a WRITE row with only_reads or seems_to_read. */
const struct hf_command *hf_command_reader(const struct hf_command *row);
/* The LOCAL row of a READ row that also has `local`, with which a node answers without the state (PUBSUB). */
const struct hf_command *hf_command_local(const struct hf_command *row);
/* All rows with `learn` do. */
void hf_command_learn(struct hf_store *store);
/* Row of an op, NULL when unknown (the node must stop). */
const struct hf_command *hf_command_by_op(uint16_t op);
/* Visits the keys, borrowed from the payload, that this planned command is sure to look up, so that they can be read
 * ahead. Only a hint: of many commands it tells the first key or none. */
void hf_planned_keys(uint16_t op, struct hf_slice payload,
                     void (*cb)(void *data, unsigned database, struct hf_slice key), void *data);
/* The feature level that this planned command raises the cluster to, 0 = it does not. */
uint32_t hf_command_raised_level(uint16_t op, struct hf_slice payload);
/* Whether this command may make the state larger (DENYOOM), commands inside it included. */
bool hf_command_may_grow(const struct hf_command *cmd, const struct hf_args *args);
/* Rows that only nodes submit. No client can name them: they are not found by hf_command_find or resolve, and have no
 * id of their own (statistics count them as the row of `id`, UINT16_MAX = not at all). NULL when there is none of this
 * name. Their arity is checked like any. */
const struct hf_command *hf_command_internal(struct hf_slice name);
/* The same by the words of a command; NULL also when their number is wrong. */
const struct hf_command *hf_command_resolve_internal(const struct hf_args *args);
#define HF_COMMAND_SETTING      "_setting"      /* name value: sets a replicated setting; "" deletes */
#define HF_COMMAND_READ_SETTING "_read-setting" /* name: log index, value or nil */
/* How users come from an ACL file: "all" takes the place of those that there are, "first" is for a cluster that has
 * none; then names and texts as hf_acl_file_read gives them. Returns 1, or 0 when nothing was done. */
#define HF_COMMAND_USERS "_users"
/* A node reports its subscriber counts (types/publish.c); the argument is the payload of HF_OP_SUBSCRIBERS. */
#define HF_COMMAND_SUBSCRIBERS "_subscribers"
/* READ: a string with u64 node, u64 session, u64 number of the last report for each node that has reported. */
#define HF_COMMAND_REPORTERS "_reporters"
/* id hash since: registers the requirepass of a node (acl/passwords.h) */
#define HF_COMMAND_NODE_PASSWORD "_node-password"
#define HF_COMMAND_LEVEL         "_level" /* level: raises the cluster's feature level */
/* EXEC on its way: "_exec", number of watched keys, then key and version (decimal) of each, then for each command of
 * the transaction the number of its words, and the words. */
#define HF_COMMAND_EXEC     "_exec"
#define HF_TXN_COMMANDS_MAX 65535u /* of one transaction, EXEC's or HF.TXN's; of HF.TXN both branches together */
#define HF_TXN_COMPARES_MAX 65535u /* of one HF.TXN; watched keys of one EXEC */
/* READ: "_versions" key...: an array of the keys' versions, 0 for one that is absent (WATCH). */
#define HF_COMMAND_VERSIONS "_versions"
/* A command in another database than 0, or one of a client that must be known by what it changes: the number of the
 * database, perhaps "/" and the origin, perhaps another "/" and the user, and the words; _exec and _versions may stand
 * there too. */
#define HF_COMMAND_IN      "_in"      /* writes, and what stands in a transaction */
#define HF_COMMAND_IN_READ "_in-read" /* READ */
struct hf_carrier {
    uint8_t database;
    uint64_t origin;      /* a number that the client's node has chosen for it, 0 = none: goes into the feed */
    struct hf_slice user; /* with whose rights scripts run; "" = `default`. Borrowed */
    bool wants_reads;     /* CLIENT TRACKING: the reply is wrapped with the keys that scripts read. Feature level 5 */
};
/* Those keys while the command runs; they are no part of the state. Zero-initialise, begin, note..., end. */
#define HF_READS_BYTES_MAX (16u << 20)
struct hf_reads {
    size_t start; /* of the reply */
    struct hf_buf keys;
    bool has_too_many;
};
/* Before and after the command writes its reply. An error is not wrapped. */
void hf_reads_begin(struct hf_reads *r, struct hf_reply *out);
void hf_reads_end(struct hf_reads *r, struct hf_reply *out);
/* A script runs this READ command. r may be NULL. */
void hf_reads_note(struct hf_reads *r, const struct hf_command *cmd, const struct hf_args *args);
/* Restores the command's own reply and appends the keys, as hf_buf_put_slice writes them. False: there were too many.
 */
bool hf_reads_unwrap(struct hf_reply *reply, struct hf_buf *keys);
/* The word behind their names, there and back; and the same in the log. */
bool hf_carrier_parse(struct hf_slice word, struct hf_carrier *out);
/* Returns the length: at most HF_CARRIER_BYTES and the user. */
#define HF_CARRIER_BYTES 26u
size_t hf_carrier_print(const struct hf_carrier *carrier, uint8_t *out);
void hf_carrier_put(struct hf_buf *to, const struct hf_carrier *carrier);
struct hf_carrier hf_carrier_read(struct hf_reader *in);
#define HF_ERR_DATABASE "ERR DB index is out of range"
/* A command that waits, on its way: a header, and the words, which `_in` may carry. Its apply does not wait. */
/* Ids of sessions from here on are those of nodes, chosen by chance. Those of clients are revisions. */
#define HF_SESSION_OF_NODES  (1ull << 62)
#define HF_COMMAND_WAIT      "_wait"
#define HF_COMMAND_GIVE_BACK "_give-back" /* likewise: what it took goes back */
#define HF_COMMAND_LOOK      "_look"      /* READ, the words alone: what find_ready says */
#define HF_COMMAND_TELL      "_tell"      /* no row: a message for the listener of hf_dispatcher_listen */
#define HF_COMMAND_LEAVE     "_leave"     /* no row: the client waits no longer */
/* No row: a client's command on its way to the leader stands behind the name of its user and, in decimal, an index of
 * the log; that user's rights are known to whoever has applied it. Without this, the user is `default`. */
#define HF_COMMAND_AS "_as"
/* No row: words that HF.NODE of another node asks this one. */
#define HF_COMMAND_NODE "_node"
/* No row either, in front of all others: a command is sampled, and this is its trace (trace/trace.h). */
#define HF_COMMAND_TRACE "_trace"
struct hf_wait_header {
    uint64_t timeout_ms;   /* from now on; 0 = for ever */
    uint64_t ticket;       /* who has the lower one is served first, when a new leader lines them up again */
    uint64_t session, seq; /* what is taken is kept under these */
    bool is_uncertain;     /* something may have been taken already */
    bool has_stood;        /* in line before, at a leader that was lost */
    struct hf_slice known; /* numbers of the session whose answers have come, each as u64 */
};
#define HF_WAIT_HEADER_BYTES 33u
void hf_wait_header_put(struct hf_buf *to, const struct hf_wait_header *header);
bool hf_wait_header_read(struct hf_slice bytes, struct hf_wait_header *out);

/* HF.READ: what args (from the word HF.READ on) ask for. 0: *inner is the row of the command, and *skip words stand
 * before it. Non-zero: err holds the reply. */
int hf_command_unwrap_read(const struct hf_args *args, enum hf_read_level *level, uint64_t *bound_ms,
                           const struct hf_command **inner, uint32_t *skip, struct hf_reply *err);
/* The row of these words, if a node answers it about itself and it changes nothing, so that HF.NODE may ask for it
 * anywhere: LOCAL with HF_CMD_OF_NODE, or READ|NOGATE. NULL: err holds the reply. */
const struct hf_command *hf_command_resolve_of_node(const struct hf_args *args, struct hf_reply *err);
/* May this command be queued by MULTI? If not, err holds the reply. LOCAL commands other than FRAMING ones may: net
 * runs them when EXEC has succeeded. */
bool hf_command_may_queue(const struct hf_command *cmd, const struct hf_args *args, struct hf_reply *err);
bool hf_command_has_keys(const struct hf_command *cmd);
/* Visits the keys among the arguments: *at is the place of the next one behind *at, which begins as 0. False: there is
 * none. */
bool hf_command_next_key(const struct hf_command *cmd, const struct hf_args *args, uint32_t *at);
/* What becomes of the n-th key of these arguments, from 0: enum hf_access, and Redis' words for it. */
unsigned hf_command_access(const struct hf_command *cmd, const struct hf_args *args, uint32_t n);
const char *hf_command_key_flags(const struct hf_command *cmd, const struct hf_args *args, uint32_t n);
/* Also subcommands: "get", "client|list". In any case; NULL when unknown. */
const struct hf_command *hf_command_find_full(struct hf_slice name);
/* Number of rows with an id; row by id. */
uint16_t hf_command_count(void);
const struct hf_command *hf_command_at(uint16_t id);
/* Top-level rows in table order, ended by NULL. */
const struct hf_command *const *hf_command_all(void);

/* Run cmd->plan with a clean plan: 0 = op and payload are set; non-zero = plan->refusal holds the reply. */
int hf_command_plan(const struct hf_command *cmd, struct hf_plan *plan, const struct hf_args *args);

/* The figures of the command with this id: command_calls_total{cmd="get"}, command_rejected_total,
 * command_failed_total and command_duration_us, registered at the first call. Any thread, but slow (it searches
 * the registry): callers keep the result. */
struct hf_command_stats hf_command_stats(struct hf_stats *st, uint16_t id);

/* Markdown of docs/reference/commands.md, and the names for completion in the shell. */
void hf_command_docs_markdown(struct hf_buf *out);

#endif
