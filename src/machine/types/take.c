/* take.c: exactly-once delivery for blocking commands. They are queued at the leader, which runs them when a key
 * becomes ready (dispatch/wait.c). As with HF.ONCE, the result is kept in the replicated state for a while: a node that
 * loses its leader retries at the next one with the same sequence number and finds the result. If the client has
 * disconnected, the elements are returned to their key.
 *
 * Each node uses one session with a random id, which is created on first use. An empty result is not kept, so the
 * command can retry with the same number. */
#include "command/args.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/stored_map.h"
#include "store/items.h"
#include "store/realm_grants.h"
#include "types/collection.h"
#include "types/types.h"

#include "base/util.h"
#include "command/carrier.h"
#include "command/realm.h"

#define ALLOWED (HF_NEST_IN | HF_NEST_WRAPPERS)
/* No tenant has this id. Its room is for the results of the root that do not fit into their session (R656). */
#define OVERFLOW_REALM UINT64_MAX

static struct hf_args inner_words(const struct hf_args *args)
{
    return (struct hf_args){.at = args->at + 2, .n = args->n - 2};
}

/* ---- _wait --------------------------------------------------------------------------------------- */

static int plan_take(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_args words = inner_words(args);
    struct hf_wait_header header;

    if (!hf_wait_header_read(args->at[1], &header))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put_u64(&plan->payload, header.session);
    hf_buf_put_u64(&plan->payload, header.seq);
    hf_plan_put_bytes(plan, header.known);
    return hf_plan_nested(plan, &words, ALLOWED, HF_COMMAND_WAIT);
}

static void visit_take(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_args words = inner_words(args);

    if (inside->on_command)
        (void)inside->on_command(inside->data, &words);
}

/* Makes the session, or keeps it alive, and forgets what the node knows. False: there is no room for one more. */
static bool open_session(struct hf_apply_ctx *cx, uint64_t id, struct hf_slice known)
{
    struct hf_reader in = hf_reader(known);
    struct hf_session session;

    if (!hf_store_session_get(cx->store, id, &session))
        session = (struct hf_session){.id = id, .ttl_ms = HF_SESSION_TTL_MS_DEFAULT, .lowest_seq = 1};
    if (session.expires_at_ms - cx->now_ms < session.ttl_ms / 2) {
        session.expires_at_ms = hf_expiry_from_now(cx->now_ms, session.ttl_ms);
        if (!hf_store_session_put(cx->store, &session))
            return false;
    }
    while (hf_reader_left(&in) != 0)
        hf_store_session_forget(cx->store, id, hf_read_u64(&in));
    return true;
}

static bool is_worth_keeping(struct hf_slice flat)
{
    enum hf_reply_tag tag = hf_reply_first_tag(flat);

    return tag != HF_REPLY_NULL && tag != HF_REPLY_NULL_ARRAY && tag != HF_REPLY_ERROR;
}

static uint64_t realm_of(struct hf_reader command)
{
    if (hf_read_u16(&command) != HF_OP_IN)
        return 0;
    command = hf_reader(hf_read_slice(&command));
    return hf_carrier_read(&command).realm;
}

static void keep(struct hf_store *s, uint64_t realm, uint64_t session, uint64_t seq, struct hf_slice reply)
{
    if (realm != 0)
        hf_store_session_keep_for(s, realm, session, seq, reply);
    else if (hf_store_session_has_room(s, session))
        hf_store_session_keep(s, session, &(struct hf_session_result){.seq = seq, .reply = reply});
    else if (hf_store_level(s) >= HF_LEVEL_TENANTS)
        hf_store_session_keep_for(s, OVERFLOW_REALM, session, seq, reply);
}

