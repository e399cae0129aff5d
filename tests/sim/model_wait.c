/* model_wait.c: the model of blocking commands as they are logged. Each attempt is a separate entry (_wait). A popped
 * element is kept under the attempt's number until the client has received it, and _give-back undoes the pop. */
#include "base/assert.h"
#include "base/mem.h"
#include "command/ops.h"
#include "sim/model_private.h"

/* The commands that do not wait know how. */
static void run_simple(struct hf_model *m, uint16_t op, const struct hf_buf *payload, struct hf_reply *out)
{
    hf_model_run(m, op, hf_buf_slice(payload), out);
}

/* BLPOP and BRPOP: of the first key that has something. */
static void run_pop(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out)
{
    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        struct hf_slice key = hf_read_slice(in);
        struct hf_reply popped = {0};
        struct hf_buf payload = {0};
        enum hf_reply_tag tag;

        hf_buf_put_slice(&payload, key);
        hf_buf_put_u64(&payload, (uint64_t)-1);
        run_simple(m, op, &payload, &popped);
        tag = hf_reply_first_tag(hf_buf_slice(&popped.buf));
        if (tag == HF_REPLY_BULK) {
            hf_reply_array(out, 2);
            hf_reply_bulk(out, key);
        }
        if (tag != HF_REPLY_NULL)
            hf_buf_put(&out->buf, popped.buf.data, popped.buf.len);
        hf_buf_free(&payload);
        hf_reply_free(&popped);
        if (tag != HF_REPLY_NULL)
            return;
    }
    hf_reply_null_array(out);
}

/* ---- what was taken ---------------------------------------------------------------------------------- */

static struct model_taken **find(struct hf_model *m, uint64_t session, uint64_t seq)
{
    struct model_taken **at = &m->taken;

    while (*at && ((*at)->session != session || (*at)->seq != seq))
        at = &(*at)->next;
    return at;
}

static void forget(struct model_taken **at)
{
    struct model_taken *t = *at;

    if (!t)
        return;
    *at = t->next;
    hf_buf_free(&t->reply);
    hf_free(t);
}

void hf_model_free_taken(struct hf_model *m)
{
    while (m->taken)
        forget(&m->taken);
}

static void run_take(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t session = hf_read_u64(in), seq = hf_read_u64(in);
    struct hf_reader known = hf_reader(hf_read_slice(in));
    uint16_t op = hf_read_u16(in);
    struct hf_slice payload = hf_read_slice(in);
    enum hf_reply_tag tag;
    struct model_taken *t;

    while (hf_reader_left(&known) > 0)
        forget(find(m, session, hf_read_u64(&known)));
    t = *find(m, session, seq);
    if (t) {
        hf_buf_put(&out->buf, t->reply.data, t->reply.len);
        return;
    }
    hf_model_run(m, op, payload, out);
    tag = hf_reply_first_tag(hf_buf_slice(&out->buf));
    if (tag == HF_REPLY_NULL || tag == HF_REPLY_NULL_ARRAY || tag == HF_REPLY_ERROR)
        return;
    t = hf_calloc(1, sizeof *t);
    t->session = session;
    t->seq = seq;
    hf_buf_put(&t->reply, out->buf.data, out->buf.len);
    t->next = m->taken;
    m->taken = t;
}

static void run_give_back(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t session = hf_read_u64(in), seq = hf_read_u64(in);
    struct model_taken **at = find(m, session, seq);
    uint16_t op = hf_read_u16(in);

    if (*at && (op == HF_OP_BLPOP || op == HF_OP_BRPOP)) {
        struct hf_reader reply = hf_reader(hf_buf_slice(&(*at)->reply));
        struct hf_reply ignored = {0};
        struct hf_buf payload = {0};

        (void)hf_read_bytes(&reply, 6); /* an array, and the tag of the key */
        hf_buf_put_slice(&payload, hf_read_slice(&reply));
        (void)hf_read_u8(&reply);
        hf_buf_put_u32(&payload, 1);
        hf_buf_put_slice(&payload, hf_read_slice(&reply));
        run_simple(m, op == HF_OP_BLPOP ? HF_OP_LPUSH : HF_OP_RPUSH, &payload, &ignored);
        hf_buf_free(&payload);
        hf_reply_free(&ignored);
    }
    forget(at);
    hf_reply_ok(out);
}

bool hf_model_run_wait(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_buf rest = {0};

    switch (op) {
    case HF_OP_TAKE:
        run_take(m, in, out);
        return true;
    case HF_OP_PUBLISH: /* net knows who listens */
        hf_reply_int(out, 0);
        return true;
    case HF_OP_GIVE_BACK:
        run_give_back(m, in, out);
        return true;
    case HF_OP_BLPOP:
    case HF_OP_BRPOP:
        run_pop(m, op == HF_OP_BLPOP ? HF_OP_LPOP : HF_OP_RPOP, in, out);
        return true;
    case HF_OP_BLMOVE:
        hf_buf_put(&rest, in->p, hf_reader_left(in));
        run_simple(m, HF_OP_LMOVE, &rest, out);
        hf_buf_free(&rest);
        return true;
    default:
        return false;
    }
}
