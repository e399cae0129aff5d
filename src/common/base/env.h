/* env.h: the interface between a node and the operating system: time, timers, deferred tasks, worker threads, byte
 * streams and files. src/common/uv implements it with libuv and POSIX; the simulator implements it with virtual time, a
 * simulated network and a simulated disk. No other folder makes these system calls.
 *
 * Unless noted otherwise, functions must be called on the loop thread. Callbacks run on the loop thread, and never from
 * within the call that requested them. */
#ifndef HF_BASE_ENV_H
#define HF_BASE_ENV_H

#include "base/buf.h"
#include "base/err.h"
#include "base/fs.h"
#include "base/heap.h"

#include <stddef.h>
#include <stdint.h>

struct hf_env;

/* ---- timers -------------------------------------------------------------------------------------- */

/* A one-shot timer, embedded in its owner. Zero it and set data and cb before starting it. */
struct hf_timer {
    void *data;
    void (*cb)(struct hf_timer *timer);
    /* For periodic checks: an idle loop does not wake for this timer, unless it is HF_TIMER_SLACK_MS late. Has no
     * effect on delays below HF_TIMER_LAX_MS_MIN. */
    bool is_lax;
    /* private to the env */
    bool is_in_lax_heap;
    uint32_t heap_pos; /* 1-based; 0 = not started */
    uint64_t due_ms;
    uint64_t seq;
};
#define HF_TIMER_SLACK_MS   150u
#define HF_TIMER_LAX_MS_MIN 100u

static inline bool hf_timer_is_active(const struct hf_timer *t)
{
    return t->heap_pos != 0;
}

/* Whether the timer is active and due at or before this value of boot_ms. */
static inline bool hf_timer_is_due_by(const struct hf_timer *t, uint64_t boot_ms)
{
    return t->heap_pos != 0 && t->due_ms <= boot_ms;
}

/* ---- deferred tasks ------------------------------------------------------------------------------ */

/* A task runs once before the loop blocks again, after all stream input of the current turn has been delivered. Posting
 * a task that is already posted has no effect. Tasks posted by a task run in the next round of the same turn. Unpost a
 * task before freeing its owner. */
struct hf_task {
    void *data;
    void (*cb)(struct hf_task *task);
    /* private to the env */
    struct hf_task *next;
    bool posted;
};

/* ---- worker threads ------------------------------------------------------------------------------ */

/* A FIFO queue of jobs for a thread. It runs one job at a time, and the `done` callbacks run in the same order on the
 * loop thread. A job belongs to the executor from its submission until `done` returns. Open an executor directly only
 * at startup, for a thread that the node cannot run without; otherwise use base/worker.h. */
struct hf_executor;
struct hf_job {
    void *data;
    void (*run)(struct hf_job *job);  /* on the worker thread; may block */
    void (*done)(struct hf_job *job); /* on the loop thread */
    uint32_t payer;                   /* of what `run` allocates (base/payer.h); 0 = that of the thread */
    uint64_t account;                 /* of the tenant or user for whom it runs; 0 = the node */
    /* private to the env */
    struct hf_job *next;
    struct hf_executor *executor;
};

/* ---- byte streams -------------------------------------------------------------------------------- */

struct hf_stream;
struct hf_stream_codec; /* base/codec.h */
struct hf_message;      /* base/codec.h */
struct hf_tls_facts;

/* The callbacks of a stream. on_close is called exactly once for every stream, as the last callback, and the stream is
 * freed when it returns. Its rc is 0 if either side closed the stream; otherwise it is the error that broke the stream
 * or prevented the connection. */
struct hf_stream_events {
    void (*on_open)(struct hf_stream *s);                                 /* outgoing only; may be NULL */
    void (*on_data)(struct hf_stream *s, const uint8_t *bytes, size_t n); /* valid during the call */
    void (*on_drain)(struct hf_stream *s);                                /* the output queue is empty; may be NULL */
    void (*on_close)(struct hf_stream *s, int rc);
    /* The other side has finished sending but may still read. The stream stays open until hf_stream_close or an error.
     * If this is NULL, the stream closes automatically and queued output is lost. */
    void (*on_end)(struct hf_stream *s);
    /* Replaces on_data for a stream with a codec. The callee owns the message. */
    void (*on_message)(struct hf_stream *s, struct hf_message *m);
};

