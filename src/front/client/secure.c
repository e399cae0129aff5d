/* secure.c: TLS of the client ports, as a layer that runs on the loop thread or on each I/O thread.
 *
 * The loop thread chooses the context when it accepts a connection, so a connection that begins after CONFIG SET has
 * returned uses the new settings on every thread. */
#include "client/internal.h"

#include "base/mem.h"
#include "client/certificates.h"

/* The TLS state of one I/O thread, which its ports share. */
struct hf_secure_thread {
    struct hf_secure_thread *next;
    struct hf_env *env;
    struct hf_tls *tls;
    unsigned n_doors;
};

/* One port on one thread. */
struct door {
    struct hf_tls_door door;
    struct hf_clients *clients;
    struct hf_secure_thread *thread; /* NULL on the loop thread */
};

static int join_thread(struct door *d, struct hf_env *env)
{
    struct hf_clients *clients = d->clients;
    struct hf_secure_thread *t = clients->secure_threads;

    while (t != NULL && t->env != env)
        t = t->next;
    if (t == NULL) {
        struct hf_tls *tls;
        int rc = hf_tls_open_sibling(env, hf_certificates_tls(clients->config.certificates), &tls);

        if (rc < 0)
            return rc;
        t = hf_malloc(sizeof *t);
        *t = (struct hf_secure_thread){.next = clients->secure_threads, .env = env, .tls = tls};
        clients->secure_threads = t;
    }
    t->n_doors++;
    d->thread = t;
    d->door.tls = t->tls;
    return 0;
}

static void leave_thread(struct door *d)
{
    struct hf_secure_thread **at = &d->clients->secure_threads;

    if (d->thread == NULL || --d->thread->n_doors != 0)
        return;
    while (*at != d->thread)
        at = &(*at)->next;
    *at = d->thread->next;
    hf_tls_close(d->thread->tls);
    hf_free(d->thread);
}

static void *open_door(void *data, struct hf_env *env, const struct hf_listener_events *events, void *events_data)
{
    struct hf_secure_port *port = data;
    struct door *d = hf_calloc(1, sizeof *d);

    d->clients = port->clients;
    d->door = (struct hf_tls_door){.events = events, .data = events_data, .plain_reply = port->plain_reply};
    if (env == port->clients->env)
        d->door.tls = hf_certificates_tls(port->clients->config.certificates);
    else if (port->rc == 0)
        port->rc = join_thread(d, env);
    return d;
}

static void *choose_context(void *data)
{
    struct hf_secure_port *port = data;

    return hf_tls_context_share(hf_certificates_context(port->clients->config.certificates, HF_CERTIFICATES_CLIENTS));
}

static void take(void *state, void *context, struct hf_stream *s)
{
    struct door *d = state;

    d->door.context = context;
    hf_tls_door_take(&d->door, s, hf_slice(NULL, 0));
    d->door.context = NULL;
    hf_tls_context_drop(context);
}

static void close_door(void *state)
{
    struct door *d = state;

    hf_tls_door_close(&d->door);
    leave_thread(d);
    hf_free(d);
}

const struct hf_io_layer hf_secure_layer = {
    .open = open_door, .prepare = choose_context, .take = take, .close = close_door};
