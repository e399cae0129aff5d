/* txn.c: transactions. MULTI, EXEC, DISCARD, WATCH and UNWATCH belong to the connection and are executed by the Redis
 * front end. EXEC submits the internal command `_exec`, and WATCH reads `_versions`. HF.TXN is a transaction in a
 * single command: compare, then, else.
 *
 * A transaction is one command of one entry. All its writes have the same revision, all its commands see the same log
 * time, and no other command runs in between on any node. As in Redis, a failing command does not undo the others,
 * except in these cases, for which a list of commands runs under a savepoint:
 *
 * - The list is atomic: it begins with HF_OP_ATOMIC, or is nested in such a list. The leader adds that op to a
 *   transaction with a write that Redis lacks, because it must know before it runs the SQL (shard/tables/nested.c).
 * - Such a write appears only while the list is applied: in a script, or as a fence around the list.
 * - The client could not prevent the error (hf_apply_ctx.is_refused, R164).
 *
 * A transaction that exceeds apply-memory is undone as a whole, like any request (command/budget.h).
 *
 * A version identifies the state in which a transaction left a key. Within a transaction, a written key has the
 * transaction's own revision, which no client can know in advance. A version obtained earlier therefore never matches a
 * key that the transaction has written, and version 0 matches a key that it has deleted.
 *
 * Payload of HF_OP_EXEC: (bytes key, u64 version)* watched, command*.
 * Payload of HF_OP_TXN: compare*, command* then, command* else. A compare is one of
 *   u8 COMPARE_VERSION, u8 sign, bytes key, i64 version    absent keys have version 0
 *   u8 COMPARE_VALUE, u8 sign, bytes key, bytes value      false if the key is absent or not a string
 *   u8 COMPARE_EXISTS or COMPARE_ABSENT, bytes key
 *   u8 COMPARE_LOCK, bytes key, u64 token
 * where sign is '=', '!', '<' or '>'. */
#include "command/args.h"
#include "command/carrier.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/resource.h"
#include "command/rows.h"
#include "command/shortage.h"
#include "command/stored_map.h"
#include "coord/coord.h"
#include "store/deletions.h"
#include "store/hold.h"
#include "store/items.h"
#include "store/long.h"
#include "store/realms.h"
#include "store/size.h"
#include "store/steps.h"
#include "types/decimal.h"

#include "base/assert.h"
#include "base/notices.h"
#include "command/budget.h"
#include "command/hidden.h"

enum txn_compare { COMPARE_VERSION = 1, COMPARE_VALUE, COMPARE_EXISTS, COMPARE_ABSENT, COMPARE_LOCK };

/* ---- the words of a transaction ------------------------------------------------------------------ */

struct cursor {
    const struct hf_args *args;
    uint32_t at;
};

static uint32_t words_left(const struct cursor *c)
{
    return c->args->n - c->at;
}

static bool take_word(struct cursor *c, const char *word)
{
    bool is_there = hf_arg_is(c->args, c->at, word);

    c->at += is_there;
    return is_there;
}

static bool take_number(struct cursor *c, int64_t min, int64_t max, int64_t *n)
{
    if (words_left(c) == 0 || !hf_arg_int64(c->args, c->at, n) || *n < min || *n > max)
        return false;
    c->at++;
    return true;
}

/* The number of a command's words, and the words. */
static bool take_command(struct cursor *c, struct hf_args *words)
{
    int64_t n;

    if (!take_number(c, 1, (int64_t)words_left(c) - 1, &n))
        return false;
    *words = (struct hf_args){.at = c->args->at + c->at, .n = (uint32_t)n};
    c->at += words->n;
    return true;
}

/* ---- the atomic mode ----------------------------------------------------------------------------- */

static bool is_atomic_command(const struct hf_args *words)
{
    return words->n == 1 && hf_arg_is(words, 0, "hf.atomic");
}

static struct hf_args without_carrier(struct hf_args words)
{
    return words.n > 2 && hf_arg_is(&words, 0, HF_COMMAND_IN) ? (struct hf_args){words.at + 2, words.n - 2} : words;
}

static void put_atomic(struct hf_plan *plan, bool has_reply)
{
    hf_plan_needs(plan, HF_LEVEL_ATOMIC);
    hf_buf_put_u16(&plan->payload, HF_OP_ATOMIC);
    hf_plan_put_bytes(plan, hf_slice(&(uint8_t){has_reply}, 1));
}

/* The transaction plans it if it is the first command. */
static int plan_atomic(struct hf_plan *plan, const struct hf_args *args)
{
    (void)args;
    return hf_plan_refuse(plan, HF_ERR_ATOMIC_PLACE);
}

static void apply_atomic(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    (void)cx;
    if (hf_read_u8(in) != 0)
        hf_reply_ok(out);
}

static bool is_not_own_write(void *is_found, const struct hf_args *words)
{
    struct hf_args command = without_carrier(*words);
    struct hf_reply none = {.discard = true};
    const struct hf_command *row;

    if (memchr(command.at[0].ptr, '.', command.at[0].len) == NULL) /* spares the commands of Redis a second lookup */
        return true;
    row = hf_command_resolve(&command, &none);
    *(bool *)is_found = row != NULL && hf_is_own_write(row);
    return !*(bool *)is_found;
}

