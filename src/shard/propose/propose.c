/* propose.c: packs planned commands into log entries on the leader, and reports the result to each caller.
 *
 * A batch is one entry, and has these states:
 *
 *   open       commands are being added; it is submitted at the end of the loop turn if the window has room
 *   queued     it became full earlier, and is submitted first
 *   pending    submitted, with an index and a term, and not committed yet
 *   applying   committed, and in the queue of the state thread
 *
 * A batch that has not been submitted can be refused: it was not executed. The entry committed at its index decides a
 * pending batch: either it is the batch itself (same term and nonce), or the batch is refused for good (R21), as it is
 * by any earlier entry of a later term. If neither happens in time, its fate is UNKNOWN and it is forgotten. It does
 * not time out while it is committed and waits for room in the queue of a busy state, nor while it is applying.
 *
 * A write passes hf_propose and submit_batches into the log. Its entry returns through hf_propose_claim when it is
 * committed, and through on_applied with the replies. Batches and their buffers are reused. */
#include "propose/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/payer.h"
#include "base/util.h"
#include "command/budget.h"
#include "command/floors.h"
#include "entry/senders.h"
#include "trace/trace.h"

#include <inttypes.h>
#include <sys/mman.h>

/* No plan is larger: with its header, an entry must fit HF_JENTRY_BYTES_MAX of the journal. */
#define COMMAND_BYTES_MAX ((UINT64_C(1) << 30) - (1u << 20))
/* After a submit was put off (leadership is being handed over) or turned down before the role changed. */
#define RETRY_MS 10u
/* Between two checks of an overdue entry that waits for the state. */
#define OVERDUE_LOOK_MS 100u
/* A timer that is this late shows that the process was frozen. The news of its entries is still in its sockets. */
#define FROZEN_MS 250u
/* An entry has a millisecond more to be committed for so many bytes that it and the pending ones before it have. */
#define BYTES_PER_MS 8192u
/* Batches kept for use again, and the memory that each may keep. */
#define SPARE_BATCHES_MAX 256u
#define SPARE_BYTES_MAX   (1u << 20)

struct batch {
    struct hf_list_node in_list;
    struct hf_proposer *p;
    struct hf_state_entry apply;
    struct hf_entry_writer writer;
    struct hf_senders senders;
    struct hf_marks marks;
    uint64_t marks_term;        /* that the marked calls have named; 0 = there are none */
    struct hf_log_entry *entry; /* sealed and not submitted yet */
    struct hf_propose_req *commands, **commands_tail;
    struct hf_propose_req *ticks, **ticks_tail; /* want the stamp only */
    struct hf_state_read **reads_tail;          /* of apply.reads */
    uint32_t n_commands;
    size_t bytes;
    uint64_t weight_bytes; /* of its commands (command/budget.h) */
    uint64_t index, term, nonce;
    uint64_t submitted_ns, unknown_ns; /* the latter: when it is given up */
    uint64_t trace, traced_ns;         /* of its first command that has one, and when that came */
    uint64_t committed_ns;
    struct hf_buf times; /* the memory of apply.times_ns and apply.result.accounts */
    bool is_in_window, was_frozen;
};

/* ---- batches ------------------------------------------------------------------------------------------ */

static struct batch *first_batch(const struct hf_list *list)
{
    return HF_LIST_FIRST(struct batch, list, in_list);
}

static struct batch *pop_batch(struct hf_list *list)
{
    return HF_LIST_POP(struct batch, list, in_list);
}

static struct batch *take_batch(struct hf_proposer *p)
{
    struct batch *b = pop_batch(&p->spare);

    if (b) {
        p->n_spare--;
    } else {
        b = hf_calloc(1, sizeof *b);
        b->p = p;
    }
    b->commands_tail = &b->commands;
    b->ticks_tail = &b->ticks;
    b->reads_tail = &b->apply.reads;
    return b;
}

static void free_batch(struct batch *b)
{
    hf_log_entry_unref(b->entry);
    hf_entry_writer_free(&b->writer);
    hf_buf_free(&b->senders.runs);
    hf_buf_free(&b->marks.runs);
    hf_apply_result_free(&b->apply.result);
    hf_buf_free(&b->times);
    hf_free(b);
}

