/* budget.h: limits the memory of all SQL requests that run in this process to sql-total-memory.
 *
 * A request cannot know its needs in advance, and keeps what it has while it waits for more. The total therefore has
 * two parts. All requests draw on the shared part. One that finds it exhausted waits until there is room, or until it
 * can move to the large part, which holds one request at a time. That request never waits, so there is no deadlock.
 *
 * A user leaves some of the shared part to the others, and users take turns at the large part.
 *
 * What engines keep between statements and what other clients hold is not part of the total, so a request also fails if
 * the node has no room for its growth. It must not wait for that, since all that grow could wait for each other. */
#ifndef HF_ENGINE_BUDGET_H
#define HF_ENGINE_BUDGET_H

#include "base/list.h"
#include "base/sql_limits.h"

enum budget_refusal {
    BUDGET_NOT_REFUSED,
    BUDGET_EXCEEDED,  /* the request needs more than the large part */
    BUDGET_TIMED_OUT, /* must_stop has ended the wait */
    BUDGET_SHORT,     /* the node has no room */
};

#define BUDGET_SHORT_TEXT "the memory of the node is short; retry later"

/* The memory of one request. */
struct budget {
    bool (*must_stop)(void *data); /* polled during a wait; set by the owner */
    void *data;
    uint64_t node_bytes;      /* set by the owner; 0 = no limit */
    uint64_t user;            /* set by the owner while the request has no memory; 0 may have all of the shared part */
    uint64_t n_foreign_polls; /* the consecutive polls of this wait at which another user had the large part */
    enum budget_refusal refusal; /* in the current statement */
    uint64_t large_bytes;
    /* private */
    uint64_t shared_bytes, uncounted_bytes;
    uint64_t statement_bytes, function_bytes, result_bytes, granted_bytes, reserved_bytes, checked_bytes;
    bool is_writer, is_large;
    struct hf_list_node in_waiters;
};

void budget_begin(struct budget *b, const struct hf_sql_limits *limits, bool is_writer);
/* Set what SQLite has allocated for the current statement, the heap of the current function, and the size of the
 * request's results. An increase may wait, and returns false if it is refused. */
bool budget_set_statement(struct budget *b, uint64_t bytes);
bool budget_set_function(struct budget *b, uint64_t bytes);
bool budget_set_results(struct budget *b, uint64_t bytes);
void budget_end_statement(struct budget *b, uint64_t result_bytes);
/* Charges the thread's payer for memory that will be allocated outside SQLite, in place of the previous reservation.
 * Returns false if the node has no room. */
bool budget_reserve(struct budget *b, uint64_t bytes);
/* Available after a refusal, so that SQLite can roll the statement back. */
#define BUDGET_RESERVE_BYTES (4 << 20)

#endif
