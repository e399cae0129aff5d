/* io.c: starts and stops the I/O threads, and assigns the connections of their ports to them. See link.h. */
#include "base/payer.h"
#include "uv/link.h"

#include <semaphore.h>
#include <stdio.h>

struct hf_io {
    struct uv_env *e;
    unsigned n_threads;
    struct hf_io_thread threads[];
};

/* ---- threads ------------------------------------------------------------------------------------- */

static void name_thread(const struct hf_io_thread *t, char name[16])
{
    snprintf(name, 16, "hf-io-%u", t->index % HF_IO_THREADS_MAX + 1);
}

static void *thread_main(void *arg)
{
    struct hf_io_thread *t = arg;
    char name[16];

    name_thread(t, name);
    pthread_setname_np(pthread_self(), name);
    hf_mem_batch(true);
    hf_uv_env_run(&t->e->env);
    hf_codec_leave_thread();
    hf_mem_batch(false);
    return NULL;
}

static int start_thread(struct hf_io *io, struct hf_io_thread *t)
{
    struct hf_env *env;
    int rc = hf_uv_env_open(&env);

    if (rc != 0)
        return rc;
    t->index = io->n_threads;
    t->e = hf_uv_env_of(env);
    t->settle = (struct hf_task){.data = t, .cb = hf_io_carrier_settle};
    hf_uv_outbox_init(&t->to_thread, io->e, t->e);
    hf_uv_outbox_init(&t->to_loop, t->e, io->e);
    pthread_mutex_init(&t->socket_lock, NULL);
    rc = hf_uv_thread_start(&t->thread, 0, thread_main, t);
    if (rc != 0) {
        pthread_mutex_destroy(&t->socket_lock);
        hf_uv_env_close(env);
        return rc;
    }
    io->n_threads++;
    return 0;
}

int hf_io_open(struct hf_env *env, unsigned n_threads, struct hf_io **out)
{
    struct hf_io *io = hf_calloc(1, sizeof *io + n_threads * sizeof io->threads[0]);
    int rc = 0;

    HF_ASSERT(n_threads >= 1 && n_threads <= HF_IO_THREADS_MAX);
    io->e = hf_uv_env_of(env);
    while (rc == 0 && io->n_threads < n_threads)
        rc = start_thread(io, &io->threads[io->n_threads]);
    if (rc != 0)
        hf_io_close(io);
    else
        *out = io;
    return rc;
}

struct call {
    void (*run)(struct hf_io_thread *t, void *arg);
    void *arg;
    sem_t has_run;
};

static void on_call(void *target, void *ptr, size_t n)
{
    struct call *call = ptr;

    (void)n;
    call->run(target, call->arg);
    sem_post(&call->has_run);
}

/* Runs a function on each thread in turn, after all earlier events, and waits for it. */
static void call_all(struct hf_io *io, void (*run)(struct hf_io_thread *t, void *arg), void *arg)
{
    struct call call = {.run = run, .arg = arg};

    sem_init(&call.has_run, 0, 0);
    for (unsigned i = 0; i < io->n_threads; i++) {
        hf_uv_send(&io->threads[i].to_thread, on_call, &io->threads[i], &call, 0);
        hf_uv_flush(&io->threads[i].to_thread);
        while (sem_wait(&call.has_run) != 0) /* a signal */
            continue;
    }
    sem_destroy(&call.has_run);
}

static void stop(void *target, void *ptr, size_t n)
{
    (void)ptr;
    (void)n;
    hf_uv_env_stop(&((struct hf_io_thread *)target)->e->env);
}

/* The threads have ended, so this thread carries out the last events of both sides. */
static void finish_links(struct hf_io *io)
{
    for (unsigned i = 0; i < io->n_threads; i++)
        io->threads[i].to_thread.to = io->e;
    hf_uv_run_events(io->e);
    for (unsigned i = 0; i < io->n_threads; i++)
        while (!hf_list_is_empty(&io->threads[i].closed))
            hf_io_proxy_finish(HF_LIST_FIRST(struct hf_io_link, &io->threads[i].closed, proxy.in_closed));
    for (unsigned i = 0; i < io->n_threads; i++)
        hf_uv_flush(&io->threads[i].to_thread);
    hf_uv_run_events(io->e);
}

void hf_io_close(struct hf_io *io)
{
    if (io == NULL)
        return;
    for (unsigned i = 0; i < io->n_threads; i++) {
        struct hf_io_thread *t = &io->threads[i];

        hf_uv_send(&t->to_thread, stop, t, NULL, 0);
        hf_uv_flush(&t->to_thread);
        pthread_join(t->thread, NULL);
        hf_uv_env_close(&t->e->env);
        hf_uv_flush(&t->to_loop);
    }
    finish_links(io);
    for (unsigned i = 0; i < io->n_threads; i++) {
        struct hf_io_thread *t = &io->threads[i];

        HF_ASSERT(t->n_links == 0);
        io->e->env.unpost(&io->e->env, &t->to_thread.task);
        hf_buf_free(&t->to_thread.events);
        hf_buf_free(&t->to_loop.events);
        pthread_mutex_destroy(&t->socket_lock);
    }
    hf_free(io);
}

void hf_io_visit(const struct hf_io *io, hf_uv_thread_cb *cb, void *arg)
{
    for (unsigned i = 0; io != NULL && i < io->n_threads; i++) {
        char name[16];

        name_thread(&io->threads[i], name);
        cb(arg, name, hf_uv_thread_ns(io->threads[i].thread));
    }
}

/* ---- ports --------------------------------------------------------------------------------------- */

static void on_socket(void *data, int fd)
{
    struct hf_io_port *port = data;
    struct hf_io *io = port->io;
    struct hf_io_thread *fewest = &io->threads[0];

    for (unsigned i = 1; i < io->n_threads; i++)
        if (io->threads[i].n_links < fewest->n_links)
            fewest = &io->threads[i];
    hf_io_proxy_open(port, fewest, fd);
}

static void open_layer(struct hf_io_thread *t, void *arg)
{
    struct hf_io_port *port = arg;

    port->states[t->index] = port->layer->open(port->layer_data, &t->e->env, &hf_io_carrier_layer_events, NULL);
}

static void close_layer(struct hf_io_thread *t, void *arg)
{
    struct hf_io_port *port = arg;

    port->layer->close(port->states[t->index]);
}

int hf_io_listen(struct hf_io *io, const char *address, const struct hf_io_layer *layer, void *layer_data,
                 const struct hf_listener_events *events, void *data, struct hf_io_port **out)
{
    struct hf_io_port *port = hf_calloc(1, sizeof *port + io->n_threads * sizeof port->states[0]);
    int rc = hf_uv_listen(io->e, address, on_socket, port, &port->listener);

    if (rc != 0) {
        hf_free(port);
        return rc;
    }
    port->io = io;
    port->events = events;
    port->data = data;
    port->layer = layer;
    port->layer_data = layer_data;
    port->shares = 1;
    if (layer != NULL)
        call_all(io, open_layer, port);
    *out = port;
    return 0;
}

void hf_io_port_drop(struct hf_io_port *port)
{
    if (--port->shares == 0)
        hf_free(port);
}

void hf_io_port_close(struct hf_io_port *port)
{
    struct hf_env *env = &port->io->e->env;

    env->listener_close(env, port->listener);
    port->listener = NULL;
    if (port->layer != NULL)
        call_all(port->io, close_layer, port);
    hf_io_port_drop(port);
}

uint16_t hf_io_port_number(const struct hf_io_port *port)
{
    return hf_uv_listener_port(port->listener);
}
