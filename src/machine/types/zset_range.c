/* zset_range.c: ranges of a sorted set by rank, by score, or by name among equal scores. Every range is reduced to
 * ranks, which the store finds in O(log n).
 *
 * In the payload of a write, a range is: u8 enum by, u8 flags (bit 0: the minimum is exclusive, 1: the maximum is
 * exclusive, 2: descending), i64 offset, i64 count (-1 = all), and then the bounds: by rank, i64 first and i64 last; by
 * score, two doubles; by name, twice u8 enum end and bytes. */
#include "types/zset.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/rows.h"
#include "store/bulk.h"
#include "types/types.h"

enum by { BY_RANK, BY_SCORE, BY_LEX };
enum end { END_NAME, END_LOWEST, END_HIGHEST };

struct range {
    enum by by;
    bool without_min, without_max, is_back, has_scores;
    bool is_lenient;     /* for parsing: HF_LEVEL_CORRECTIONS applies */
    int64_t first, last; /* ranks */
    double min, max;
    enum end min_end, max_end;
    struct hf_slice min_name, max_name;
    int64_t offset, count;
};

/* ---- arguments ----------------------------------------------------------------------------------- */

static bool is_corrected(struct hf_store *s)
{
    return hf_store_level(s) >= HF_LEVEL_CORRECTIONS;
}

static bool parse_score_end(const struct range *r, struct hf_slice text, double *v, bool *is_without)
{
    *is_without = text.len != 0 && text.ptr[0] == '(';
    if (*is_without)
        text = hf_slice(text.ptr + 1, text.len - 1);
    return r->is_lenient ? hf_parse_bound(text, v) : hf_parse_score(text, v);
}

static bool parse_name_end(struct hf_slice text, enum end *end, struct hf_slice *name, bool *is_without)
{
    if (text.len == 0)
        return false;
    *name = hf_slice(text.ptr + 1, text.len - 1);
    *is_without = text.ptr[0] == '(';
    *end = text.ptr[0] == '-' ? END_LOWEST : text.ptr[0] == '+' ? END_HIGHEST : END_NAME;
    return *end == END_NAME ? text.ptr[0] == '(' || text.ptr[0] == '[' : text.len == 1;
}

/* The ends, in the order that the direction asks for. NULL, or the error. */
static const char *parse_ends(struct range *r, const struct hf_args *args, uint32_t at)
{
    struct hf_slice min = args->at[r->is_back ? at + 1 : at], max = args->at[r->is_back ? at : at + 1];

    switch (r->by) {
    case BY_RANK:
        return hf_arg_int64(args, at, &r->first) && hf_arg_int64(args, at + 1, &r->last) ? NULL : HF_ERR_NOT_INTEGER;
    case BY_SCORE:
        return parse_score_end(r, min, &r->min, &r->without_min) && parse_score_end(r, max, &r->max, &r->without_max)
                   ? NULL
                   : HF_ERR_NOT_FLOAT_RANGE;
    case BY_LEX:
        return parse_name_end(min, &r->min_end, &r->min_name, &r->without_min) &&
                       parse_name_end(max, &r->max_end, &r->max_name, &r->without_max)
                   ? NULL
                   : "ERR min or max not valid string range item";
    }
    return HF_ERR_SYNTAX;
}

/* ZRANGE and ZRANGESTORE may say by what, and in which order; the older commands have it in their names. `at`: where
 * the ends stand. NULL, or the error. */
static const char *parse_range(struct range *r, const struct hf_args *args, uint32_t at, bool is_general, bool is_store)
{
    bool has_limit = false;

    r->count = -1;
    for (uint32_t i = at + 2; i < args->n; i++) {
        if (!is_store && hf_arg_is(args, i, "WITHSCORES")) {
            r->has_scores = true;
        } else if (hf_arg_is(args, i, "LIMIT") && i + 2 < args->n) {
            if (!hf_arg_int64(args, i + 1, &r->offset) || !hf_arg_int64(args, i + 2, &r->count))
                return HF_ERR_NOT_INTEGER;
            has_limit = true;
            i += 2;
        } else if (is_general && hf_arg_is(args, i, "REV")) {
            r->is_back = true;
        } else if (is_general && hf_arg_is(args, i, "BYLEX")) {
            r->by = BY_LEX;
        } else if (is_general && hf_arg_is(args, i, "BYSCORE")) {
            r->by = BY_SCORE;
        } else {
            return HF_ERR_SYNTAX;
        }
    }
    if (has_limit && r->by == BY_RANK)
        return "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
    if (r->has_scores && r->by == BY_LEX)
        return "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
    return parse_ends(r, args, at);
}