static void leave_window(struct hf_proposer *p, struct batch *b)
{
    b->is_in_window = false;
    p->n_window--;
    hf_gather_decided(&p->gather, b->n_commands);
}

static void recycle_batch(struct hf_proposer *p, struct batch *b)
{
    struct hf_entry_writer writer = b->writer;
    struct hf_buf times = b->times, marks = b->marks.runs;

    HF_ASSERT(b->commands == NULL);
    HF_ASSERT(b->ticks == NULL);
    if (p->n_spare >= SPARE_BATCHES_MAX || p->is_closed) {
        free_batch(b);
        return;
    }
    hf_log_entry_unref(b->entry);
    hf_apply_result_free(&b->apply.result);
    hf_buf_free(&b->senders.runs);
    if (writer.buf.cap + marks.cap > SPARE_BYTES_MAX) {
        hf_entry_writer_free(&writer);
        hf_buf_free(&marks);
    }
    marks.len = 0;
    memset(b, 0, sizeof *b);
    b->p = p;
    b->writer = writer;
    b->times = times;
    b->marks.runs = marks;
    hf_list_prepend(&p->spare, &b->in_list);
    p->n_spare++;
}

static void drop_bytes(struct hf_proposer *p, struct batch *b)
{
    HF_ASSERT(p->queued_bytes >= b->bytes);
    p->queued_bytes -= b->bytes;
    b->bytes = 0;
    hf_gauge_set(p->queue_gauge, (int64_t)p->queued_bytes);
}

/* Move a large reply out of the result, with its memory. Copying it to new pages would block the loop for longer than
 * a heartbeat. The replies behind it move to a new buffer; those before it are delivered already. */
static void take_reply(struct hf_apply_result *result, uint32_t position, struct hf_buf *out)
{
    struct hf_slice reply = hf_apply_result_at(result, position);
    uint32_t end = result->end[position];

    *out = result->replies.buf;
    result->replies.buf = (struct hf_buf){0};
    hf_buf_put(&result->replies.buf, out->data + end, out->len - end);
    for (uint32_t i = position; i < result->n; i++)
        result->end[i] -= end;
    memmove(out->data, reply.ptr, reply.len);
    out->len = reply.len;
}

#define RELEASE_BYTES (2u << 20) /* a multiple of every page size */

/* Returns the pages of the replies up to this delivered one to the kernel. The receivers keep copies, so the replies of
 * an entry would otherwise be in memory twice. */
static void release_delivered(const struct hf_buf *replies, struct hf_slice reply)
{
    size_t start = (size_t)(reply.ptr - replies->data), skew = (uintptr_t)replies->data % RELEASE_BYTES;
    size_t first = (skew + start) / RELEASE_BYTES, end = (skew + start + reply.len) / RELEASE_BYTES;

    if (first == 0) /* that range begins before the buffer */
        first = 1;
    if (first < end)
        (void)madvise(replies->data + (first * RELEASE_BYTES - skew), (end - first) * RELEASE_BYTES, MADV_DONTNEED);
}

static void tell_reads(struct batch *b, uint32_t position, enum hf_fate fate)
{
    while (b->apply.reads != NULL && b->apply.reads->position == position) {
        struct hf_propose_read *req = HF_CONTAINER_OF(b->apply.reads, struct hf_propose_read, read);

        b->apply.reads = req->read.next;
        req->cb(req, fate);
    }
}

/* Reports the fate to every request of a batch. Requests, commands and replies have the same order, so a position
 * identifies all three. The batch must not be in any list, because the callbacks may propose again. */
