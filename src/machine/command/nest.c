/* nest.c: plans nested commands into the payload of the outer command, and applies them. See nest.h. */
#include "command/nest.h"

#include "base/assert.h"
#include "base/mem.h"
#include "command/args.h"
#include "command/budget.h"
#include "command/carrier.h"
#include "command/debts.h"
#include "command/feed.h"
#include "command/ops.h"
#include "command/realm_limit.h"
#include "command/shortage.h"

/* ---- planning ------------------------------------------------------------------------------------ */

static bool is_allowed(const struct hf_command *row, uint32_t allow)
{
    if ((row->flags & HF_CMD_NO_MULTI) && ((row->op >= HF_OP_SESSION_OPEN && row->op <= HF_OP_ONCE) ||
                                           (row->flags & HF_CMD_SQL) || (row->placing && row->apply)))
        return (allow & HF_NEST_OUTERMOST) != 0;
    if (row->flags & (HF_CMD_NO_MULTI | HF_CMD_NOGATE | HF_CMD_LOCAL | HF_CMD_OPERATE) ||
        row->special == HF_SPECIAL_LISTEN)
        return false;
    if (row->flags & HF_CMD_WRAPS)
        return (allow & HF_NEST_WRAPPERS) != 0;
    if (row->flags & HF_CMD_READ)
        return (allow & HF_NEST_READS) != 0;
    return (row->flags & HF_CMD_WRITE) != 0;
}

static const struct hf_command *resolve_request(const struct hf_args *words, struct hf_reply *err)
{
    const struct hf_command *row = hf_command_resolve_internal(words);

    if (row == NULL)
        row = hf_command_resolve(words, err);
    if (row == NULL || ((row->flags & HF_CMD_TENANT) && (row->flags & (HF_CMD_WRITE | HF_CMD_READ))))
        return row;
    hf_realm_refuse_row(row, err);
    return NULL;
}

const struct hf_command *hf_nested_resolve(const struct hf_args *words, uint32_t allow, const char *outer,
                                           struct hf_reply *err)
{
    const struct hf_command *row;

    if (words->n == 0) {
        hf_reply_errorf(err, "ERR a command is missing inside '%s'", outer);
        return NULL;
    }
    if (allow & HF_NEST_REQUEST)
        return resolve_request(words, err);
    row = allow & (HF_NEST_IN | HF_NEST_INTERNAL) ? hf_command_resolve_internal(words) : NULL;
    if (row != NULL && (allow & (row->op == HF_OP_IN ? HF_NEST_IN : HF_NEST_INTERNAL)) &&
        (row->flags & (allow & HF_NEST_WRAPPERS ? HF_CMD_WRAPS : HF_CMD_READ)))
        return row;
    row = hf_command_resolve(words, err);
    if (row == NULL || is_allowed(row, allow))
        return row;
    hf_reply_errorf(err, "ERR '%s' can not be used inside '%s'", row->name, outer);
    return NULL;
}

static void put_read(struct hf_plan *plan, const struct hf_args *words)
{
    size_t mark;

    hf_buf_put_u16(&plan->payload, HF_OP_READ);
    mark = plan->payload.len;
    hf_buf_put_u32(&plan->payload, 0);
    hf_buf_put_u32(&plan->payload, words->n);
    for (uint32_t i = 0; i < words->n; i++)
        hf_plan_put_bytes(plan, words->at[i]);
    hf_store_u32(plan->payload.data + mark, (uint32_t)(plan->payload.len - mark - 4));
}

static void put_refused(struct hf_plan *plan, struct hf_slice flat)
{
    hf_buf_put_u16(&plan->payload, HF_OP_REFUSED);
    hf_buf_put_u32(&plan->payload, (uint32_t)flat.len + 4);
    hf_plan_put_bytes(plan, flat);
}

/* What has grown too large is let go of at once: plans are kept and used again. */
static int check_size(struct hf_plan *plan)
{
    if (plan->payload.len <= HF_NEST_BYTES_MAX)
        return 0;
    hf_buf_free(&plan->payload);
    hf_reply_errorf(&plan->refusal, "ERR the commands together are longer than %llu bytes", HF_NEST_BYTES_MAX);
    return -1;
}

/* Memory that was made ready for a large command goes to the plan that copies it. hf_buf_move brings it back. */
static void lend_memory(struct hf_plan *plan, const struct hf_args *words)
{
    struct hf_buf ready = plan->payload;
    size_t bytes = 0;

    if (ready.cap <= HF_BUF_LARGE_BYTES || ready.len > HF_BUF_LARGE_BYTES)
        return;
    for (uint32_t i = 0; i < words->n; i++)
        bytes += words->at[i].len;
    if (bytes <= HF_BUF_LARGE_BYTES)
        return;
    plan->payload = plan->inner->payload;
    plan->payload.len = 0;
    hf_buf_put(&plan->payload, ready.data, ready.len);
    plan->inner->payload = ready;
}

