/* check.h: the checkers. Each is a pure function of a history and fills in a verdict, which names each anomaly and the
 * smallest set of operations that shows it. The comment above each function states what it proves. */
#ifndef HF_JEPSEN_CHECK_H
#define HF_JEPSEN_CHECK_H

#include "jepsen/history.h"

#define HJ_ANOMALIES_KEPT  16u
#define HJ_FAULT_KINDS_MAX 12u
#define HJ_PIPELINE_MAX    10u

enum hj_result {
    HJ_VALID = 0,
    HJ_INVALID,
    HJ_UNDECIDED, /* a memory limit was reached, or there was too little to check */
};

/* A dependency between two operations of an anomaly; an arrow in the report. */
struct hj_link {
    uint32_t from, to; /* indexes into the history */
    char *label;
};

struct hj_anomaly {
    char *name;    /* "G-single", "stale read" */
    char *text;    /* a short explanation */
    uint32_t *ops; /* indexes into the history, in order */
    uint32_t n_ops;
    struct hj_link *links;
    uint32_t n_links;
};

struct hj_verdict {
    enum hj_result result;
    struct hj_anomaly anomalies[HJ_ANOMALIES_KEPT];
    uint32_t n_anomalies;  /* number kept */
    uint64_t found;        /* total number */
    struct hf_buf summary; /* one line of statistics on what was checked */
    const char *doubt;     /* why the result is undecided, or NULL */
};

void hj_verdict_free(struct hj_verdict *v);
/* Adds an anomaly and sets the result to HJ_INVALID; ops is copied. Returns NULL if there are so many anomalies that
 * this one is only counted. */
struct hj_anomaly *hj_report(struct hj_verdict *v, const char *name, const uint32_t *ops, uint32_t n_ops,
                             const char *fmt, ...) __attribute__((format(printf, 5, 6)));
