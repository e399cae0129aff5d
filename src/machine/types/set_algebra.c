/* set_algebra.c: intersections, unions and differences of sets. */
#include "types/collection.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "types/merge.h"
#include "types/types.h"

#include "base/mem.h"

enum kind { INTER, UNION, DIFF };

struct algebra {
    struct hf_store *store;
    enum kind kind;
    const struct hf_slice *keys;
    uint32_t n_keys;
    /* False ends it. The name is a copy. */
    bool (*cb)(void *data, struct hf_slice name);
    void *data;
    struct hf_merge merge;
    uint32_t base; /* whose members are looked for in the others */
};

static bool take_member(void *data, struct hf_slice name, double score)
{
    struct algebra *a = data;

    (void)score;
    return a->cb(a->data, name);
}

/* A member of the base of an intersection. */
static bool judge(void *data, struct hf_slice name, double score)
{
    struct algebra *a = data;

    for (uint32_t i = 0; i < a->n_keys; i++)
        if (i != a->base && !hf_merge_find(&a->merge, i, &score))
            return true;
    return a->cb(a->data, name);
}

static void run(struct algebra *a)
{
    struct hf_merge_source *sources = hf_calloc(a->n_keys, sizeof sources[0]);

    a->merge = (struct hf_merge){.store = a->store, .sources = sources, .n_sources = a->n_keys};
    for (uint32_t i = 0; i < a->n_keys; i++) {
        sources[i].key = a->keys[i];
        sources[i].n = hf_store_items(a->store, a->keys[i]);
        if (a->kind == INTER && sources[i].n < sources[a->base].n) /* the smallest has all there can be */
            a->base = i;
    }
    if (a->kind == UNION)
        hf_merge_union(&a->merge, NULL, a->cb, a->data);
    else if (a->kind == DIFF)
        hf_merge_difference(&a->merge, take_member, a);
    else
        hf_merge_walk(&a->merge, a->base, judge, a);
    hf_merge_free(&a->merge);
    hf_free(sources);
}

/* ---- replies ------------------------------------------------------------------------------------- */

struct found {
    struct hf_read_ctx *cx;
    struct hf_reply *out; /* NULL: count only */
    size_t start;
    uint64_t n, n_max; /* n_max 0 = all */
};

static bool show(void *data, struct hf_slice name)
{
    struct found *f = data;

    if (f->out && hf_read_is_too_long(f->cx, f->out, f->start))
        return false;
    if (f->out)
        hf_reply_bulk(f->out, name);
    return ++f->n != f->n_max;
}

/* All keys hold sets or nothing; false with the error in out. */
static bool may_read(struct hf_read_ctx *cx, const struct hf_slice *keys, uint32_t n, struct hf_reply *out)
{
    uint64_t bytes = 0;
    bool is_there;

    for (uint32_t i = 0; i < n; i++)
        if (!hf_items_may_read(cx, HF_TYPE_SET, keys[i], out, &is_there) ||
            !hf_merge_has_room(cx->store, keys[i], n, &bytes, out))
            return false;
    return true;
}

static void read_algebra(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum kind kind)
{
    struct found f = {.cx = cx, .out = out, .start = out->buf.len};
    struct algebra a = {
        .store = cx->store, .kind = kind, .keys = args->at + 1, .n_keys = args->n - 1, .cb = show, .data = &f};
    size_t mark;

    if (!may_read(cx, a.keys, a.n_keys, out))
        return;
    mark = hf_reply_begin(out, HF_REPLY_SET);
    run(&a);
    hf_reply_end(out, mark, (uint32_t)f.n);
}

static void read_sinter(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_algebra(cx, args, out, INTER);
}

static void read_sunion(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_algebra(cx, args, out, UNION);
}

static void read_sdiff(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_algebra(cx, args, out, DIFF);
}

static void read_sintercard(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct found f = {.cx = cx};
    struct algebra a = {.store = cx->store, .kind = INTER, .keys = args->at + 2, .cb = show, .data = &f};
    int64_t limit = 0;

    if (!hf_read_counted_keys(args, 1, &a.n_keys, out))
        return;
    for (uint32_t i = 2 + a.n_keys; i < args->n; i += 2) {
        if (!hf_arg_is(args, i, "LIMIT") || i + 1 == args->n) {
            hf_reply_error(out, HF_ERR_SYNTAX);
            return;
        }
        if (!hf_arg_int64(args, i + 1, &limit) || limit < 0) {
            hf_reply_error(out, "ERR LIMIT can't be negative");
            return;
        }
    }
    if (!may_read(cx, a.keys, a.n_keys, out))
        return;
    f.n_max = (uint64_t)limit;
    run(&a);
    hf_reply_int(out, (int64_t)f.n);
}

/* ---- SINTERSTORE, SUNIONSTORE, SDIFFSTORE -------------------------------------------------------- */

static int plan_store(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    return hf_plan_items(plan, args, 2, args->n - 2, 1);
}

struct kept {
    struct hf_collector collector;
    struct hf_buf names;
};