static void tell_batch(struct hf_proposer *p, struct batch *b, enum hf_fate fate)
{
    struct hf_propose_req *req = b->commands, *tick = b->ticks, *next;
    uint32_t position = 0;

    b->commands = b->ticks = NULL;
    drop_bytes(p, b);
    if (fate == HF_FATE_APPLIED && b->n_commands > 0)
        HF_ASSERT(b->apply.result.n == b->n_commands);
    for (; req; req = next, position++) {
        struct hf_slice reply = {0};

        tell_reads(b, position, fate);
        next = req->next;
        if (fate == HF_FATE_APPLIED) {
            reply = hf_apply_result_at(&b->apply.result, position);
            req->index = b->index;
            req->position = position;
            req->apply_ns = b->apply.times_ns[position + 1] - b->apply.times_ns[position];
        }
        req->committed_ns = next ? 0 : b->committed_ns;
        if (req->reply && reply.len > HF_BUF_LARGE_BYTES && reply.len > b->apply.result.replies.buf.len / 2) {
            hf_buf_free(req->reply);
            take_reply(&b->apply.result, position, req->reply);
            reply.len = 0;
        } else if (req->reply && reply.len != 0) {
            hf_buf_take_spare(req->reply, req->spare);
            hf_buf_put(req->reply, reply.ptr, reply.len);
        }
        req->cb(req, fate, req->reply ? hf_buf_slice(req->reply) : reply);
        if (reply.len != 0 && b->apply.result.replies.buf.len > RELEASE_BYTES)
            release_delivered(&b->apply.result.replies.buf, reply);
    }
    tell_reads(b, position, fate);
    for (; tick; tick = next) {
        next = tick->next;
        tick->committed_ns = b->committed_ns;
        tick->cb(tick, fate, hf_slice(NULL, 0));
    }
    if (fate == HF_FATE_UNKNOWN)
        hf_counter_add(p->unknown_total, b->n_commands);
}

static void finish_batch(struct hf_proposer *p, struct batch *b, enum hf_fate fate)
{
    HF_ASSERT(fate == HF_FATE_REFUSED || b->index != 0); /* only a submitted batch can have had an effect */
    if (b->is_in_window)
        leave_window(p, b);
    tell_batch(p, b, fate);
    recycle_batch(p, b);
}

/* Refuses the batches that were not submitted. No log has them, so their commands can safely go to another leader. */
static void refuse_waiting(struct hf_proposer *p)
{
    struct hf_list list = p->queued;
    struct batch *open = p->open, *b;

    p->queued = (struct hf_list){0};
    p->open = NULL;
    while ((b = pop_batch(&list)) != NULL) {
        HF_ASSERT(b->index == 0);
        finish_batch(p, b, HF_FATE_REFUSED);
    }
    if (open)
        finish_batch(p, open, HF_FATE_REFUSED);
}

/* ---- submitting --------------------------------------------------------------------------------------- */

/* Return how long the last pending entry may take. */
static uint64_t allowed_ms(const struct hf_proposer *p)
{
    uint64_t bytes = 0;

    HF_LIST_EACH (const struct batch, b, &p->pending, in_list)
        bytes += b->bytes;
    return p->config.unknown_timeout_ms + bytes / BYTES_PER_MS;
}

static void arm_unknown(struct hf_proposer *p)
{
    uint64_t now_ms, due_ms;

    if (hf_list_is_empty(&p->pending))
        return;
    due_ms = first_batch(&p->pending)->unknown_ns / 1000000 + 1;
    if (hf_timer_is_due_by(&p->unknown_timer, due_ms))
        return;
    now_ms = p->env->boot_ms(p->env);
    p->env->timer_start(p->env, &p->unknown_timer, due_ms > now_ms ? due_ms - now_ms : 0);
}

/* Gives up the batches that are overdue, for example because the leader has lost its majority. Their entries stay in
 * the log, and this or a later leader may still commit them, so they cannot be refused (R21). */
static void on_unknown_timer(struct hf_timer *timer)
{
    struct hf_proposer *p = timer->data;
    uint64_t now_ns = p->env->boot_ns(p->env);
    bool was_frozen = now_ns / 1000000 >= timer->due_ms + FROZEN_MS;
    struct batch *b;

    while ((b = first_batch(&p->pending)) != NULL && now_ns >= b->unknown_ns) {
        if (was_frozen && !b->was_frozen) { /* it gets its time once more, and the later ones wait (R987) */
            b->was_frozen = true;
            b->unknown_ns = now_ns + p->config.unknown_timeout_ms * 1000000;
            break;
        }
        if (b->index <= hf_consensus_deliverable_index(p->consensus) &&
            !hf_state_is_stuck(p->state, p->config.unknown_timeout_ms)) {
            b->unknown_ns = now_ns + OVERDUE_LOOK_MS * UINT64_C(1000000);
            break;
        }
        HF_LOG_WARN("propose", "a submitted entry was not committed in time: its outcome is unknown",
                    "index=%" PRIu64 " term=%" PRIu64 " commands=%" PRIu32, b->index, b->term, b->n_commands);
        hf_list_remove(&p->pending, &b->in_list);
        finish_batch(p, b, HF_FATE_UNKNOWN);
    }
    arm_unknown(p);
    p->env->post(p->env, &p->flush_task);
}