int hf_plan_nested(struct hf_plan *plan, const struct hf_args *words, uint32_t allow, const char *outer)
{
    const struct hf_command *row = hf_nested_resolve(words, allow, outer, &plan->refusal);

    if (row == NULL)
        return -1;
    if (plan->realm != 0 && !(row->flags & HF_CMD_TENANT)) {
        hf_realm_refuse_row(row, &plan->refusal);
        return -1;
    }
    if (plan->depth >= HF_NEST_DEPTH_MAX) {
        hf_reply_errorf(&plan->refusal, "ERR commands are nested more than %u levels deep", HF_NEST_DEPTH_MAX);
        return -1;
    }
    if ((row->flags & HF_CMD_READ) && !(row->flags & HF_CMD_SQL)) {
        if ((allow & HF_NEST_REQUEST) && hf_nested_resolve(words, HF_NEST_READS, outer, &plan->refusal) == NULL)
            return -1;
        hf_plan_needs(plan, row->level);
        put_read(plan, words);
        return check_size(plan);
    }
    if (plan->inner == NULL)
        plan->inner = hf_calloc(1, sizeof *plan->inner);
    plan->inner->depth = plan->depth + (row->op != HF_OP_ONCE); /* its carrier does not count */
    plan->inner->database = plan->database;
    plan->inner->realm = plan->realm;
    plan->inner->level_max = plan->level_max;
    plan->inner->cluster_level = plan->cluster_level;
    lend_memory(plan, words);
    if (hf_command_plan(row, plan->inner, words) != 0) {
        struct hf_slice flat = hf_buf_slice(&plan->inner->refusal.buf);

        if (allow & HF_NEST_REFUSALS) {
            put_refused(plan, flat);
            return check_size(plan);
        }
        hf_buf_put(&plan->refusal.buf, flat.ptr, flat.len);
        return -1;
    }
    hf_plan_needs(plan, plan->inner->level);
    plan->demand.bytes += plan->inner->demand.bytes;
    plan->demand.steps += plan->inner->demand.steps;
    plan->demand.n_parts += plan->inner->demand.n_parts;
    hf_buf_put_u16(&plan->payload, plan->inner->op);
    hf_buf_put_u32(&plan->payload, (uint32_t)plan->inner->payload.len);
    hf_buf_move(&plan->payload, &plan->inner->payload);
    return check_size(plan);
}

int hf_realm_plan(uint64_t realm, const struct hf_command *row, struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_buf *payload = &plan->payload;
    uint8_t head[HF_CARRIER_BYTES];
    size_t inner_len, head_len;
    int rc;

    plan->realm = realm;
    rc = hf_command_plan(row, plan, args);
    plan->realm = 0;
    if (rc != 0)
        return rc;
    inner_len = payload->len;
    hf_carrier_put(payload, &(struct hf_carrier){.realm = realm});
    hf_buf_put_u16(payload, plan->op);
    hf_buf_put_u32(payload, (uint32_t)inner_len);
    head_len = payload->len - inner_len;
    memcpy(head, payload->data + inner_len, head_len);
    memmove(payload->data + head_len, payload->data, inner_len);
    memcpy(payload->data, head, head_len);
    plan->op = HF_OP_IN;
    hf_plan_needs(plan, HF_LEVEL_TENANTS);
    return 0;
}

struct search {
    hf_nested_match match;
    void *data;
    uint32_t depth;
    bool is_found;
};

static void search_in(struct search *s, const struct hf_command *cmd, const struct hf_args *args);

static bool search_words(void *data, const struct hf_args *words)
{
    struct search *s = data;
    struct hf_reply none = {.discard = true};
    const struct hf_command *row;

    /* The words are a client's and were not planned yet: their depth has no other bound here. */
    if (words->n == 0 || s->depth > HF_NEST_DEPTH_MAX)
        return true;
    row = hf_command_resolve_internal(words);
    if (row == NULL)
        row = hf_command_resolve(words, &none);
    if (row != NULL)
        search_in(s, row, words);
    return !s->is_found;
}

static void search_in(struct search *s, const struct hf_command *cmd, const struct hf_args *args)
{
    if (!(cmd->flags & HF_CMD_WRAPS)) {
        s->is_found = s->is_found || s->match(s->data, cmd, args);
        return;
    }
    s->depth++;
    cmd->visit(args, &(struct hf_inside){.data = s, .on_command = search_words});
    s->depth--;
}

bool hf_nested_find(const struct hf_command *cmd, const struct hf_args *args, hf_nested_match match, void *data)
{
    struct search s = {.match = match, .data = data};

    search_in(&s, cmd, args);
    return s.is_found;
}

static bool may_grow(void *data, const struct hf_command *row, const struct hf_args *args)
{
    (void)data;
    return hf_row_need(row, args) >= HF_NEED_SCRIPT;
}

bool hf_command_may_grow(const struct hf_command *cmd, const struct hf_args *args)
{
    return hf_nested_find(cmd, args, may_grow, NULL);
}

/* ---- applying ------------------------------------------------------------------------------------ */