static bool keep(void *data, struct hf_slice name)
{
    struct kept *k = data;

    hf_buf_put_slice(&k->names, name);
    return hf_may_collect(&k->collector, k->names.len);
}

/* The target may be one of the sets, so all members are known before it changes. */
static void store_members(struct hf_apply_ctx *cx, struct hf_slice to, const struct hf_buf *names, struct hf_reply *out)
{
    struct hf_reader in = hf_reader(hf_buf_slice(names));
    int64_t n = 0;

    if (names->len > HF_COPY_BYTES_MAX) {
        hf_reply_errorf(out, "ERR nothing was done: the members are longer than %u bytes together", HF_COPY_BYTES_MAX);
        return;
    }
    if (!hf_apply_may_copy(cx, names->len, out))
        return;
    hf_store_del(cx->store, to);
    for (; hf_reader_left(&in) > 0; n++) {
        struct hf_item item = {.name = hf_read_slice(&in)};

        hf_store_item_put(cx->store, to, HF_TYPE_SET, cx->revision, &item);
    }
    hf_reply_int(out, n);
}

static void apply_store(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, enum kind kind)
{
    struct hf_slice to = hf_read_slice(in), *keys;
    uint32_t n;
    struct hf_reader all = hf_payload_items(in, 1, &n);
    struct kept kept = {.collector = hf_collector_of(cx->store)};
    struct algebra a = {.store = cx->store, .kind = kind, .n_keys = n, .cb = keep, .data = &kept};
    bool may = true, is_there;
    uint64_t bytes = 0;

    in->failed = in->failed || n == 0;
    if (!hf_reader_done(in) || !hf_apply_may_replace(cx, to, out))
        return;
    a.keys = keys = hf_calloc(n + 1, sizeof keys[0]);
    for (uint32_t i = 0; i < n && may; i++) {
        keys[i] = hf_read_slice(&all);
        may = hf_items_may_apply(cx, HF_TYPE_SET, keys[i], out, &is_there) &&
              hf_merge_has_room(cx->store, keys[i], n, &bytes, out);
    }
    if (may) {
        run(&a);
        store_members(cx, to, &kept.names, out);
    }
    hf_buf_free(&kept.names);
    hf_free(keys);
}

static void apply_sinterstore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply_store(cx, in, out, INTER);
}

static void apply_sunionstore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply_store(cx, in, out, UNION);
}

static void apply_sdiffstore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply_store(cx, in, out, DIFF);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ALL_MEMBERS "O(N log K) for N members in K sets"
#define READ(name_, read_, summary_)                                                                                   \
    {.name = (name_),                                                                                                  \
     .level = HF_LEVEL_COLLECTIONS,                                                                                    \
     .arity = -2,                                                                                                      \
     .flags = HF_CMD_READ,                                                                                             \
     .keys = HF_ALL_KEYS,                                                                                              \
     .read = (read_),                                                                                                  \
     HF_DOC(HF_GROUP_SET, "1.0.0", ALL_MEMBERS, "key:key...", summary_)}
#define STORE(name_, op_, apply_, summary_)                                                                            \
    {.name = (name_),                                                                                                  \
     .op = (op_),                                                                                                      \
     .level = HF_LEVEL_COLLECTIONS,                                                                                    \
     .arity = -3,                                                                                                      \
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,                                                                           \
     .keys = HF_ALL_KEYS,                                                                                              \
     .plan = plan_store,                                                                                               \
     .apply = (apply_),                                                                                                \
     HF_EVENT(SET, name_),                                                                                             \
     .events.is_del_only = true,                                                                                       \
     HF_DOC(HF_GROUP_SET, "1.0.0", ALL_MEMBERS, "destination:key key:key...", summary_)}

const struct hf_command hf_commands_set_algebra[] = {
    READ("sinter", read_sinter, "Returns the intersection of sets."),
    READ("sunion", read_sunion, "Returns the union of sets."),
    READ("sdiff", read_sdiff, "Returns the members of the first set that are in none of the others."),
    {.name = "sintercard",
     .level = HF_LEVEL_COLLECTIONS,
     .arity = -3,
     .flags = HF_CMD_READ,
     .keys = HF_COUNTED_KEYS(1),
     .read = read_sintercard,
     .doc = {.group = HF_GROUP_SET,
             .summary = "Returns the size of the intersection of sets, up to an optional limit.",
             .since = "7.0.0",
             .complexity = "O(N K log N) for K sets, of which the smallest has N members",
             .args = "numkeys:integer key:key... [LIMIT limit:integer]"}},
    STORE("sinterstore", HF_OP_SINTERSTORE, apply_sinterstore, "Stores the result of SINTER and returns its size."),
    STORE("sunionstore", HF_OP_SUNIONSTORE, apply_sunionstore, "Stores the result of SUNION and returns its size."),
    STORE("sdiffstore", HF_OP_SDIFFSTORE, apply_sdiffstore, "Stores the result of SDIFF and returns its size."),
    {.name = NULL},
};