/* Turns the batch into an entry. The time and the random seed are chosen here, so that all nodes apply the commands
 * with the same ones. The nonce lets match_pending recognize the entry. */
static struct hf_log_entry *seal_batch(struct hf_proposer *p, struct batch *b)
{
    int64_t stamp_ms = hf_propose_stamp(p, &b->writer);

    HF_ASSERT(b->writer.count == b->n_commands); /* replies are matched to requests by position */
    hf_senders_finish(&b->senders, &b->writer);
    if (b->marks_term != 0)
        hf_marks_finish(&b->marks, &b->writer);

    hf_entry_mask_checksum(&b->writer);
    /* Never 0, which is what a batch without a proposal has. */
    b->nonce = hf_trace_nonce(b->trace, hf_prng_next(&p->prng));
    return hf_entry_finish(&b->writer, b->nonce, stamp_ms, hf_prng_next(&p->prng));
}

/* The next batch to go, out of its list; NULL when there is none. */
static struct batch *next_batch(struct hf_proposer *p)
{
    struct batch *b = pop_batch(&p->queued);

    if (!b) {
        b = p->open;
        p->open = NULL;
    }
    return b;
}

/* Consensus has not taken an entry. Submitting resumes after RETRY_MS, or at the next change of role. */
static void stall(struct hf_proposer *p)
{
    p->is_stalled = true;
    p->env->timer_start(p->env, &p->retry_timer, RETRY_MS);
}

/* Delays the next entry while members change their state faster than they can write it (consensus/pressure.c). */
static void pause_a_little(struct hf_proposer *p)
{
    uint32_t us = hf_consensus_entry_pause_us(p->consensus);

    if (us < 1000)
        return;
    hf_counter_add(p->pauses_total, 1);
    p->is_pausing = true;
    p->env->timer_start(p->env, &p->pause_timer, us / 1000);
}

/* Reports whether the open batch should wait for more commands, which then share its sync (gather.h). */
static bool should_gather(struct hf_proposer *p)
{
    struct hf_gathered open;
    uint64_t now_ns;
    uint32_t ms;

    if (!hf_list_is_empty(&p->queued) || !p->open)
        return false;
    open = (struct hf_gathered){p->open->n_commands, hf_entry_size(&p->open->writer), p->n_window};
    now_ns = p->env->boot_ns(p->env);
    ms = hf_gather_wait_ms(&p->gather, &open, now_ns);
    if (ms != 0 && !hf_timer_is_due_by(&p->gather_timer, now_ns / 1000000 + ms + 1))
        p->env->timer_start(p->env, &p->gather_timer, ms);
    return ms != 0;
}

static bool may_submit(const struct hf_proposer *p)
{
    return p->leads && p->is_clock_open && !p->is_stalled && !p->is_pausing;
}

bool hf_propose_has_next(const struct hf_proposer *p)
{
    return may_submit(p) && (p->open || !hf_list_is_empty(&p->queued));
}

bool hf_propose_is_applying(const struct hf_proposer *p)
{
    return !hf_list_is_empty(&p->pending) || !hf_list_is_empty(&p->applying);
}

/* Submits batches to the log (hf_consensus_submit in driver.c), oldest first, while the window of uncommitted entries
 * has room. It runs after the dispatcher, so the writes of one loop turn share an entry. While the window is full, the
 * open batch grows, so a higher load produces larger entries instead of more syncs. */
