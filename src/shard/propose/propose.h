/* propose.h: turns planned commands into log entries on the leader and reports their fate. Commands that arrive while
 * entries are in flight are packed into the next one; an idle leader adds no latency. Loop thread only, and independent
 * of sockets and lanes.
 *
 * The proposer also keeps the cluster's clock and proposes ticks for due keys. */
#ifndef HF_PROPOSE_PROPOSE_H
#define HF_PROPOSE_PROPOSE_H

#include "apply/apply.h"
#include "base/env.h"
#include "base/stats.h"
#include "command/command.h"
#include "consensus/consensus.h"
#include "entry/marks.h"

struct hf_proposer;

enum hf_fate {
    HF_FATE_APPLIED = 1, /* the reply is valid */
    HF_FATE_REFUSED,     /* not executed: never submitted, or another entry took its index */
    HF_FATE_UNKNOWN,     /* may still be executed: leadership was lost, or it timed out */
};

struct hf_propose_req { /* embedded in a structure of the caller */
    void *data;
    void (*cb)(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply);
    uint64_t trace;             /* of the command, 0 = none (trace/trace.h) */
    struct hf_buf *reply;       /* NULL, or an empty buffer that receives the reply before cb */
    struct hf_buf *spare;       /* NULL, or an empty buffer whose memory `reply` may take over */
    struct hf_slice user;       /* recorded as the sender (entry/senders.h); borrowed only for hf_propose */
    uint64_t account;           /* in which its reply counts (value/claim.h) */
    struct hf_slice mark_reply; /* with the next: for hf_turns_propose, if the command is another node's */
    enum hf_mark_kind mark_kind;
    bool has_no_debts;     /* its SQL queues no command for which another shard may delay the reply */
    uint64_t index;        /* out, with APPLIED: of the entry */
    uint32_t position;     /* likewise: in the entry */
    size_t bytes;          /* out, from hf_propose on: in the entry */
    uint64_t apply_ns;     /* out, with APPLIED: its time on the state thread */
    uint64_t committed_ns; /* out: when its entry was committed (boot clock), for a tick or the last command; or 0 */
    struct {
        void (*cb)(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply);
        struct hf_flow *flow;
        struct hf_cost *cost;
        uint64_t key, work_ns, proposed_ns, bytes_in_flight;
        bool is_first_run, is_variable;
    } turn; /* for dispatch/turns.c */
    /* private */
    struct hf_propose_req *next;
};

/* A read that runs between the commands of an entry. It has a reply only with HF_FATE_APPLIED, and unless it has
 * failed. */
struct hf_propose_read {
    struct hf_state_read read;
    void (*cb)(struct hf_propose_read *req, enum hf_fate fate);
};

struct hf_proposer_config {
    uint64_t entry_bytes_max;    /* a batch is closed at this size; a larger command goes alone */
    uint32_t entries_in_flight;  /* submitted and not yet committed; 0 = according to the commit time */
    uint64_t queue_bytes_max;    /* commands waiting for an entry, and entries not yet applied */
    uint64_t unknown_timeout_ms; /* a submitted entry that is not committed by then is UNKNOWN */
    uint64_t seed;
    struct hf_reply_pool *reply_pool; /* borrowed; NULL = no limit */
};

HF_MUST_CHECK int hf_proposer_open(struct hf_env *env, const struct hf_proposer_config *config,
                                   struct hf_consensus *consensus, struct hf_state *state, struct hf_stats *stats,
                                   int64_t log_time_ms, struct hf_proposer **out);
/* Outstanding requests become UNKNOWN if they were submitted, and REFUSED otherwise. */
void hf_proposer_close(struct hf_proposer *p);

/* Queues a planned command. On success the plan's payload is empty and the proposer owns the request until cb, which is
 * called exactly once, after this function returns. The reply is borrowed for cb, and is empty unless APPLIED. Errors:
 * HF_E_NOT_LEADER, HF_E_BUSY (queue_bytes_max), HF_E_LIMIT (too large for an entry). */
HF_MUST_CHECK int hf_propose(struct hf_proposer *p, struct hf_propose_req *req, struct hf_plan *plan);
/* The same with a mark. HF_E_NOT_LEADER also means that this node leads another term than the call has named. */
HF_MUST_CHECK int hf_propose_marked(struct hf_proposer *p, struct hf_propose_req *req, struct hf_plan *plan,
                                    const struct hf_mark *mark, uint64_t term);
/* Places a read after the commands proposed so far, in an entry that has not been submitted. Returns false if there is
 * none, unless it may open one. The callbacks of reads and commands have the order of their places. */
HF_MUST_CHECK bool hf_propose_read(struct hf_proposer *p, struct hf_propose_read *req, bool may_open);
/* After hf_propose: ends the entry with that command. Its replies do not wait for later entries. */
void hf_propose_cut(struct hf_proposer *p);
/* Requests an entry that advances log time to the leader's clock. Concurrent requests share one. The contract is that
 * of hf_propose, and the reply is empty. */
HF_MUST_CHECK int hf_propose_tick(struct hf_proposer *p, struct hf_propose_req *req);

/* Returns the leader's clock in milliseconds, which never goes back (clock.h). A follower returns the last applied log
 * time. */
int64_t hf_propose_clock_ms(struct hf_proposer *p);
/* Returns the cluster's clock as this node counts it, in any role, and the term of the leader from which it has it.
 * Returns 0 if the node does not know the clock yet. */
int64_t hf_propose_cluster_clock(struct hf_proposer *p, uint64_t *term);
/* Returns when the oldest of its unapplied entries was committed (boot clock), or 0 if there is none. */
uint64_t hf_propose_applying_since_ns(const struct hf_proposer *p);
/* Returns the bytes that are waiting or in flight. */
uint64_t hf_propose_queued_bytes(const struct hf_proposer *p);

/* ---- events of consensus and state, passed on by the replica ----------------------------------------------- */

/* Called for each committed entry in log order, before the state gets it. Returns the request through which the
 * proposer receives its replies, or NULL if it was not proposed here. Entries are matched by index, term and nonce
 * (R21). */
struct hf_state_entry *hf_propose_claim(struct hf_proposer *p, struct hf_log_entry *e);
/* consensus.has_next_entry. */
bool hf_propose_has_next(const struct hf_proposer *p);
/* consensus.is_applying. */
bool hf_propose_is_applying(const struct hf_proposer *p);
/* consensus.on_cluster_clock. */
void hf_propose_on_cluster_clock(struct hf_proposer *p, int64_t clock_ms, uint64_t term, bool is_leader);
void hf_propose_on_role(struct hf_proposer *p, enum hf_role role, uint64_t term);
/* Called after hf_state_swap with the log time of the new database. Entries submitted at an index that the swap has
 * skipped become UNKNOWN. */
void hf_propose_on_swap(struct hf_proposer *p, int64_t log_time_ms);
/* state.on_next_due. */
void hf_propose_on_next_due(struct hf_proposer *p, int64_t due_ms);

#endif