/* `a` is the result of hj_report and may be NULL. */
void hj_link(struct hj_anomaly *a, uint32_t from, uint32_t to, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
/* Returns true if one of the kept anomalies has this name. */
bool hj_found(const struct hj_verdict *v, const char *name);

/* Registers (read, write, cas): each key is linearizable. Uses Wing and Gong's search with Lowe's cache of
 * configurations (128-bit hashes of the set of linearized operations and the value). An operation of unknown outcome
 * may take effect at any time after its invocation, or never. A key that needs more than `configurations` (0: 8
 * million, 16 bytes each) is undecided. The versions that reads return must increase with real time.
 *
 * Pipelined operations keep their order: each takes effect after the earlier ones of its connection that were answered.
 * From the parameter first-pipelined on, every HJ_PIPELINE_MAX consecutive processes belong to one connection.
 *
 * A value with a time to live (write-ttl) may disappear once the parameter ttl-percent (90) of that time has passed
 * since the invocation, and must not reappear. It must not be visible once the full time has passed since the reply
 * ("outlived its time"). With ttl-percent 0, used when clocks were skewed, only the first condition is checked. */
void hj_check_register(const struct hj_history *h, uint64_t configurations, struct hj_verdict *v);

/* List-append transactions: strict serializability. The longest read of a key gives its version order. The dependencies
 * between transactions, including real time, must be acyclic. Anomalies are named as by Adya and Elle: G0, G1a, G1b,
 * G1c, G-single and G2-item, with -realtime if the cycle needs a real-time edge; also "internal", "duplicate elements",
 * "garbage read" and "incompatible order". */
void hj_check_append(const struct hj_history *h, struct hj_verdict *v);

/* Bank: every read of all accounts sums to the parameter total, and no balance is negative unless the parameter
 * negative is 1. */
void hj_check_bank(const struct hj_history *h, struct hj_verdict *v);

/* Session guarantees; a session is a process, whichever nodes it uses. The writes of a key are ordered by the versions
 * that reads return, and by real time for values seen before a write began. A write depends transitively on everything
 * that its session had seen and written, and a read inherits the dependencies of the write that it returns. A later
 * read of an older value violates "read your writes", "monotonic reads", "monotonic writes" or "writes follow
 * reads". */
void hj_check_session(const struct hj_history *h, struct hj_verdict *v);

/* Bounded staleness: a bounded-read with bound b that began at t sees every write acknowledged before t - b, or a later
 * one. The parameter slack-ms (0) is added to b. Values cached by clients are checked in the same way. */
void hj_check_bounded(const struct hj_history *h, struct hj_verdict *v);

/* Exactly once: all replies to one (session, seq) are equal; different pairs on one key return different values; values
 * increase with real time; every read and reply is between what had certainly been added before it and what may have
 * been added by then. */
void hj_check_once(const struct hj_history *h, struct hj_verdict *v);

/* Locks: tokens are unique and increase with real time. No client acquires a lock while another certainly holds it,
 * that is, has not released it and is within the parameter ttl-percent (100) of its time. No fenced write is accepted
 * after a higher token was issued. The log of fenced writes never decreases, and contains all accepted writes and no
 * refused one. A lease lives for ttl-percent of its time unless it is revoked, and never returns; its locks and keys
 * end with it. */
void hj_check_lock(const struct hj_history *h, struct hj_verdict *v);

/* Topics and consumer groups. The sends and linearizable polls of each topic are linearizable (a complete check);
 * session polls are not older than what their process has seen; no poll has a gap. Anomalies: "lost write", "stale
 * poll", "duplicate", "reordered", "inconsistent offsets" (two values at one offset), "aborted read", "garbage read",
 * "read from the future", "poll skip", "nonmonotonic poll", "offset from nowhere". A group's committed offsets are
 * checked as registers: "wrong committed offset". */
void hj_check_stream(const struct hj_history *h, struct hj_verdict *v);

/* Work queues. Each element is linearizable (a complete check): it is enqueued once, claimed, and acknowledged once
 * under the last claim. When the queue is found empty, every element must have been acknowledged. The delivery order is
 * not checked, because consumers choose their elements. Anomalies: "acknowledged twice", "taken after its
 * acknowledgement", "stale acknowledgement", "garbage take", "aborted take", "lost element", "wrong claims". */
void hj_check_queue(const struct hj_history *h, struct hj_verdict *v);

/* Grow-only sets. Each element is linearizable. Anomalies: "lost element" (no later read saw it), "stale read",
 * "aborted read", "garbage read", "duplicate element", "read from the future". */
void hj_check_set(const struct hj_history *h, struct hj_verdict *v);

/* Lists and sorted sets as queues: each element is popped once, in push or score order, and keeps the increments of its
 * score. An element that disappears without a reply must have been taken by a pop of unknown outcome, which takes at
 * most one. Anomalies: "lost element", "popped twice", "came back", "out of order", "found empty", "stale read",
 * "reordered", "duplicate element", "garbage", "aborted push", "from the future", "lost raise", "raised twice". The
 * conditions are necessary for linearizability, but not sufficient. */
void hj_check_pop(const struct hj_history *h, struct hj_verdict *v);

/* Counters with positive increments, and unique numbers. Anomalies: "lost add", "added twice", "value went back",
 * "given twice". The conditions are necessary for linearizability, but not sufficient. */
void hj_check_counter(const struct hj_history *h, struct hj_verdict *v);

/* Pub/sub. A subscription receives each message published after it began exactly once, up to the last one that it
 * received ("missed message", "heard twice"); later messages may still be in transit. All subscriptions of a channel
 * see one order, in which an acknowledged message precedes those sent later ("different order", "out of order"). Other
 * anomalies: "garbage message", "aborted message", "from the future". */
void hj_check_news(const struct hj_history *h, struct hj_verdict *v);

/* Topics with Kafka's producers and read_committed consumers. An offset has one record and a record one offset
 * ("inconsistent offsets", "duplicate"), in real-time order ("reordered"). Consumers see every record that was
 * acknowledged and committed ("lost write", "stale read", "stuck"), none before its commit or without one ("dirty
 * read", "aborted read", "garbage read"), and all or nothing of a transaction of unknown outcome ("torn transaction").
 * The same holds for a group's offset in a transaction ("lost commit"). A producer cannot commit after another has
 * taken its id ("zombie commit"). Other anomalies: "keys and records differ", "unexpected response". */
void hj_check_broker(const struct hj_history *h, struct hj_verdict *v);

/* Exactly-once copying. At each audit, the output equals the input up to the committed offset ("copied twice", "not
 * copied", "copy without offset", "copy without original"). The input has every acknowledged record once, and the
 * offset includes every acknowledged commit ("lost write", "duplicate", "garbage read", "lost commit"). A final audit
 * finds all of the input copied, and consumers reach the end of both ("stuck"). After a restore, a record or an offset
 * implies all that were acknowledged before it was sent, in any partition ("not one instant"). */
void hj_check_copy(const struct hj_history *h, struct hj_verdict *v);

/* Tenants. The key, the table and the topic of a realm have one sequence of orders ("orders differ"), which includes
 * all that were acknowledged or read earlier, or before the state that it restores ("lost order"). It has none of
 * another tenant or of a dropped one with its name ("foreign order"), and none that was refused ("aborted read"). A
 * realm executes nothing after its successor has replied ("dead realm"). */
void hj_check_tenants(const struct hj_history *h, struct hj_verdict *v);

/* Calls and timers. The parameter total begins in the first of the `accounts`, and the last is the escrow. The last
 * journal has each acknowledged call once, and none that failed or was refused ("lost call", "paid twice", "aborted
 * call", "garbage entry", "negative balance"), in its table and its list ("keys and rows differ"). The timer of a
 * payment fires once, unless it is recalled ("lost timer", "fired twice", "fired after cancel", "recalled after
 * firing", "timer without its call"). Balances and refusals are those of the journal at a position that follows all
 * earlier replies
 * ("wrong total", "wrong reply", "stale reply"). */
void hj_check_calls(const struct hj_history *h, struct hj_verdict *v);

/* Availability, over any workload. */
struct hj_availability {
    uint64_t ok, fail, info;
    int64_t longest_gap, gap_at; /* the longest time without an ok, and when it began */
    int64_t recovery_max;        /* the longest time from a fault's end to the next ok */
    const char *recovery_fault;
    int64_t failover_max; /* the longest time from a fault's start to the next ok */
    uint32_t n_faults;
    int64_t after_last; /* from the end of the last fault to the next ok; HJ_NEVER: none came, -1: no fault */
    double served;      /* share of the 100 ms intervals between the first and last reply that contain an ok */
    struct hj_fault_count {
        const char *fault;
        uint32_t n, on_leader /* according to its text */, under_load /* with operations in flight at its start */;
        uint64_t under_way, unknown; /* operations in flight at its start, and those of them with unknown outcome */
        int64_t recovery_max, recovery_median; /* from its end to the next ok */
        int64_t outage_max, outage_median;     /* the longest time without an ok while it lasted */
    } faults[HJ_FAULT_KINDS_MAX];
    uint32_t n_kinds;
};
/* The histories must be from one run, so that they share their clock and notes. */
void hj_availability(const struct hj_history *const *histories, uint32_t n, struct hj_availability *out);
/* Reports "no progress" if nothing succeeded within limit_ns after the last fault ended. */
void hj_check_available(const struct hj_availability *a, int64_t limit_ns, struct hj_verdict *v);

/* Runs the checker for the history's workload; returns false if there is none. A history proves nothing if no operation
 * succeeded, or if one of its functions never did: it is then undecided, not valid. */
bool hj_check(const struct hj_history *h, struct hj_verdict *v);

/* ---- internals exposed for tests ---- */

/* The operations on one key, as input to the search. */
enum hj_reg_kind {
    HJ_REG_READ = 0, /* the value is `from` */
    HJ_REG_WRITE,    /* it becomes `to` */
    HJ_REG_CAS,      /* it is `from` and becomes `to` */
    HJ_REG_NOT,      /* it is not `from` */
};
struct hj_reg_op {
    enum hj_reg_kind kind;
    int64_t from, to, begin, end; /* end is HJ_NEVER if the outcome is unknown */
    uint32_t op;                  /* index into the history */
    uint32_t connection;          /* of a pipelined operation, otherwise 0 */
};
#define HJ_REG_FEW 100000u /* configuration limit for one of many small searches */
/* The initial value is HJ_NIL. Sorts ops in place by begin. */
enum hj_result hj_reg_search(struct hj_reg_op *ops, uint32_t n, uint64_t configurations, uint32_t *stuck_at);
/* Removes operations while that is sound and the rest is still not linearizable. Returns the new count. */
uint32_t hj_reg_minimise(struct hj_reg_op *ops, uint32_t n);

#endif