static void apply_take(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t session = hf_read_u64(in), seq = hf_read_u64(in);
    struct hf_slice known = hf_read_slice(in);
    struct hf_reader command = *in;
    uint64_t realm = realm_of(command);
    struct hf_session_result kept;
    struct hf_reply taken = {0}; /* also where nobody waits for it: whether it is kept depends on it */
    bool has_session;

    hf_skip_nested(in);
    if (!hf_reader_done(in) || session == 0 || session > INT64_MAX || seq == 0 || known.len % 8 != 0) {
        in->failed = true;
        return;
    }
    has_session = open_session(cx, session, known);
    /* Without a session the reply cannot be stored, and a failover would lose the element (R656). */
    if (!has_session && hf_store_level(cx->store) >= HF_LEVEL_TENANTS) {
        hf_reply_error(out, "ERR nothing was executed: the cluster has too many sessions to record a blocking command");
        return;
    }
    if (has_session && hf_store_session_result(cx->store, session, seq, &kept)) {
        if (kept.is_dropped)
            hf_reply_errorf(out,
                            "UNKNOWN outcome: this command removed an element before the leader changed, but the reply "
                            "was longer than %u bytes or the room for replies, and was not kept",
                            HF_SESSION_RESULT_BYTES_MAX);
        else if (!out->discard)
            hf_buf_put(&out->buf, kept.reply.ptr, kept.reply.len);
        return;
    }
    hf_apply_nested(cx, &command, &taken);
    in->failed = command.failed;
    if (!in->failed && has_session && is_worth_keeping(hf_buf_slice(&taken.buf)))
        keep(cx->store, realm, session, seq, hf_buf_slice(&taken.buf));
    hf_reply_move(out, &taken);
}

/* ---- _look --------------------------------------------------------------------------------------- */

/* "_look" and the words of a command that may wait: where is something for it? */
static void read_look(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_args words = {.at = args->at + 1, .n = args->n - 1};
    unsigned before = hf_store_selected(cx->store);
    const struct hf_command *row;
    struct hf_carrier carrier = {0};

    if (words.n > 2 && (hf_slice_is(words.at[0], HF_COMMAND_IN) || hf_slice_is(words.at[0], HF_COMMAND_IN_READ)) &&
        hf_carrier_parse(words.at[1], &carrier)) {
        hf_store_select(cx->store, carrier.database);
        words = (struct hf_args){.at = words.at + 2, .n = words.n - 2};
    }
    row = hf_realm_refusal(cx->store, carrier.realm, false) == NULL ? hf_command_find(words.at[0]) : NULL;
    (void)hf_store_enter(cx->store, carrier.realm);
    hf_reply_int(out, row == NULL || row->find_ready == NULL ? HF_READY_ANYWAY : row->find_ready(cx, &words));
    if (cx->ready_in_ms != 0) /* only the local dispatcher reads this reply */
        hf_reply_int(out, cx->ready_in_ms);
    (void)hf_store_enter(cx->store, 0);
    hf_store_select(cx->store, before);
}

static void visit_look(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_args words = {.at = args->at + 1, .n = args->n - 1};

    if (inside->on_command)
        (void)inside->on_command(inside->data, &words);
}

/* ---- _give-back ---------------------------------------------------------------------------------- */

static int plan_give_back(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_args words = inner_words(args);
    struct hf_wait_header header;
    int rc;

    if (!hf_wait_header_read(args->at[1], &header))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put_u64(&plan->payload, header.session);
    hf_buf_put_u64(&plan->payload, header.seq);
    rc = hf_plan_nested(plan, &words, ALLOWED, HF_COMMAND_GIVE_BACK);
    plan->demand = (struct hf_demand){0}; /* the command does not run again */
    return rc;
}

/* Elements and members as the replies have them, the outermost first. */
static void put_back_one(struct hf_apply_ctx *cx, struct hf_slice key, bool is_list, bool is_right,
                         struct hf_reader *in)
{
    struct hf_slice name, text;
    double score;

    (void)hf_read_u8(in);
    name = hf_read_slice(in);
    if (is_list) {
        hf_store_list_insert(cx->store, key, cx->revision, is_right ? UINT64_MAX : 0, name);
        return;
    }
    (void)hf_read_u8(in);
    text = hf_read_slice(in);
    if (!in->failed && hf_parse_score(text, &score))
        (void)hf_store_score_put(cx->store, key, cx->revision, name, score);
}