static bool has_own_write(const struct hf_plan *plan, const struct hf_args *args)
{
    bool is_found = false;

    hf_command_by_op(plan->op)->visit(args, &(struct hf_inside){.data = &is_found, .on_command = is_not_own_write});
    return is_found;
}

static bool add_name(void *names, const struct hf_command *row, const struct hf_args *args)
{
    (void)args;
    hf_buf_printf(names, " %s", row->name);
    return ((struct hf_buf *)names)->len >= HF_NOTICE_BYTES;
}

/* For a transaction that is not atomic. */
static void notice_whole(const struct hf_plan *plan, const struct hf_args *args, bool has_fence)
{
    struct hf_buf names = {0};

    if (plan->cluster_level != HF_LEVEL_WHOLE - 1 || !(has_fence || has_own_write(plan, args)))
        return;
    (void)hf_nested_find(hf_command_by_op(plan->op), args, add_name, &names);
    hf_notice("An error will undo these transactions as a whole. Handle EXECABORT, or send independent commands "
              "separately.",
              plan->realm, "%s:%.*s", plan->op == HF_OP_TXN ? "HF.TXN" : "MULTI", (int)names.len, names.data);
    hf_buf_free(&names);
}

static bool find_irreversible(void *name, const struct hf_command *row, const struct hf_args *args)
{
    (void)args;
    *(const char **)name = row->name;
    return hf_op_is_irreversible(row->op);
}

static int check_reversible(struct hf_plan *plan, const struct hf_args *args)
{
    const char *name;

    if (!hf_nested_find(hf_command_by_op(plan->op), args, find_irreversible, &name))
        return 0;
    hf_reply_errorf(&plan->refusal, "ERR '%s' cannot be undone, so an atomic transaction cannot contain it", name);
    return -1;
}

/* Replaces the flat error at `start` with one that has a text before it. */
static void prefix_error(struct hf_reply *reply, size_t start, struct hf_buf *text)
{
    struct hf_reader in = hf_reader(hf_slice(reply->buf.data + start + 1, reply->buf.len - start - 1));
    struct hf_slice error = hf_read_slice(&in);

    hf_buf_put(text, error.ptr, error.len);
    reply->buf.len = start;
    hf_reply_errorf(reply, "%.*s", (int)text->len, (const char *)text->data);
    hf_buf_free(text);
}

/* HF.ONCE stores this text, so it is part of the replicated semantics. */
static void name_failure(struct hf_reply *reply, size_t start, uint32_t number, const char *name)
{
    struct hf_buf text = {0};

    hf_buf_printf(&text, HF_ERR_ATOMIC_START "%u (%s) failed: ", number, name);
    prefix_error(reply, start, &text);
}

static const char *name_of_words(struct hf_args words)
{
    struct hf_reply none = {.discard = true};
    const struct hf_command *row;

    words = without_carrier(words);
    row = hf_command_resolve(&words, &none);
    if (row == NULL)
        row = hf_command_find(words.at[0]);
    return row != NULL ? row->name : "unknown";
}

/* Reads a planned `command`, without its carrier. Returns the op, and the payload in *in. */
static uint16_t read_planned(struct hf_reader *command, struct hf_reader *in)
{
    uint16_t op = hf_read_u16(command);
    struct hf_reader rest;

    *in = hf_reader(hf_read_slice(command));
    if (op != HF_OP_IN)
        return op;
    (void)hf_carrier_read(in);
    rest = *in;
    return read_planned(&rest, in);
}

/* Returns the name of a planned `command` that has been applied, and is therefore well-formed. */
static const char *name_of_planned(struct hf_reader command)
{
    struct hf_reader in;
    uint16_t op = read_planned(&command, &in);
    const struct hf_command *row = hf_command_by_op(op);
    struct hf_slice name;

    if (op != HF_OP_READ)
        return row == NULL ? "unknown" : row->stands_for != NULL ? row->stands_for : row->name;
    (void)hf_read_u32(&in);
    row = hf_command_find(hf_read_slice(&in));
    name = hf_read_slice(&in);
    for (const struct hf_command *sub = row->subcommands; sub != NULL && sub->name != NULL; sub++)
        if (hf_slice_is(name, strchr(sub->name, '|') + 1))
            return sub->name;
    return row->name;
}

/* ---- lists of commands --------------------------------------------------------------------------- */

/* A list that is being planned. */
struct list {
    uint32_t allow; /* enum hf_nest_allow */
    const char *outer;
    uint32_t n;  /* of the client's commands so far */
    size_t mark; /* of the count in the payload */
    bool is_atomic;
    bool has_mute; /* it begins with an HF_OP_ATOMIC that is not one of the client's commands */
};

/* The cursor is at the first command, if there is one. */
static void begin_plan(struct hf_plan *plan, struct list *list, struct cursor c, bool is_whole)
{
    struct hf_args first;

    list->mark = plan->payload.len;
    hf_buf_put_u32(&plan->payload, 0);
    list->has_mute |= is_whole && !(take_command(&c, &first) && is_atomic_command(&first));
    list->is_atomic = list->has_mute;
    if (list->has_mute)
        put_atomic(plan, false);
}

