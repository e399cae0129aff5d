/* command.h: the command table. Each command is one row with its name, flags, key positions, events, documentation and
 * handlers. Dispatch, arity errors, COMMAND, GETKEYS and docs/reference/commands.md all use these rows; no other code
 * compares command names. The kind of a command determines its handlers:
 *
 *   WRITE        plan, on the leader's loop thread: validates and encodes the arguments without seeing the state;
 *                then apply, on the state thread of every node: deterministic
 *   READ         read, on the state thread, after the read gate
 *   READ|NOGATE  read, on the state thread of the client's node, without the gate (INFO)
 *   LOCAL        local, on the loop thread of the client's node
 *   OPERATE      operate, on the loop thread of the client's node; replies later (membership, backups, settings) */
#ifndef HF_COMMAND_COMMAND_H
#define HF_COMMAND_COMMAND_H

#include "audit/audit.h"
#include "base/buf.h"
#include "base/shares.h"
#include "command/events.h"
#include "entry/entry.h"
#include "store/store.h"
#include "value/reply.h"
#include "value/value.h"

#include <stdint.h>

/* ---- plan ---------------------------------------------------------------------------------------- */

/* The weight of those commands of a plan that applying cannot stop at the budget (budget.h). */
struct hf_demand {
    uint64_t bytes, steps;
    uint32_t n_parts; /* at most 1 if it cannot be sent in parts */
};

/* A planned command: op and payload for the entry, or a refusal. */
struct hf_plan {
    uint16_t op;
    struct hf_buf payload;   /* reused between commands; reset by hf_command_plan */
    struct hf_reply refusal; /* a definite error if plan returned non-zero */
    struct hf_plan *inner;   /* private: for nested commands (nest.h) */
    uint32_t level;          /* the feature level (entry.h) needed to apply it: the highest that its row, its arguments
                              * or a nested command requires */
    uint32_t level_max;      /* in: the cluster's level if the plan runs inside an entry, else 0 (hf_plan_is_at) */
    uint32_t cluster_level;  /* in: that level as the leader knows it, for a plan outside an entry */
    uint32_t depth;          /* private: nesting depth */
    uint32_t scripts_hash;   /* of an SQL result: hf_sql_hash_scripts */
    uint8_t database;        /* the database in which the command runs */
    uint64_t realm;          /* and its realm (store/realms.h); 0 = the root */
    struct hf_demand demand;
};
void hf_plan_free(struct hf_plan *p);
/* Reports whether this plan or a nested one holds too much memory to be kept for the next command. */
bool hf_plan_is_large(const struct hf_plan *p);

/* ---- apply --------------------------------------------------------------------------------------- */

struct hf_reads;

/* What the requests of an entry have used of apply-memory and apply-steps (budget.h). */
struct hf_budget {
    uint64_t bytes;         /* for one request; 0 = none, below HF_LEVEL_BUDGET */
    uint64_t weight_bytes;  /* of the requests so far */
    uint64_t excess_bytes;  /* that they have needed beyond their weights */
    uint64_t steps;         /* the limit of the running request; 0 = none */
    uint64_t realm;         /* whose limit that is */
    uint64_t loading_steps; /* of its count, those for loading scripts, which are usually cached */
    struct hf_tally used;   /* steps of the requests so far, by realm */
    bool is_in_request;
    bool is_unheard; /* the running request has a reply, but no client waits for it on this node */
};

/* Everything that an apply handler may use. */
struct hf_apply_ctx {
    struct hf_store *store;
    int64_t now_ms;            /* log time of this entry */
    uint64_t revision;         /* index << 16 | position: the version of this command's writes */
    struct hf_prng prng;       /* seeded from (entry seed, position) */
    uint32_t depth;            /* private: nesting depth (nest.h) */
    uint64_t given_revision;   /* private: the last revision used as a lock token or lease id */
    uint64_t own_revision;     /* private: that of the last request with a fence, or a script's own write (nest.h) */
    bool are_settings_changed; /* out: a replicated setting was written */
    bool is_atomic;            /* private: an error undoes the enclosing transaction (coord/txn.c) */
    bool is_irreversible;      /* private: the transaction has run a command that no savepoint undoes */
    bool is_refused;           /* out: the command has changed nothing, and its client could not prevent its error */
    uint64_t copied_bytes;     /* private: bytes copied or stored so far in this entry */
    struct hf_feed *feed;      /* receives the changes (feed.h); NULL = no listener */
    struct hf_slice user;      /* the user that scripts run as; "" = `default` */
    struct hf_reads *reads;    /* collects the keys that scripts read; NULL = not needed */
    uint32_t topic_slot;       /* with several shards: 1 + the slot whose partitions it may use (placed.h); 0 = none */

