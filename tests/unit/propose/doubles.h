/* doubles.h: test doubles for the unit tests of propose, proxy and dispatch: an environment with a manual clock, a
 * consensus and a state that commit and apply on the test's request, and pairs of in-memory links. They define the
 * functions of the corresponding headers; the real implementations are not linked. */
#ifndef HF_TEST_DOUBLES_H
#define HF_TEST_DOUBLES_H

#include "apply/apply.h"
#include "base/env.h"
#include "base/stats.h"
#include "consensus/consensus.h"
#include "peer/peer.h"

/* ---- environment -------------------------------------------------------------------------------------- */

struct test_env {
    struct hf_env env;
    uint64_t boot_ns;
    int64_t wall_ms;
    struct hf_timer_heap timers;
    struct hf_task *tasks, **tasks_tail;
};
void test_env_init(struct test_env *te);
void test_env_free(struct test_env *te);
/* Run posted tasks until there are none: the end of a loop turn. */
void test_env_turn(struct test_env *te);
/* Move both clocks forward, firing timers on the way, with a turn after each. */
void test_env_pass(struct test_env *te, uint64_t ms);

/* ---- consensus ---------------------------------------------------------------------------------------- */

#define TEST_LOG_MAX   4096
#define TEST_NODES_MAX 8

struct hf_consensus {
    uint32_t shard;
    struct test_env *te;
    enum hf_role role;
    uint64_t term, leader;
    int submit_rc; /* if not 0, the result of submit */
    int64_t offset_ms;
    struct hf_log_entry *log[TEST_LOG_MAX]; /* by index, from 1 */
    uint64_t last_index, delivered_index, own_term_index;
    uint64_t commit_index; /* may be ahead of delivered_index during a pause */
    uint32_t submits, resumes, n_clocks_told;
    uint32_t pause_us; /* between entries */
    bool is_paused;
    struct hf_gate *gates, **gates_tail;
    uint32_t n_gates;
    struct hf_read_index *indexes, **indexes_tail; /* pending read index requests */
    uint32_t n_indexes, members_level;
    struct hf_link *links[TEST_NODES_MAX]; /* dialed, by node id */
    bool (*on_commit)(void *data, struct hf_log_entry *e);
    void *on_commit_data;
};
void test_consensus_init(struct hf_consensus *c, struct test_env *te);
void test_consensus_free(struct hf_consensus *c);
/* Deliver entries up to this index, or until the receiver asks for a pause. */
void test_consensus_commit(struct hf_consensus *c, uint64_t upto);
/* Replace the entry at index by one of another leader, and drop the entries after it. */
void test_consensus_overwrite(struct hf_consensus *c, uint64_t index, uint64_t term);
/* Complete all pending gates with rc. */
void test_consensus_answer_gates(struct hf_consensus *c, int rc);
/* Answer the oldest read index request; its asked_ms is the time of the request. */
void test_consensus_answer_index(struct hf_consensus *c, int rc, uint64_t index, int64_t clock_ms);

/* ---- state -------------------------------------------------------------------------------------------- */

/* Applying gives "index.position" as each command's reply. */
struct hf_state {
    const struct hf_map *map;
    struct hf_slice settings;
    uint32_t shard;
    struct hf_state_entry *entries, **entries_tail;
    struct hf_state_read *reads, **reads_tail;
    uint64_t queued_bytes, applied_index, queued_index;
    uint32_t level;
    int64_t log_time_ms, wall_offset_ms;
    uint32_t n_entries, n_reads;
    uint32_t padded_position, padding; /* the reply at this position of each entry is padded with this many zeros */
    bool is_stuck;
    bool has_failed; /* entries are returned without being applied */
    /* Fills in the reply of a read; NULL: "read". */
    void (*on_read)(struct hf_state *st, struct hf_state_read *read);
    unsigned feed_wants;
    uint64_t (*cost_ns)(uint16_t op); /* the time that a command is reported to have taken; NULL = none */
    uint64_t read_ns;                 /* likewise for a read */
};
void test_state_init(struct hf_state *st);
/* Apply at most n entries, then answer all waiting reads. */
void test_state_apply(struct hf_state *st, uint32_t n);
void test_state_answer_reads(struct hf_state *st);
/* Answer only the oldest read, after applying the entries submitted before it. */
void test_state_answer_read(struct hf_state *st);

/* ---- links -------------------------------------------------------------------------------------------- */

struct test_message {
    struct test_message *next;
    uint8_t type;
    size_t len;
    uint8_t bytes[];
};
struct hf_link {
    uint64_t node_id; /* of the other side */
    struct hf_link *other;
    bool is_closed; /* hf_link_close was called on this side */
    bool is_busy;
    int send_rc;
    size_t message_max; /* 0 = none */
    uint32_t sent;
    struct hf_link_loan loan;                 /* the last one, which is released after the call that lent it */
    struct test_message *inbox, **inbox_tail; /* messages in transit to this side */
};
void test_link_pair(struct hf_link *a, uint64_t a_id, struct hf_link *b, uint64_t b_id);
void test_link_free(struct hf_link *l);
/* Put bytes into a link's inbox as if the other side had sent them. */
void test_link_inject(struct hf_link *l, uint8_t type, struct hf_slice bytes);
/* The next message for this side, NULL when none; free it with hf_free. */
struct test_message *test_link_take(struct hf_link *l);

#endif