static void end_plan(struct hf_plan *plan, const struct list *list)
{
    hf_store_u32(plan->payload.data + list->mark, list->n + list->has_mute);
}

static int plan_next(struct hf_plan *plan, struct list *list, const struct hf_args *words)
{
    list->n++;
    if (is_atomic_command(words)) {
        if (list->n != 1 || list->is_atomic)
            return plan_atomic(plan, words);
        list->is_atomic = true;
        put_atomic(plan, true);
        return 0;
    }
    if (hf_plan_nested(plan, words, list->allow & ~(list->is_atomic ? (uint32_t)HF_NEST_REFUSALS : 0), list->outer) ==
        0)
        return 0;
    if (list->is_atomic)
        name_failure(&plan->refusal, 0, list->n, name_of_words(*words));
    return -1;
}

/* Reports whether a command may set cx->is_refused for a reason outside its transaction. A savepoint costs time, so
 * other lists have one only if they are atomic. */
static bool may_be_refused(const struct hf_apply_ctx *cx)
{
    return (hf_store_is_full(cx->store) || cx->copied_bytes != 0 || hf_shortage_get(cx->store).flags != 0 ||
            cx->runaway.steps != 0 || hf_stored_is_sharded(cx->store) || hf_store_is_emptying(cx->store)) &&
           hf_store_level(cx->store) >= HF_LEVEL_ATOMIC;
}

/* Appends the reply of the next command. `used` is the size of the earlier ones. */
static void apply_next(struct hf_apply_ctx *cx, struct hf_reader *in, size_t used, struct hf_reply *out)
{
    struct hf_reply none = {.discard = true};

    cx->is_refused = false;
    if (used <= HF_NEST_REPLY_BYTES_MAX) {
        hf_apply_nested(cx, in, out);
        return;
    }
    hf_apply_nested(cx, in, &none);
    if (cx->is_refused)
        hf_reply_error(out, "ERR the command was refused, and the replies are too long to include the reason");
    else
        hf_reply_left_out(cx, out);
}

bool hf_txn_is_atomic(struct hf_reader list)
{
    return hf_read_u32(&list) != 0 && hf_read_u16(&list) == HF_OP_ATOMIC;
}

/* Returns the number of commands that have a reply, after skipping an HF_OP_ATOMIC without one. */
static uint32_t begin_list(struct hf_apply_ctx *cx, struct hf_reader *in)
{
    bool is_atomic = hf_txn_is_atomic(*in);
    uint32_t n = hf_read_u32(in);
    struct hf_reader rest = *in;

    cx->is_atomic |= is_atomic;
    (void)hf_read_u16(&rest);
    if (!is_atomic || !hf_slice_eq(hf_read_slice(&rest), hf_slice("", 1)))
        return n;
    *in = rest;
    return n - 1;
}

/* Removes the bytes between two positions. */
static void drop_replies(struct hf_reply *out, size_t from, size_t to)
{
    if (from == to)
        return;
    memmove(out->buf.data + from, out->buf.data + to, out->buf.len - to);
    out->buf.len -= to - from;
}

/* Reports whether a write that Redis lacks may yet make this list atomic. */
static bool may_turn_atomic(const struct hf_apply_ctx *cx, struct hf_reader list, uint32_t n)
{
    bool is_possible = hf_has_own_write(cx);

    for (struct hf_reader payload; n > 0 && !is_possible && !list.failed; n--) {
        uint16_t op = read_planned(&list, &payload);

        is_possible = op == HF_OP_EVAL || op == HF_OP_EVALSHA || op == HF_OP_FCALL;
    }
    return is_possible && hf_store_level(cx->store) >= HF_LEVEL_WHOLE;
}

/* What undoes a list. */
enum undoing {
    UNDONE_NEVER,
    UNDONE_IF_REFUSED,
    UNDONE_BY_ERRORS, /* if the list is or turns atomic; otherwise if refused */
};

/* The command whose error ends a list. */
struct failure {
    uint32_t number; /* from 1; 0 = none */
    struct hf_reader command;
    size_t from, to; /* its reply */
};

/* Returns false if the list must be undone, and then leaves only the error at the start. */
static bool apply_commands(struct hf_apply_ctx *cx, struct hf_reader *in, uint32_t n, enum undoing undoing,
                           struct hf_reply *out)
{
    size_t start = out->buf.len;
    struct failure first = {0};

    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n && !in->failed; i++) {
        struct failure last = {.number = i + 1, .command = *in, .from = out->buf.len};
        bool is_whole;

        apply_next(cx, in, last.from - start, out);
        last.to = out->buf.len;
        if (in->failed || undoing == UNDONE_NEVER)
            continue;
        if (first.number == 0 && last.to > last.from && out->buf.data[last.from] == HF_REPLY_ERROR)
            first = last;
        is_whole = undoing == UNDONE_BY_ERRORS && (cx->is_atomic || (hf_has_own_write(cx) && !cx->is_irreversible));
        if (is_whole ? first.number == 0 : !cx->is_refused || cx->is_irreversible)
            continue;
        if (is_whole)
            last = first;
        out->buf.len = last.to;
        drop_replies(out, start, last.from);
        if (is_whole)
            name_failure(out, start, last.number, name_of_planned(last.command));
        while (++i < n && !in->failed)
            hf_skip_nested(in);
        return false;
    }
    return true;
}