    /* private: the scripts of this entry that have reached script-steps, and the last of them (script/call.c) */
    struct {
        uint64_t steps, revision, name_hash;
    } runaway;
    /* private: the scripts in the rows of hf_commands, which share script-steps in each request (R464) */
    struct {
        uint64_t steps, revision; /* used so far by the request with this revision */
        bool are_running;
        bool are_silent; /* no client waits for the request on this node */
    } sql_rows;
    struct hf_budget budget;            /* private */
    struct hf_records_changes *records; /* receives the blocks of topics (records/records.h); NULL = discarded */
};

/* ---- read ---------------------------------------------------------------------------------------- */

struct hf_node_status;

/* A long-running read shares the store with other work in turns (apply/long_read.c). */
struct hf_reader_turn {
    /* Releases the store, so that other work can proceed while the read does about n_steps more steps of a few
     * nanoseconds each. Returns false if is_over is set. */
    bool (*has_all)(struct hf_reader_turn *t, uint64_t n_steps);
    bool is_over; /* the read must return at once; its result is discarded */
};

struct hf_read_ctx {
    struct hf_store *store;
    int64_t clock_ms;       /* the leader's log clock; 0 = use log time only */
    int64_t shown_clock_ms; /* the same, or an estimate if it is unknown; only for reporting remaining time, never for
                             * deciding expiry */
    uint64_t seed;
    const struct hf_node_status *status; /* for NOGATE commands; otherwise NULL */
    bool needs_tick;                     /* set by hf_read_row and hf_read_peek; the reply is then discarded */
    uint32_t hits, misses;               /* lookups, for HF_METRIC_HITS and HF_METRIC_MISSES */
    struct hf_reader_turn *turn;         /* for hf_read_has_all; NULL = no other work waits */
    size_t bytes_max;                    /* limits a multi-value reply (one value always fits); 0 = no limit */
    bool is_too_long;                    /* out: the limit was exceeded; the reply is then discarded */
    bool is_in_entry;                    /* nested in a write: the reply must be the same on all nodes */
    bool is_in_script;
    bool is_passive;        /* lookups do not count as a use of the key, for eviction */
    bool may_wait;          /* an XREAD that finds nothing returns the ids to resume after, as a PUSH */
    bool is_guess;          /* see HF_CMD_MAY_READ */
    bool needs_write;       /* out, with that or seems_to_read: it must run as a WRITE; the reply is then discarded */
    struct hf_slice user;   /* the user that scripts run as; "" = `default` */
    int64_t ready_in_ms;    /* out, if find_ready finds nothing: when to retry; 0 = only after a change */
    struct hf_reads *reads; /* as in hf_apply_ctx */
};

/* Read handlers must look up keys with these functions, which detect keys that have expired by clock_ms but not by log
 * time. */
struct hf_string;
/* Like hf_store_get_unless_long (store/long.h). */
bool hf_read_row(struct hf_read_ctx *cx, struct hf_slice key, struct hf_row *row, struct hf_string *string);
bool hf_read_peek(struct hf_read_ctx *cx, struct hf_slice key, struct hf_row *row);
/* Like hf_read_peek, for access to parts of a string. */
bool hf_read_string(struct hf_read_ctx *cx, struct hf_slice key, struct hf_row *row, struct hf_string *string);
/* The same for an item of a key that one of these functions has found. */
struct hf_item;
bool hf_read_item(struct hf_read_ctx *cx, struct hf_slice key, struct hf_slice name, struct hf_item *item);

/* ---- levels and versions ------------------------------------------------------------------------- */

/* What a read is guaranteed to see (docs/use/consistency.md). LINEARIZABLE: every write acknowledged before it began.
 * SESSION: everything that this connection has read or written, and the state of any token that it has waited for.
 * BOUNDED: every write acknowledged more than a given number of milliseconds before it began. EVENTUAL: some earlier
 * state. */
