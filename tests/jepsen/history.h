/* history.h: the requests of clients and their results, in memory and as text. This code uses no clock, sockets or
 * locks. The runner fills a history under its own lock; the checkers only read it.
 *
 * The text form is documented in docs/internals/jepsen.md. It has one line per event:
 *
 *     invoke TIME PROCESS NODE FUNCTION KEY IN...
 *     ok     TIME PROCESS NODE FUNCTION KEY IN... => OUT...
 *     fail   TIME PROCESS NODE FUNCTION KEY IN... ! WHY      (did not happen)
 *     info   TIME PROCESS NODE FUNCTION KEY IN... ! WHY      (may have happened, or may happen at any later time)
 *     note   TIME begin|end|point FAULT TEXT...
 *
 * TIME is in nanoseconds since the run began. A process has one operation in flight at a time. */
#ifndef HF_JEPSEN_HISTORY_H
#define HF_JEPSEN_HISTORY_H

#include "base/buf.h"

#include <stdint.h>

#define HJ_NIL   INT64_MIN /* "no value"; written as nil */
#define HJ_NEVER INT64_MAX
#define HJ_NOKEY 0u /* key number of functions without a key; written as - */
/* Begins the reason for a response that a correct broker never sends to this client. */
#define HJ_UNEXPECTED "UNEXPECTED"
/* The reason of an operation whose outcome is unknown only after hj_history_rewind. */
#define HJ_NEAR_POINT "acknowledged near the restore point"

/* hj_functions defines IN and OUT. Some functions (txn, balances, log) have micro-operations instead. */
enum hj_fn {
    HJ_READ = 0, /*                          => value version (nil: not asked for) */
    HJ_BREAD,    /* bound-ms                 => value version */
    HJ_WRITE,    /* value                    => version (nil: not returned) */
    HJ_CAS,      /* old new                  => 1 | 0 (it was not `old`) */
    HJ_TXN,      /* micro-operations r:KEY:LIST and a:KEY:VALUE; a read that was not answered is r:KEY:? */
    HJ_TRANSFER, /* from to amount           => 1 | 0 (insufficient balance) */
    HJ_BALANCES, /* micro-operations r:ACCOUNT:BALANCE, all accounts in one transaction */
    HJ_ADD,      /* session seq delta        => value afterwards; sent again with the same session and seq: a retry */
    HJ_ACQUIRE,  /* ttl-ms                   => token | nil (held by another client) */
    HJ_RELEASE,  /* token                    => 1 | 0 (no longer held) */
    HJ_FENCED,   /* token                    => 1; appends the token to the lock's log. Refused by the fence: fail */
    HJ_LOG,      /* one micro-operation r:LOCK:TOKENS, the contents of the log */
    HJ_GRANT,    /* ttl-ms                   => lease */
    HJ_KEEP,     /* lease                    => 1 | 0 (it had ended): renews the lease */
    HJ_REVOKE,   /* lease                    => 1 | 0 (it had ended) */
    HJ_LACQUIRE, /* lease                    => token | nil: the lock for as long as the lease lives */
    HJ_ATTACH,   /* lease                    => 1 | 0: writes the key, which lives as long as the lease */
    HJ_PRESENT,  /* lease                    => 1 | 0: whether the attached key exists */
    HJ_PRODUCE,  /* value                    => offset; sent again with the same value: a retry */
    HJ_POLL,     /* offset level, r:TOPIC:VALUES: the values from the offset on, nil where there is none (yet) */
    HJ_COMMIT,   /* old new                  => 1 | 0 (it was not `old`); the key is a consumer group's */
    HJ_OFFSET,   /*                          => what the group committed, nil: nothing */
    HJ_ENQUEUE,  /* value                    => position */
    HJ_TAKE,   /* value old new            => 1 | 0: claims the element for `new`; it was ready (0) or claimed by old */
    HJ_ACK,    /* value claim              => 1 | 0: completes the element if this claim is still current */
    HJ_DRAIN,  /*                          => 1: nothing was left in the queue */
    HJ_INSERT, /* element                  => (nothing) */
    HJ_ELEMENTS,  /* one micro-operation r:SET:ELEMENTS */
    HJ_INCR,      /* delta                    => value afterwards */
    HJ_WRITE_TTL, /* value ttl-ms            => version (nil: not returned) */
    HJ_PUSH,      /* value score (nil: append to a list) */
    HJ_POP,       /*                         => value score (nil: of a list) of the first element; nil nil: none */
    HJ_RAISE,     /* value delta             => score afterwards, nil: it was not there */
    HJ_PUBLISH,   /* value                    => number of receivers */
    HJ_SUBSCRIBE, /* subscription: receives what is published to the channel from now on */
    HJ_HEAR,      /* subscription, r:CHANNEL:VALUES: the messages received since the last call */
    HJ_INIT,      /* instance: starts a producer; the key is its transactional id, if any */
    HJ_SEND,      /* value txn (0: none)      => offset; sent again with the same value: a retry */
    HJ_JOIN,      /* txn: adds the key, a topic or a group, to the transaction */
    HJ_PEND,      /* txn: commits this number as the group's offset, in that transaction */
    HJ_END,       /* txn instance is-commit; the key is the transactional id */
    HJ_FETCH,     /* offset is-final, r:TOPIC:VALUES => end; nil for a marker or an aborted record */
    HJ_EMIT,      /* value                    => offset count: appends a record and increments a key, atomically */
    HJ_AUDIT,     /* is-final, r:INPUT:VALUES r:OUTPUT:VALUES => committed offset, number of records before it */
    HJ_ORDER,     /* life realm value         => the number of orders afterwards; the key is the tenant */
    HJ_ORDERS,    /* life realm, r:SOURCE:VALUES: all orders in the tenant's key, table or topic */
    HJ_REPLACE,   /* life realm length        => new realm: restores a state with at least so many orders */
    HJ_PAY,    /* number from amount       => 1 | 0 (refused), the journal's length before; the key is now or later */
    HJ_RECALL, /* number                   => the same: cancels the timer of a payment, and refunds it */
    HJ_STATEMENT, /* r:accounts:BALANCES      => the journal's length */
    HJ_JOURNAL,   /* r:table:ENTRIES r:list:ENTRIES: the journal, after the timers have had their time */
    HJ_FN_COUNT
};

