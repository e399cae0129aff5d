/* once.c: see once.h. */
#include "sql/once.h"

#include "command/budget.h"
#include "command/debts.h"
#include "command/realm.h"
#include "coord/once.h"
#include "sql/internal.h"
#include "sql/ops.h"
#include "sql/pages.h"
#include "store/page_history.h"

#define NO_ACK          UINT16_MAX
#define CAUSE_BYTES_MAX 1024u

static void put_ticket(struct hf_buf *out, const struct hf_sql_ticket *ticket)
{
    hf_buf_put_u64(out, ticket->session);
    hf_buf_put_u64(out, ticket->seq);
    hf_buf_put_u16(out, (uint16_t)hf_min_u64(ticket->seq - ticket->lowest, NO_ACK));
    hf_buf_put_u64(out, ticket->hash);
}

static struct hf_once read_ticket(struct hf_reader *in)
{
    struct hf_once once = {.session = hf_read_u64(in)};
    uint16_t distance;

    once.seq = hf_read_u64(in);
    distance = hf_read_u16(in);
    once.lowest = distance != NO_ACK ? once.seq - distance : 0;
    once.hash[0] = hf_read_u64(in);
    if (once.seq == 0 || once.lowest > once.seq)
        in->failed = true;
    return once;
}

void hf_sql_plan_once(struct hf_plan *plan, const struct hf_sql_ticket *ticket, unsigned flags)
{
    struct hf_buf *out = &plan->payload;
    uint8_t head[HF_SQL_ONCE_BYTES];
    size_t len = out->len;

    plan->op = HF_OP_SQL_ONCE;
    plan->level = HF_LEVEL_PAGES;
    put_ticket(out, ticket);
    hf_buf_put_u8(out, (uint8_t)flags);
    memcpy(head, out->data + len, sizeof head);
    memmove(out->data + sizeof head, out->data, len);
    memcpy(out->data, head, sizeof head);
}

void hf_sql_plan_refusal(struct hf_plan *plan, const struct hf_sql_ticket *ticket, struct hf_slice user, uint64_t realm,
                         struct hf_slice cause)
{
    plan->op = HF_OP_SQL_REFUSAL;
    plan->level = HF_LEVEL_PAGES;
    plan->payload.len = 0;
    put_ticket(&plan->payload, ticket);
    hf_buf_put_slice(&plan->payload, user);
    hf_buf_put_u64(&plan->payload, realm);
    hf_buf_put_slice(&plan->payload, hf_slice(cause.ptr, hf_min_u64(cause.len, CAUSE_BYTES_MAX)));
}

/* The errors of the session, including a stored refusal, are not inside an array. */
bool hf_sql_once_has_failed(struct hf_slice reply)
{
    struct hf_slice inner;

    return hf_sql_fate_of(reply, &inner) == HF_SQL_DIVERTED && hf_reply_first_tag(reply) == HF_REPLY_ARRAY &&
           hf_reply_first_tag(inner) == HF_REPLY_ERROR;
}

/* ---- applying ------------------------------------------------------------------------------------ */

/* Like hf_once_is_first, for a session in this realm. */
static bool is_first(struct hf_apply_ctx *cx, const struct hf_once *once, struct hf_slice user, uint64_t realm,
                     struct hf_reply *out)
{
    bool is_new;

    if (!hf_realm_enter(cx, realm, out))
        return false;
    is_new = hf_once_is_first(cx, once, user, out);
    if (realm != 0)
        hf_realm_leave(cx);
    return is_new;
}

static void keep(struct hf_apply_ctx *cx, const struct hf_once *once, uint64_t realm, const struct hf_reply *reply)
{
    struct hf_session_result result = {.seq = once->seq, .hash = {once->hash[0]}, .reply = hf_buf_slice(&reply->buf)};

    if (!hf_realm_enter(cx, realm, &(struct hf_reply){.discard = true}))
        return;
    hf_store_session_keep(cx->store, once->session, &result);
    hf_debts_keep_once(cx, once->session, once->seq);
    if (realm != 0)
        hf_realm_leave(cx);
}

static void put_reply(struct hf_reply *out, struct hf_slice reply)
{
    if (!out->discard)
        hf_buf_put(&out->buf, reply.ptr, reply.len);
}

static void put_fate(struct hf_reply *out, struct hf_slice reply, enum hf_sql_fate fate)
{
    hf_reply_array(out, 2);
    put_reply(out, reply);
    hf_reply_int(out, fate);
}

/* Applies HF_OP_SQL as a request of its own, because a session cannot be undone. */
static void commit(struct hf_apply_ctx *cx, const struct hf_once *once, const struct hf_sql_commit *c,
                   struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u8(in);
    struct hf_reply reply = {0};
    struct hf_slice error;
    enum hf_sql_fate fate;
    uint32_t file;

    if (hf_store_pages_select(cx->store, c->sender.database.name))
        hf_store_pages_watch(cx->store);
    file = hf_store_pages_selected(cx->store).file;
    (void)hf_store_pages_select(cx->store, hf_slice(NULL, 0));
    hf_apply_request(cx, hf_command_by_op(HF_OP_SQL), in, &reply);
    fate = in->failed ? HF_SQL_MISSED : hf_sql_fate_of(hf_buf_slice(&reply.buf), &error);
    if (fate == HF_SQL_APPLIED) {
        reply.buf.len = 0;
        hf_reply_array(&reply, 3);
        hf_sql_pages_put_version((struct hf_pages_version){file, c->change.after}, &reply);
        hf_reply_int(&reply, (flags & HF_SQL_IS_EXACT) != 0);
        hf_reply_int(&reply, (flags & HF_SQL_CHANGES_SCHEMA) != 0);
        keep(cx, once, hf_realm_of_database(c->sender.database.name), &reply);
        put_fate(out, hf_buf_slice(&reply.buf), fate);
    } else if (fate == HF_SQL_DIVERTED) {
        put_fate(out, error, fate);
    } else {
        hf_reply_int(out, fate);
    }
    hf_reply_free(&reply);
}

void sql_apply_once(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_once once = read_ticket(in);
    struct hf_reader rest = *in;
    struct hf_reply answer = {0};
    struct hf_sql_commit c;

    (void)hf_read_u8(in);
    c = sql_read_commit(in);
    if (!hf_reader_done(in))
        return;
    if (is_first(cx, &once, c.sender.user, hf_realm_of_database(c.sender.database.name), &answer))
        commit(cx, &once, &c, &rest, out);
    else if (hf_reply_first_tag(hf_buf_slice(&answer.buf)) == HF_REPLY_ERROR)
        put_reply(out, hf_buf_slice(&answer.buf));
    else
        put_fate(out, hf_buf_slice(&answer.buf), HF_SQL_DIVERTED);
    in->failed = rest.failed;
    hf_reply_free(&answer);
}

void sql_apply_refusal(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_once once = read_ticket(in);
    struct hf_slice user = hf_read_slice(in);
    uint64_t realm = hf_read_u64(in);
    struct hf_slice cause = hf_read_slice(in);
    struct hf_reply reply = {0};

    if (!hf_reader_done(in) || !is_first(cx, &once, user, realm, out))
        return;
    hf_reply_errorf(&reply, HF_SQL_ROLLED_BACK " %.*s", (int)cause.len, (const char *)cause.ptr);
    keep(cx, &once, realm, &reply);
    put_reply(out, hf_buf_slice(&reply.buf));
    hf_reply_free(&reply);
}