enum hf_read_level { HF_READ_LINEARIZABLE = 0, HF_READ_SESSION, HF_READ_BOUNDED, HF_READ_EVENTUAL };

/* The Redis version whose commands and replies Holdfast follows. Clients and scripts use it to detect features. */
#define HF_REDIS_VERSION        "7.2.5"
#define HF_REDIS_VERSION_NUMBER 0x00070205

/* ---- the table ----------------------------------------------------------------------------------- */

enum hf_command_flags {
    HF_CMD_WRITE = 1 << 0,
    HF_CMD_READ = 1 << 1,
    HF_CMD_LOCAL = 1 << 2,
    HF_CMD_NOGATE = 1 << 3,
    HF_CMD_FAST = 1 << 4,
    HF_CMD_ADMIN = 1 << 5,
    HF_CMD_NO_AUTH = 1 << 6,    /* allowed before AUTH */
    HF_CMD_LOADING = 1 << 7,    /* allowed while the node is not ready */
    HF_CMD_DENYOOM = 1 << 8,    /* may grow the state: refused when space is low */
    HF_CMD_FRAMING = 1 << 9,    /* LOCAL: waits for all earlier commands of the connection, because it changes the reply
                                 * protocol (HELLO, RESET) or shows their effects (CONFIG GET) */
    HF_CMD_SLOW_READ = 1 << 10, /* may visit the whole state (KEYS) */
    HF_CMD_OPERATE = 1 << 11,   /* see above; neither WRITE, READ nor LOCAL */
    HF_CMD_NO_MULTI = 1 << 12,  /* not allowed in a transaction or inside another command */
    HF_CMD_CLUSTER = 1 << 15,   /* only for clients of the cluster port */
    HF_CMD_SUBSCRIBED = 1 << 14,     /* allowed for a subscribed RESP2 client */
    HF_CMD_WRAPS = 1 << 13,          /* WRITE: contains other commands, which determine DENYOOM (hf_command_may_grow) */
    HF_CMD_RIGHTS = 1 << 16,         /* WRITE: changes users' rights or the map; never nested */
    HF_CMD_OWN_CONNECTION = 1 << 17, /* changes the protocol, user or message stream of the connection; not allowed if
                                      * browser requests share it */
    HF_CMD_OF_NODE = 1 << 18,        /* LOCAL: only inspects the node, so HF.NODE may run it anywhere */
    HF_CMD_ANY_USER = 1 << 19,       /* LOCAL: allowed for any authenticated user, regardless of categories */
    HF_CMD_SQL = 1 << 20,            /* WRITE or READ: its statements run on an SQL thread (shard/tables) */
    /* The following matter only with several shards. */
    HF_CMD_COMMON = 1 << 21,      /* uses the common state, so it has slot 0; a WRITE waits until the shards have it */
    HF_CMD_EVERY_SHARD = 1 << 22, /* concerns all slots, so an ordinary port runs it in every shard */
    HF_CMD_ONE_SHARD = 1 << 23,   /* is refused */

    HF_CMD_TENANT = 1 << 24, /* may run in the realm of a tenant, where all other commands are refused */
    /* WRITE: it often changes nothing. With is_guess, its `read` then replies as `apply` would, or sets needs_write. */
    HF_CMD_MAY_READ = 1 << 25,
};

/* Commands that concern the connection rather than the state. The Redis front end (dispatch for WAIT) handles them. */
enum hf_special {
    HF_SPECIAL_NONE = 0,
    HF_SPECIAL_MULTI,
    HF_SPECIAL_EXEC,
    HF_SPECIAL_DISCARD,
    HF_SPECIAL_WATCH,
    HF_SPECIAL_UNWATCH,
    HF_SPECIAL_READ,    /* HF.READ level [ms] command...: the inner command runs */
    HF_SPECIAL_WAIT,    /* HF.WAIT token [ms]: a NOGATE read that starts once the node has applied the index */
    HF_SPECIAL_IMPORT,  /* HIMPORT SET: runs as HF.HREPLACE */
    HF_SPECIAL_SELECT,  /* LOCAL; in a transaction, it applies to the commands after it */
    HF_SPECIAL_PUBLISH, /* WRITE: PUBLISH or SPUBLISH */
    HF_SPECIAL_LISTEN,  /* READ: after the reply, the front end sends the changes since its index (HF.WATCH) */
    HF_SPECIAL_NODE,    /* HF.NODE: dispatch queries the named node */
    HF_SPECIAL_QUIT,    /* LOCAL, and never queued by MULTI */
    HF_SPECIAL_RESET,   /* like QUIT; also clears the transaction, watched keys, read level, tokens and fieldsets */
};