/* An entry of a journal is HJ_ENTRY_KINDS times the number of a payment, plus one of these. */
enum { HJ_ENTRY_PAID = 1, HJ_ENTRY_SETTLED, HJ_ENTRY_RECALLED, HJ_ENTRY_KINDS };

struct hj_function {
    const char *name;
    uint8_t n_in, n_out;
    bool has_mops, is_read; /* is_read: it changes nothing, so an unknown outcome does not matter */
};
extern const struct hj_function hj_functions[HJ_FN_COUNT];

/* The consistency level of a poll. */
enum hj_level {
    HJ_LINEARIZABLE = 0,
    HJ_SESSION, /* all that this process has seen and written */
    HJ_EVENTUAL,
};

enum hj_outcome {
    HJ_OPEN = 0, /* in flight; at the end of a history, equivalent to info */
    HJ_OK,
    HJ_FAIL,
    HJ_INFO,
};

struct hj_mop {
    bool is_append, is_known; /* !is_known: a read without a reply */
    uint32_t key;
    int64_t value;     /* appended */
    uint32_t first, n; /* what was read: vals[first .. first + n) */
};

struct hj_op {
    int64_t begin, end; /* end: time of the last event, including info; see hj_op_end */
    int64_t in[3], out[2];
    uint32_t process, key, first_mop, n_mops;
    uint32_t why; /* number of a name, 0 = none */
    uint8_t node, fn, outcome;
};

enum hj_note_kind {
    HJ_NOTE_BEGIN = 0,
    HJ_NOTE_END,
    HJ_NOTE_POINT,
};

struct hj_note {
    int64_t time;
    enum hj_note_kind kind;
    char *fault, *text;
};

/* Interned names (keys and reasons, but not nodes). Number 0 is "-". */
struct hj_names {
    char **at;
    uint32_t n, cap;
    uint32_t *table;
    uint32_t table_size;
};

