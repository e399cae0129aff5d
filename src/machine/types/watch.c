/* watch.c: the part of HF.WATCH that reads the state: the index after which the client receives every change, and the
 * keys that exist at that index. The client's node does the rest, using its backlog of changes (notify/watch.c). */
#include "command/args.h"
#include "command/resource.h"
#include "command/rows.h"
#include "command/slot.h"
#include "command/stored_map.h"
#include "types/types.h"

#include <string.h>

struct listing {
    struct hf_read_ctx *cx;
    struct hf_slice prefix;
    struct hf_reply *out;
    size_t start; /* of the reply in out */
    uint32_t n;
    bool is_sharded;
    struct hf_slots slots;
    enum hf_untagged untagged;
};

static void put_key(struct listing *l, struct hf_slice key, const struct hf_row *row)
{
    hf_reply_array(l->out, 2);
    hf_reply_bulk(l->out, key);
    hf_reply_bulk_str(l->out, hf_type_name(row->type));
    l->n++;
}

static bool visit_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct listing *l = data;

    if (hf_read_is_due(l->cx, row->expires_at_ms) || hf_read_is_too_long(l->cx, l->out, l->start))
        return false;
    if (hf_has_prefix(key, l->prefix) && (!l->is_sharded || hf_slots_have(&l->slots, hf_key_slot(key, l->untagged))))
        put_key(l, key, row);
    return true;
}

static void list(struct hf_read_ctx *cx, struct hf_slice name, bool is_prefix, struct hf_reply *out)
{
    struct listing l = {.cx = cx, .prefix = name, .out = out, .start = out->buf.len};
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    struct hf_row row;

    l.is_sharded = hf_stored_slots(cx->store, &l.slots);
    l.untagged = hf_stored_untagged(cx->store);
    if (is_prefix)
        hf_store_scan(cx->store, 0, UINT64_MAX, visit_key, &l);
    else if (hf_read_peek(cx, name, &row))
        put_key(&l, name, &row);
    hf_reply_end(out, mark, l.n);
}

static void read_watch(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint64_t index = hf_store_meta(cx->store)->applied_index;
    bool is_prefix = hf_arg_is(args, 2, "PREFIX");
    uint32_t at = is_prefix ? 3 : 2;
    int64_t from;

    if (at == args->n) {
        hf_reply_int(out, (int64_t)index);
    } else if (hf_arg_is(args, at, "LIST") && at + 1 == args->n) {
        hf_reply_array(out, 2);
        hf_reply_int(out, (int64_t)index);
        list(cx, args->at[1], is_prefix, out);
    } else if (!hf_arg_is(args, at, "FROM") || at + 2 != args->n) {
        hf_reply_error(out, HF_ERR_SYNTAX);
    } else if (!hf_arg_int64(args, at + 1, &from) || from < 0) {
        hf_reply_error(out, "ERR FROM takes the index of a message, or of the reply to an earlier HF.WATCH");
    } else if ((uint64_t)from > index) {
        hf_reply_errorf(out,
                        "ERR index %lld has not been reached: the log is at %llu; it may belong to another cluster",
                        (long long)from, (unsigned long long)index);
    } else {
        hf_reply_int(out, from);
    }
}

static void visit_watch(const struct hf_args *args, const struct hf_inside *inside)
{
    if (hf_arg_is(args, 2, "PREFIX") && inside->on_key)
        (void)inside->on_key(inside->data, args->at[1], true, HF_ACCESS_KEYSPACE | HF_ACCESS_READ);
}

/* A prefix without a hash tag covers the node's shard. */
static int32_t slot_of_watch(const struct hf_args *args)
{
    int32_t slot = hf_arg_is(args, 2, "PREFIX") ? hf_prefix_slot(args->at[1]) : HF_SLOT_OF_KEYS;

    return slot == HF_SLOT_SEVERAL ? HF_SLOT_NONE : slot;
}

const struct hf_command hf_commands_watch[] = {
    {
        .name = "hf.watch",
        .arity = -2,
        .flags =
            HF_CMD_READ | HF_CMD_SLOW_READ | HF_CMD_FRAMING | HF_CMD_SUBSCRIBED | HF_CMD_OWN_CONNECTION | HF_CMD_TENANT,
        .keys = HF_ONE_KEY,
        .special = HF_SPECIAL_LISTEN,
        .read = read_watch,
        .visit = visit_watch,
        .slot = slot_of_watch,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Sends a message for each change of a key, or of all keys with a prefix. Returns the log "
                           "index after which every change is reported. With LIST, also returns the keys that exist at "
                           "that index; FROM specifies the index.",
                .since = "0.2.0",
                .complexity =
                    "O(1), with LIST O(N) for N keys in the database, with FROM O(M) with M the changes since then",
                .args = "name:key [PREFIX] [LIST | FROM index:integer]"},
    },
    {.name = NULL},
};