/* How long a command blocks, and on which keys. */
struct hf_waits {
    int64_t timeout_ms; /* 0 = no timeout */
    uint32_t keys_max;  /* only this many leading keys; 0 = all */
    bool is_shared;     /* new data is for all waiters, not only the first */
    bool is_timed;      /* time alone can make it ready: find_ready sets ready_in_ms */
    uint32_t group;     /* XREADGROUP: position of the group's name. New data is for one waiter of each group */
    int64_t idle_ms;    /* with is_timed: it claims entries that have been idle so long */
};

/* The ACL categories of Redis, as bits in the order in which Redis lists them. */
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
const char *hf_category_name(unsigned i);        /* of bit i */
uint32_t hf_category_find(struct hf_slice name); /* ignores case; 0 = not found */

/* How a command accesses a key. */
enum hf_access { HF_ACCESS_READ = 1 << 0, HF_ACCESS_WRITE = 1 << 1 };

/* Which arguments name channels. `keys` may cover them too, but only to compute hash slots; they are not keys. */
enum hf_channels {
    HF_CHANNELS_NONE = 0,
    HF_CHANNELS_ONE, /* the first */
    HF_CHANNELS_ALL,
    HF_CHANNELS_PATTERNS,
    HF_CHANNELS_LEFT, /* all; no permission is required */
};

/* In the notation of ops.h. */
enum hf_planned_form {
    HF_PLANNED_NONE = 0,
    HF_PLANNED_KEY,   /* bytes key */
    HF_PLANNED_KEYS,  /* (bytes key)* */
    HF_PLANNED_PAIRS, /* (bytes key, bytes value)* */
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
    HF_GROUP_TOPIC,
    HF_GROUP_SQL,
};

/* Callbacks for nested commands, and for keys that the row's key positions do not cover. Each returns false to end the
 * visit. */
struct hf_inside {
    void *data;
    /* Receives the arguments of a nested command. */
    bool (*on_command)(void *data, const struct hf_args *words);
    /* Receives a key or object that the command itself accesses, or with is_prefix a prefix. access: see resource.h. */
    bool (*on_key)(void *data, struct hf_slice key, bool is_prefix, unsigned access);
};

#define HF_READY_ANYWAY     UINT32_MAX
#define HF_READY_WRONG_TYPE (UINT32_MAX - 1)
#define HF_READY_FAILS      (1u << 30)

struct hf_local_ctx;
struct hf_operation;
struct hf_operator_ops;
struct hf_placing;
struct hf_weight;

