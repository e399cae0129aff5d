/* env.h: everything a node needs from the outside world, as one table of functions: time, timers, deferred
 * tasks, worker threads, byte streams, files. src/common/uv implements it on libuv and POSIX; the simulator
 * implements it on virtual time, fake streams and a fake disk. No other folder calls the kernel for these.
 *
 * All functions are called on the loop thread unless said otherwise, and all callbacks come on the loop
 * thread, never from inside the call that asked for them. */
#ifndef HF_BASE_ENV_H
#define HF_BASE_ENV_H

#include "base/err.h"
#include "base/fs.h"
#include "base/heap.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct hf_env;

/* ---- timers -------------------------------------------------------------------------------------- */

/* One-shot timer, embedded by its owner. Zero-initialise, set data and cb, start. */
struct hf_timer {
    void *data;
    void (*cb)(struct hf_timer *timer);
    /* private to the env */
    uint64_t due_ms;
    uint64_t seq;
    uint32_t heap_pos; /* 1-based; 0 = not started */
};

static inline bool hf_timer_is_active(const struct hf_timer *t)
{
    return t->heap_pos != 0;
}

/* Started, and due at that time of boot_ms or earlier. */
static inline bool hf_timer_is_due_by(const struct hf_timer *t, uint64_t boot_ms)
{
    return t->heap_pos != 0 && t->due_ms <= boot_ms;
}

/* ---- deferred tasks ------------------------------------------------------------------------------ */

/* Work collected during a loop turn and run once before the loop blocks again (after all stream input of
 * this turn was delivered). Posting a posted task does nothing. A task may post itself or others again:
 * they run in the next round of the same turn, before blocking. Unpost before freeing the owner. */
struct hf_task {
    void *data;
    void (*cb)(struct hf_task *task);
    /* private to the env */
    struct hf_task *next;
    bool posted;
};

/* ---- worker threads ------------------------------------------------------------------------------ */

/* One worker thread with a FIFO queue. Jobs run in order, one at a time, on that thread; done comes in the
 * same order on the loop thread. The job belongs to the executor from submit until done returns. */
struct hf_executor;
struct hf_job {
    void *data;
    void (*run)(struct hf_job *job);  /* on the worker thread; may block */
    void (*done)(struct hf_job *job); /* on the loop thread */
    /* private to the env */
    struct hf_job *next;
};

/* ---- byte streams -------------------------------------------------------------------------------- */

struct hf_stream;

/* Callbacks of a stream; `data` is the stream's own `data` field. on_close is the last one and comes exactly
 * once for every stream (rc 0: the other side ended or we closed; else why it broke; for an outgoing stream
 * that never opened, the connect error). The stream is freed after on_close returns. */
struct hf_stream_events {
    void (*on_open)(struct hf_stream *s);                                 /* outgoing only; may be NULL */
    void (*on_data)(struct hf_stream *s, const uint8_t *bytes, size_t n); /* borrowed for the call */
    void (*on_drain)(struct hf_stream *s);                                /* queued output fell to 0; may be NULL */
    void (*on_close)(struct hf_stream *s, int rc);
    /* The other side sends nothing more, and may go on reading: the stream lives until hf_stream_close, or breaks.
     * NULL: it closes by itself, with what is queued lost. */
    void (*on_end)(struct hf_stream *s);
};

/* What a stream can do, by its kind: the env has TCP's, and others stand on top of a stream (src/common/tls). To be
 * called through the functions below. */
struct hf_stream_ops {
    int (*write)(struct hf_stream *s, const uint8_t *bytes, size_t n);
    size_t (*queued)(struct hf_stream *s);
    size_t (*unconfirmed)(struct hf_stream *s);
    void (*read_stop)(struct hf_stream *s);
    void (*read_start)(struct hf_stream *s);
    void (*close)(struct hf_stream *s, bool flush);
    void (*reset)(struct hf_stream *s);
    void (*name)(struct hf_stream *s, bool peer, char *out, size_t cap);
};

struct hf_stream {
    const struct hf_stream_ops *ops;
    const struct hf_stream_events *events;
    void *data;
    struct hf_env *env;
};

/* Bytes are copied or sent before it returns. What the kernel does not take at once is queued without a limit here: the
 * caller looks at hf_stream_queued and applies its own. 0, or HF_E_CLOSED after close. */
static inline int hf_stream_write(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    return s->ops->write(s, bytes, n);
}

/* Bytes not yet taken by the kernel. */
static inline size_t hf_stream_queued(struct hf_stream *s)
{
    return s->ops->queued(s);
}

/* Bytes of output that the other machine has not confirmed yet. In on_close: those that it never did, for all that is
 * known. */