/* Appends the array of replies. If the list was undone, it appends an error instead and returns false. */
static bool apply_all(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool was_atomic = cx->is_atomic, was_irreversible = cx->is_irreversible;
    uint32_t n = begin_list(cx, in);
    bool heeds_errors = cx->is_atomic || may_turn_atomic(cx, *in, n), is_kept;
    enum undoing undoing = heeds_errors ? UNDONE_BY_ERRORS : may_be_refused(cx) ? UNDONE_IF_REFUSED : UNDONE_NEVER;
    struct hf_savepoint saved = undoing != UNDONE_NEVER ? hf_apply_save(cx) : (struct hf_savepoint){0};
    struct hf_reply own = {0}; /* with heeds_errors, the replies decide on every node, even those of reads (R163) */
    struct hf_claim *claim = out->claim;

    cx->is_irreversible = false;
    out->claim = heeds_errors ? NULL : claim;
    is_kept = apply_commands(cx, in, n, undoing, out->discard && heeds_errors ? &own : out);
    out->claim = claim;
    if (!is_kept)
        hf_apply_undo(cx, &saved);
    else if (undoing != UNDONE_NEVER)
        hf_apply_keep(cx);
    cx->is_refused = cx->is_refused && !is_kept;
    cx->is_irreversible |= was_irreversible;
    cx->is_atomic = was_atomic;
    hf_reply_free(&own);
    return is_kept;
}

static void skip_all(struct hf_reader *in)
{
    for (uint32_t n = hf_read_u32(in); n > 0 && !in->failed; n--)
        hf_skip_nested(in);
}

/* ---- EXEC ---------------------------------------------------------------------------------------- */

#define ERR_EXEC "ERR the transaction is malformed; it was not executed"

static int plan_exec(struct hf_plan *plan, const struct hf_args *args)
{
    struct cursor c = {args, 1};
    struct list list = {.allow = HF_NEST_READS | HF_NEST_WRAPPERS | HF_NEST_REFUSALS | HF_NEST_IN, .outer = "exec"};
    int64_t n, version;
    struct hf_args words;

    if (!take_number(&c, 0, HF_TXN_COMPARES_MAX, &n))
        return hf_plan_refuse(plan, ERR_EXEC);
    hf_buf_put_u32(&plan->payload, (uint32_t)n);
    for (; n > 0; n--) {
        if (words_left(&c) < 2)
            return hf_plan_refuse(plan, ERR_EXEC);
        hf_plan_put_bytes(plan, args->at[c.at++]);
        if (!take_number(&c, 0, INT64_MAX, &version))
            return hf_plan_refuse(plan, ERR_EXEC);
        hf_plan_put_int64(plan, version);
    }
    begin_plan(plan, &list, c, plan->cluster_level >= HF_LEVEL_WHOLE && has_own_write(plan, args));
    while (words_left(&c) > 0) {
        if (list.n == HF_TXN_COMMANDS_MAX || !take_command(&c, &words))
            return hf_plan_refuse(plan, ERR_EXEC);
        if (plan_next(plan, &list, &words) != 0)
            return -1;
    }
    end_plan(plan, &list);
    if (!list.is_atomic)
        notice_whole(plan, args, false);
    return list.is_atomic ? check_reversible(plan, args) : 0;
}

/* Each command with its number of words in front. False: the visit is over. */
static bool visit_commands(struct cursor *c, int64_t n, const struct hf_inside *inside)
{
    struct hf_args words;

    for (; n > 0 && words_left(c) > 0; n--)
        if (!take_command(c, &words) || !inside->on_command || !inside->on_command(inside->data, &words))
            return false;
    return n == 0;
}

/* WATCH has asked for these versions: whoever may know that a key is there may. */
static void visit_exec(const struct hf_args *args, const struct hf_inside *inside)
{
    struct cursor c = {args, 1};
    int64_t n;

    if (!take_number(&c, 0, HF_TXN_COMPARES_MAX, &n))
        return;
    for (; n > 0; n--) {
        if (words_left(&c) < 2 ||
            (inside->on_key && !inside->on_key(inside->data, args->at[c.at], false, HF_ACCESS_KEYSPACE)))
            return;
        c.at += 2;
    }
    (void)visit_commands(&c, HF_TXN_COMMANDS_MAX, inside);
}

/* The earliest expiry of a field of this key; 0 = none. */
static int64_t field_due_ms(struct hf_store *s, struct hf_slice key, const struct hf_row *row)
{
    struct hf_items_info info;

    if (row->type != HF_TYPE_HASH || hf_store_level(s) < HF_LEVEL_REDIS_8 || !hf_store_items_info(s, key, &info))
        return 0;
    return info.due_ms;
}

