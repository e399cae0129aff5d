/* zset_algebra.c: unions, intersections and differences of sorted sets. Plain sets are accepted as sources; their
 * members have the score 1. */
#include "types/zset.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "types/merge.h"
#include "types/types.h"

#include "base/mem.h"

#include <math.h>
#include <stdlib.h>

enum kind { UNION, INTER, DIFF };
enum aggregate { AGGREGATE_SUM, AGGREGATE_MIN, AGGREGATE_MAX };

struct source {
    struct hf_slice key;
    double weight;
    bool has_scores;
    uint64_t n;
    uint32_t place; /* among the arguments */
};

struct algebra {
    struct hf_store *store;
    enum kind kind;
    enum aggregate aggregate;
    struct source *sources;
    uint32_t n_sources;
    uint64_t n_max;           /* 0 = all */
    struct hf_scores *scores; /* NULL: count only */
    uint64_t n;
    bool is_full;
    struct hf_merge merge;
    double score; /* of the member that is looked at, from the sources seen so far */
    uint32_t n_found;
};

/* ---- evaluation ---------------------------------------------------------------------------------- */

/* Infinity times nothing, and opposite infinities together, are 0, as in Redis. */
static double or_zero(double v)
{
    return isnan(v) ? 0 : v;
}

static double combine(enum aggregate how, double a, double b)
{
    if (how == AGGREGATE_SUM)
        return or_zero(a + b);
    return (how == AGGREGATE_MIN) == (a < b) ? a : b;
}

static void add_score(void *data, uint32_t i, double score)
{
    struct algebra *a = data;

    score = or_zero(a->sources[i].weight * score);
    a->score = a->n_found++ == 0 ? score : combine(a->aggregate, a->score, score);
}

/* The member has its score, and belongs to the result. */
static bool keep_member(void *data, struct hf_slice name)
{
    struct algebra *a = data;

    a->n_found = 0;
    a->is_full = a->scores && !hf_scores_add(a->scores, name, a->score);
    return !a->is_full && ++a->n != a->n_max;
}

/* A member of the first source. In a difference, no other has it. */
static bool judge(void *data, struct hf_slice name, double score)
{
    struct algebra *a = data;

    a->n_found = 0;
    add_score(a, 0, score);
    for (uint32_t i = 1; i < a->n_sources && a->kind == INTER; i++) {
        if (!hf_merge_find(&a->merge, i, &score))
            return true;
        add_score(a, i, score);
    }
    return keep_member(a, name);
}

static int compare_sizes(const void *a, const void *b)
{
    const struct source *x = a, *y = b;

    return x->n != y->n ? (x->n > y->n) - (x->n < y->n) : (x->place > y->place) - (x->place < y->place);
}

/* The smallest source comes first. Rounding and infinities make the order show in sums, and this one is Redis'. */
static void run(struct algebra *a)
{
    if (a->kind != DIFF)
        qsort(a->sources, a->n_sources, sizeof a->sources[0], compare_sizes);
    a->merge = (struct hf_merge){.store = a->store, .n_sources = a->n_sources};
    a->merge.sources = hf_calloc(a->n_sources, sizeof a->merge.sources[0]);
    for (uint32_t i = 0; i < a->n_sources; i++)
        a->merge.sources[i] = (struct hf_merge_source){
            .key = a->sources[i].key, .has_scores = a->sources[i].has_scores, .n = a->sources[i].n};
    if (a->kind == UNION)
        hf_merge_union(&a->merge, add_score, keep_member, a);
    else if (a->kind == DIFF)
        hf_merge_difference(&a->merge, judge, a);
    else
        hf_merge_walk(&a->merge, 0, judge, a);
    hf_merge_free(&a->merge);
    hf_free(a->merge.sources);
}

/* ---- arguments ----------------------------------------------------------------------------------- */

struct options {
    uint32_t keys_at, n_keys, weights_at; /* weights_at 0: all are 1 */
    enum aggregate aggregate;
    bool has_scores;
};

/* numkeys at `at`. NULL, or the error. */
static const char *parse_count(const struct hf_args *args, uint32_t at, uint32_t *n_keys, const char *too_few)
{
    int64_t n;

    if (!hf_arg_int64(args, at, &n))
        return HF_ERR_NOT_INTEGER;
    if (n < 1)
        return too_few;
    if (n > args->n - at - 1)
        return HF_ERR_SYNTAX;
    *n_keys = (uint32_t)n;
    return NULL;
}

