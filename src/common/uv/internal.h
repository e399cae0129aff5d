/* internal.h: declarations shared by the files of src/common/uv. */
#ifndef HF_UV_INTERNAL_H
#define HF_UV_INTERNAL_H

#include "base/address.h"
#include "base/assert.h"
#include "base/buf.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/stint.h"
#include "uv/uv_env.h"

#include <pthread.h>
#include <uv.h>

#define HF_UV_READ_BYTES 65536

struct uv_call; /* one hf_uv_call */
struct stream;
struct uv_signal_watch;
struct hf_uv_name;
struct addrinfo;

struct uv_env {
    struct hf_env env; /* must be first: other folders hold a pointer to it */
    struct hf_fs fs;
    uv_loop_t loop;
    uv_timer_t timer; /* armed for the first timer of the heap, just before the loop blocks */
    uv_prepare_t prepare;
    uv_check_t check;
    uv_idle_t idle; /* active while tasks wait: an active idle handle keeps the loop from blocking */
    uv_poll_t wake; /* of wake_fd, an eventfd */
    int wake_fd;
    struct hf_timer_heap timers, lax_timers;
    uint64_t armed_due_ms; /* 0 = not armed */
    struct hf_task *task_first, **task_last;
    size_t n_tasks;
    bool stopped;

    struct hf_executor *executors;
    struct hf_list streams, listeners;
    size_t n_streams;
    struct hf_stint input; /* of paced streams, in this turn */
    struct hf_list parked; /* those that wait for a later turn */
    struct uv_signal_watch *signals;
    struct hf_uv_name *names;
    unsigned n_lookups; /* name lookups in progress */

    /* `lock` protects what other threads pass to the loop: the done lists of all executors, the calls, the inbox, and
     * `asleep`. The loop sets `asleep` when it is about to block with no work pending. The first thread that adds work
     * clears it and wakes the loop, so a busy loop needs no wake-ups. */
    pthread_mutex_t lock;
    struct uv_call *call_first, **call_last;
    size_t n_done; /* jobs in done lists */
    struct hf_buf inbox;
    bool asleep;

    struct hf_buf events; /* the former inbox, while its events run */

    uint8_t read_buf[HF_UV_READ_BYTES]; /* shared by all streams; lent for the duration of on_data */
};

static inline struct uv_env *hf_uv_env_of(struct hf_env *env)
{
    return (struct uv_env *)(void *)env;
}

/* Wakes the loop. Any thread may call it after clearing `asleep`. */
void hf_uv_wake(struct uv_env *e);

/* Starts a thread that receives no signals. stack_bytes may be 0 for the default. */
HF_MUST_CHECK int hf_uv_thread_start(pthread_t *thread, size_t stack_bytes, void *(*run)(void *arg), void *arg);
/* The processor time of a running thread. */
uint64_t hf_uv_thread_ns(pthread_t thread);

/* events.c: calls from one env to another, in batches. They run in order, once in each turn of the receiver, together
 * with the input of its streams. */
typedef void hf_uv_event_fn(void *target, void *ptr, size_t n);
struct hf_uv_outbox {
    struct uv_env *from, *to;
    struct hf_buf events;
    struct hf_task task;
};
void hf_uv_outbox_init(struct hf_uv_outbox *box, struct uv_env *from, struct uv_env *to);
void hf_uv_send(struct hf_uv_outbox *box, hf_uv_event_fn *run, void *target, void *ptr, size_t n);
/* `ptr` of the event points to a copy of the bytes, which is valid during the call. */
void hf_uv_send_bytes(struct hf_uv_outbox *box, hf_uv_event_fn *run, void *target, const uint8_t *bytes, size_t n);
/* Moves the events to the receiver's inbox now, instead of in a task. */
void hf_uv_flush(struct hf_uv_outbox *box);
void hf_uv_run_events(struct uv_env *e);

/* libuv's codes are negated errno values or resolver errors; all of the latter map to "no connection". */
int hf_uv_err_to_hf(int uv_rc);