struct hf_command {
    const char *name; /* lower case; "client|id" style for subcommands */
    uint16_t op;      /* WRITE only; the numbers are permanent (ops.h) */
    int16_t arity;    /* including the name; negative = at least */
    uint32_t flags;
    uint32_t level; /* the feature level from which the log may contain it; 0 = any. Applies to WRITE rows and to nested
                     * READ rows */
    struct {
        int16_t first, last, step; /* first 0 = none; last < 0 counts from the end */
        int16_t count_at;          /* this argument is the number of further keys that follow it; 0 = none */
        int16_t store_from;        /* from this argument on, STORE or STOREDIST precedes one more key; 0 = none */
        int16_t streams_from;      /* from this argument on, STREAMS precedes keys and as many ids; 0 = none */
    } keys;
    /* The keys in the payload that apply always looks up (hf_planned_keys). */
    struct {
        enum hf_planned_form form;
        uint8_t offset; /* number of payload bytes before them */
    } planned_keys;
    struct hf_op_events events;
    enum hf_channels channels;
    const char *stands_for; /* the command that is translated into this one and whose permission it shares */
    int (*plan)(struct hf_plan *plan, const struct hf_args *args);
    void (*apply)(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out);
    void (*read)(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out);
    void (*local)(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out);
    void (*operate)(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args);
    /* For WRITE rows that also have `read`: reports whether these arguments, whose arity was checked, only read. The
     * command then runs as a READ and is not logged (SORT without STORE). */
    bool (*only_reads)(const struct hf_args *args);
    /* For WRITE rows that also have `read`, where the state determines whether the command writes: reports whether it
     * only reads, as far as this node knows. The command then starts as a READ, and its handler sets needs_write if
     * that was wrong. Any thread. */
    bool (*seems_to_read)(const struct hf_args *args);
    /* Lets such a row inspect a database that the node has opened. */
    void (*learn)(struct hf_store *store);
    /* For blocking commands: reports whether these arguments, whose arity was checked, block. False if they are
     * invalid. */
    bool (*waits)(const struct hf_args *args, struct hf_waits *out);
    /* For rows with `waits`: checks whether the command would find data now. Returns the 1-based number of the key that
     * has it, with HF_READY_FAILS set if another key makes the command fail with WRONGTYPE. Otherwise returns 0; or
     * HF_READY_WRONG_TYPE if a key has another type, which is an error only before the command has blocked; or
     * HF_READY_ANYWAY if there is an error to report, or no key whose wait queue matters. An entry to claim has the
     * number of its key plus the number of keys. */
    uint32_t (*find_ready)(struct hf_read_ctx *cx, const struct hf_args *args);
    /* Adds the weight of a payload (budget.h). Without it, the op has that of the table in weight.c. Any thread. */
    void (*weigh)(struct hf_weight *w, struct hf_reader *in);
    /* Replaces DENYOOM where that depends on the arguments. */
    bool (*may_grow)(const struct hf_args *args);
    /* For rows with nested commands or irregular key positions: visits them, up to the first argument that plan or read
     * would reject. */
    void (*visit)(const struct hf_args *args, const struct hf_inside *inside);
    /* For rows whose slot is not that of their keys: returns it, as hf_command_slot does. */
    int32_t (*slot)(const struct hf_args *args);
    /* For rows whose slot also depends on the definition of a topic (placed.h). */
    const struct hf_placing *placing;
    /* What the audit log records after the command has run: the kind (0 = nothing), and names. The names are n
     * arguments (0 = all) starting at `first` (0 = none), `step` apart (0 = 1), or else the reply. Values and anything
     * else that may be secret are never recorded. */
    struct {
        enum hf_audit_kind kind;
        uint8_t first, n, step;
        bool is_named_by_answer;
    } audit;
    /* Which arguments may be secret (secret.h). A row whose doc.args names a password must set this. */
    struct {
        uint8_t from;      /* this argument and all later ones; 0 = none */
        bool are_settings; /* instead, these are names and values of settings, whose rows decide */
        bool has_commands; /* the arguments contain a command, although the row does not wrap one */
    } secret;
    enum hf_special special;
    const struct hf_command *subcommands; /* ends with a row whose name is NULL */
    struct {
        enum hf_command_group group;
        const char *summary, *since, *complexity, *args; /* args: "key:key [count:integer]" */
    } doc;
    /* Set by hf_command_table_init. */
    uint16_t id;         /* dense number, for per-command statistics */
    uint32_t categories; /* enum hf_category: from Redis, or from flags and group, plus the row's own */
    uint8_t access[2];   /* enum hf_access: of the first key and of the others */
    bool has_variable_access;
    bool has_demand; /* hf_row_has_demand */
};

/* Builds the table from NULL-terminated lists of row arrays; each array ends with a row without a name. `internal` has
 * the rows that clients cannot name. Must be called before any other function here; idempotent, but not thread-safe.
 * hf_commands_init (local.h) calls it with all rows. */
void hf_command_table_init(const struct hf_command *const *sources, const struct hf_command *const *internal);
/* Looks up a command, ignoring case. Returns NULL if it is unknown. Any thread. */
const struct hf_command *hf_command_find(struct hf_slice name);
/* Returns the row to run for these arguments, descending into subcommands. For a WRITE row whose arguments only read,
 * this is a READ row with the same name and id. On failure, returns NULL with the exact Redis error in err: unknown
 * command, unknown subcommand or wrong number of arguments. */
