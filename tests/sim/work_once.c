/* work_once.c: the session workload. Each client increments a counter in its own session. It retries each numbered
 * write on any node until it has the reply, and sometimes afterwards. Sessions expire, are renewed and are closed. If
 * the hash workload is enabled, some counters are hash fields.
 *
 * Checked here, from the replies and without the model: each sequence number has one reply, the replies of a counter
 * are distinct, and its final value is between the number of answered writes and the number of sent writes. */
#include "base/util.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static bool is_error(struct hf_slice reply, const char *word)
{
    struct hf_reader in = hf_reader(reply);
    struct hf_slice text;

    if (hf_read_u8(&in) != HF_REPLY_ERROR)
        return false;
    text = hf_read_slice(&in);
    return text.len >= strlen(word) && memcmp(text.ptr, word, strlen(word)) == 0;
}

static void forget_session(struct client *c)
{
    c->once.session = 0;
    memset(c->once.ops, 0, sizeof c->once.ops);
}

static void on_opened(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client *c = r->client;
    struct hf_reader in = hf_reader(reply);

    c->once.is_opening = false;
    if (answer != ANSWER_GIVEN || hf_read_u8(&in) != HF_REPLY_INT || s->n_counters == COUNTERS_MAX)
        return;
    c->once.session = hf_read_u64(&in);
    c->once.next_seq = 1;
    c->once.counter = s->n_counters;
    c->once.is_in_hash = s->works >> WORK_HASH & 1 && below(s, 2) == 0;
    s->counters[s->n_counters].is_in_hash = c->once.is_in_hash;
    s->counters[s->n_counters++].session = c->once.session;
}

static void on_session(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    if (answer == ANSWER_GIVEN && r->args[0] == r->client->once.session &&
        (r->args[1] || is_error(reply, "SESSIONEXPIRED")))
        forget_session(r->client);
}

/* Two numbers of a session never get the same count. */
static void check_distinct(struct sim *s, const struct client *c, const struct once_op *op)
{
    for (unsigned i = 0; i < ONCE_OPS; i++) {
        const struct once_op *other = &c->once.ops[i];

        if (other != op && other->seq != 0 && other->is_answered && other->reply == op->reply)
            hf_sim_complain(s, "numbers %" PRIu64 " and %" PRIu64 " of session %" PRIu64 " both counted %" PRId64,
                            op->seq, other->seq, c->once.session, op->reply);
    }
}

static void on_once(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    struct client *c = r->client;
    struct once_op *op = &c->once.ops[r->args[2]];
    struct hf_reader in = hf_reader(reply);
    enum hf_reply_tag tag = hf_reply_first_tag(reply);
    int64_t value;

    if (c->once.session != r->args[0] || op->seq != r->args[1])
        return;
    op->is_busy = false;
    if (answer != ANSWER_GIVEN)
        return;
    if (is_error(reply, "SESSIONEXPIRED")) {
        forget_session(c);
        return;
    }
    /* A reply that was acknowledged is gone; one that was not must be there. */
    if (op->is_answered && is_error(reply, "ONCEGONE"))
        return;
    hf_read_u8(&in);
    if (tag == HF_REPLY_ARRAY) { /* HF.TXN: 1, the replies, the revision */
        hf_read_bytes(&in, 4 + 1 + 8 + 1 + 4 + 1);
    } else if (tag != HF_REPLY_INT) {
        hf_sim_complain(s, "number %" PRIu64 " of session %" PRIu64 " was answered with tag %d", op->seq,
                        c->once.session, (int)tag);
        return;
    }
    value = (int64_t)hf_read_u64(&in);
    if (op->is_answered && op->reply != value)
        hf_sim_complain(s, "number %" PRIu64 " of session %" PRIu64 " counted %" PRId64 " and then %" PRId64, op->seq,
                        c->once.session, op->reply, value);
    if (!op->is_answered)
        s->counters[c->once.counter].answered++;
    op->is_answered = true;
    op->reply = value;
    check_distinct(s, c, op);
}

static void on_ignored(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    (void)r;
    (void)answer;
    (void)reply;
}

/* The command that counts on in the client's session. */
static void count(const struct client *c, unsigned by, bool is_nested, char *out, size_t size)
{
    if (c->once.is_in_hash)
        snprintf(out, size, "%sHINCRBY c%" PRIu64 " n %u", is_nested ? "4 " : "", c->once.session, by);
    else
        snprintf(out, size, "%sINCRBY c%" PRIu64 " %u", is_nested ? "3 " : "", c->once.session, by);
}

static struct once_op *new_op(struct sim *s, struct client *c)
{
    char command[48];
    struct once_op *op = &c->once.ops[below(s, ONCE_OPS)];