/* numkeys at `at`, then the keys and the options. NULL, or the error. */
static const char *parse(struct options *o, const struct hf_args *args, uint32_t at, enum kind kind, bool is_store,
                         const char *too_few)
{
    uint32_t n_keys = 0;
    const char *error = parse_count(args, at, &n_keys, too_few);
    double weight;

    if (error)
        return error;
    *o = (struct options){.keys_at = at + 1, .n_keys = n_keys};
    for (uint32_t i = at + 1 + o->n_keys; i < args->n; i++) {
        if (kind != DIFF && hf_arg_is(args, i, "WEIGHTS") && args->n - i > o->n_keys) {
            o->weights_at = i + 1;
            for (uint32_t k = 0; k < o->n_keys; k++)
                if (!hf_parse_score(args->at[++i], &weight))
                    return "ERR weight value is not a float";
        } else if (kind != DIFF && hf_arg_is(args, i, "AGGREGATE") && i + 1 < args->n) {
            i++;
            if (hf_arg_is(args, i, "SUM"))
                o->aggregate = AGGREGATE_SUM;
            else if (hf_arg_is(args, i, "MIN"))
                o->aggregate = AGGREGATE_MIN;
            else if (hf_arg_is(args, i, "MAX"))
                o->aggregate = AGGREGATE_MAX;
            else
                return HF_ERR_SYNTAX;
        } else if (!is_store && hf_arg_is(args, i, "WITHSCORES")) {
            o->has_scores = true;
        } else {
            return HF_ERR_SYNTAX;
        }
    }
    return NULL;
}

static double weight_of(const struct options *o, const struct hf_args *args, uint32_t i)
{
    double weight = 1;

    if (o->weights_at != 0)
        (void)hf_parse_score(args->at[o->weights_at + i], &weight);
    return weight;
}

static bool may_use(struct hf_store *store, struct source *s, const struct hf_row *row, struct hf_reply *out)
{
    s->has_scores = row->type == HF_TYPE_ZSET;
    s->n = hf_store_items(store, s->key);
    if (s->has_scores || row->type == HF_TYPE_SET)
        return true;
    hf_reply_error(out, HF_ERR_WRONGTYPE);
    return false;
}

/* ---- ZUNION, ZINTER, ZDIFF, ZINTERCARD ----------------------------------------------------------- */

/* False with the error in out. The caller frees a->sources. */
static bool open_sources(struct hf_read_ctx *cx, struct algebra *a, const struct hf_args *args, const struct options *o,
                         struct hf_reply *out)
{
    uint64_t bytes = 0;
    struct hf_row row;

    a->store = cx->store;
    a->n_sources = o->n_keys;
    a->sources = hf_calloc(o->n_keys, sizeof a->sources[0]);
    for (uint32_t i = 0; i < o->n_keys; i++) {
        struct source *s = &a->sources[i];

        s->key = args->at[o->keys_at + i];
        s->weight = weight_of(o, args, i);
        s->place = i;
        if (hf_read_peek(cx, s->key, &row) &&
            (!may_use(cx->store, s, &row, out) || !hf_merge_has_room(cx->store, s->key, a->n_sources, &bytes, out)))
            return false;
    }
    return true;
}

static void show_all(struct hf_read_ctx *cx, struct hf_scores *scores, bool has_scores, uint32_t level,
                     struct hf_reply *out)
{
    size_t start = out->buf.len, mark = hf_reply_begin(out, has_scores ? HF_REPLY_PAIRS : HF_REPLY_ARRAY);
    uint32_t i = 0;

    hf_scores_sort(scores);
    for (; i < scores->n && !hf_read_is_too_long(cx, out, start); i++) {
        hf_reply_bulk(out, scores->at[i].name);
        if (has_scores)
            hf_reply_double(out, scores->at[i].score, level);
    }
    hf_reply_end(out, mark, i);
}

static void read_algebra(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum kind kind,
                         const char *too_few)
{
    struct hf_scores scores = {.collector = hf_collector_of(cx->store)};
    struct algebra a = {.kind = kind, .scores = &scores};
    uint32_t level = hf_store_level(cx->store);
    struct options o;
    const char *error = parse(&o, args, 1, kind, false, too_few);

    if (error) {
        hf_reply_error(out, error);
        return;
    }
    a.aggregate = o.aggregate;
    if (open_sources(cx, &a, args, &o, out)) {
        run(&a);
        if (a.is_full && !hf_collector_refuses(&scores.collector, out))
            hf_reply_errorf(out, "ERR more than %u members, or %u bytes of them", HF_ITEMS_WORK_MAX, HF_COPY_BYTES_MAX);
        else if (!a.is_full && hf_read_has_all(cx, hf_sort_steps(scores.n, scores.names.len) + 20 * (uint64_t)scores.n))
            show_all(cx, &scores, o.has_scores, level, out);
    }
    hf_free(a.sources);
    hf_scores_free(&scores);
}