const struct hf_command *hf_command_resolve(const struct hf_args *args, struct hf_reply *err);
/* Returns the READ variant of a WRITE row with only_reads, seems_to_read or HF_CMD_MAY_READ. */
const struct hf_command *hf_command_reader(const struct hf_command *row);
/* Returns the LOCAL variant of a READ row that also has `local`, which replies without the state (PUBSUB). */
const struct hf_command *hf_command_local(const struct hf_command *row);
/* Calls `learn` for all rows that have it. */
void hf_command_learn(struct hf_store *store);
/* Returns the row of an op, or NULL if the op is unknown. A node must stop at an entry with an unknown op. */
const struct hf_command *hf_command_by_op(uint16_t op);
/* Visits the keys, borrowed from the payload, that this planned command always looks up, so that they can be read
 * ahead. This is only a hint: for many commands it reports only the first key, or none. */
void hf_planned_keys(uint16_t op, struct hf_slice payload,
                     void (*cb)(void *data, unsigned database, struct hf_slice key), void *data);
/* Returns the feature level to which this planned command raises the cluster, or 0. */
uint32_t hf_command_raised_level(uint16_t op, struct hf_slice payload);
/* Reports whether this command, or a nested one, may grow the state (DENYOOM). */
bool hf_command_may_grow(const struct hf_command *cmd, const struct hf_args *args);
/* Looks up a row that only nodes submit; returns NULL if there is none. hf_command_find and hf_command_resolve do not
 * find these rows, and their id is UINT16_MAX, so they have no statistics of their own. */
const struct hf_command *hf_command_internal(struct hf_slice name);
/* The same by a command's arguments; also returns NULL if the arity is wrong. */
const struct hf_command *hf_command_resolve_internal(const struct hf_args *args);
/* Parses HF.READ; args begins with that word. On success, returns 0, sets *inner to the row of the inner command and
 * *skip to the number of words before it. Otherwise returns non-zero with the error in err. */
int hf_command_unwrap_read(const struct hf_args *args, enum hf_read_level *level, uint64_t *bound_ms,
                           const struct hf_command **inner, uint32_t *skip, struct hf_reply *err);
/* Returns the row for these arguments if HF.NODE may run it on any node, because it only reports on that node: LOCAL
 * with HF_CMD_OF_NODE, or READ|NOGATE. Otherwise returns NULL with the error in err. */
const struct hf_command *hf_command_resolve_of_node(const struct hf_args *args, struct hf_reply *err);
/* Reports whether MULTI may queue this command; if not, err has the error. LOCAL commands other than FRAMING ones are
 * allowed; the front end runs them after EXEC has succeeded. */
bool hf_command_may_queue(const struct hf_command *cmd, const struct hf_args *args, struct hf_reply *err);
bool hf_command_has_keys(const struct hf_command *cmd);
/* Iterates over the keys in the arguments: advances *at, which starts at 0, to the next key. Returns false at the
 * end. */
bool hf_command_next_key(const struct hf_command *cmd, const struct hf_args *args, uint32_t *at);
/* Return how the command accesses its n-th key, from 0: as enum hf_access, and as Redis key flags. */
unsigned hf_command_access(const struct hf_command *cmd, const struct hf_args *args, uint32_t n);
const char *hf_command_key_flags(const struct hf_command *cmd, const struct hf_args *args, uint32_t n);
/* Like hf_command_find, but also accepts subcommands, such as "client|list". */
const struct hf_command *hf_command_find_full(struct hf_slice name);
/* Return the number of rows that have an id, and the row with a given id. */
uint16_t hf_command_count(void);
const struct hf_command *hf_command_at(uint16_t id);
/* Returns the top-level rows in table order, terminated by NULL. */
const struct hf_command *const *hf_command_all(void);

/* Resets the plan and runs cmd->plan. Returns 0 with op and payload set, or non-zero with the error in
 * plan->refusal. */
int hf_command_plan(const struct hf_command *cmd, struct hf_plan *plan, const struct hf_args *args);

/* Appends the Markdown of docs/reference/commands.md. */
void hf_command_docs_markdown(struct hf_buf *out);

#endif