/* An expired field changes the version at once, although it may be removed only by a later entry. */
static uint64_t version_of(struct hf_apply_ctx *cx, struct hf_slice key)
{
    struct hf_row row;
    int64_t due_ms;

    if (!hf_store_peek(cx->store, key, &row))
        return 0;
    due_ms = field_due_ms(cx->store, key, &row);
    return due_ms != 0 && hf_store_is_overdue(cx->store, due_ms) ? HF_EXPIRY_VERSION(cx->revision >> 16) : row.version;
}

/* SWAPDB changes no version, so WATCH counts it as a write of every key. */
static uint64_t watched_version(const struct hf_store *s, uint64_t version)
{
    uint64_t replaced = hf_store_last_replaced(s) << 16;

    return version != 0 && version < replaced ? replaced : version;
}

/* `watched` is from read_versions. */
static bool has_changed(struct hf_apply_ctx *cx, struct hf_slice key, uint64_t watched)
{
    uint64_t version = version_of(cx, key), index = watched & ~HF_WATCHED_ABSENT;

    if (index == watched)
        return watched != watched_version(cx->store, version);
    return version != 0 || hf_store_last_written(cx->store, key) > index || hf_store_last_replaced(cx->store) > index;
}

static void apply_exec(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    size_t start = out->buf.len;
    bool is_unchanged = true, is_atomic;

    for (uint32_t n = hf_read_u32(in); n > 0 && !in->failed; n--) {
        struct hf_slice key = hf_read_slice(in);
        uint64_t version = hf_read_u64(in);

        is_unchanged = is_unchanged && !has_changed(cx, key, version);
    }
    if (in->failed)
        return;
    is_atomic = hf_txn_is_atomic(*in);
    if (!is_unchanged) {
        skip_all(in);
        hf_reply_null_array(out);
    } else if (!apply_all(cx, in, out) && !out->discard && !is_atomic &&
               !(hf_store_level(cx->store) >= HF_LEVEL_WHOLE && hf_has_own_write(cx))) {
        struct hf_buf text = {0};

        hf_buf_printf(&text, HF_ERR_EXEC_REFUSED);
        prefix_error(out, start, &text);
    }
}

static void visit_versions(const struct hf_args *args, const struct hf_inside *inside)
{
    for (uint32_t i = 1; i < args->n; i++)
        if (!inside->on_key || !inside->on_key(inside->data, args->at[i], false, HF_ACCESS_KEYSPACE))
            return;
}

static void read_versions(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint64_t absent =
        hf_store_level(cx->store) >= HF_LEVEL_REDIS_8 ? HF_WATCHED_ABSENT | hf_store_meta(cx->store)->applied_index : 0;

    hf_reply_array(out, args->n - 1);
    cx->is_passive = true;
    for (uint32_t i = 1; i < args->n; i++) {
        struct hf_row row;
        bool is_there = hf_read_peek(cx, args->at[i], &row);
        int64_t due_ms = is_there ? field_due_ms(cx->store, args->at[i], &row) : 0;

        if (!hf_store_is_overdue(cx->store, due_ms)) /* a field that is due by the clock expires before the WATCH */
            (void)hf_read_is_due(cx, due_ms);
        hf_reply_int(out, (int64_t)(is_there ? watched_version(cx->store, row.version) : absent));
    }
}

/* ---- HF.TXN -------------------------------------------------------------------------------------- */

struct compare {
    enum txn_compare kind;
    uint8_t sign;
    struct hf_slice key, value;
    int64_t number; /* version or token */
};

#define ERR_SIGN    "a comparison must be =, !=, < or >"
#define ERR_VERSION "a version must be a non-negative integer"
#define ERR_TOKEN   "a token must be a positive integer"
#define ERR_COMMAND "each command must follow the number of its words"
#define ERR_COMPARE                                                                                                    \
    "a condition must be VERSION key sign integer, VALUE key sign value, EXISTS key, ABSENT key or LOCK key token"

static bool take_sign(struct cursor *c, uint8_t *sign)
{
    static const char *const signs[] = {"=", "!=", "<", ">"};

    for (size_t i = 0; i < sizeof(signs) / sizeof(signs[0]); i++) {
        if (take_word(c, signs[i])) {
            *sign = (uint8_t)signs[i][0];
            return true;
        }
    }
    return false;
}

static bool take_compare_kind(struct cursor *c, struct compare *compare)
{
    static const struct {
        const char *word;
        enum txn_compare kind;
    } kinds[] = {
        {"VERSION", COMPARE_VERSION}, {"VALUE", COMPARE_VALUE}, {"EXISTS", COMPARE_EXISTS},
        {"ABSENT", COMPARE_ABSENT},   {"LOCK", COMPARE_LOCK},
    };

    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (take_word(c, kinds[i].word)) {
            compare->kind = kinds[i].kind;
            return true;
        }
    }
    return false;
}