static void put_range(struct hf_plan *plan, const struct range *r)
{
    hf_buf_put_u8(&plan->payload, (uint8_t)r->by);
    hf_buf_put_u8(&plan->payload,
                  (uint8_t)((r->without_min ? 1 : 0) | (r->without_max ? 2 : 0) | (r->is_back ? 4 : 0)));
    hf_plan_put_int64(plan, r->offset);
    hf_plan_put_int64(plan, r->count);
    if (r->by == BY_RANK) {
        hf_plan_put_int64(plan, r->first);
        hf_plan_put_int64(plan, r->last);
    } else if (r->by == BY_SCORE) {
        hf_plan_put_double(plan, r->min);
        hf_plan_put_double(plan, r->max);
    } else {
        hf_buf_put_u8(&plan->payload, (uint8_t)r->min_end);
        hf_plan_put_bytes(plan, r->min_name);
        hf_buf_put_u8(&plan->payload, (uint8_t)r->max_end);
        hf_plan_put_bytes(plan, r->max_name);
    }
}

static struct range read_range(struct hf_reader *in)
{
    struct range r = {.by = (enum by)hf_read_u8(in)};
    unsigned flags = hf_read_u8(in);

    r.without_min = (flags & 1) != 0;
    r.without_max = (flags & 2) != 0;
    r.is_back = (flags & 4) != 0;
    r.offset = hf_payload_int64(in);
    r.count = hf_payload_int64(in);
    if (r.by == BY_RANK) {
        r.first = hf_payload_int64(in);
        r.last = hf_payload_int64(in);
    } else if (r.by == BY_SCORE) {
        r.min = hf_payload_double(in);
        r.max = hf_payload_double(in);
    } else if (r.by == BY_LEX) {
        r.min_end = (enum end)hf_read_u8(in);
        r.min_name = hf_read_slice(in);
        r.max_end = (enum end)hf_read_u8(in);
        r.max_name = hf_read_slice(in);
    } else {
        in->failed = true;
    }
    return r;
}

/* ---- from a range to ranks ----------------------------------------------------------------------- */

/* Bisects the ranks of n members whose names ascend although their scores differ. */
static uint64_t search_name(struct hf_store *s, struct hf_slice key, const struct hf_bound *bound, uint64_t n)
{
    uint64_t low = 0, high = n;
    struct hf_item item;

    while (low < high && hf_store_item_at(s, key, (low + high) / 2, &item)) {
        int order = hf_slice_cmp(item.name, bound->name);

        if (order < 0 || (order == 0 && bound->is_after))
            low = (low + high) / 2 + 1;
        else
            high = (low + high) / 2;
    }
    return low;
}

/* The members in a range by name. Below HF_LEVEL_CORRECTIONS only those with the first member's score can be found. */
static void find_names(struct hf_store *s, struct hf_slice key, const struct range *r, uint64_t n, uint64_t ranks[2])
{
    struct hf_bound bounds[2] = {{.name = r->min_name, .has_name = true, .is_after = r->without_min},
                                 {.name = r->max_name, .has_name = true, .is_after = !r->without_max}};
    const enum end ends[2] = {r->min_end, r->max_end};
    struct hf_item item;
    bool is_mixed;

    ranks[0] = ranks[1] = 0;
    if (!hf_store_item_at(s, key, 0, &item))
        return;
    bounds[0].place = bounds[1].place = hf_score_order(hf_item_score(&item));
    is_mixed = is_corrected(s) && hf_store_item_at(s, key, n - 1, &item) &&
               hf_score_order(hf_item_score(&item)) != bounds[0].place;
    for (unsigned i = 0; i < 2; i++) {
        if (ends[i] != END_NAME)
            ranks[i] = ends[i] == END_LOWEST ? 0 : n;
        else
            ranks[i] = is_mixed ? search_name(s, key, &bounds[i], n) : hf_store_items_before(s, key, &bounds[i]);
    }
}