static void submit_batches(struct hf_proposer *p)
{
    struct batch *b;

    while (may_submit(p) && p->n_window < hf_gather_window(&p->gather) && !should_gather(p) &&
           (b = next_batch(p)) != NULL) {
        int rc;

        if (b->entry == NULL) {
            uint32_t former = hf_payer_use(HF_PAYER_NODE);

            b->entry = seal_batch(p, b);
            (void)hf_payer_use(former);
        }
        /* The role may change and entries may be committed inside this call: the batch is in no list now. */
        rc = hf_consensus_submit(p->consensus, b->entry, &b->index, &b->term);
        if (rc == HF_E_AGAIN) {
            hf_list_prepend(&p->queued, &b->in_list);
            stall(p);
            if (!p->leads)
                refuse_waiting(p);
            return;
        }
        if (rc < 0) {
            HF_ASSERT(rc == HF_E_NOT_LEADER);
            /* The change of role will be told; until then nothing more is taken. */
            stall(p);
            finish_batch(p, b, HF_FATE_REFUSED);
            refuse_waiting(p);
            return;
        }
        /* Once a later term has an entry, the caller's node repeats the calls that it has not found (R976). */
        HF_ASSERT(b->marks_term == 0 || b->marks_term == b->term);
        b->entry = NULL;
        b->submitted_ns = p->env->boot_ns(p->env);
        if (b->trace != 0)
            hf_trace_tell(&(struct hf_trace_span){
                .trace = b->trace, .stage = HF_TRACE_GATHER, .start_ns = b->traced_ns, .end_ns = b->submitted_ns});
        hf_list_append(&p->pending, &b->in_list);
        b->unknown_ns = b->submitted_ns + allowed_ms(p) * 1000000;
        if (p->leads && p->term == b->term) {
            b->is_in_window = true;
            p->n_window++;
            hf_gather_submitted(&p->gather, b->n_commands, b->submitted_ns);
            p->env->timer_stop(p->env, &p->gather_timer);
        }
        hf_counter_add(p->entries_total, 1);
        hf_counter_add(p->commands_total, b->n_commands);
        hf_histogram_record(p->commands_per_entry, b->n_commands);
        arm_unknown(p);
        pause_a_little(p);
    }
}

static void on_pause(struct hf_timer *timer)
{
    struct hf_proposer *p = timer->data;

    p->is_pausing = false;
    submit_batches(p);
}

static void on_gather_timer(struct hf_timer *timer)
{
    submit_batches(timer->data);
}

static void on_flush(struct hf_task *task)
{
    submit_batches(task->data);
}

static void on_retry(struct hf_timer *timer)
{
    struct hf_proposer *p = timer->data;

    p->is_stalled = false;
    submit_batches(p);
}

static struct batch *open_batch(struct hf_proposer *p)
{
    if (p->open == NULL) {
        p->open = take_batch(p);
        hf_entry_begin(&p->open->writer);
        p->open->bytes = hf_entry_size(&p->open->writer);
        p->queued_bytes += p->open->bytes;
    }
    p->env->post(p->env, &p->flush_task);
    return p->open;
}

/* Commands are accepted during a stall if a batch waits to be submitted again, as in a transfer of leadership. A stall
 * that has left nothing queued means that the core no longer leads. */
static bool takes_commands(const struct hf_proposer *p)
{
    return p->leads && !p->is_closed && (!p->is_stalled || !hf_list_is_empty(&p->queued));
}

/* Adds a planned command to the open batch, or to a new one if it does not fit. All errors precede the first change, so
 * the caller can try again later. The order of these calls is the order of the commands in the log. */
int hf_propose(struct hf_proposer *p, struct hf_propose_req *req, struct hf_plan *plan)
{
    size_t bytes = plan->payload.len + HF_ENTRY_COMMAND_HEADER_BYTES;
    struct hf_weight weight = {0};
    struct batch *b;
    uint32_t former;

    if (!takes_commands(p))
        return HF_E_NOT_LEADER;
    if (plan->payload.len > COMMAND_BYTES_MAX)
        return HF_E_LIMIT;
    if (!hf_queue_takes(p->queued_bytes, bytes, p->config.queue_bytes_max))
        return HF_E_BUSY;
    former = hf_payer_use(HF_PAYER_NODE); /* the entry can outlive the request, for a member that lags */
    if (plan->payload.len >= HF_ENTRY_SHARED_BYTES)
        hf_payer_take_over(HF_PAYER_NODE, plan->payload.data);
    b = open_batch(p);
    hf_weigh(&weight, plan->op, hf_buf_slice(&plan->payload));
    if (plan->demand.bytes > weight.bytes)
        weight.bytes = plan->demand.bytes;
    if (b->n_commands == HF_FLOORS_COMMANDS_MAX ||
        (b->n_commands > 0 && b->weight_bytes + weight.bytes > HF_ENTRY_WEIGHT_MAX) ||
        (b->n_commands > 0 && hf_entry_size(&b->writer) + b->senders.runs.len + bytes > p->config.entry_bytes_max)) {
        hf_list_append(&p->queued, &b->in_list);
        p->open = NULL;
        b = open_batch(p);
    }
    if (!hf_entry_move(&b->writer, plan->op, &plan->payload))
        HF_UNREACHABLE();
    hf_senders_add(&b->senders, b->n_commands, req->user);
    (void)hf_payer_use(former);
    if (req->trace != 0 && b->trace == 0) {
        b->trace = req->trace;
        b->traced_ns = p->env->boot_ns(p->env);
    }
    req->next = NULL;
    req->bytes = bytes;
    *b->commands_tail = req;
    b->commands_tail = &req->next;
    b->n_commands++;
    b->weight_bytes += weight.bytes;
    b->bytes += bytes;
    p->queued_bytes += bytes;
    hf_gauge_set(p->queue_gauge, (int64_t)p->queued_bytes);
    return 0;
}

