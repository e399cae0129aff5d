/* budget.c: see budget.h. */
#include "engine/budget.h"

#include "base/gaps.h"
#include "base/payer.h"
#include "base/shares.h"

#include <pthread.h>
#include <time.h>

#define STEP_BYTES (UINT64_C(1) << 20)
/* Enough for the page cache and a sort, so that ordinary requests never wait. */
#define UNCOUNTED_BYTES (UINT64_C(4) << 20)
/* For one writer at a time. */
#define WRITER_UNCOUNTED_BYTES (UINT64_C(20) << 20)
/* A request may grow by this much without asking whether the node has room. */
#define SMALL_BYTES   (UINT64_C(1) << 20)
#define RESULT_COPIES 2 /* the results and the reply */
#define POLL_NS       2000000
/* A user may have this multiple of what remains free in the shared part. */
#define SHARE_FACTOR 3

static struct {
    pthread_mutex_t lock;
    struct hf_tally shared; /* bytes in use */
    uint64_t large_user;    /* the current or last one */
    bool has_large, has_uncounted_writer;
    struct hf_list waiters;
} node = {.lock = PTHREAD_MUTEX_INITIALIZER};

void budget_begin(struct budget *b, const struct hf_sql_limits *limits, bool is_writer)
{
    uint64_t total = limits->total_bytes != 0 ? limits->total_bytes : UINT64_MAX;
    uint64_t largest = limits->memory_bytes + RESULT_COPIES * limits->result_bytes + BUDGET_RESERVE_BYTES;

    b->large_bytes = largest < total - total / 8 ? largest : total - total / 8;
    b->shared_bytes = total - b->large_bytes;
    b->is_writer = is_writer;
    if (b->uncounted_bytes == 0)
        b->uncounted_bytes = UNCOUNTED_BYTES;
}

static void adjust_uncounted(struct budget *b, uint64_t bytes)
{
    bool has_more = b->uncounted_bytes == WRITER_UNCOUNTED_BYTES;
    bool wants_more = b->is_writer && bytes > (has_more ? 0 : UNCOUNTED_BYTES + b->granted_bytes);

    if (has_more == wants_more)
        return;
    pthread_mutex_lock(&node.lock);
    if (has_more || !node.has_uncounted_writer) {
        node.has_uncounted_writer = wants_more;
        b->uncounted_bytes = wants_more ? WRITER_UNCOUNTED_BYTES : UNCOUNTED_BYTES;
    }
    pthread_mutex_unlock(&node.lock);
}

static bool may_share(const struct budget *b, uint64_t more_bytes)
{
    uint64_t kept_free = b->user != 0 ? (hf_tally_of(&node.shared, b->user) + more_bytes) / SHARE_FACTOR : 0;

    return node.shared.total + more_bytes + kept_free <= b->shared_bytes;
}

static void end_turn(uint64_t user)
{
    struct hf_list own = {0};

    HF_LIST_EACH_SAFE (struct budget, b, &node.waiters, in_waiters) {
        if (b->user == user) {
            hf_list_remove(&node.waiters, &b->in_waiters);
            hf_list_append(&own, &b->in_waiters);
        }
    }
    while (!hf_list_is_empty(&own))
        hf_list_append(&node.waiters, hf_list_pop(&own));
}

/* Only the first waiter may take the large part, so that no waiter starves. */
static bool try_grant(struct budget *b, uint64_t bytes)
{
    const struct budget *first = HF_LIST_FIRST(struct budget, &node.waiters, in_waiters);
    uint64_t held = b->is_large ? 0 : b->granted_bytes;
    bool is_shared = bytes <= held || may_share(b, bytes - held);

    if (!is_shared && !b->is_large && (node.has_large || (first != NULL && first != b)))
        return false;
    if (b->is_large && is_shared)
        end_turn(b->user);
    if (b->is_large || !is_shared) {
        node.has_large = b->is_large = !is_shared;
        node.large_user = b->user;
    }
    hf_tally_add(&node.shared, b->user, (int64_t)(is_shared ? bytes : 0) - (int64_t)held);
    b->granted_bytes = bytes;
    return true;
}