/* NULL, or what is wrong with the word at c->at. */
static const char *take_compare(struct cursor *c, struct compare *compare)
{
    *compare = (struct compare){0};
    if (!take_compare_kind(c, compare) || words_left(c) == 0)
        return ERR_COMPARE;
    compare->key = c->args->at[c->at++];
    switch (compare->kind) {
    case COMPARE_VERSION:
        if (!take_sign(c, &compare->sign))
            return ERR_SIGN;
        return take_number(c, 0, INT64_MAX, &compare->number) ? NULL : ERR_VERSION;
    case COMPARE_VALUE:
        if (!take_sign(c, &compare->sign))
            return ERR_SIGN;
        if (words_left(c) == 0)
            return ERR_COMPARE;
        compare->value = c->args->at[c->at++];
        return NULL;
    case COMPARE_EXISTS:
    case COMPARE_ABSENT:
        return NULL;
    case COMPARE_LOCK:
        return take_number(c, 1, INT64_MAX, &compare->number) ? NULL : ERR_TOKEN;
    }
    HF_UNREACHABLE();
}

static void put_compare(struct hf_plan *plan, const struct compare *compare)
{
    hf_buf_put_u8(&plan->payload, (uint8_t)compare->kind);
    if (compare->sign != 0)
        hf_buf_put_u8(&plan->payload, compare->sign);
    hf_plan_put_bytes(plan, compare->key);
    switch (compare->kind) {
    case COMPARE_VERSION:
    case COMPARE_LOCK:
        hf_plan_put_int64(plan, compare->number);
        break;
    case COMPARE_VALUE:
        hf_plan_put_bytes(plan, compare->value);
        break;
    case COMPARE_EXISTS:
    case COMPARE_ABSENT:
        break;
    }
}

static int refuse_txn(struct hf_plan *plan, const struct cursor *c, const char *problem)
{
    hf_reply_errorf(&plan->refusal, "ERR HF.TXN, word %u: %s; nothing was executed", c->at + 1, problem);
    return -1;
}

static int plan_compares(struct hf_plan *plan, struct cursor *c, bool *has_fence)
{
    struct compare compare;
    const char *problem;
    int64_t n = 0;

    if (take_word(c, "IF") && !take_number(c, 0, HF_TXN_COMPARES_MAX, &n))
        return refuse_txn(plan, c, "IF must be followed by the number of conditions, at most 65535");
    hf_buf_put_u32(&plan->payload, (uint32_t)n);
    for (; n > 0; n--) {
        problem = take_compare(c, &compare);
        if (problem != NULL)
            return refuse_txn(plan, c, problem);
        put_compare(plan, &compare);
        *has_fence |= compare.kind == COMPARE_LOCK;
    }
    return 0;
}

struct branches {
    int64_t n_left;     /* how many commands there may still be */
    bool has_keyword;   /* ATOMIC */
    bool is_whole;      /* it has a fence or another write that Redis lacks */
    bool is_any_atomic; /* by either of these, or by HF.ATOMIC */
};

static int plan_branch(struct hf_plan *plan, struct cursor *c, struct branches *b)
{
    struct list list = {.allow = HF_NEST_READS | HF_NEST_WRAPPERS, .outer = "hf.txn", .has_mute = b->has_keyword};
    struct hf_args words;
    int64_t n;

    if (!take_number(c, 0, b->n_left, &n))
        return refuse_txn(plan, c, "THEN and ELSE must be followed by the number of commands, at most 65535 together");
    b->n_left -= n;
    begin_plan(plan, &list, *c, b->is_whole);
    for (; n > 0; n--) {
        if (!take_command(c, &words))
            return refuse_txn(plan, c, ERR_COMMAND);
        if (plan_next(plan, &list, &words) != 0)
            return -1;
    }
    end_plan(plan, &list);
    b->is_any_atomic |= list.is_atomic;
    return 0;
}
static_assert(HF_TXN_COMMANDS_MAX == 65535 && HF_TXN_COMPARES_MAX == 65535, "the texts above name the limits");

static int plan_txn(struct hf_plan *plan, const struct hf_args *args)
{
    struct cursor c = {args, 1};
    struct branches b = {.n_left = HF_TXN_COMMANDS_MAX, .has_keyword = take_word(&c, "ATOMIC")};
    bool has_fence = false;
    int rc = plan_compares(plan, &c, &has_fence);

    if (rc != 0)
        return rc;
    b.is_whole = plan->cluster_level >= HF_LEVEL_WHOLE && (has_fence || has_own_write(plan, args));
    if (!take_word(&c, "THEN"))
        return refuse_txn(plan, &c, "THEN was expected");
    rc = plan_branch(plan, &c, &b);
    if (rc != 0)
        return rc;
    if (take_word(&c, "ELSE"))
        rc = plan_branch(plan, &c, &b);
    else
        hf_buf_put_u32(&plan->payload, 0);
    if (rc == 0 && words_left(&c) > 0)
        return refuse_txn(plan, &c, "unexpected word after the last command");
    if (rc == 0 && !b.is_any_atomic)
        notice_whole(plan, args, has_fence);
    return rc == 0 && b.is_any_atomic ? check_reversible(plan, args) : rc;
}