int hf_propose_marked(struct hf_proposer *p, struct hf_propose_req *req, struct hf_plan *plan,
                      const struct hf_mark *mark, uint64_t term)
{
    struct batch *b = p->open;
    int rc;

    if (term != p->term)
        return HF_E_NOT_LEADER;
    if (b && b->marks_term != 0 && b->writer.buf.len + b->marks.runs.len > p->config.entry_bytes_max) {
        hf_list_append(&p->queued, &b->in_list);
        p->open = NULL;
    }
    rc = hf_propose(p, req, plan);
    if (rc == 0) {
        hf_marks_add(&p->open->marks, p->open->n_commands - 1, mark);
        p->open->marks_term = term;
        p->open->bytes += mark->reply.len;
        p->queued_bytes += mark->reply.len;
    }
    return rc;
}

bool hf_propose_read(struct hf_proposer *p, struct hf_propose_read *req, bool may_open)
{
    struct batch *b;

    if (!takes_commands(p) || (p->open == NULL && !may_open))
        return false;
    b = open_batch(p);
    req->read.position = b->n_commands;
    req->read.is_failed = true;
    req->read.next = NULL;
    *b->reads_tail = &req->read;
    b->reads_tail = &req->read.next;
    return true;
}

void hf_propose_cut(struct hf_proposer *p)
{
    HF_ASSERT(p->open != NULL && p->open->n_commands != 0);
    p->open->apply.ends_job = true;
    hf_list_append(&p->queued, &p->open->in_list);
    p->open = NULL;
}

int hf_propose_tick(struct hf_proposer *p, struct hf_propose_req *req)
{
    struct batch *b;

    if (!takes_commands(p))
        return HF_E_NOT_LEADER;
    /* Every entry carries a stamp, so a tick rides on whatever goes next and makes no entry larger. */
    b = open_batch(p);
    req->next = NULL;
    req->bytes = 0;
    *b->ticks_tail = req;
    b->ticks_tail = &req->next;
    return 0;
}

uint64_t hf_propose_applying_since_ns(const struct hf_proposer *p)
{
    const struct batch *b = first_batch(&p->applying);

    return b ? b->committed_ns : 0;
}

uint64_t hf_propose_queued_bytes(const struct hf_proposer *p)
{
    return p->queued_bytes;
}

/* ---- back from the log --------------------------------------------------------------------------------- */

/* The state thread has applied the entry of this batch. Only now are the replies known, since they depend on the
 * state. */
static void on_applied(struct hf_state_entry *req)
{
    struct batch *b = req->data;
    struct hf_proposer *p = b->p;

    hf_list_remove(&p->applying, &b->in_list);
    if (p->is_closed) {
        free_batch(b);
        if (hf_list_is_empty(&p->applying))
            hf_free(p);
        return;
    }
    if (req->is_failed) { /* it is committed: this node has it after a restart, the others without one */
        finish_batch(p, b, HF_FATE_UNKNOWN);
        return;
    }
    finish_batch(p, b, HF_FATE_APPLIED);
}

/* Removes and returns the batch that became the committed entry `e`, if any. An index alone does not identify it,
 * because a later leader may have replaced the entry there. An entry of a later term also proves that the batches of
 * earlier terms behind it will never be committed. Callbacks run after the walk, because they may propose again. */
