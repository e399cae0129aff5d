/* info.c: XINFO: reports on a stream, its groups and their consumers. */
#include "stream/stream.h"

#include "command/args.h"
#include "command/rows.h"
#include "stream/rows.h"

#include "base/mem.h"

#define ENTRIES_A_NODE 100u /* what Redis says of its radix tree is reckoned from the length */
#define SHOWN_DEFAULT  10u

static void put_int(struct hf_reply *out, const char *name, uint64_t v)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, (int64_t)v);
}

static void put_id(struct hf_reply *out, const char *name, struct stream_id id)
{
    hf_reply_bulk_str(out, name);
    stream_reply_id(out, id);
}

static void put_wall_ms(struct hf_reply *out, const struct stream *st, const char *name, int64_t log_time_ms)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, log_time_ms < 0 ? -1 : hf_expiry_to_wall(st->store, log_time_ms));
}

static void put_read(struct hf_reply *out, const struct stream *st, const struct stream_group *group)
{
    hf_reply_bulk_str(out, "entries-read");
    if (group->read == STREAM_READ_IS_UNKNOWN)
        hf_reply_null(out);
    else
        hf_reply_int(out, (int64_t)group->read);
    put_int(out, "lag", stream_count_after(st, group->last));
}

/* ---- XINFO STREAM -------------------------------------------------------------------------------- */

static void put_facts(struct hf_reply *out, const struct stream *st)
{
    const struct stream_facts *f = &st->facts;
    uint64_t length = stream_length(st), nodes = (length + ENTRIES_A_NODE - 1) / ENTRIES_A_NODE, producers, ids;
    struct stream_entry first = {.id = {0, 0}};

    (void)stream_entry_at(st, 0, &first);
    stream_count_seen(st, &producers, &ids);
    put_int(out, "length", length);
    put_int(out, "radix-tree-keys", nodes);
    put_int(out, "radix-tree-nodes", nodes + 1);
    put_id(out, "last-generated-id", f->last);
    put_id(out, "max-deleted-entry-id", f->deleted);
    put_int(out, "entries-added", f->added);
    put_id(out, "recorded-first-entry-id", first.id);
    put_int(out, "idmp-duration", f->idmp_seconds);
    put_int(out, "idmp-maxsize", f->idmp_ids);
    put_int(out, "pids-tracked", producers);
    put_int(out, "iids-tracked", ids);
    put_int(out, "iids-added", f->n_seen);
    put_int(out, "iids-duplicates", f->n_repeated);
}
#define N_FACTS 13u

static void put_entry(struct hf_reply *out, const struct stream *st, const char *name, uint64_t rank)
{
    struct stream_entry entry;

    hf_reply_bulk_str(out, name);
    if (stream_entry_at(st, rank, &entry))
        stream_reply_entry(out, &entry);
    else
        hf_reply_null(out);
}

/* Who is shown what is pending. */
struct listing {
    struct hf_read_ctx *cx;
    const struct stream *st;
    struct hf_reply *out;
    size_t start;   /* of the answer in out */
    uint64_t n_max; /* entries of a group, and of each consumer */
    uint32_t n;
    struct stream_names names; /* of the consumers */
    struct stream_pendings *owned;
    uint64_t n_left; /* to be found for them */
};

static void put_one(struct listing *l, const struct stream_pending *p, const struct hf_slice *owner)
{
    hf_reply_array(l->out, owner ? 4 : 3);
    stream_reply_id(l->out, p->id);
    if (owner)
        hf_reply_bulk(l->out, *owner);
    hf_reply_int(l->out, p->is_released ? 0 : hf_expiry_to_wall(l->st->store, p->delivered_ms));
    hf_reply_int(l->out, (int64_t)p->count);
}

static bool show_pending(void *data, const struct stream_pending *p, struct hf_slice owner)
{
    struct listing *l = data;

    put_one(l, p, &owner);
    l->n++;
    return !hf_read_is_too_long(l->cx, l->out, l->start);
}

static void put_pending(struct listing *l, const struct stream_group *group)
{
    size_t mark;

    hf_reply_bulk_str(l->out, "pending");
    mark = hf_reply_begin(l->out, HF_REPLY_ARRAY);
    l->n = 0;
    (void)stream_walk_pending(l->st, group, 0, l->n_max, show_pending, l);
    hf_reply_end(l->out, mark, l->n);
}