/* HF.ONCE stores the text, so it depends on the feature level. */
void hf_reply_left_out(const struct hf_apply_ctx *cx, struct hf_reply *out)
{
    const char *start = "UNKNOWN reply left out: the command may have been executed, but the replies";

    if (cx->is_atomic)
        start = "RESPONSE_TOO_LARGE the replies";
    else if (hf_store_level(cx->store) < HF_LEVEL_CORRECTIONS)
        start = "ERR reply left out: those";
    hf_reply_errorf(out, "%s of this transaction are longer than %u bytes together", start, HF_NEST_REPLY_BYTES_MAX);
}

static void apply_read(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_nested_read read = {.cx = {.store = cx->store,
                                         .seed = hf_prng_next(&cx->prng),
                                         .bytes_max = HF_NEST_REPLY_BYTES_MAX,
                                         .is_in_entry = true,
                                         .reads = cx->reads},
                                  .request = cx,
                                  .is_heard = hf_apply_is_heard(cx, out)};
    struct hf_reply none = {0};
    struct hf_args words = {.n = hf_read_u32(in)};
    const struct hf_command *row = NULL;
    struct hf_slice *at;
    size_t start = out->buf.len;

    /* Below this level, read-only scripts ran here with the rights of `default`, and HF.ONCE has stored their replies.
     */
    if (hf_store_level(cx->store) >= HF_LEVEL_CORRECTIONS)
        read.cx.user = cx->user;
    /* Each word has at least its length. */
    if (in->failed || words.n == 0 || words.n > hf_reader_left(in) / 4) {
        in->failed = true;
        return;
    }
    words.at = at = hf_malloc(words.n * sizeof *at);
    for (uint32_t i = 0; i < words.n; i++)
        at[i] = hf_read_slice(in);
    if (hf_reader_done(in))
        row = hf_command_resolve(&words, &none);
    if (row == NULL || row->read == NULL || !is_allowed(row, HF_NEST_READS))
        in->failed = true;
    else if (hf_realm_forbids(cx->store, row))
        hf_realm_refuse_row(row, out);
    else if (!out->discard)
        hf_apply_metered_read(cx, row, &read.cx, &words, out);
    else if (row->doc.group == HF_GROUP_SCRIPTING && hf_store_entered(cx->store) != 0)
        hf_apply_metered_read(cx, row, &read.cx, &words, &none); /* every node must count a tenant's steps (R588) */
    /* On all nodes alike, so that a transaction with HF.ONCE can not take the memory of every one of them. */
    if (read.cx.is_too_long) {
        out->buf.len = start;
        hf_reply_left_out(cx, out);
    }
    hf_reply_free(&none);
    hf_free(at);
}

/* What is about the cluster itself stands in no other command: apply looks at it before it begins with an entry. */
static bool is_allowed_op(uint16_t op, const struct hf_command *row)
{
    return row != NULL && row->apply != NULL && !(row->flags & HF_CMD_NO_MULTI) && op != HF_OP_SETTING &&
           op != HF_OP_LEVEL;
}

void hf_apply_nested(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint16_t op = hf_read_u16(in);
    struct hf_slice payload = hf_read_slice(in);
    struct hf_reader inner = hf_reader(payload);
    const struct hf_command *row;
    struct hf_slice flat;

    if (!hf_store_fits(cx->store, 0)) /* the request will be undone */
        return;
    if (in->failed || ++cx->depth > HF_NEST_DEPTH_MAX) {
        in->failed = true;
        return;
    }
    hf_feed_part(cx->feed, payload.ptr);
    switch (op) {
    case HF_OP_READ:
        apply_read(cx, &inner, out);
        break;
    case HF_OP_REFUSED:
        flat = hf_read_slice(&inner);
        if (!hf_reply_is_valid(flat))
            inner.failed = true;
        else if (!out->discard)
            hf_buf_put(&out->buf, flat.ptr, flat.len);
        break;
    default:
        row = hf_command_by_op(op);
        if (row != NULL && hf_realm_forbids(cx->store, row)) {
            (void)hf_read_bytes(&inner, payload.len);
            hf_realm_refuse_row(row, out);
        } else if (is_allowed_op(op, row)) {
            cx->is_irreversible |=
                hf_op_is_irreversible(op) && !(hf_realm_is_full(cx->store) && hf_planned_needs_data(row, inner));
            if (hf_realm_is_full(cx->store))
                hf_realm_apply_full(cx, row, &inner, out);
            else
                hf_apply_request(cx, row, &inner, out);
            hf_feed_changes(cx->feed, cx->store, op, payload);
        } else
            inner.failed = true;
        break;
    }
    cx->depth--;
    if (!hf_reader_done(&inner))
        in->failed = true;
}

void hf_skip_nested(struct hf_reader *in)
{
    (void)hf_read_u16(in);
    (void)hf_read_slice(in);
}

static bool may_await(void *counts_sql, const struct hf_command *row, const struct hf_args *args)
{
    (void)args;
    return (row->flags & HF_CMD_COMMON) || row->doc.group == HF_GROUP_SCRIPTING ||
           ((row->flags & HF_CMD_SQL) && *(const bool *)counts_sql);
}

bool hf_debts_are_possible(const struct hf_command *row, const struct hf_args *args, bool counts_sql)
{
    return hf_nested_find(row, args, may_await, &counts_sql);
}