static inline size_t hf_stream_unconfirmed(struct hf_stream *s)
{
    return s->ops->unconfirmed(s);
}

/* Stop / resume delivery of on_data (back-pressure). Streams start reading. */
static inline void hf_stream_read_stop(struct hf_stream *s)
{
    s->ops->read_stop(s);
}

static inline void hf_stream_read_start(struct hf_stream *s)
{
    s->ops->read_start(s);
}

/* flush: queued output is still sent (bounded by a few seconds); else dropped. on_close follows later, no other
 * callback does. Calling it twice is allowed. */
static inline void hf_stream_close(struct hf_stream *s, bool flush)
{
    s->ops->close(s, flush);
}

/* As hf_stream_close without flush, and what is unconfirmed is not sent any more either. */
static inline void hf_stream_reset(struct hf_stream *s)
{
    s->ops->reset(s);
}

/* "host:port" of the other end (peer true) or this end; writes at most cap bytes with the final 0. */
static inline void hf_stream_name(struct hf_stream *s, bool peer, char *out, size_t cap)
{
    s->ops->name(s, peer, out, cap);
}

/* For a stream that nobody listens to any more: it is being closed, and its on_close is still to come. */
extern const struct hf_stream_events hf_stream_ignored;

struct hf_listener; /* opaque */

struct hf_listener_events {
    /* A new incoming stream. The callee sets s->events and s->data before it returns; reading starts after. */
    void (*on_accept)(void *data, struct hf_stream *s);
};

/* ---- the table ----------------------------------------------------------------------------------- */

struct hf_env {
    /* Monotonic time that also runs while the machine sleeps (CLOCK_BOOTTIME), read afresh at each call,
     * never cached. Any thread. */
    uint64_t (*boot_ms)(struct hf_env *env);
    uint64_t (*boot_ns)(struct hf_env *env);
    /* Wall clock, ms since 1970. May jump. Any thread. */
    int64_t (*wall_ms)(struct hf_env *env);

    /* (Re)start: fires once, not before delay_ms from now. */
    void (*timer_start)(struct hf_env *env, struct hf_timer *timer, uint64_t delay_ms);
    void (*timer_stop)(struct hf_env *env, struct hf_timer *timer); /* no-op when inactive */

    void (*post)(struct hf_env *env, struct hf_task *task);
    void (*unpost)(struct hf_env *env, struct hf_task *task); /* no-op when not posted */

    /* name: at most 15 characters, shown by top -H; copied. */
    HF_MUST_CHECK int (*executor_open)(struct hf_env *env, const char *name, struct hf_executor **out);
    /* From now on its jobs give way to other threads where processors are scarce: for work that nobody waits for. */
    void (*executor_give_way)(struct hf_env *env, struct hf_executor *ex);
    /* Runs a function on its thread and waits for it: only while a node starts, before the first job. */
    void (*executor_call)(struct hf_env *env, struct hf_executor *ex, void (*run)(void *data), void *data);
    /* Waits for all submitted jobs to run, delivers their done callbacks, joins the thread, frees. */
    void (*executor_close)(struct hf_env *env, struct hf_executor *ex);
    void (*executor_submit)(struct hf_env *env, struct hf_executor *ex, struct hf_job *job);

    /* address: "host:port" (IPv4, [IPv6] or name); copied. On 0 *out is live and events will come. timeout_ms is for
     * each address of a name; finding the addresses does not count, and takes as long as name servers take. */
    HF_MUST_CHECK int (*connect)(struct hf_env *env, const char *address, uint64_t timeout_ms,
                                 const struct hf_stream_events *events, void *data, struct hf_stream **out);
    HF_MUST_CHECK int (*listen)(struct hf_env *env, const char *address, const struct hf_listener_events *events,
                                void *data, struct hf_listener **out);
    void (*listener_close)(struct hf_env *env, struct hf_listener *l); /* frees it; no accept afterwards */

    struct hf_fs *fs; /* thread-safe: called from worker threads */
};

/* ---- a heap of timers, shared by the implementations --------------------------------------------- */

struct hf_timer_heap {
    struct hf_heap heap;
    uint64_t next_seq; /* equal due times fire in the order they were started */
};

void hf_timer_heap_free(struct hf_timer_heap *h);
void hf_timer_heap_insert(struct hf_timer_heap *h, struct hf_timer *t, uint64_t due_ms); /* re-inserts if active */
void hf_timer_heap_remove(struct hf_timer_heap *h, struct hf_timer *t);                  /* no-op when inactive */
struct hf_timer *hf_timer_heap_first(const struct hf_timer_heap *h);                     /* NULL when empty */

#endif