static bool keep_owned(void *data, const struct stream_pending *p, struct hf_slice owner)
{
    struct listing *l = data;
    uint32_t i;

    if (!p->is_released && stream_find_name(&l->names, owner, &i) && l->owned[i].n < l->n_max) {
        stream_keep_pending(&l->owned[i], p);
        l->n_left--;
    }
    return l->n_left != 0 && !hf_read_is_too_long(l->cx, l->out, l->start);
}

/* One walk over all that is pending finds what each consumer has of it. */
static void put_consumers(struct listing *l, const struct stream_group *group)
{
    struct stream_consumer c = {0};

    stream_list_consumers(l->st, group, &l->names);
    l->owned = hf_calloc(l->names.n + 1, sizeof *l->owned);
    l->n_left = 0;
    for (uint32_t i = 0; i < l->names.n; i++)
        if (stream_find_consumer(l->st, group, l->names.at[i], &c))
            l->n_left += c.n_pending < l->n_max ? c.n_pending : l->n_max;
    if (l->n_left != 0)
        (void)stream_walk_pending(l->st, group, 0, UINT64_MAX, keep_owned, l);
    hf_reply_bulk_str(l->out, "consumers");
    hf_reply_array(l->out, l->names.n);
    for (uint32_t i = 0; i < l->names.n; i++) {
        (void)stream_find_consumer(l->st, group, l->names.at[i], &c);
        hf_reply_map(l->out, 5);
        hf_reply_bulk_str(l->out, "name");
        hf_reply_bulk(l->out, l->names.at[i]);
        put_wall_ms(l->out, l->st, "seen-time", c.seen_ms);
        put_wall_ms(l->out, l->st, "active-time", c.active_ms);
        put_int(l->out, "pel-count", c.n_pending);
        hf_reply_bulk_str(l->out, "pending");
        hf_reply_array(l->out, (uint32_t)l->owned[i].n);
        for (uint64_t k = 0; k < l->owned[i].n; k++)
            put_one(l, &l->owned[i].at[k], NULL);
        hf_free(l->owned[i].at);
    }
    hf_free(l->owned);
    stream_free_names(&l->names);
}

static void put_groups(struct hf_read_ctx *cx, struct hf_reply *out, const struct stream *st, uint64_t n_max)
{
    struct listing l = {.cx = cx, .st = st, .out = out, .start = out->buf.len, .n_max = n_max};
    struct stream_names names;

    stream_list_groups(st, &names);
    hf_reply_bulk_str(out, "groups");
    hf_reply_array(out, names.n);
    for (uint32_t i = 0; i < names.n; i++) {
        struct stream_group group = {0};

        (void)stream_find_group(st, names.at[i], &group);
        hf_reply_map(out, 8);
        hf_reply_bulk_str(out, "name");
        hf_reply_bulk(out, names.at[i]);
        put_id(out, "last-delivered-id", group.last);
        put_read(out, st, &group);
        put_int(out, "pel-count", stream_count_pending(st, &group));
        put_int(out, "nacked-count", group.n_released);
        put_pending(&l, &group);
        put_consumers(&l, &group);
    }
    stream_free_names(&names);
}

/* Of XINFO: false with the error in out. */
static bool open_stream(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, struct stream *st)
{
    if (!stream_open_to_read(cx, args->at[2], out, st))
        return false;
    if (!st->is_there)
        hf_reply_error(out, HF_ERR_NO_SUCH_KEY);
    return st->is_there;
}