static void read_zunion(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_algebra(cx, args, out, UNION, "ERR at least 1 input key is needed for 'zunion' command");
}

static void read_zinter(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_algebra(cx, args, out, INTER, "ERR at least 1 input key is needed for 'zinter' command");
}

static void read_zdiff(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_algebra(cx, args, out, DIFF, "ERR at least 1 input key is needed for 'zdiff' command");
}

/* The errors are those of ZINTER; below HF_LEVEL_CORRECTIONS those of SINTERCARD. */
static bool count_keys(struct hf_read_ctx *cx, const struct hf_args *args, uint32_t *n_keys, struct hf_reply *out)
{
    const char *error;

    if (hf_store_level(cx->store) < HF_LEVEL_CORRECTIONS)
        return hf_read_counted_keys(args, 1, n_keys, out);
    error = parse_count(args, 1, n_keys, "ERR at least 1 input key is needed for 'zintercard' command");
    if (error)
        hf_reply_error(out, error);
    return !error;
}

static void read_zintercard(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct algebra a = {.kind = INTER};
    struct options o = {.keys_at = 2};
    int64_t limit = 0;

    if (!count_keys(cx, args, &o.n_keys, out))
        return;
    for (uint32_t i = 2 + o.n_keys; i < args->n; i += 2) {
        if (!hf_arg_is(args, i, "LIMIT") || i + 1 == args->n) {
            hf_reply_error(out, HF_ERR_SYNTAX);
            return;
        }
        if (!hf_arg_int64(args, i + 1, &limit) || limit < 0) {
            hf_reply_error(out, "ERR LIMIT can't be negative");
            return;
        }
    }
    a.n_max = (uint64_t)limit;
    if (open_sources(cx, &a, args, &o, out)) {
        run(&a);
        hf_reply_int(out, (int64_t)a.n);
    }
    hf_free(a.sources);
}

/* ---- ZUNIONSTORE, ZINTERSTORE, ZDIFFSTORE -------------------------------------------------------- */

static int plan_store(struct hf_plan *plan, const struct hf_args *args, enum kind kind, const char *too_few)
{
    struct options o;
    const char *error = parse(&o, args, 2, kind, true, too_few);

    if (error)
        return hf_plan_refuse(plan, error);
    hf_buf_put_u8(&plan->payload, (uint8_t)o.aggregate);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_buf_put_u32(&plan->payload, o.n_keys);
    for (uint32_t i = 0; i < o.n_keys; i++) {
        hf_plan_put_bytes(plan, args->at[o.keys_at + i]);
        hf_plan_put_double(plan, weight_of(&o, args, i));
    }
    return 0;
}

static int plan_zunionstore(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_store(plan, args, UNION, "ERR at least 1 input key is needed for 'zunionstore' command");
}

static int plan_zinterstore(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_store(plan, args, INTER, "ERR at least 1 input key is needed for 'zinterstore' command");
}

static int plan_zdiffstore(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_store(plan, args, DIFF, "ERR at least 1 input key is needed for 'zdiffstore' command");
}

/* False with the error in out, or a payload that makes no sense. */
static bool read_sources(struct hf_apply_ctx *cx, struct hf_reader *in, struct algebra *a, struct hf_reply *out)
{
    struct hf_reader all = *in;
    uint64_t bytes = 0;
    struct hf_row row;

    for (uint32_t i = 0; i < a->n_sources && !in->failed; i++) {
        (void)hf_read_slice(in);
        (void)hf_read_u64(in);
    }
    in->failed = in->failed || a->n_sources == 0;
    if (!hf_reader_done(in))
        return false;
    a->sources = hf_calloc(a->n_sources + 1, sizeof a->sources[0]);
    for (uint32_t i = 0; i < a->n_sources; i++) {
        struct source *s = &a->sources[i];

        s->key = hf_read_slice(&all);
        s->weight = hf_payload_double(&all);
        s->place = i;
        if (hf_store_peek(cx->store, s->key, &row) &&
            (!may_use(cx->store, s, &row, out) || !hf_merge_has_room(cx->store, s->key, a->n_sources, &bytes, out)))
            return false;
    }
    return true;
}