/* A waiter has to poll must_stop anyway, so it needs no wakeup. */
static bool grant(struct budget *b, uint64_t bytes)
{
    bool is_granted, must_stop = false;

    pthread_mutex_lock(&node.lock);
    is_granted = try_grant(b, bytes);
    if (!is_granted) {
        hf_list_append(&node.waiters, &b->in_waiters);
        b->n_foreign_polls = 0;
        while (!is_granted && !must_stop) {
            b->n_foreign_polls = node.large_user != b->user ? b->n_foreign_polls + 1 : 0;
            pthread_mutex_unlock(&node.lock);
            nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
            must_stop = b->must_stop(b->data);
            pthread_mutex_lock(&node.lock);
            is_granted = !must_stop && try_grant(b, bytes);
        }
        hf_list_remove(&node.waiters, &b->in_waiters);
    }
    pthread_mutex_unlock(&node.lock);
    return is_granted;
}

/* A third of what the node does not need for itself remains for applying, and for the gaps of the allocator. */
static bool has_room(const struct budget *b, uint64_t more_bytes)
{
    return b->node_bytes == 0 ||
           (hf_mem_bytes() + more_bytes <= b->node_bytes / 3 * 2 + hf_payer_bytes(HF_PAYER_NODE) / 3 &&
            hf_gaps_leave_room(more_bytes, b->node_bytes - b->node_bytes / 8));
}

/* The charge comes first, so that commits on other threads see it. */
bool budget_reserve(struct budget *b, uint64_t bytes)
{
    bytes = bytes > SMALL_BYTES && b->node_bytes != 0 ? bytes : 0;
    if (bytes != b->reserved_bytes)
        hf_payer_charge(hf_payer, (int64_t)(bytes - b->reserved_bytes));
    b->reserved_bytes = bytes;
    if (bytes == 0 || has_room(b, 0))
        return true;
    hf_payer_charge(hf_payer, -(int64_t)bytes);
    b->reserved_bytes = 0;
    return false;
}

static bool cover(struct budget *b, uint64_t statement_bytes, uint64_t function_bytes, uint64_t result_bytes)
{
    uint64_t all = statement_bytes + function_bytes + RESULT_COPIES * result_bytes;
    uint64_t before = b->statement_bytes + b->function_bytes + RESULT_COPIES * b->result_bytes, counted, rounded;

    if (all > b->checked_bytes + SMALL_BYTES && b->refusal == BUDGET_NOT_REFUSED) {
        if (!has_room(b, all > before ? all - before : 0)) {
            b->refusal = BUDGET_SHORT;
            return false;
        }
        b->checked_bytes = all;
    } else if (all + 2 * SMALL_BYTES < b->checked_bytes || all == 0) {
        b->checked_bytes = all;
    }
    adjust_uncounted(b, all);
    counted = all > b->uncounted_bytes ? all - b->uncounted_bytes : 0;
    rounded = (counted + STEP_BYTES - 1) / STEP_BYTES * STEP_BYTES;
    if (counted <= b->granted_bytes) {
        if (rounded + STEP_BYTES < b->granted_bytes)
            (void)grant(b, rounded);
    } else if (b->refusal != BUDGET_NOT_REFUSED) {
        if (counted > b->granted_bytes + BUDGET_RESERVE_BYTES)
            return false;
    } else if (counted > b->large_bytes || !grant(b, rounded)) {
        b->refusal = counted > b->large_bytes ? BUDGET_EXCEEDED : BUDGET_TIMED_OUT;
        return false;
    }
    b->statement_bytes = statement_bytes;
    b->function_bytes = function_bytes;
    b->result_bytes = result_bytes;
    return true;
}

bool budget_set_statement(struct budget *b, uint64_t bytes)
{
    if (b->checked_bytes != 0 || bytes + RESULT_COPIES * b->result_bytes > SMALL_BYTES)
        return cover(b, bytes, b->function_bytes, b->result_bytes);
    b->statement_bytes = bytes; /* this is called for every allocation */
    return true;
}

bool budget_set_function(struct budget *b, uint64_t bytes)
{
    return bytes == b->function_bytes || cover(b, b->statement_bytes, bytes, b->result_bytes);
}

bool budget_set_results(struct budget *b, uint64_t bytes)
{
    return cover(b, b->statement_bytes, b->function_bytes, bytes);
}

void budget_end_statement(struct budget *b, uint64_t result_bytes)
{
    (void)cover(b, 0, b->function_bytes, result_bytes < b->result_bytes ? result_bytes : b->result_bytes);
    if (b->granted_bytes != 0 && b->function_bytes + RESULT_COPIES * b->result_bytes <= b->uncounted_bytes)
        (void)grant(b, 0);
    b->refusal = BUDGET_NOT_REFUSED;
}