/* Ranks *from..*from + *count - 1, counted from the least score. False: nothing is in the range. */
static bool find_ranks(struct hf_store *s, struct hf_slice key, const struct range *r, uint64_t *from, uint64_t *count)
{
    uint64_t n = hf_store_items(s, key), ranks[2];

    if (r->by == BY_RANK) {
        if (!hf_find_range(r->first, r->last, n, from, count))
            return false;
        if (r->is_back)
            *from = n - *from - *count;
        return true;
    }
    if (r->by == BY_SCORE) {
        ranks[0] = hf_store_items_before(
            s, key, &(struct hf_bound){.place = hf_score_order(r->min), .is_after = r->without_min});
        ranks[1] = hf_store_items_before(
            s, key, &(struct hf_bound){.place = hf_score_order(r->max), .is_after = !r->without_max});
    } else {
        find_names(s, key, r, n, ranks);
    }
    *from = ranks[0];
    *count = ranks[1] > ranks[0] ? ranks[1] - ranks[0] : 0;
    return *count != 0;
}

/* Those that LIMIT leaves, in the direction of the range. */
static bool limit_ranks(const struct range *r, uint64_t *from, uint64_t *count)
{
    uint64_t n = *count;

    if (r->offset < 0 || (uint64_t)r->offset >= n)
        return false;
    *count =
        r->count < 0 || (uint64_t)r->count > n - (uint64_t)r->offset ? n - (uint64_t)r->offset : (uint64_t)r->count;
    *from += r->is_back ? n - (uint64_t)r->offset - *count : (uint64_t)r->offset;
    return *count != 0;
}

/* ---- ZRANGE and its older forms ------------------------------------------------------------------ */

static void read_members(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, struct range r,
                         bool is_general)
{
    struct hf_members m = {.cx = cx, .out = out, .start = out->buf.len, .level = hf_store_level(cx->store)};
    const char *error;
    uint64_t from, count;
    bool is_there;
    size_t mark;

    r.is_lenient = m.level >= HF_LEVEL_CORRECTIONS;
    error = parse_range(&r, args, 2, is_general, false);
    if (error) {
        hf_reply_error(out, error);
        return;
    }
    if (!hf_items_may_read(cx, HF_TYPE_ZSET, args->at[1], out, &is_there))
        return;
    m.has_scores = r.has_scores;
    mark = hf_reply_begin(out, r.has_scores ? HF_REPLY_PAIRS : HF_REPLY_ARRAY);
    if (is_there && find_ranks(cx->store, args->at[1], &r, &from, &count) && limit_ranks(&r, &from, &count)) {
        hf_expect_items(cx, args->at[1], count, out);
        hf_store_items_walk(cx->store, args->at[1], r.is_back ? from + count - 1 : from, count, r.is_back,
                            hf_show_member, &m);
    }
    hf_reply_end(out, mark, m.n);
}

static void read_zrange(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_members(cx, args, out, (struct range){.by = BY_RANK}, true);
}

static void read_zrevrange(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_members(cx, args, out, (struct range){.by = BY_RANK, .is_back = true}, false);
}

static void read_zrangebyscore(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_members(cx, args, out, (struct range){.by = BY_SCORE}, false);
}

static void read_zrevrangebyscore(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_members(cx, args, out, (struct range){.by = BY_SCORE, .is_back = true}, false);
}

static void read_zrangebylex(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_members(cx, args, out, (struct range){.by = BY_LEX}, false);
}

static void read_zrevrangebylex(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_members(cx, args, out, (struct range){.by = BY_LEX, .is_back = true}, false);
}

/* ---- ZCOUNT, ZLEXCOUNT --------------------------------------------------------------------------- */

static void read_count(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, enum by by)
{
    struct range r = {.by = by, .is_lenient = is_corrected(cx->store)};
    const char *error = parse_ends(&r, args, 2);
    uint64_t from, count;
    bool is_there;

    if (error)
        hf_reply_error(out, error);
    else if (hf_items_may_read(cx, HF_TYPE_ZSET, args->at[1], out, &is_there))
        hf_reply_int(out, is_there && find_ranks(cx->store, args->at[1], &r, &from, &count) ? (int64_t)count : 0);
}

