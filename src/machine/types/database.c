/* database.c: commands in databases other than 0, and commands that involve two databases.
 *
 * The selected database belongs to the connection, so a command is wrapped in an internal command that names it: `_in`
 * for writes, `_in-read` for reads. Commands in database 0 are not wrapped unless the client tracks keys. In that case
 * `_in` identifies the origin of the changes, and both wrappers can return the keys that scripts read. With
 * several shards, they also check the claim of a command with topics (command/placed.h).
 *
 * Every request of a tenant is wrapped too. The outermost wrapper enters the realm, and no inner one can leave it. */
#include "command/args.h"
#include "command/budget.h"
#include "command/carrier.h"
#include "command/emptying.h"
#include "command/feed.h"
#include "command/limit.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/placed.h"
#include "command/realm_limit.h"
#include "command/rows.h"
#include "command/slot.h"
#include "command/stored_map.h"
#include "command/tenant_ops.h"
#include "store/items.h"
#include "store/size.h"
#include "types/types.h"

static bool take_database(const struct hf_args *args, uint32_t i, uint8_t *database)
{
    int64_t n;

    if (!hf_arg_int64(args, i, &n) || n < 0 || n >= HF_DATABASES_MAX)
        return false;
    *database = (uint8_t)n;
    return true;
}

/* ---- _in, _in-read ------------------------------------------------------------------------------- */

#define ALLOWED (HF_NEST_READS | HF_NEST_WRAPPERS | HF_NEST_INTERNAL)

#define ERR_IN_REALM "NOPERM a command cannot leave the realm of its tenant"

static struct hf_args inner_words(const struct hf_args *args)
{
    return (struct hf_args){.at = args->at + 2, .n = args->n - 2};
}

static void list_topics(const struct hf_args *words, struct hf_buf *names)
{
    const struct hf_command *row = hf_command_resolve_internal(words);

    if (row == NULL)
        row = hf_command_resolve(words, &(struct hf_reply){.discard = true});
    if (row != NULL)
        hf_command_list_topics(row, words, names);
}

static void put_claim(struct hf_plan *plan, struct hf_carrier carrier, const struct hf_args *words)
{
    struct hf_buf names = {0};

    hf_plan_needs(plan, HF_LEVEL_SHARDS);
    list_topics(words, &names);
    carrier.topics = hf_buf_slice(&names);
    hf_carrier_put(&plan->payload, &carrier);
    hf_buf_free(&names);
}

static int plan_in(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_args words = inner_words(args);
    struct hf_carrier carrier;
    uint8_t before = plan->database;
    uint32_t allow = plan->depth == 0 ? ALLOWED | HF_NEST_OUTERMOST : ALLOWED;
    int rc;

    if (!hf_carrier_parse(args->at[1], &carrier))
        return hf_plan_refuse(plan, HF_ERR_DATABASE);
    if (carrier.realm != 0) {
        if (plan->realm != 0)
            return hf_plan_refuse(plan, ERR_IN_REALM);
        hf_plan_needs(plan, HF_LEVEL_TENANTS);
        plan->realm = carrier.realm;
        allow |= plan->depth == 0 ? HF_NEST_REQUEST : 0;
    }
    if (carrier.wants_reads)
        hf_plan_needs(plan, HF_LEVEL_CORRECTIONS);
    if (carrier.is_full)
        hf_plan_needs(plan, HF_LEVEL_EVICTION);
    if (carrier.claim != 0)
        put_claim(plan, carrier, &words);
    else
        hf_carrier_put(&plan->payload, &carrier);
    plan->database = carrier.database;
    rc = hf_plan_nested(plan, &words, allow, "select");
    if (carrier.realm != 0)
        plan->realm = 0;
    else if (hf_arg_is(&words, 0, "hf.once"))
        hf_plan_needs(plan, HF_LEVEL_ATOMIC);
    plan->database = before;
    return rc;
}