/* The methods of a kind of stream: the env provides TCP, src/common/tls and base/codec.h wrap another stream, and a
 * proxy (uv/io.h) represents a stream of an I/O thread. Call them through the functions below. */
struct hf_stream_ops {
    int (*write)(struct hf_stream *s, const uint8_t *bytes, size_t n);
    size_t (*queued)(struct hf_stream *s);
    size_t (*unconfirmed)(struct hf_stream *s);
    void (*read_stop)(struct hf_stream *s);
    void (*read_start)(struct hf_stream *s);
    void (*close)(struct hf_stream *s, bool flush);
    void (*reset)(struct hf_stream *s);
    void (*name)(struct hf_stream *s, bool peer, char *out, size_t cap);
    /* optional */
    int (*write_two)(struct hf_stream *s, struct hf_slice first, struct hf_slice second);
    int (*give)(struct hf_stream *s, struct hf_buf *bytes);
    size_t (*peek_queued)(struct hf_stream *s);
    /* proxies only; called by codec.c */
    void (*attach)(struct hf_stream *s, struct hf_stream_codec *codec);
    void (*send)(struct hf_stream *s, struct hf_message *first);
};

struct hf_stream {
    const struct hf_stream_ops *ops;
    const struct hf_stream_events *events;
    void *data;
    struct hf_env *env;
    struct hf_stream *under; /* the stream that this one wraps, or NULL */
    /* The result of the TLS handshake, or NULL. It is one allocation, which a proxy takes over. */
    struct hf_tls_facts *tls;
};

/* Sends or copies the bytes before returning. Whatever the kernel does not accept at once is queued without a limit, so
 * the caller must enforce one with hf_stream_queued. Returns 0, or HF_E_CLOSED if the stream is closed. */
static inline int hf_stream_write(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    return s->ops->write(s, bytes, n);
}

/* Like two calls of hf_stream_write, but a socket needs only one system call. */
int hf_stream_write_two(struct hf_stream *s, struct hf_slice first, struct hf_slice second);

/* Like hf_stream_write, but may take over the memory of a large buffer instead of copying it. The buffer is empty
 * afterwards, and must still be freed. */
int hf_stream_give(struct hf_stream *s, struct hf_buf *bytes);

/* The number of bytes that the kernel has not accepted yet. If it is not 0, on_drain follows. The queue of a proxy
 * includes what is on its way to the I/O thread, and may contain later output when on_drain is called. */
static inline size_t hf_stream_queued(struct hf_stream *s)
{
    return s->ops->queued(s);
}

/* The same number without the promise of on_drain, which costs a proxy two events between threads. */
static inline size_t hf_stream_peek_queued(struct hf_stream *s)
{
    return s->ops->peek_queued != NULL ? s->ops->peek_queued(s) : s->ops->queued(s);
}

/* The number of output bytes that the other machine has not acknowledged yet. In on_close, the number that it is not
 * known to have received. */
static inline size_t hf_stream_unconfirmed(struct hf_stream *s)
{
    return s->ops->unconfirmed(s);
}

/* Suspend and resume on_data, for back-pressure. A new stream is reading. */
static inline void hf_stream_read_stop(struct hf_stream *s)
{
    s->ops->read_stop(s);
}

static inline void hf_stream_read_start(struct hf_stream *s)
{
    s->ops->read_start(s);
}

/* With `flush`, queued output is still sent, for a few seconds at most; otherwise it is discarded. on_close is the only
 * callback that follows. May be called more than once. */
static inline void hf_stream_close(struct hf_stream *s, bool flush)
{
    s->ops->close(s, flush);
}