/* executor.c. take_done moves the done lists to the loop, with the lock held; run_done calls their callbacks. */
void hf_uv_executor_init(struct uv_env *e);
void hf_uv_executor_take_done(struct uv_env *e);
void hf_uv_executor_run_done(struct uv_env *e);

/* stream.c and listener.c fill in their part of the table. */
void hf_uv_stream_init(struct uv_env *e);
void hf_uv_listener_init(struct uv_env *e);
/* Takes over a connected socket, without reading from it yet. On failure, closes it and returns NULL. */
struct stream *hf_uv_stream_adopt(struct uv_env *e, int fd);
struct hf_stream *hf_uv_stream_public(struct stream *st);
void hf_uv_stream_start(struct stream *st);
/* Before each poll: begins a stint of input, in which the first parked streams are read. */
void hf_uv_streams_begin_turn(struct uv_env *e);
/* Close all of the env. */
void hf_uv_listeners_close(struct uv_env *e);
void hf_uv_streams_cancel(struct uv_env *e);
/* Is called once, immediately before the socket of a stream is closed, with its hf_stream_unconfirmed. */
struct hf_uv_watch {
    void (*cb)(struct hf_uv_watch *watch, size_t unconfirmed);
};
void hf_uv_stream_watch(struct stream *st, struct hf_uv_watch *watch);
/* Returns the watch of the socket at the bottom of `s`, or NULL if it has been called. */
struct hf_uv_watch *hf_uv_stream_watch_of(struct hf_stream *s);
/* hf_io_has_hung_up, for a descriptor and for a stream that wraps no other. */
bool hf_uv_socket_has_hung_up(int fd);
bool hf_uv_stream_has_hung_up(struct hf_stream *s);
/* Like hf_env.listen, but on_socket takes over each connected socket. */
HF_MUST_CHECK int hf_uv_listen(struct uv_env *e, const char *address, void (*on_socket)(void *data, int fd), void *data,
                               struct hf_listener **out);

/* address.c. Accepts numeric hosts only, and returns false for a name. */
bool hf_uv_address_numeric(const char *host, uint16_t port, struct sockaddr_storage *out);
void hf_uv_address_set_port(struct sockaddr_storage *addr, uint16_t port);
void hf_uv_address_format(const struct sockaddr_storage *addr, char *out, size_t cap);

/* resolver.c: name resolution, with a cache that lasts as long as the env. Loop thread only. */
#define HF_UV_ADDRESSES_MAX 8

struct hf_uv_addresses {
    size_t n;
    struct sockaddr_storage at[HF_UV_ADDRESSES_MAX]; /* port 0 */
};

/* Copies the distinct addresses of the list, as many as fit. */
void hf_uv_addresses_take(struct hf_uv_addresses *out, const struct addrinfo *list);

struct hf_uv_name_wait { /* embedded in the waiter */
    void (*cb)(struct hf_uv_name_wait *w);
    bool is_waiting;
    struct hf_uv_name_wait *next;
};

/* Names are reference-counted: each get needs one put. */
struct hf_uv_name *hf_uv_name_get(struct uv_env *e, const char *host);
void hf_uv_name_put(struct hf_uv_name *name);
/* Call this before each connection attempt. It starts a lookup, unless one is running or has just finished. Returns
 * true if no address is known yet; w->cb is then called when the lookup ends, without a time limit. Returns false if
 * the caller should proceed with hf_uv_name_addresses, which may be empty. */
bool hf_uv_name_ask(struct hf_uv_name *name, struct hf_uv_name_wait *w);
void hf_uv_name_leave(struct hf_uv_name *name, struct hf_uv_name_wait *w); /* no-op if it is not waiting */
const struct hf_uv_addresses *hf_uv_name_addresses(const struct hf_uv_name *name);
/* Reorders the addresses: the next attempt tries a good one first and a bad one last. */
void hf_uv_name_judge(struct hf_uv_name *name, const struct sockaddr_storage *addr, bool is_good);
/* Frees all names without waiting for lookups. */
void hf_uv_resolver_close(struct uv_env *e);

#endif