static void visit_in(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_args words = inner_words(args);

    if (inside->on_command)
        (void)inside->on_command(inside->data, &words);
}

/* These are nested in no other command, and their carrier does not count towards HF_NEST_DEPTH_MAX. */
static bool is_outermost(const struct hf_command *row)
{
    return row != NULL && ((row->op >= HF_OP_SESSION_OPEN && row->op <= HF_OP_ONCE) ||
                           (row->placing && (row->flags & HF_CMD_NO_MULTI)));
}

static void apply_carried(struct hf_apply_ctx *cx, bool enters, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_reader rest = *in, inner;
    const struct hf_command *row = hf_command_by_op(hf_read_u16(&rest));
    bool is_request = enters && row != NULL && row->apply != NULL;
    struct hf_slice payload;

    if (cx->depth != 0 || row == NULL || !(is_request || is_outermost(row)) || hf_realm_forbids(cx->store, row)) {
        hf_apply_nested(cx, in, out);
        return;
    }
    payload = hf_read_slice(&rest);
    inner = hf_reader(payload);
    if (is_request) {
        if (hf_realm_is_full(cx->store))
            hf_realm_apply_full(cx, row, &inner, out);
        else
            hf_apply_request(cx, row, &inner, out);
        hf_feed_changes(cx->feed, cx->store, row->op, payload);
    } else {
        row->apply(cx, &inner, out);
    }
    *in = rest;
    in->failed = in->failed || !hf_reader_done(&inner);
}

static bool enter(struct hf_apply_ctx *cx, uint64_t realm, struct hf_reader command, struct hf_reply *out)
{
    if (hf_store_entered(cx->store) == 0)
        return hf_realm_enter_for(cx, realm, hf_read_u16(&command) != HF_OP_TENANT_COMPLETE, out);
    hf_reply_error(out, ERR_IN_REALM);
    return false;
}

static bool may_add_keys(struct hf_reader command)
{
    const struct hf_command *row = hf_command_by_op(hf_read_u16(&command));

    return row != NULL && ((row->flags & (HF_CMD_DENYOOM | HF_CMD_WRAPS)) || hf_row_growth(row) != HF_GROWTH_NONE);
}

static void apply_in(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned before = hf_store_selected(cx->store);
    struct hf_carrier carrier = hf_carrier_read(in);
    struct hf_slice user = cx->user;
    struct hf_reads reads = {0}, *outer_reads = cx->reads;

    if (in->failed)
        return;
    if (carrier.claim != 0 && hf_claim_is_stale(cx->store, carrier.claim, carrier.topics)) {
        hf_skip_nested(in);
        hf_reply_error(out, HF_ERR_STALE_CLAIM);
        return;
    }
    if (carrier.realm != 0
            ? !enter(cx, carrier.realm, *in, out)
            : hf_store_is_emptying(cx->store) && may_add_keys(*in) && hf_emptying_refuses(cx, carrier.database, out)) {
        hf_skip_nested(in);
        return;
    }
    if (carrier.claim != 0)
        cx->topic_slot = (uint32_t)(hf_claim_slot(carrier.claim) + 1);
    if (carrier.user.len != 0)
        cx->user = carrier.user;
    hf_store_select(cx->store, carrier.database);
    if (cx->feed && carrier.origin != 0) /* one inside EXEC keeps the transaction's */
        cx->feed->origin = carrier.origin;
    if (carrier.wants_reads && !out->discard) {
        hf_reads_begin(&reads, out);
        cx->reads = &reads;
    }
    if (carrier.is_full)
        hf_store_set_full(cx->store, true);
    apply_carried(cx, carrier.realm != 0, in, out);
    if (carrier.is_full)
        hf_store_set_full(cx->store, false);
    if (cx->reads == &reads)
        hf_reads_end(&reads, out);
    cx->reads = outer_reads;
    if (cx->feed && carrier.origin != 0)
        cx->feed->origin = 0;
    cx->user = user;
    if (carrier.claim != 0)
        cx->topic_slot = 0;
    if (carrier.realm != 0)
        hf_realm_leave(cx);
    hf_store_select(cx->store, before);
}