static void read_zcount(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_count(cx, args, out, BY_SCORE);
}

static void read_zlexcount(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_count(cx, args, out, BY_LEX);
}

/* ---- ZREMRANGEBYRANK, ZREMRANGEBYSCORE, ZREMRANGEBYLEX ------------------------------------------- */

static int plan_remove(struct hf_plan *plan, const struct hf_args *args, enum by by)
{
    struct range r = {.by = by, .count = -1, .is_lenient = hf_plan_is_at(plan, HF_LEVEL_CORRECTIONS)};
    const char *error = parse_ends(&r, args, 2);

    if (error)
        return hf_plan_refuse(plan, error);
    hf_plan_put_bytes(plan, args->at[1]);
    put_range(plan, &r);
    return 0;
}

static int plan_zremrangebyrank(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_remove(plan, args, BY_RANK);
}

static int plan_zremrangebyscore(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_remove(plan, args, BY_SCORE);
}

static int plan_zremrangebylex(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_remove(plan, args, BY_LEX);
}

void hf_scores_remove(struct hf_apply_ctx *cx, struct hf_slice key, uint64_t rank, uint64_t n)
{
    struct hf_buf name = {0};
    struct hf_item item;

    if (hf_store_scores_cut(cx->store, key, cx->revision, rank, n))
        return;
    for (uint64_t i = 0; i < n && hf_store_item_at(cx->store, key, rank, &item); i++) {
        name.len = 0;
        hf_buf_put(&name, item.name.ptr, item.name.len);
        hf_store_item_del(cx->store, key, cx->revision, hf_buf_slice(&name));
    }
    hf_buf_free(&name);
}

static void apply_remove(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct range r = read_range(in);
    uint64_t from, count;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_ZSET, key, out, &is_there))
        return;
    if (!is_there || !find_ranks(cx->store, key, &r, &from, &count))
        count = 0;
    if (count != 0 && count == hf_store_items(cx->store, key)) {
        hf_store_del(cx->store, key);
    } else if (count > HF_ITEMS_WORK_MAX) {
        hf_reply_error(out, HF_ERR_TOO_MUCH_WORK);
        return;
    } else if (count != 0) {
        hf_scores_remove(cx, key, from, count);
    }
    hf_reply_int(out, (int64_t)count);
}

/* ---- ZRANGESTORE --------------------------------------------------------------------------------- */

static int plan_zrangestore(struct hf_plan *plan, const struct hf_args *args)
{
    struct range r = {.by = BY_RANK, .is_lenient = hf_plan_is_at(plan, HF_LEVEL_CORRECTIONS)};
    const char *error = parse_range(&r, args, 3, true, true);

    if (error)
        return hf_plan_refuse(plan, error);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    put_range(plan, &r);
    return 0;
}

struct kept {
    struct hf_scores scores;
    bool is_full;
};

static bool keep_member(void *data, const struct hf_item *item)
{
    struct kept *k = data;

    k->is_full = !hf_scores_add(&k->scores, item->name, hf_item_score(item));
    return !k->is_full;
}

static void apply_zrangestore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice to = hf_read_slice(in);
    struct hf_slice key = hf_read_slice(in);
    struct range r = read_range(in);
    struct kept k = {.scores.collector = hf_collector_of(cx->store)};
    uint64_t from, count;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_ZSET, key, out, &is_there) ||
        !hf_apply_may_replace(cx, to, out))
        return;
    if (is_there && find_ranks(cx->store, key, &r, &from, &count) && limit_ranks(&r, &from, &count))
        hf_store_items_walk(cx->store, key, from, count, false, keep_member, &k);
    if (k.is_full)
        hf_reply_error(out, HF_ERR_TOO_MUCH_WORK);
    else
        hf_scores_store(cx, to, &k.scores, out);
    hf_scores_free(&k.scores);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define FOUND "O(log N + M) for M members returned"
#define READ(name_, arity_, flags_, read_, ...)                                                                        \
    {.name = (name_),                                                                                                  \
     .level = HF_LEVEL_COLLECTIONS,                                                                                    \
     .arity = (arity_),                                                                                                \
     .flags = HF_CMD_READ | (flags_),                                                                                  \
     .keys = HF_ONE_KEY,                                                                                               \
     .read = (read_),                                                                                                  \
     HF_DOC(HF_GROUP_SORTED_SET, __VA_ARGS__)}
