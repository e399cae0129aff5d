/* taken.c: tracks the elements that BLPOP and similar commands have removed for a client until the client's host has
 * acknowledged the reply. If the connection breaks before that, the elements are put back.
 *
 * An acknowledged reply counts as delivered, whether or not the program reads it. An unacknowledged reply may still
 * have arrived if only the acknowledgement was lost, which requires a network that fails in one direction. */
#include "redis/internal.h"

#include "base/crashpoint.h"
#include "base/mem.h"

struct hf_net_taken {
    struct hf_net_taken *next;
    struct hf_taken *what;
    uint64_t since_ms;
};

void hf_net_taken_note(struct hf_net_request *request)
{
    struct hf_net_conn *c = request->conn;
    struct hf_net_taken *t = hf_malloc(sizeof *t);

    hf_crash_point("wait-answered");
    *t = (struct hf_net_taken){c->taken, request->req.taken, c->net->env->boot_ms(c->net->env)};
    c->taken = t;
    request->req.taken = NULL;
}

void hf_net_taken_end(struct hf_net_conn *c, bool has_arrived)
{
    while (c->taken != NULL) {
        struct hf_net_taken *t = c->taken;

        c->taken = t->next;
        if (has_arrived)
            hf_taken_arrived(t->what);
        else
            hf_taken_return(t->what);
        hf_free(t);
    }
}

void hf_net_taken_look(struct hf_net_conn *c)
{
    struct hf_net *net = c->net;

    if (c->taken == NULL)
        return;
    if (hf_net_conn_unsent(c) == 0 && hf_stream_unconfirmed(c->stream) == 0) {
        hf_net_taken_end(c, true);
        hf_net_conn_mark(c); /* one that has ended may have waited for it */
    } else if (net->env->boot_ms(net->env) - c->taken->since_ms >= HF_NET_CONFIRMED_MS) {
        hf_net_taken_end(c, false);
        hf_stream_reset(c->stream);
    }
}