/* A read with a claim may be one that no transaction allows, such as HF.FETCH. */
static const struct hf_command *resolve_claimed(struct hf_store *s, uint64_t claim, const struct hf_args *words,
                                                struct hf_reply *out)
{
    const struct hf_command *row = hf_command_resolve(words, &(struct hf_reply){.discard = true});
    struct hf_buf names = {0};
    bool is_stale;

    list_topics(words, &names);
    is_stale = hf_claim_is_stale(s, claim, hf_buf_slice(&names));
    hf_buf_free(&names);
    if (is_stale) {
        hf_reply_error(out, HF_ERR_STALE_CLAIM);
        return NULL;
    }
    return row && row->placing ? row : hf_nested_resolve(words, HF_NEST_READS | HF_NEST_INTERNAL, "select", out);
}

static const struct hf_command *resolve_read(struct hf_store *s, const struct hf_carrier *carrier,
                                             const struct hf_args *words, struct hf_reply *out)
{
    const struct hf_command *row;
    const char *error;

    if (carrier->realm == 0 && carrier->claim != 0)
        return resolve_claimed(s, carrier->claim, words, out);
    /* A read that no other command may contain is also wrapped if it needs its user. */
    row = carrier->realm == 0 && carrier->user.len != 0 ? hf_command_resolve(words, &(struct hf_reply){.discard = true})
                                                        : NULL;
    if (row != NULL && (row->flags & (HF_CMD_READ | HF_CMD_NO_MULTI | HF_CMD_SQL)) == (HF_CMD_READ | HF_CMD_NO_MULTI))
        return row;
    if (carrier->realm == 0)
        return hf_nested_resolve(words, HF_NEST_READS | HF_NEST_INTERNAL, "select", out);
    row = hf_nested_resolve(words, HF_NEST_REQUEST, "select", out);
    /* A command about the node also runs in other shards, where the realm appears empty. */
    error = row == NULL || (row->flags & HF_CMD_NOGATE) ? NULL : hf_realm_refusal(s, carrier->realm, false);
    if (error == NULL)
        return row;
    hf_reply_error(out, error);
    return NULL;
}

static void read_in(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_args words = inner_words(args);
    unsigned before = hf_store_selected(cx->store);
    const struct hf_command *row;
    struct hf_carrier carrier;
    struct hf_reads reads = {0};

    if (!hf_carrier_parse(args->at[1], &carrier)) {
        hf_reply_error(out, HF_ERR_DATABASE);
        return;
    }
    row = resolve_read(cx->store, &carrier, &words, out);
    if (row == NULL)
        return;
    if (row->read == NULL || row->read == read_in) {
        hf_reply_errorf(out, "ERR '%s' does not read", row->name);
        return;
    }
    if (carrier.realm != 0)
        (void)hf_store_enter(cx->store, carrier.realm);
    hf_store_select(cx->store, carrier.database);
    if (carrier.user.len != 0)
        cx->user = carrier.user;
    cx->is_passive |= carrier.is_passive;
    if (carrier.wants_reads) {
        hf_reads_begin(&reads, out);
        cx->reads = &reads;
    }
    row->read(cx, &words, out);
    cx->reads = NULL;
    if (carrier.wants_reads)
        hf_reads_end(&reads, out);
    if (cx->store == NULL) /* its new user has reset the context (hf_read_has_all) */
        return;
    if (carrier.realm != 0)
        (void)hf_store_enter(cx->store, 0);
    hf_store_select(cx->store, before);
}

/* ---- MOVE ---------------------------------------------------------------------------------------- */