    if (op->seq != 0 && !op->is_answered)
        return NULL;
    memset(op, 0, sizeof *op);
    op->seq = c->once.next_seq++;
    s->counters[c->once.counter].sent++;
    if (below(s, 5) == 0) {
        count(c, 1, true, command, sizeof command);
        snprintf(op->command, sizeof op->command, "HF.TXN THEN 1 %s", command);
    } else {
        count(c, 1, false, op->command, sizeof op->command);
    }
    return op;
}

/* The lowest number without a reply. */
static uint64_t lowest_open(const struct client *c)
{
    uint64_t lowest = c->once.next_seq;

    for (unsigned i = 0; i < ONCE_OPS; i++)
        if (c->once.ops[i].seq != 0 && !c->once.ops[i].is_answered && c->once.ops[i].seq < lowest)
            lowest = c->once.ops[i].seq;
    return lowest;
}

static void send_op(struct sim *s, struct client *c, struct once_op *op)
{
    uint64_t lowest = lowest_open(c);
    struct request *r;
    char text[160], ack[40] = "";

    if (below(s, 3) == 0 && lowest <= op->seq)
        snprintf(ack, sizeof ack, "ACK %" PRIu64 " ", lowest);
    snprintf(text, sizeof text, "HF.ONCE %" PRIu64 " %" PRIu64 " %s%s", c->once.session, op->seq, ack, op->command);
    r = hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_once);
    op->is_busy = true;
    r->args[0] = c->once.session;
    r->args[1] = op->seq;
    r->args[2] = (uint64_t)(op - c->once.ops);
}

/* A number with another command, or one that was acknowledged: neither may execute anything. */
static void send_wrong(struct sim *s, struct client *c)
{
    const struct once_op *op = &c->once.ops[below(s, ONCE_OPS)];
    uint64_t lowest = lowest_open(c);
    bool is_other = below(s, 2) == 0;
    char text[160], command[48];

    if (op->seq == 0 || !op->is_answered || lowest < 2)
        return;
    count(c, is_other ? 1000 : 1, false, command, sizeof command);
    snprintf(text, sizeof text, "HF.ONCE %" PRIu64 " %" PRIu64 " %s", c->once.session,
             is_other ? op->seq : 1 + hf_prng_below(&s->prng, lowest - 1), command);
    hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_ignored);
}

static void send_session(struct sim *s, struct client *c)
{
    bool is_end = below(s, 4) == 0;
    struct request *r;
    char text[64];

    snprintf(text, sizeof text, "HF.SESSION %s %" PRIu64, is_end ? "CLOSE" : "KEEPALIVE", c->once.session);
    r = hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_session);
    r->args[0] = c->once.session;
    r->args[1] = is_end;
}

void hf_sim_work_once(struct sim *s, struct client *c)
{
    char text[64];

    if (c->once.session == 0) {
        snprintf(text, sizeof text, "HF.SESSION OPEN %u", 1000 + below(s, below(s, 3) ? 60000 : 2000));
        hf_sim_send(s, c, text, HF_READ_LINEARIZABLE, 0, on_opened);
        return;
    }
    for (unsigned n = 1 + below(s, PIPELINE_MAX - 1); n > 0; n--) {
        struct once_op *op = &c->once.ops[below(s, ONCE_OPS)];

        /* Again what has no reply, and now and then what has. */
        if (op->seq != 0 && !op->is_busy && (!op->is_answered || below(s, 4) == 0))
            send_op(s, c, op);
        else if ((op = new_op(s, c)) != NULL)
            send_op(s, c, op);
    }
    if (below(s, 12) == 0)
        send_wrong(s, c);
    else if (below(s, 60) == 0)
        send_session(s, c);
}

static int64_t count_at_end(struct sim *s, uint64_t session, bool is_in_hash)
{
    struct hf_reply reply = {0};
    struct hf_reader in;
    char text[48];
    int64_t v = 0;

    snprintf(text, sizeof text, is_in_hash ? "HGET c%" PRIu64 " n" : "GET c%" PRIu64, session);
    hf_sim_read_model(s, text, &reply);
    if (hf_reply_first_tag(hf_buf_slice(&reply.buf)) == HF_REPLY_BULK) {
        in = hf_reader(hf_buf_slice(&reply.buf));
        hf_read_u8(&in);
        (void)hf_parse_int64(hf_read_slice(&in), &v);
    }
    hf_reply_free(&reply);
    return v;
}

void hf_sim_check_counters(struct sim *s)
{
    for (unsigned i = 0; i < s->n_counters; i++) {
        int64_t n = count_at_end(s, s->counters[i].session, s->counters[i].is_in_hash);

        if (n < (int64_t)s->counters[i].answered || n > (int64_t)s->counters[i].sent)
            hf_sim_complain(s,
                            "session %" PRIu64 " used %" PRIu64 " numbers, %" PRIu64
                            " of them were answered, and its counter stands at %" PRId64,
                            s->counters[i].session, s->counters[i].sent, s->counters[i].answered, n);
    }
}