static struct batch *match_pending(struct hf_proposer *p, const struct hf_log_entry *e, uint64_t nonce)
{
    struct hf_list refused = {0}, unknown = {0};
    struct batch *found = NULL, *lost;

    HF_LIST_EACH_SAFE (struct batch, b, &p->pending, in_list) {
        if (b->index > e->index && b->term >= e->term) {
            /* Indexes rise within a term; an older term's leftovers may stand before a newer one's. */
            if (b->term == p->term)
                break;
            continue;
        }
        hf_list_remove(&p->pending, &b->in_list);
        if (b->index >= e->index && b->term != e->term) { /* terms never decrease along a log (R987) */
            hf_list_append(&refused, &b->in_list);
        } else if (b->index == e->index && b->nonce == nonce) {
            HF_ASSERT(found == NULL);
            found = b;
        } else {
            /* Its index went by without being delivered (a snapshot replaced the log), or what stands there in our
             * own term is not what we wrote. Neither says whether it happened (R21). */
            HF_LOG_ERROR("propose", "a proposal cannot be found in the log: its outcome is unknown",
                         "index=%" PRIu64 " term=%" PRIu64 " delivered_index=%" PRIu64 " delivered_term=%" PRIu64,
                         b->index, b->term, e->index, e->term);
            hf_list_append(&unknown, &b->in_list);
        }
    }
    while ((lost = pop_batch(&refused)) != NULL)
        finish_batch(p, lost, HF_FATE_REFUSED);
    while ((lost = pop_batch(&unknown)) != NULL)
        finish_batch(p, lost, HF_FATE_UNKNOWN);
    return found;
}

/* The batch leaves the window at its commit, so the next entry is replicated while this one is applied. */
struct hf_state_entry *hf_propose_claim(struct hf_proposer *p, struct hf_log_entry *e)
{
    struct hf_entry_header header = {0};
    struct batch *b = NULL;
    uint64_t now_ns, *account;
    bool has_header = e->type == HF_ENTRY_COMMAND && hf_entry_peek(&header, hf_slice(e->data, e->len)) == 0;

    if (!hf_list_is_empty(&p->pending))
        b = match_pending(p, e, has_header ? header.nonce : 0);
    hf_propose_time_on_commit(p, e->term, has_header ? &header : NULL, b != NULL);
    if (p->open || !hf_list_is_empty(&p->queued))
        p->env->post(p->env, &p->flush_task);
    if (b == NULL)
        return NULL;
    now_ns = p->env->boot_ns(p->env);
    if (b->is_in_window) {
        leave_window(p, b);
        hf_gather_committed(&p->gather, b->bytes, p->open ? p->open->n_commands : 0, now_ns - b->submitted_ns, now_ns);
    }
    hf_histogram_record(p->commit_us, (now_ns - b->submitted_ns) / 1000);
    if (b->trace != 0)
        hf_trace_tell(&(struct hf_trace_span){.trace = b->trace,
                                              .stage = HF_TRACE_COMMIT,
                                              .start_ns = b->submitted_ns,
                                              .end_ns = now_ns,
                                              .index = e->index});
    b->committed_ns = now_ns;
    b->apply.times_ns = (void *)hf_buf_reserve(&b->times, (2 * b->n_commands + 1) * sizeof *b->apply.times_ns);
    b->apply.result.pool = p->config.reply_pool;
    b->apply.result.accounts = account = b->apply.times_ns + b->n_commands + 1;
    for (const struct hf_propose_req *req = b->commands; req != NULL; req = req->next)
        *account++ = req->account;
    b->apply.data = b;
    b->apply.cb = on_applied;
    b->apply.wants_replies = b->n_commands > 0;
    hf_list_append(&p->applying, &b->in_list);
    return &b->apply;
}

/* ---- role --------------------------------------------------------------------------------------------- */

/* The loss of leadership refuses only the batches that were not submitted. The next leader may commit the pending ones,
 * so they wait for match_pending or on_unknown_timer. */
