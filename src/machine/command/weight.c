/* weight.c: estimates from its payload the memory for applying a command. See budget.h.
 *
 * A client's command that is not listed here has an open weight, which is always safe. A row saves it the savepoint. */
#include "command/budget.h"

#include "command/carrier.h"
#include "command/nest.h"
#include "command/ops.h"

#define ROW    HF_ROW_WEIGHT
#define LEAF   4096u
#define STRING (64u << 10) /* the longest that is not stored in chunks */
#define GUESS  (16u << 10)
#define COPY   (2u << 20) /* few share an entry, so that a pipeline of large copies succeeds */

#define WORD_BYTES 512u /* the deletion of a key: its row, its cell, its event and its place in a realm's directory */
#define WORD_STEPS 60u  /* as the store counts it */

enum form {
    FORM_UNLISTED,
    FORM_PLAIN, /* `bytes`, and `factor` for each byte of the payload */
    FORM_SCAN,  /* the same, but its work depends on the data */
    FORM_POP,   /* the same if it pops several items: after `offset`, bytes key unless that is 1, i64 count */
    FORM_OPEN,
    FORM_SET,   /* open if it reads the old value */
    FORM_ITEMS, /* after `offset`: bytes key, u32 number of items, each of which takes `bytes` */
    FORM_COUNT, /* likewise with an i64; open if it returns several items */
    FORM_IN,
    FORM_ONCE,
    FORM_TAKE,
    FORM_FENCED,
};

#define PLAIN(bytes_, factor_)  {FORM_PLAIN, .factor = (factor_), .bytes = (bytes_)}
#define EXEMPT(bytes_, factor_) {FORM_PLAIN, HF_GUARD_NONE, .factor = (factor_), .bytes = (bytes_)}

