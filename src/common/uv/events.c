/* events.c: batches of calls from one env to another.
 *
 * The sender collects events in its outbox without a lock. A task appends them to the receiver's inbox, and wakes the
 * receiver only if it is asleep (see struct uv_env). The receiver takes its inbox once in each turn, so that events
 * cannot keep it from its timers and sockets. */
#include "uv/internal.h"

#define KEPT_BYTES (1024 * 1024)

struct event {
    hf_uv_event_fn *run;
    void *target, *ptr;
    size_t n;
    size_t copied; /* the bytes that follow */
};

static void clear(struct hf_buf *events)
{
    events->len = 0;
    if (events->cap > KEPT_BYTES)
        hf_buf_free(events);
}

static void swap(struct hf_buf *a, struct hf_buf *b)
{
    struct hf_buf was = *a;

    *a = *b;
    *b = was;
}

void hf_uv_flush(struct hf_uv_outbox *box)
{
    struct uv_env *to = box->to;
    bool wake;

    if (box->events.len == 0)
        return;
    pthread_mutex_lock(&to->lock);
    if (to->inbox.len == 0)
        swap(&to->inbox, &box->events);
    else
        hf_buf_put(&to->inbox, box->events.data, box->events.len);
    wake = to->asleep;
    to->asleep = false;
    pthread_mutex_unlock(&to->lock);
    if (wake)
        hf_uv_wake(to);
    clear(&box->events);
}

static void on_task(struct hf_task *task)
{
    hf_uv_flush(task->data);
}

void hf_uv_outbox_init(struct hf_uv_outbox *box, struct uv_env *from, struct uv_env *to)
{
    *box = (struct hf_uv_outbox){.from = from, .to = to, .task = {.data = box, .cb = on_task}};
}

static void put(struct hf_uv_outbox *box, const struct event *event)
{
    if (!box->task.posted)
        box->from->env.post(&box->from->env, &box->task);
    hf_buf_put(&box->events, event, sizeof *event);
}

void hf_uv_send(struct hf_uv_outbox *box, hf_uv_event_fn *run, void *target, void *ptr, size_t n)
{
    put(box, &(struct event){.run = run, .target = target, .ptr = ptr, .n = n});
}

void hf_uv_send_bytes(struct hf_uv_outbox *box, hf_uv_event_fn *run, void *target, const uint8_t *bytes, size_t n)
{
    put(box, &(struct event){.run = run, .target = target, .n = n, .copied = n});
    hf_buf_put(&box->events, bytes, n);
}

void hf_uv_run_events(struct uv_env *e)
{
    struct event event;

    pthread_mutex_lock(&e->lock);
    swap(&e->inbox, &e->events);
    e->asleep = false;
    pthread_mutex_unlock(&e->lock);
    for (size_t at = 0; at < e->events.len; at += event.copied) {
        memcpy(&event, e->events.data + at, sizeof event);
        at += sizeof event;
        hf_loopwork_enter(event.run);
        event.run(event.target, event.copied != 0 ? e->events.data + at : event.ptr, event.n);
    }
    clear(&e->events);
}