static void visit_txn(const struct hf_args *args, const struct hf_inside *inside)
{
    struct cursor c = {args, 1};
    struct compare compare;
    int64_t n = 0;

    (void)take_word(&c, "ATOMIC");
    if (take_word(&c, "IF") && !take_number(&c, 0, HF_TXN_COMPARES_MAX, &n))
        return;
    for (; n > 0; n--) {
        if (take_compare(&c, &compare) != NULL ||
            (inside->on_key && !inside->on_key(inside->data, compare.key, false, HF_ACCESS_KEYSPACE | HF_ACCESS_READ)))
            return;
    }
    while (take_word(&c, "THEN") || take_word(&c, "ELSE"))
        if (!take_number(&c, 0, HF_TXN_COMMANDS_MAX, &n) || !visit_commands(&c, n, inside))
            return;
}

/* order: below, at or above 0 as what is there stands to what it is compared with. */
static bool is_met(uint8_t sign, int order, struct hf_reader *in)
{
    switch (sign) {
    case '=':
        return order == 0;
    case '!':
        return order != 0;
    case '<':
        return order < 0;
    case '>':
        return order > 0;
    default:
        in->failed = true;
        return false;
    }
}

/* An exponent is excluded, because a hexadecimal identifier can look like one. */
static bool parse_number(struct hf_slice text, struct hf_decimal *number)
{
    return hf_decimal_parse(number, text) == HF_DECIMAL_OK && memchr(text.ptr, 'e', text.len) == NULL &&
           memchr(text.ptr, 'E', text.len) == NULL;
}

/* As bytes, a balance of 99 would exceed 100. */
static int order_of(struct hf_store *store, struct hf_string *string, bool by_value, struct hf_slice value)
{
    struct hf_decimal stored, given;

    if (by_value && parse_number(value, &given) &&
        parse_number(hf_store_read_start(store, string, HF_DECIMAL_INPUT_MAX + 1), &stored))
        return hf_decimal_compare(&stored, &given);
    return hf_slice_cmp(hf_store_read_start(store, string, value.len + 1), value);
}

static bool apply_compare(struct hf_apply_ctx *cx, struct hf_reader *in)
{
    uint8_t kind = hf_read_u8(in);
    uint8_t sign = kind == COMPARE_VERSION || kind == COMPARE_VALUE ? hf_read_u8(in) : 0;
    bool by_value = (sign == '<' || sign == '>') && hf_store_level(cx->store) >= HF_LEVEL_NUMBERS;
    struct hf_slice key = hf_read_slice(in), value;
    struct hf_string string;
    struct hf_row row;
    uint64_t number, present;

    switch (kind) {
    case COMPARE_VERSION:
        number = hf_read_u64(in);
        present = version_of(cx, key);
        return is_met(sign, present < number ? -1 : present > number, in);
    case COMPARE_VALUE:
        value = hf_read_slice(in);
        if (in->failed || !hf_store_find_string(cx->store, key, &row, &string) || row.type != HF_TYPE_STRING) {
            (void)is_met(sign, 0, in);
            return false;
        }
        if (!by_value && (sign == '<' || sign == '>') && parse_number(value, &(struct hf_decimal){0}))
            hf_notice("These conditions will compare two numbers by value, not as bytes. Where the bytes must decide, "
                      "pad the numbers to one length.",
                      hf_store_entered(cx->store), "HF.TXN: VALUE %c", sign);
        return is_met(sign, order_of(cx->store, &string, by_value, value), in);
    case COMPARE_EXISTS:
        return hf_store_peek(cx->store, key, &row);
    case COMPARE_ABSENT:
        return !hf_store_peek(cx->store, key, &row);
    case COMPARE_LOCK:
        number = hf_read_u64(in);
        return hf_store_peek(cx->store, key, &row) && row.type == HF_TYPE_LOCK && row.version == number;
    default:
        in->failed = true;
        return false;
    }
}

static void apply_txn(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    size_t start = out->buf.len, head;
    bool are_met = true, is_kept;

    for (uint32_t n = hf_read_u32(in); n > 0 && !in->failed; n--)
        are_met = apply_compare(cx, in) && are_met;
    if (in->failed)
        return;
    hf_reply_array(out, 3);
    hf_reply_int(out, are_met);
    head = out->buf.len;
    if (are_met) {
        is_kept = apply_all(cx, in, out);
        skip_all(in);
    } else {
        skip_all(in);
        is_kept = apply_all(cx, in, out);
    }
    if (is_kept)
        hf_reply_int(out, (int64_t)cx->revision);
    else
        drop_replies(out, start, head);
}

uint32_t hf_txn_skip_conditions(uint16_t op, struct hf_reader *in)
{
    uint32_t n = hf_read_u32(in);

    for (uint32_t i = 0; i < n && !in->failed; i++) {
        uint8_t kind = op == HF_OP_TXN ? hf_read_u8(in) : COMPARE_LOCK; /* a watched key has the same fields */

        if (kind == COMPARE_VERSION || kind == COMPARE_VALUE)
            (void)hf_read_u8(in);
        (void)hf_read_slice(in);
        if (kind == COMPARE_VALUE)
            (void)hf_read_slice(in);
        else if (kind == COMPARE_VERSION || kind == COMPARE_LOCK)
            (void)hf_read_u64(in);
    }
    return n;
}