struct hj_history {
    char *workload;
    struct hj_op *ops; /* in invocation order */
    uint32_t n, cap;
    struct hj_mop *mops;
    uint32_t n_mops, cap_mops;
    int64_t *vals;
    uint32_t n_vals, cap_vals;
    struct hj_note *notes;
    uint32_t n_notes, cap_notes;
    struct hj_names keys, reasons;
    struct hf_buf params; /* lines "name value\n": checker parameters, such as total or accounts */
};

void hj_history_init(struct hj_history *h, const char *workload);
void hj_history_free(struct hj_history *h);

/* Convert between a name and its number; a new name is added. */
uint32_t hj_name(struct hj_names *names, const char *text, size_t len);
static inline uint32_t hj_key(struct hj_history *h, const char *key)
{
    return hj_name(&h->keys, key, strlen(key));
}
static inline const char *hj_key_text(const struct hj_history *h, uint32_t key)
{
    return h->keys.at[key];
}

/* Begins an operation and returns its number, for hj_complete. node 0: none. The micro-operations of a txn must be
 * added before the next operation begins. */
uint32_t hj_invoke(struct hj_history *h, int64_t time, uint32_t process, unsigned node, enum hj_fn fn, uint32_t key,
                   const int64_t *in);
void hj_invoke_mop(struct hj_history *h, uint32_t op, bool is_append, uint32_t key, int64_t value);
/* out: the function's results, for HJ_OK only. why may be NULL. */
void hj_complete(struct hj_history *h, uint32_t op, int64_t time, enum hj_outcome outcome, const int64_t *out,
                 const char *why);
/* Records the result of micro-operation i, a read. */
void hj_answer_mop(struct hj_history *h, uint32_t op, uint32_t i, const int64_t *list, uint32_t n);
void hj_note(struct hj_history *h, int64_t time, enum hj_note_kind kind, const char *fault, const char *text);
void hj_param(struct hj_history *h, const char *name, int64_t value);
int64_t hj_param_of(const struct hj_history *h, const char *name, int64_t otherwise);
/* Fills `to`, which has no keys yet, with the past of a cluster that was restored to an instant between the times
 * `from` and `until`. It omits the notes, the operations that began later, and the reads that ended after `from`. A
 * write that was acknowledged after `from` gets an unknown outcome, but keeps its end. */
void hj_history_rewind(struct hj_history *to, const struct hj_history *h, int64_t from, int64_t until);

/* Operations grouped by key, in history order: those of key k are ops[first[k]] up to ops[first[k + 1]]. */
struct hj_index {
    uint32_t *first, *ops;
};
void hj_index_init(struct hj_index *index, const struct hj_history *h);
void hj_index_free(struct hj_index *index);

/* Returns `percent` of `ms`, in nanoseconds. */
static inline int64_t hj_share_of(int64_t ms, int64_t percent)
{
    const int64_t most = INT64_C(1000000000000); /* an edited history may contain any value */

    ms = ms < -most ? -most : ms > most ? most : ms;
    percent = percent < 0 ? 0 : percent > 100 ? 100 : percent;
    return ms * 10000 * percent;
}

/* Returns the completion time, or HJ_NEVER if the operation was not answered. */
static inline int64_t hj_op_end(const struct hj_op *op)
{
    return op->outcome == HJ_OK ? op->end : HJ_NEVER;
}
/* Returns true if the operation has no reply but may have happened. */
static inline bool hj_op_is_unknown(const struct hj_op *op)
{
    return op->outcome == HJ_INFO || op->outcome == HJ_OPEN;
}

/* Formats an operation on one line, without its times: "3@n1 cas k4 1 2 => 1". */
void hj_op_describe(const struct hj_history *h, uint32_t op, struct hf_buf *out);

/* The text form. On error hj_read_text returns false with a message ("line 7: ...") in *problem, which the caller
 * frees. An invocation without a completion is an open operation; a completion without an invocation is an error. */
void hj_write_text(const struct hj_history *h, struct hf_buf *out);
bool hj_read_text(struct hj_history *h, const char *text, size_t len, char **problem);
/* Writes one vector of maps with :index :type :process :f :value :time, as Knossos and Elle read it. If `key` is not
 * NULL, writes only its operations, with plain values (Knossos checks one register at a time); otherwise register
 * values are [key value]. */
void hj_write_edn(const struct hj_history *h, const char *key, struct hf_buf *out);

#endif