static void read_stream(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct stream_listing l = {.cx = cx, .out = out, .start = out->buf.len};
    bool is_full = args->n > 3;
    int64_t count = SHOWN_DEFAULT;
    struct stream st;
    size_t mark;

    if (is_full && (!hf_arg_is(args, 3, "FULL") || (args->n != 4 && (args->n != 6 || !hf_arg_is(args, 4, "COUNT"))))) {
        hf_reply_error(out, "ERR unknown subcommand or wrong number of arguments for 'stream'. Try XINFO HELP.");
        return;
    }
    if (args->n == 6 && !hf_arg_int64(args, 5, &count)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    if (!open_stream(cx, args, out, &st))
        return;
    hf_reply_map(out, N_FACTS + (is_full ? 2 : 3));
    put_facts(out, &st);
    if (!is_full) {
        put_int(out, "groups", stream_count_names(&st, NULL));
        put_entry(out, &st, "first-entry", 0);
        put_entry(out, &st, "last-entry", stream_length(&st) - 1);
        return;
    }
    hf_reply_bulk_str(out, "entries");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    stream_walk(&st, 0, count > 0 ? (uint64_t)count : UINT64_MAX, false, stream_list_entry, &l);
    hf_reply_end(out, mark, l.n);
    put_groups(cx, out, &st, count > 0 ? (uint64_t)count : UINT64_MAX);
}

/* ---- XINFO GROUPS, CONSUMERS --------------------------------------------------------------------- */

static void read_groups(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct stream_names names;
    struct stream st;

    if (!open_stream(cx, args, out, &st))
        return;
    stream_list_groups(&st, &names);
    hf_reply_array(out, names.n);
    for (uint32_t i = 0; i < names.n; i++) {
        struct stream_group group = {0};

        (void)stream_listed_group(&st, &names, i, &group);
        hf_reply_map(out, 6);
        hf_reply_bulk_str(out, "name");
        hf_reply_bulk(out, names.at[i]);
        put_int(out, "consumers", stream_count_names(&st, &group));
        put_int(out, "pending", stream_count_pending(&st, &group));
        put_id(out, "last-delivered-id", group.last);
        put_read(out, &st, &group);
    }
    stream_free_names(&names);
}

static void read_consumers(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct stream_group group;
    struct stream_names names;
    struct stream st;

    if (!open_stream(cx, args, out, &st))
        return;
    if (!stream_find_group(&st, args->at[3], &group)) {
        hf_reply_errorf(out, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                        (int)(args->at[3].len < 1024 ? args->at[3].len : 1024), (const char *)args->at[3].ptr,
                        (int)(args->at[2].len < 1024 ? args->at[2].len : 1024), (const char *)args->at[2].ptr);
        return;
    }
    stream_list_consumers(&st, &group, &names);
    hf_reply_array(out, names.n);
    for (uint32_t i = 0; i < names.n; i++) {
        struct stream_consumer c = {0};

        (void)stream_listed_consumer(&st, &group, &names, i, &c);
        hf_reply_map(out, 4);
        hf_reply_bulk_str(out, "name");
        hf_reply_bulk(out, names.at[i]);
        put_int(out, "pending", c.n_pending);
        put_int(out, "idle", (uint64_t)(st.now_ms > c.seen_ms ? st.now_ms - c.seen_ms : 0));
        hf_reply_bulk_str(out, "inactive");
        hf_reply_int(out, c.active_ms < 0 ? -1 : st.now_ms > c.active_ms ? st.now_ms - c.active_ms : 0);
    }
    stream_free_names(&names);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define READ(name_, arity_, read_)                                                                                     \
    .name = (name_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = HF_CMD_READ, .keys = HF_KEY_AT_2,      \
    .read = (read_)
#define DOC(...) HF_DOC(HF_GROUP_STREAM, __VA_ARGS__)

static const struct hf_command xinfo_subcommands[] = {
    {READ("xinfo|stream", -3, read_stream),
     DOC("5.0.0", "O(log N), with FULL O(M) for M entries shown", "key:key [FULL [COUNT count:integer]]",
         "Returns information about a stream.")},
    {READ("xinfo|groups", 3, read_groups),
     DOC("5.0.0", "O(G log N) for G groups", "key:key", "Returns the consumer groups of a stream.")},
    {READ("xinfo|consumers", 4, read_consumers),
     DOC("5.0.0", "O(log N + C log C) for C consumers", "key:key group:string", "Returns the consumers of a group.")},
    HF_ROW_HELP("xinfo", HF_GROUP_STREAM),
    {.name = NULL},
};

const struct hf_command hf_commands_stream_info[] = {
    {.name = "xinfo",
     .arity = -2,
     .subcommands = xinfo_subcommands,
     DOC("5.0.0", "Depends on the subcommand", "", "Inspects streams.")},
    {.name = NULL},
};