static void weigh_lists(struct hf_weight *w, uint16_t op, struct hf_reader *in)
{
    (void)hf_txn_skip_conditions(op, in);
    while (hf_reader_left(in) != 0 && !in->failed)
        for (uint32_t n = hf_read_u32(in); n > 0 && !in->failed; n--)
            hf_weigh_nested(w, in);
}

static void weigh_exec(struct hf_weight *w, struct hf_reader *in)
{
    weigh_lists(w, HF_OP_EXEC, in);
}

static void weigh_txn(struct hf_weight *w, struct hf_reader *in)
{
    weigh_lists(w, HF_OP_TXN, in);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_txn[] = {
    {
        .name = "multi",
        .arity = 1,
        .flags = HF_CMD_FAST | HF_CMD_LOADING,
        .special = HF_SPECIAL_MULTI,
        .doc = {.group = HF_GROUP_TRANSACTIONS,
                .summary = "Starts a transaction: the following commands are queued until EXEC.",
                .since = "1.2.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "exec",
        .arity = 1,
        .flags = HF_CMD_LOADING,
        .special = HF_SPECIAL_EXEC,
        .doc = {.group = HF_GROUP_TRANSACTIONS,
                .summary = "Runs the queued commands as one transaction. Returns nil and runs nothing if a watched key "
                           "has changed.",
                .since = "1.2.0",
                .complexity = "Depends on the commands",
                .args = ""},
    },
    {
        .name = "discard",
        .arity = 1,
        .flags = HF_CMD_FAST | HF_CMD_LOADING,
        .special = HF_SPECIAL_DISCARD,
        .doc = {.group = HF_GROUP_TRANSACTIONS,
                .summary = "Discards the queued commands and unwatches all keys.",
                .since = "2.0.0",
                .complexity = "O(N) for N queued commands",
                .args = ""},
    },
    {
        .name = "watch",
        .arity = -2,
        .flags = HF_CMD_FAST | HF_CMD_LOADING,
        .keys = HF_ALL_KEYS,
        .special = HF_SPECIAL_WATCH,
        .doc = {.group = HF_GROUP_TRANSACTIONS,
                .summary = "Makes the next EXEC of this connection run only if these keys have not changed.",
                .since = "2.2.0",
                .complexity = "O(N) for N keys",
                .args = "key:key..."},
    },
    {
        .name = "unwatch",
        .arity = 1,
        .flags = HF_CMD_FAST | HF_CMD_LOADING,
        .special = HF_SPECIAL_UNWATCH,
        .doc = {.group = HF_GROUP_TRANSACTIONS,
                .summary = "Unwatches all keys.",
                .since = "2.2.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "hf.atomic",
        .op = HF_OP_ATOMIC,
        .level = HF_LEVEL_ATOMIC,
        .arity = 1,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .stands_for = "multi",
        .plan = plan_atomic,
        .apply = apply_atomic,
        .doc = {.group = HF_GROUP_TRANSACTIONS,
                .summary = "As the first command after MULTI, makes any error undo the whole transaction, even if "
                           "it has only commands of Redis.",
                .since = "0.4.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "hf.txn",
        .op = HF_OP_TXN,
        .level = HF_LEVEL_TRANSACTIONS,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_WRAPS,
        .plan = plan_txn,
        .apply = apply_txn,
        .weigh = weigh_txn,
        .visit = visit_txn,
        .doc = {.group = HF_GROUP_TRANSACTIONS,
                .summary = "Runs the commands after THEN if all conditions are true, otherwise those after ELSE, as "
                           "one transaction. Returns 1 (THEN) or 0 (ELSE), the replies, and the revision, which is the "
                           "version of every key it wrote. A condition is VERSION key sign integer, VALUE key sign "
                           "value, EXISTS key, ABSENT key or LOCK key token; a sign is =, !=, < or >. Each command is "
                           "preceded by its number of words. With ATOMIC, a LOCK condition or a write that Redis "
                           "lacks, any error undoes the whole transaction.",
                .since = "0.1.0",
                .complexity = "O(N) for N conditions, plus the commands",
                .args = "[ATOMIC] [IF (conditions:integer condition:string...)] THEN (commands:integer (words:integer "
                        "command:string...)...) [ELSE (commands:integer (words:integer command:string...)...)]"},
    },
    {.name = NULL},
};

const struct hf_command hf_commands_internal_txn[] = {
    {
        .name = HF_COMMAND_EXEC,
        .op = HF_OP_EXEC,
        .level = HF_LEVEL_TRANSACTIONS,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_WRAPS,
        .plan = plan_exec,
        .apply = apply_exec,
        .weigh = weigh_exec,
        .visit = visit_exec,
    },
    {
        .name = HF_COMMAND_VERSIONS,
        .arity = -2,
        .flags = HF_CMD_READ,
        .visit = visit_versions,
        .read = read_versions,
    },
    {.name = NULL},
};