/* Like hf_stream_close without `flush`, but also discards unacknowledged output in the kernel. */
static inline void hf_stream_reset(struct hf_stream *s)
{
    s->ops->reset(s);
}

/* Writes "host:port" of the remote end (peer is true) or the local end: at most cap bytes, including the terminator. */
static inline void hf_stream_name(struct hf_stream *s, bool peer, char *out, size_t cap)
{
    s->ops->name(s, peer, out, cap);
}

/* Callbacks that do nothing, for a closing stream whose owner is gone before on_close. */
extern const struct hf_stream_events hf_stream_ignored;

struct hf_listener; /* opaque */

struct hf_listener_events {
    /* Reports an incoming stream. The callee must set s->events and s->data; reading starts after it returns. */
    void (*on_accept)(void *data, struct hf_stream *s);
};

/* ---- the table ----------------------------------------------------------------------------------- */

struct hf_env {
    /* Monotonic time that includes suspension of the machine (CLOCK_BOOTTIME). Never cached. Thread-safe. */
    uint64_t (*boot_ms)(struct hf_env *env);
    uint64_t (*boot_ns)(struct hf_env *env);
    /* Wall clock time in milliseconds since 1970; may jump. Thread-safe. */
    int64_t (*wall_ms)(struct hf_env *env);

    /* Starts or restarts the timer. It fires once, no earlier than delay_ms from now. */
    void (*timer_start)(struct hf_env *env, struct hf_timer *timer, uint64_t delay_ms);
    void (*timer_stop)(struct hf_env *env, struct hf_timer *timer); /* no-op when inactive */

    void (*post)(struct hf_env *env, struct hf_task *task);
    void (*unpost)(struct hf_env *env, struct hf_task *task); /* no-op when not posted */

    /* The name has at most 15 characters and is copied. top -H displays it. It determines the stack size, the priority
     * and whether executors share a thread; see the table in uv/executor.c. */
    HF_MUST_CHECK int (*executor_open)(struct hf_env *env, const char *name, struct hf_executor **out);
    /* Runs a function on the executor's thread and waits for it. Allowed only during startup, before the first job. */
    void (*executor_call)(struct hf_env *env, struct hf_executor *ex, void (*run)(void *data), void *data);
    /* Waits for all submitted jobs, calls their `done` callbacks, and frees the executor. The thread ends with its
     * last executor. */
    void (*executor_close)(struct hf_env *env, struct hf_executor *ex);
    void (*executor_submit)(struct hf_env *env, struct hf_executor *ex, struct hf_job *job);

    /* The address is "host:port" with an IPv4 address, an [IPv6] address or a name, and is copied. On success, *out is
     * a stream that will receive events. timeout_ms applies to each address of a name; it does not include name
     * resolution, which has no limit. */
    HF_MUST_CHECK int (*connect)(struct hf_env *env, const char *address, uint64_t timeout_ms,
                                 const struct hf_stream_events *events, void *data, struct hf_stream **out);
    HF_MUST_CHECK int (*listen)(struct hf_env *env, const char *address, const struct hf_listener_events *events,
                                void *data, struct hf_listener **out);
    void (*listener_close)(struct hf_env *env, struct hf_listener *l); /* frees it; no more on_accept */

    struct hf_fs *fs; /* thread-safe: called from worker threads */
};

/* ---- a heap of timers, shared by the implementations --------------------------------------------- */

struct hf_timer_heap {
    struct hf_heap heap;
    uint64_t next_seq; /* timers with equal due times fire in the order of starting */
};

void hf_timer_heap_free(struct hf_timer_heap *h);
void hf_timer_heap_insert(struct hf_timer_heap *h, struct hf_timer *t, uint64_t due_ms); /* re-inserts if active */
void hf_timer_heap_remove(struct hf_timer_heap *h, struct hf_timer *t);                  /* no-op when inactive */
struct hf_timer *hf_timer_heap_first(const struct hf_timer_heap *h);                     /* NULL when empty */

#endif
