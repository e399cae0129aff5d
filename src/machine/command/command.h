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
#include "command/events.h"
#include "entry/entry.h"
#include "store/store.h"
#include "value/reply.h"
#include "value/value.h"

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

/* ---- levels and versions ------------------------------------------------------------------------- */

/* What a read promises (docs/use/consistency.md). LINEARIZABLE: everything acknowledged to anyone before it was asked.
 * SESSION: everything that this connection has seen or written, and whatever a token that it was given stands for.
 * BOUNDED: everything acknowledged until so many milliseconds before it was asked. EVENTUAL: some state that was. */
enum hf_read_level { HF_READ_LINEARIZABLE = 0, HF_READ_SESSION, HF_READ_BOUNDED, HF_READ_EVENTUAL };

/* The Redis whose commands and replies are followed; clients and scripts decide by it what they may use. */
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

struct hf_local_ctx;
struct hf_operation;
struct hf_operator_ops;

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
    /* The keys in the payload that apply is sure to look up (hf_planned_keys). */
    struct {
        enum hf_planned_form form;
        uint8_t offset; /* number of payload bytes before them */
    } planned_keys;
    struct hf_op_events events;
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

/* Markdown of docs/reference/commands.md, and the names for completion in the shell. */
void hf_command_docs_markdown(struct hf_buf *out);

#endif
