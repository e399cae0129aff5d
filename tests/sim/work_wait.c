/* work_wait.c: the workload of queues with blocking consumers. Each element is pushed once and popped by BLPOP, BRPOP
 * or BLMOVE on any node. Occasionally a client disconnects before its reply arrives.
 *
 * Checked here, from the replies and without the model: no element is delivered twice, and at the end each element is
 * with a client or in a list, unless a pop of unknown outcome may have taken it. */
#include "sim/sim.h"

#include <inttypes.h>

#define QUEUES 3u

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static uint8_t *state_of(struct sim *s, uint64_t value)
{
    struct hf_buf *all = &s->waits.elements;

    while (all->len <= value)
        hf_buf_put_u8(all, 0);
    return all->data + value;
}

/* ---- pushing ----------------------------------------------------------------------------------------- */

static void on_pushed(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    if (answer == ANSWER_GIVEN && hf_reply_first_tag(reply) == HF_REPLY_INT)
        *state_of(s, r->args[0]) |= ELEMENT_PUSHED;
}

static void push(struct sim *s, struct client *c)
{
    struct hf_sim_text t = {.len = 0};
    struct request *r;

    hf_sim_add(&t, "%s W%u %" PRIu64, below(s, 2) ? "LPUSH" : "RPUSH", below(s, QUEUES), ++s->next_value);
    r = hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_pushed);
    r->args[0] = s->next_value;
}

/* ---- taking ------------------------------------------------------------------------------------------ */

static void on_taken(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct hf_reader in = hf_reader(reply);
    uint8_t *state;
    int64_t value;

    if (answer == ANSWER_UNKNOWN && hf_reply_first_tag(hf_buf_slice(&r->req.reply.buf)) == HF_REPLY_ARRAY)
        s->waits.n_doubted++;
    else if (answer == ANSWER_UNKNOWN)
        s->waits.n_unsure++;
    if (answer != ANSWER_GIVEN || hf_read_u8(&in) != HF_REPLY_ARRAY)
        return;
    (void)hf_read_bytes(&in, 5); /* two; the tag of the key */
    (void)hf_read_slice(&in);
    (void)hf_read_u8(&in);
    if (!hf_parse_int64(hf_read_slice(&in), &value))
        return;
    if (r->req.taken && below(s, 8) == 0) { /* its connection broke before this arrived */
        hf_taken_return(r->req.taken);
        r->req.taken = NULL;
        s->waits.n_unsure++; /* if this node ends as well */
        return;
    }
    state = state_of(s, (uint64_t)value);
    if (*state & ELEMENT_TAKEN)
        hf_sim_complain(s, "element %" PRId64 " was handed out twice", value);
    *state |= ELEMENT_TAKEN;
}

static void on_moved(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    (void)r;
    (void)answer;
    (void)reply;
}

static void take(struct sim *s, struct client *c)
{
    unsigned queue = below(s, QUEUES), other = below(s, QUEUES), ms = 1 + below(s, below(s, 2) ? 900 : 30);
    struct hf_sim_text t = {.len = 0};

    if (below(s, 4) == 0) {
        hf_sim_add(&t, "BLMOVE W%u W%u %s %s 0.%03u", queue, other, below(s, 2) ? "LEFT" : "RIGHT",
                   below(s, 2) ? "LEFT" : "RIGHT", ms);
        hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_moved);
        return;
    }
    hf_sim_add(&t, "%s W%u", below(s, 2) ? "BLPOP" : "BRPOP", queue);
    if (other != queue)
        hf_sim_add(&t, " W%u", other);
    hf_sim_add(&t, " 0.%03u", ms);
    hf_sim_send(s, c, t.s, HF_READ_LINEARIZABLE, 0, on_taken);
}

void hf_sim_work_wait(struct sim *s, struct client *c)
{
    struct hf_sim_text t = {.len = 0};
    unsigned what = below(s, 20);

    if (hf_state_level(hf_replica_state(s->nodes[c->at].node)) < HF_LEVEL_FLOOR)
        return;
    if (what < 9) {
        push(s, c);
    } else if (what < 17) {
        take(s, c);
    } else if (what < 19) {
        hf_sim_add(&t, "PUBLISH channel %" PRIu64, ++s->next_value);
        hf_sim_send_text(s, c, &t);
    } else {
        hf_sim_add(&t, "LRANGE W%u 0 -1", below(s, QUEUES));
        hf_sim_send_text(s, c, &t);
    }
}

/* ---- the end ----------------------------------------------------------------------------------------- */

static void find_elements(struct sim *s, unsigned queue)
{
    struct hf_sim_text t = {.len = 0};
    struct hf_reply all = {0};
    struct hf_reader in;
    int64_t value;

    hf_sim_add(&t, "LRANGE W%u 0 -1", queue);
    hf_sim_read_model(s, t.s, &all);
    in = hf_reader(hf_buf_slice(&all.buf));
    if (hf_read_u8(&in) == HF_REPLY_ARRAY)
        for (uint32_t n = hf_read_u32(&in); n > 0; n--) {
            (void)hf_read_u8(&in);
            if (hf_parse_int64(hf_read_slice(&in), &value))
                *state_of(s, (uint64_t)value) |= ELEMENT_LEFT;
        }
    hf_reply_free(&all);
}

void hf_sim_check_waits(struct sim *s)
{
    const struct hf_buf *all = &s->waits.elements;
    uint64_t n_unsure = s->waits.n_doubted;
    uint64_t n_missing = 0, missing = 0;

    /* As long as no node ended, also for good, all that somebody may have got comes back. */
    for (unsigned i = 0; i < s->n_all; i++)
        n_unsure += s->nodes[i].starts > (s->nodes[i].node ? 1u : 0u) ? s->waits.n_unsure : 0;
    for (unsigned i = 0; i < QUEUES && hf_model_index(s->shards[0]->model) != 0; i++)
        find_elements(s, i);
    for (uint64_t value = 0; value < all->len; value++) {
        if ((all->data[value] & (ELEMENT_TAKEN | ELEMENT_LEFT)) == (ELEMENT_TAKEN | ELEMENT_LEFT))
            hf_sim_complain(s, "element %" PRIu64 " was handed out, and is there", value);
        if (all->data[value] != ELEMENT_PUSHED)
            continue;
        missing = value;
        n_missing++;
    }
    if (n_missing > n_unsure)
        hf_sim_complain(s,
                        "%" PRIu64 " elements are lost, %" PRIu64 " among them; %" PRIu64 " may have been handed out",
                        n_missing, missing, n_unsure);
}