/* The last one that was taken goes back first. */
static void put_back_all(struct hf_apply_ctx *cx, struct hf_slice key, bool is_list, bool is_right,
                         struct hf_reader *in)
{
    uint32_t n = hf_read_u32(in);

    for (uint32_t i = n; i != 0; i--) {
        struct hf_reader one = *in;

        hf_reply_skip(&one, i - 1);
        if (!is_list) /* an array of two */
            (void)hf_read_bytes(&one, 5);
        put_back_one(cx, key, is_list, is_right, &one);
    }
}

static void put_back(struct hf_apply_ctx *cx, uint16_t op, struct hf_slice payload, struct hf_slice flat)
{
    struct hf_reader in = hf_reader(flat);
    bool is_list = op == HF_OP_BLPOP || op == HF_OP_BRPOP || op == HF_OP_BLMPOP;
    bool is_right = op == HF_OP_BRPOP || (op == HF_OP_BLMPOP && payload.len != 0 && payload.ptr[0] != 0);
    struct hf_slice key;
    struct hf_slots slots;
    struct hf_row row;

    if (!is_list && op != HF_OP_BZPOPMIN && op != HF_OP_BZPOPMAX && op != HF_OP_BZMPOP)
        return; /* it is in another list, or pending with a consumer */
    (void)hf_read_bytes(&in, 6);
    key = hf_read_slice(&in);
    if (hf_stored_slots(cx->store, &slots) && !hf_slots_have(&slots, hf_key_slot(key, hf_stored_untagged(cx->store))))
        return;
    if (hf_store_peek(cx->store, key, &row) && row.type != (is_list ? HF_TYPE_LIST : HF_TYPE_ZSET))
        return;
    if (op == HF_OP_BLMPOP || op == HF_OP_BZMPOP) {
        (void)hf_read_u8(&in);
        put_back_all(cx, key, is_list, is_right, &in);
    } else {
        put_back_one(cx, key, is_list, is_right, &in);
    }
}

static void apply_give_back(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t session = hf_read_u64(in), seq = hf_read_u64(in);
    unsigned before = hf_store_selected(cx->store);
    uint16_t op = hf_read_u16(in);
    struct hf_slice payload = hf_read_slice(in);
    struct hf_session_result kept;
    struct hf_carrier carrier = {0};
    struct hf_buf reply = {0};

    if (op == HF_OP_IN) {
        struct hf_reader inner = hf_reader(payload);

        carrier = hf_carrier_read(&inner);
        op = hf_read_u16(&inner);
        payload = hf_read_slice(&inner);
        in->failed = in->failed || inner.failed;
        if (!in->failed)
            hf_store_select(cx->store, carrier.database);
    }
    if (!hf_reader_done(in))
        return;
    if (hf_store_session_result(cx->store, session, seq, &kept)) {
        hf_buf_put(&reply, kept.reply.ptr, kept.reply.len);
        hf_store_session_forget(cx->store, session, seq);
        if (!kept.is_dropped && hf_realm_enter(cx, carrier.realm, &(struct hf_reply){.discard = true})) {
            put_back(cx, op, payload, hf_buf_slice(&reply));
            hf_realm_leave(cx);
        }
        hf_buf_free(&reply);
    }
    hf_store_select(cx->store, before);
    hf_reply_ok(out);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_internal_take[] = {
    {
        .name = HF_COMMAND_WAIT,
        .op = HF_OP_TAKE,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_WRAPS | HF_CMD_NO_MULTI,
        .plan = plan_take,
        .apply = apply_take,
        .visit = visit_take,
    },
    {
        .name = HF_COMMAND_LOOK,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -2,
        .flags = HF_CMD_READ,
        .read = read_look,
        .visit = visit_look,
    },
    {
        .name = HF_COMMAND_GIVE_BACK,
        .op = HF_OP_GIVE_BACK,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_NO_MULTI,
        .plan = plan_give_back,
        .apply = apply_give_back,
    },
    {.name = NULL},
};