static const struct rule {
    enum form form;
    enum hf_guard guard;
    uint16_t offset, factor;
    uint32_t bytes;
} rules[HF_OP_LIMIT] = {
    [HF_OP_SET] = {FORM_SET, .bytes = ROW},
    [HF_OP_SETNX] = {FORM_SET, .bytes = ROW},
    [HF_OP_SETEX] = {FORM_SET, .bytes = ROW},
    [HF_OP_PSETEX] = {FORM_SET, .bytes = ROW},
    [HF_OP_INCR] = PLAIN(ROW, 1),
    [HF_OP_DECR] = PLAIN(ROW, 1),
    [HF_OP_INCRBY] = PLAIN(ROW, 1),
    [HF_OP_DECRBY] = PLAIN(ROW, 1),
    [HF_OP_INCRBYFLOAT] = PLAIN(ROW, 1),
    [HF_OP_INCREX] = PLAIN(ROW, 1),
    [HF_OP_LOCK] = PLAIN(ROW, 1),
    [HF_OP_LEASE_GRANT] = PLAIN(ROW, 1),
    [HF_OP_PUBLISH] = {FORM_SCAN, .bytes = ROW},
    [HF_OP_SPUBLISH] = PLAIN(ROW, 1),
    [HF_OP_READ] = {FORM_SCAN, .bytes = ROW},
    [HF_OP_REFUSED] = PLAIN(ROW, 1),
    [HF_OP_ATOMIC] = PLAIN(ROW, 1),
    [HF_OP_SWAPDB] = PLAIN(ROW, 1),
    [HF_OP_MSET] = PLAIN(ROW, 16),
    [HF_OP_MSETNX] = PLAIN(ROW, 16),
    [HF_OP_MSETEX] = PLAIN(ROW, 16),
    [HF_OP_EXPIRE] = PLAIN(LEAF, 1),
    [HF_OP_PEXPIRE] = PLAIN(LEAF, 1),
    [HF_OP_EXPIREAT] = PLAIN(LEAF, 1),
    [HF_OP_PEXPIREAT] = PLAIN(LEAF, 1),
    [HF_OP_PERSIST] = PLAIN(LEAF, 1),
    [HF_OP_HSETNX] = PLAIN(LEAF, 1),
    [HF_OP_HINCRBY] = PLAIN(LEAF, 1),
    [HF_OP_HINCRBYFLOAT] = PLAIN(LEAF, 1),
    [HF_OP_LSET] = PLAIN(LEAF, 1),
    [HF_OP_LINSERT] = {FORM_SCAN, .bytes = LEAF},
    [HF_OP_LPUSH] = PLAIN(LEAF, 4),
    [HF_OP_RPUSH] = PLAIN(LEAF, 4),
    [HF_OP_LPUSHX] = PLAIN(LEAF, 4),
    [HF_OP_RPUSHX] = PLAIN(LEAF, 4),
    [HF_OP_XADD] = PLAIN(2 * LEAF, 2),
    [HF_OP_SMOVE] = PLAIN(2 * LEAF, 2),
    [HF_OP_BZPOPMIN] = PLAIN(2 * LEAF, 2),
    [HF_OP_BZPOPMAX] = PLAIN(2 * LEAF, 2),
    [HF_OP_PFADD] = PLAIN(4 * LEAF, 1),
    [HF_OP_APPEND] = PLAIN(STRING, 1),
    [HF_OP_SETRANGE] = PLAIN(STRING, 1),
    [HF_OP_SETBIT] = PLAIN(STRING, 1),
    [HF_OP_RENAME] = PLAIN(STRING, 1),
    [HF_OP_RENAMENX] = PLAIN(STRING, 1),
    [HF_OP_MOVE] = PLAIN(STRING, 1),
    [HF_OP_BITFIELD] = PLAIN(STRING, 512),
    [HF_OP_XACK] = PLAIN(LEAF, 256),
    [HF_OP_XDEL] = PLAIN(LEAF, 256),
    [HF_OP_HSET] = {FORM_ITEMS, .bytes = LEAF},
    [HF_OP_HMSET] = {FORM_ITEMS, .bytes = LEAF},
    [HF_OP_HDEL] = {FORM_ITEMS, .bytes = LEAF},
    [HF_OP_SADD] = {FORM_ITEMS, .bytes = LEAF},
    [HF_OP_SREM] = {FORM_ITEMS, .bytes = LEAF},
    [HF_OP_ZREM] = {FORM_ITEMS, .bytes = 2 * LEAF},
    [HF_OP_ZADD] = {FORM_ITEMS, .offset = 2, .bytes = 2 * LEAF},
    [HF_OP_ZINCRBY] = {FORM_ITEMS, .offset = 2, .bytes = 2 * LEAF},
    [HF_OP_GEOADD] = {FORM_ITEMS, .offset = 2, .bytes = 2 * LEAF},
    [HF_OP_SPOP] = {FORM_COUNT, .bytes = 2 * LEAF},
    [HF_OP_ZPOPMIN] = {FORM_COUNT, .bytes = 2 * LEAF},
    [HF_OP_ZPOPMAX] = {FORM_COUNT, .bytes = 2 * LEAF},
    [HF_OP_DEL] = EXEMPT(ROW, 16),
    [HF_OP_UNLINK] = EXEMPT(ROW, 16),
    [HF_OP_DELIFEQ] = EXEMPT(ROW, 1),
    [HF_OP_UNLOCK] = EXEMPT(ROW, 1),
    [HF_OP_LEASE_KEEPALIVE] = EXEMPT(ROW, 1),
    [HF_OP_LEASE_REVOKE] = EXEMPT(ROW, 1),
    [HF_OP_SCRIPT_FLUSH] = EXEMPT(ROW, 1),
    [HF_OP_FUNCTION_DELETE] = EXEMPT(ROW, 1),
    [HF_OP_FUNCTION_FLUSH] = EXEMPT(ROW, 1),
    [HF_OP_LPOP] = {FORM_POP, HF_GUARD_STEPS, .bytes = LEAF},
    [HF_OP_RPOP] = {FORM_POP, HF_GUARD_STEPS, .bytes = LEAF},
    [HF_OP_LMPOP] = {FORM_POP, HF_GUARD_STEPS, .offset = 1, .bytes = LEAF},
    [HF_OP_BLPOP] = EXEMPT(LEAF, 1),
    [HF_OP_BRPOP] = EXEMPT(LEAF, 1),
    [HF_OP_BLMPOP] = {FORM_POP, HF_GUARD_STEPS, .offset = 1, .bytes = LEAF},
    [HF_OP_LTRIM] = EXEMPT(LEAF, 1),
    [HF_OP_FLUSHALL] = EXEMPT(STRING, 1),
    [HF_OP_FLUSHDB] = {FORM_OPEN, HF_GUARD_NONE, .bytes = STRING},
    [HF_OP_COPY] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_SINTERSTORE] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_SUNIONSTORE] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_SDIFFSTORE] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_ZRANGESTORE] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_ZUNIONSTORE] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_ZINTERSTORE] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_ZDIFFSTORE] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_BITOP] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_SORT] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_GEOSEARCHSTORE] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_GEORADIUS] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_GEORADIUSBYMEMBER] = {FORM_OPEN, .bytes = COPY},
    [HF_OP_EVAL] = {FORM_OPEN, HF_GUARD_SCRIPT, .bytes = GUESS},
    [HF_OP_EVALSHA] = {FORM_OPEN, HF_GUARD_SCRIPT, .bytes = GUESS},
    [HF_OP_FCALL] = {FORM_OPEN, HF_GUARD_SCRIPT, .bytes = GUESS},
    [HF_OP_IN] = {FORM_IN, .guard = HF_GUARD_CARRIER},
    [HF_OP_ONCE] = {FORM_ONCE, HF_GUARD_CARRIER, .offset = 40},
    [HF_OP_TAKE] = {FORM_TAKE, HF_GUARD_CARRIER, .offset = 16},
    [HF_OP_FENCED] = {FORM_FENCED, .guard = HF_GUARD_UNDO},
};

enum hf_guard hf_guard_of(const struct hf_command *row)
{
    bool is_internal = row->id == UINT16_MAX, grows = (row->flags & HF_CMD_DENYOOM) != 0;