void hf_propose_on_role(struct hf_proposer *p, enum hf_role role, uint64_t term)
{
    bool leads = role == HF_ROLE_LEADER;
    bool is_new_reign = leads && (!p->leads || term != p->term);
    bool ends_reign = p->leads && (!leads || term != p->term);

    if (!is_new_reign && !ends_reign) {
        /* Something else changed; a submit that was put off may go now. */
        if (leads && p->is_stalled)
            p->env->timer_start(p->env, &p->retry_timer, 0);
        return;
    }
    p->leads = leads;
    p->term = term;
    p->is_stalled = false;
    p->env->timer_stop(p->env, &p->retry_timer);
    /* Each term has its own window, so that the batches of an earlier one do not delay it. */
    HF_LIST_EACH (struct batch, b, &p->pending, in_list)
        b->is_in_window = false;
    p->n_window = 0;
    p->gather = (struct hf_gather){.window = p->config.entries_in_flight};
    hf_propose_time_on_role(p);
    if (ends_reign)
        refuse_waiting(p);
    p->env->post(p->env, &p->due_task);
}

/* ---- life --------------------------------------------------------------------------------------------- */

int hf_proposer_open(struct hf_env *env, const struct hf_proposer_config *config, struct hf_consensus *consensus,
                     struct hf_state *state, struct hf_stats *stats, int64_t log_time_ms, struct hf_proposer **out)
{
    struct hf_proposer *p;

    if (config->entry_bytes_max == 0 || config->unknown_timeout_ms == 0)
        return HF_E_INVALID;
    p = hf_calloc(1, sizeof *p);
    p->env = env;
    p->config = *config;
    p->consensus = consensus;
    p->state = state;
    hf_propose_time_init(p, log_time_ms);
    hf_propose_expiry_init(p);
    hf_prng_seed(&p->prng, config->seed);
    p->flush_task = (struct hf_task){.data = p, .cb = on_flush};
    p->pause_timer = (struct hf_timer){.data = p, .cb = on_pause};
    p->gather_timer = (struct hf_timer){.data = p, .cb = on_gather_timer};
    p->unknown_timer = (struct hf_timer){.data = p, .cb = on_unknown_timer};
    p->retry_timer = (struct hf_timer){.data = p, .cb = on_retry};
    p->entries_total = hf_stats_counter(stats, "propose_entries_total", NULL, "Entries submitted to the log");
    p->commands_total = hf_stats_counter(stats, "propose_commands_total", NULL, "Commands in submitted entries");
    p->pauses_total = hf_stats_counter(stats, "propose_pauses_total", NULL,
                                       "Entries delayed because members cannot write their state fast enough");
    p->ticks_total =
        hf_stats_counter(stats, "propose_ticks_total", NULL, "Entries proposed only because keys were due to expire");
    p->unknown_total = hf_stats_counter(stats, "unknown_outcomes_total", NULL,
                                        "Commands proposed here whose outcome this node did not learn");
    p->commands_per_entry =
        hf_stats_histogram(stats, "propose_commands_per_entry", NULL, "Commands packed into one entry");
    p->commit_us =
        hf_stats_histogram(stats, "propose_commit_us", NULL, "Time from the submission of an entry to its commit");
    p->queue_gauge =
        hf_stats_gauge(stats, "propose_queue_bytes", NULL,
                       "Bytes of commands waiting for an entry and of this node's entries that are not applied yet");
    *out = p;
    return 0;
}

void hf_proposer_close(struct hf_proposer *p)
{
    struct batch *b;

    if (!p)
        return;
    p->is_closed = true;
    p->env->unpost(p->env, &p->flush_task);
    p->env->unpost(p->env, &p->due_task);
    p->env->timer_stop(p->env, &p->unknown_timer);
    p->env->timer_stop(p->env, &p->retry_timer);
    p->env->timer_stop(p->env, &p->pause_timer);
    p->env->timer_stop(p->env, &p->gather_timer);
    p->env->timer_stop(p->env, &p->due_timer);
    p->env->timer_stop(p->env, &p->wall_timer);
    p->leads = false;
    while ((b = pop_batch(&p->pending)) != NULL)
        finish_batch(p, b, HF_FATE_UNKNOWN);
    refuse_waiting(p);
    while ((b = pop_batch(&p->spare)) != NULL)
        free_batch(b);
    /* A state that is closed first leaves none of these. Otherwise its callbacks free the rest, later. */
    HF_LIST_EACH (struct batch, applying, &p->applying, in_list)
        tell_batch(p, applying, HF_FATE_UNKNOWN);
    if (hf_list_is_empty(&p->applying))
        hf_free(p);
}