static void apply_store(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, enum kind kind)
{
    struct hf_scores scores = {.collector = hf_collector_of(cx->store)};
    struct algebra a = {.store = cx->store, .kind = kind, .scores = &scores};
    struct hf_slice to;

    a.aggregate = (enum aggregate)hf_read_u8(in);
    to = hf_read_slice(in);
    a.n_sources = hf_read_u32(in);
    if (read_sources(cx, in, &a, out) && hf_apply_may_replace(cx, to, out)) {
        run(&a);
        if (a.is_full)
            hf_reply_error(out, HF_ERR_TOO_MUCH_WORK);
        else
            hf_scores_store(cx, to, &scores, out);
    }
    hf_free(a.sources);
    hf_scores_free(&scores);
}

static void apply_zunionstore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply_store(cx, in, out, UNION);
}

static void apply_zinterstore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply_store(cx, in, out, INTER);
}

static void apply_zdiffstore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply_store(cx, in, out, DIFF);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ALL_MEMBERS "O(N log N) for N members in all"
#define READ(name_, read_, args_, summary_)                                                                            \
    {.name = (name_),                                                                                                  \
     .level = HF_LEVEL_COLLECTIONS,                                                                                    \
     .arity = -3,                                                                                                      \
     .flags = HF_CMD_READ,                                                                                             \
     .keys = HF_COUNTED_KEYS(1),                                                                                       \
     .read = (read_),                                                                                                  \
     HF_DOC(HF_GROUP_SORTED_SET, "6.2.0", ALL_MEMBERS, "numkeys:integer key:key..." args_, summary_)}
/* clang-format off */
#define KEY_AND_COUNTED_KEYS {1, 1, 1, 2, 0, 0}
/* clang-format on */
#define STORE(name_, op_, plan_, apply_, since_, args_, summary_)                                                      \
    {.name = (name_),                                                                                                  \
     .op = (op_),                                                                                                      \
     .level = HF_LEVEL_COLLECTIONS,                                                                                    \
     .arity = -4,                                                                                                      \
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,                                                                           \
     .keys = KEY_AND_COUNTED_KEYS,                                                                                     \
     .plan = (plan_),                                                                                                  \
     .apply = (apply_),                                                                                                \
     HF_EVENT(ZSET, name_),                                                                                            \
     .events.is_del_only = true,                                                                                       \
     HF_DOC(HF_GROUP_SORTED_SET, since_, ALL_MEMBERS, "destination:key numkeys:integer key:key..." args_, summary_)}
#define HOW " [WEIGHTS weight:double...] [AGGREGATE (SUM | MIN | MAX)]"

const struct hf_command hf_commands_zset_algebra[] = {
    READ("zunion", read_zunion, HOW " [WITHSCORES]", "Returns the union of sorted sets. Scores are summed by default."),
    READ("zinter", read_zinter, HOW " [WITHSCORES]",
         "Returns the intersection of sorted sets. Scores are summed by default."),
    READ("zdiff", read_zdiff, " [WITHSCORES]",
         "Returns the members of the first sorted set that are in none of the others."),
    {.name = "zintercard",
     .level = HF_LEVEL_COLLECTIONS,
     .arity = -3,
     .flags = HF_CMD_READ,
     .keys = HF_COUNTED_KEYS(1),
     .read = read_zintercard,
     .doc = {.group = HF_GROUP_SORTED_SET,
             .summary = "Returns the size of the intersection of sorted sets, up to an optional limit.",
             .since = "7.0.0",
             .complexity = "O(N K log N) for K sets, of which the smallest has N members",
             .args = "numkeys:integer key:key... [LIMIT limit:integer]"}},
    STORE("zunionstore", HF_OP_ZUNIONSTORE, plan_zunionstore, apply_zunionstore, "2.0.0", HOW,
          "Stores the result of ZUNION and returns its size."),
    STORE("zinterstore", HF_OP_ZINTERSTORE, plan_zinterstore, apply_zinterstore, "2.0.0", HOW,
          "Stores the result of ZINTER and returns its size."),
    STORE("zdiffstore", HF_OP_ZDIFFSTORE, plan_zdiffstore, apply_zdiffstore, "6.2.0", "",
          "Stores the result of ZDIFF and returns its size."),
    {.name = NULL},
};