    if (rules[row->op].form != FORM_UNLISTED)
        return rules[row->op].guard;
    if ((row->flags & HF_CMD_WRAPS) && (row->flags & HF_CMD_NO_MULTI))
        return HF_GUARD_CARRIER;
    if (row->weigh)
        return HF_GUARD_UNDO;
    /* Of the broker's and SQL's ops, these are the cluster's own work, or they add nothing. */
    if (row->op >= HF_OP_FIRST_COMMON || (row->op > HF_OP_MAX && (is_internal ? !row->stands_for : !grows)))
        return HF_GUARD_NONE;
    if (is_internal || (row->flags & (HF_CMD_NO_MULTI | HF_CMD_RIGHTS)))
        return row->op > HF_OP_MAX ? HF_GUARD_SIZE : HF_GUARD_NONE;
    return HF_GUARD_UNDO;
}

/* The statements of SQL do not enter the log; their results have a weight. */
bool hf_row_has_demand(const struct hf_command *row)
{
    enum hf_guard guard = hf_guard_of(row);

    return (guard == HF_GUARD_NONE || guard == HF_GUARD_STEPS || guard == HF_GUARD_SIZE) &&
           (row->id != UINT16_MAX || row->stands_for) && !(row->flags & HF_CMD_SQL);
}

/* Any argument may name something that changes. A key is copied several times, unlike records and pages. */
struct hf_demand hf_demand_of(const struct hf_command *row, uint64_t n_words, uint64_t payload_bytes)
{
    return (struct hf_demand){.bytes = (n_words - 1) * WORD_BYTES + payload_bytes * (row->op <= HF_OP_MAX ? 4 : 1),
                              .steps = (n_words - 1) * WORD_STEPS + 2 * payload_bytes / HF_BYTES_A_STEP,
                              .n_parts = row->arity < 0 && n_words > (uint64_t)-row->arity ? 2 : 1};
}

void hf_weigh_payload(struct hf_weight *w, struct hf_reader *in)
{
    w->bytes += LEAF + 2 * (uint64_t)hf_reader_left(in);
}

void hf_weigh_copy(struct hf_weight *w, struct hf_reader *in)
{
    w->bytes += COPY + hf_reader_left(in);
    w->is_open = true;
}

void hf_weigh_nested(struct hf_weight *w, struct hf_reader *in)
{
    uint16_t op = hf_read_u16(in);
    struct hf_slice payload = hf_read_slice(in);

    if (in->failed || w->depth > 2 * HF_NEST_DEPTH_MAX) /* carriers do not count towards that limit */
        return;
    w->depth++;
    hf_weigh(w, op, payload);
    w->depth--;
}

static void weigh_unlisted(struct hf_weight *w, const struct hf_command *row, struct hf_reader *in)
{
    if (row && row->weigh) {
        row->weigh(w, in);
        return;
    }
    hf_weigh_payload(w, in);
    if (row && hf_guard_of(row) == HF_GUARD_UNDO) {
        w->bytes += GUESS;
        w->is_open = true;
    }
}

static __attribute__((noinline)) void weigh_by_content(struct hf_weight *w, uint16_t op, struct hf_slice payload)
{
    const struct rule *rule = &rules[op];
    struct hf_reader in = hf_reader(payload);
    int64_t n;

    (void)hf_read_bytes(&in, rule->offset);
    switch (rule->form) {
    case FORM_UNLISTED:
        weigh_unlisted(w, hf_command_by_op(op), &in);
        return;
    case FORM_ITEMS:
    case FORM_COUNT:
        (void)hf_read_slice(&in);
        n = rule->form == FORM_ITEMS ? hf_read_u32(&in) : (int64_t)hf_read_u64(&in);
        w->bytes += 2 * payload.len + rule->bytes * (n < 1 ? 1 : hf_min_u64((uint64_t)n, UINT32_MAX));
        w->is_open = w->is_open || (rule->form == FORM_COUNT && n > 1);
        return;
    case FORM_SCAN:
    case FORM_POP:
        if (rule->form == FORM_POP && rule->offset == 0)
            (void)hf_read_slice(&in);
        w->bytes += rule->bytes + payload.len;
        w->scans = w->scans || rule->form == FORM_SCAN || (int64_t)hf_read_u64(&in) > 1;
        return;
    case FORM_IN:
        (void)hf_carrier_read(&in);
        break;
    case FORM_TAKE:
        (void)hf_read_slice(&in);
        break;
    case FORM_FENCED:
        (void)hf_read_slice(&in);
        (void)hf_read_u64(&in);
        break;
    case FORM_ONCE:
        break;
    case FORM_PLAIN:
    case FORM_SET:
    case FORM_OPEN:
        w->bytes += rule->bytes + 2 * payload.len;
        w->is_open = true;
        return;
    }
    hf_weigh_nested(w, &in);
}

void hf_weigh(struct hf_weight *w, uint16_t op, struct hf_slice payload)
{
    if (op >= HF_OP_LIMIT)
        return;
    if (rules[op].form == FORM_SET && hf_set_is_blind(payload))
        w->bytes += ROW + payload.len;
    else if (rules[op].form == FORM_PLAIN)
        w->bytes += rules[op].bytes + rules[op].factor * (uint64_t)payload.len;
    else
        weigh_by_content(w, op, payload);
}