#define REMOVE(name_, op_, plan_, since_, args_, summary_)                                                             \
    {.name = (name_),                                                                                                  \
     .op = (op_),                                                                                                      \
     .level = HF_LEVEL_COLLECTIONS,                                                                                    \
     .arity = 4,                                                                                                       \
     .flags = HF_CMD_WRITE,                                                                                            \
     .keys = HF_ONE_KEY,                                                                                               \
     .plan = (plan_),                                                                                                  \
     .apply = apply_remove,                                                                                            \
     HF_EVENT(ZSET, name_),                                                                                            \
     HF_DOC(HF_GROUP_SORTED_SET, since_, "O(M log N) for M members removed", args_, summary_)}

const struct hf_command hf_commands_zset_range[] = {
    READ("zrange", -4, 0, read_zrange, "1.2.0", FOUND,
         "key:key start:string stop:string [BYSCORE | BYLEX] [REV] [LIMIT offset:integer count:integer] [WITHSCORES]",
         "Returns members of a sorted set within a range of ranks, scores or, with equal scores, names."),
    READ("zrevrange", -4, 0, read_zrevrange, "1.2.0", FOUND, "key:key start:integer stop:integer [WITHSCORES]",
         "Returns the members in a range of ranks, by descending score."),
    READ("zrangebyscore", -4, 0, read_zrangebyscore, "1.0.5", FOUND,
         "key:key min:double max:double [WITHSCORES] [LIMIT offset:integer count:integer]",
         "Returns the members in a range of scores."),
    READ("zrevrangebyscore", -4, 0, read_zrevrangebyscore, "2.2.0", FOUND,
         "key:key max:double min:double [WITHSCORES] [LIMIT offset:integer count:integer]",
         "Returns the members in a range of scores, in descending order."),
    READ("zrangebylex", -4, 0, read_zrangebylex, "2.8.9", FOUND,
         "key:key min:string max:string [LIMIT offset:integer count:integer]",
         "Returns the members in a lexicographic range. All scores must be equal."),
    READ("zrevrangebylex", -4, 0, read_zrevrangebylex, "2.8.9", FOUND,
         "key:key max:string min:string [LIMIT offset:integer count:integer]",
         "Like ZRANGEBYLEX, but in descending order."),
    READ("zcount", 4, HF_CMD_FAST, read_zcount, "2.0.0", "O(log N)", "key:key min:double max:double",
         "Counts the members in a range of scores."),
    READ("zlexcount", 4, HF_CMD_FAST, read_zlexcount, "2.8.9", "O(log N)", "key:key min:string max:string",
         "Counts the members in a lexicographic range. All scores must be equal."),
    REMOVE("zremrangebyrank", HF_OP_ZREMRANGEBYRANK, plan_zremrangebyrank, "2.0.0",
           "key:key start:integer stop:integer", "Removes the members in a range of ranks and returns their number."),
    REMOVE("zremrangebyscore", HF_OP_ZREMRANGEBYSCORE, plan_zremrangebyscore, "1.2.0", "key:key min:double max:double",
           "Removes the members in a range of scores and returns their number."),
    REMOVE("zremrangebylex", HF_OP_ZREMRANGEBYLEX, plan_zremrangebylex, "2.8.9", "key:key min:string max:string",
           "Removes the members in a lexicographic range and returns their number. All scores must be equal."),
    {.name = "zrangestore",
     .op = HF_OP_ZRANGESTORE,
     .level = HF_LEVEL_COLLECTIONS,
     .arity = -5,
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
     .keys = HF_TWO_KEYS,
     .plan = plan_zrangestore,
     .apply = apply_zrangestore,
     HF_EVENT(ZSET, "zrangestore"),
     .events.is_del_only = true,
     .doc = {.group = HF_GROUP_SORTED_SET,
             .summary = "Stores the result of ZRANGE and returns its size.",
             .since = "6.2.0",
             .complexity = "O(log N + M log M) for M members stored",
             .args = "dst:key src:key min:string max:string [BYSCORE | BYLEX] [REV] [LIMIT offset:integer "
                     "count:integer]"}},
    {.name = NULL},
};