static int plan_move(struct hf_plan *plan, const struct hf_args *args)
{
    uint8_t database;
    int64_t n;

    if (!hf_arg_int64(args, 2, &n))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (!take_database(args, 2, &database))
        return hf_plan_refuse(plan, HF_ERR_DATABASE);
    if (database == plan->database)
        return hf_plan_refuse(plan, "ERR source and destination objects are the same");
    hf_buf_put_u8(&plan->payload, database);
    hf_plan_put_bytes(plan, args->at[1]);
    return 0;
}

static void apply_move(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned from = hf_store_selected(cx->store), to = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in);
    struct hf_row row;
    bool is_taken;

    in->failed = in->failed || to >= HF_DATABASES_MAX || to == from;
    if (!hf_reader_done(in))
        return;
    if (!hf_store_peek(cx->store, key, &row)) {
        hf_reply_int(out, 0);
        return;
    }
    if (row.type == HF_TYPE_LOCK) {
        hf_reply_error(out, HF_ERR_IS_LOCK);
        return;
    }
    if (hf_emptying_refuses(cx, to, out))
        return;
    hf_store_select(cx->store, to);
    is_taken = hf_store_peek(cx->store, key, &row);
    if (!is_taken)
        (void)hf_store_del(cx->store, key);
    hf_store_select(cx->store, from);
    if (!is_taken)
        hf_store_move(cx->store, key, to, key, cx->revision);
    hf_reply_int(out, !is_taken);
}

/* ---- SWAPDB -------------------------------------------------------------------------------------- */

static int plan_swapdb(struct hf_plan *plan, const struct hf_args *args)
{
    static const char *const refusals[] = {"ERR invalid first DB index", "ERR invalid second DB index"};
    uint8_t database;
    int64_t n;

    for (uint32_t i = 1; i <= 2; i++)
        if (!hf_arg_int64(args, i, &n))
            return hf_plan_refuse(plan, refusals[i - 1]);
    for (uint32_t i = 1; i <= 2; i++) {
        if (!take_database(args, i, &database))
            return hf_plan_refuse(plan, HF_ERR_DATABASE);
        hf_buf_put_u8(&plan->payload, database);
    }
    return 0;
}

static void apply_swapdb(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned a = hf_read_u8(in), b = hf_read_u8(in);

    in->failed = in->failed || a >= HF_DATABASES_MAX || b >= HF_DATABASES_MAX;
    if (!hf_reader_done(in))
        return;
    if (hf_stored_is_sharded(cx->store)) {
        hf_reply_error(out, HF_ERR_ONE_SHARD);
        return;
    }
    if ((a == 0 || b == 0) && hf_emptying_refuses(cx, a + b, out)) /* the place of database 0 is never spare */
        return;
    hf_store_swap_databases(cx->store, a, b);
    hf_reply_ok(out);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_database[] = {
    {
        .name = "move",
        .op = HF_OP_MOVE,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_move,
        .apply = apply_move,
        HF_EVENT(GENERIC, "move_from"),
        .events.destination = "move_to",
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Moves a key to another database, unless the key already exists there.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key db:integer"},
    },
    {
        .name = "swapdb",
        .op = HF_OP_SWAPDB,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_ONE_SHARD,
        .plan = plan_swapdb,
        .apply = apply_swapdb,
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Exchanges the keys of two databases.",
                .since = "4.0.0",
                .complexity = "O(1)",
                .args = "index1:integer index2:integer"},
    },
    {.name = NULL},
};

const struct hf_command hf_commands_internal_database[] = {
    {
        .name = HF_COMMAND_IN,
        .op = HF_OP_IN,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_WRAPS | HF_CMD_TENANT,
        .plan = plan_in,
        .apply = apply_in,
        .visit = visit_in,
    },
    {
        .name = HF_COMMAND_IN_READ,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -3,
        .flags = HF_CMD_READ,
        .read = read_in,
        .visit = visit_in,
    },
    {.name = NULL},
};
