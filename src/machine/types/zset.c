/* zset.c: the sorted set commands, except ranges (zset_range.c) and set operations (zset_algebra.c). */
#include "types/zset.h"

#include "command/args.h"
#include "command/feed.h"
#include "command/ops.h"
#include "command/rows.h"
#include "types/types.h"

#include "base/mem.h"
#include "store/meter.h"

#include <math.h>
#include <stdlib.h>

/* ---- replies ------------------------------------------------------------------------------------- */

void hf_show_score(struct hf_reply *out, const struct hf_item *item, uint32_t level)
{
    hf_reply_double(out, hf_item_score(item), level);
}

void hf_show_score_text(struct hf_reply *out, const struct hf_item *item, uint32_t level)
{
    char text[HF_SCORE_TEXT_MAX];

    hf_reply_bulk(out, hf_slice(text, hf_format_double(text, hf_item_score(item), level)));
}

bool hf_show_member(void *data, const struct hf_item *item)
{
    struct hf_members *m = data;

    if (m->cx && hf_read_is_too_long(m->cx, m->out, m->start))
        return false;
    if (m->is_nested)
        hf_reply_array(m->out, 2);
    hf_reply_bulk(m->out, item->name);
    if (m->has_scores)
        hf_show_score(m->out, item, m->level);
    m->n++;
    return true;
}

/* ---- members with scores ------------------------------------------------------------------------- */

bool hf_scores_add(struct hf_scores *s, struct hf_slice name, double score)
{
    if (s->n == HF_ITEMS_WORK_MAX || !hf_may_collect(&s->collector, s->names.len + name.len))
        return false;
    if (s->n == s->cap) {
        s->cap = s->cap ? s->cap * 2 : 64;
        s->at = hf_realloc(s->at, s->cap * sizeof s->at[0]);
    }
    s->at[s->n++] = (struct hf_scored){.score = score, .name = hf_slice(NULL, name.len), .name_at = s->names.len};
    hf_buf_put(&s->names, name.ptr, name.len);
    return true;
}

static int compare_scored(const void *a, const void *b)
{
    const struct hf_scored *x = a, *y = b;

    return x->score < y->score ? -1 : x->score > y->score ? 1 : hf_slice_cmp(x->name, y->name);
}

void hf_scores_sort(struct hf_scores *s)
{
    for (uint32_t i = 0; i < s->n; i++)
        s->at[i].name.ptr = s->names.data + s->at[i].name_at;
    if (s->n != 0)
        qsort(s->at, s->n, sizeof s->at[0], compare_scored);
}

void hf_scores_free(struct hf_scores *s)
{
    hf_buf_free(&s->names);
    hf_free(s->at);
}

void hf_scores_store(struct hf_apply_ctx *cx, struct hf_slice to, struct hf_scores *s, struct hf_reply *out)
{
    if (!hf_apply_may_copy(cx, s->names.len + s->n * sizeof(double), out))
        return;
    if (!hf_store_charge(cx->store, hf_sort_steps(s->n, s->names.len)))
        return;
    hf_scores_sort(s);
    hf_store_del(cx->store, to);
    for (uint32_t i = 0; i < s->n; i++)
        hf_store_score_put(cx->store, to, cx->revision, s->at[i].name, s->at[i].score);
    hf_reply_int(out, s->n);
}

/* ---- ZADD, ZINCRBY ------------------------------------------------------------------------------- */

static int plan_pairs(struct hf_plan *plan, const struct hf_args *args, unsigned flags, uint32_t from)
{
    uint32_t n = args->n - from;
    double score;

    if (n / 2 > HF_ITEMS_MAX)
        return hf_plan_items(plan, args, from, n, 2); /* which refuses it */
    hf_buf_put_u16(&plan->payload, (uint16_t)flags);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_buf_put_u32(&plan->payload, n / 2);
    for (uint32_t i = from; i < args->n; i += 2) {
        if (!hf_parse_score(args->at[i], &score))
            return hf_plan_refuse(plan, HF_ERR_NOT_FLOAT);
        if (args->at[i + 1].len + sizeof(double) > HF_ITEM_BYTES_MAX)
            return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
        hf_plan_put_double(plan, score);
        hf_plan_put_bytes(plan, args->at[i + 1]);
    }
    return 0;
}

static unsigned zadd_flag_at(const struct hf_args *args, uint32_t i)
{
    static const struct {
        const char *word;
        unsigned flag;
    } words[] = {{"NX", HF_ZADD_NX}, {"XX", HF_ZADD_XX}, {"GT", HF_ZADD_GT},
                 {"LT", HF_ZADD_LT}, {"CH", HF_ZADD_CH}, {"INCR", HF_ZADD_INCR}};

    for (size_t k = 0; k < sizeof words / sizeof words[0]; k++)
        if (hf_arg_is(args, i, words[k].word))
            return words[k].flag;
    return 0;
}

static int plan_zadd(struct hf_plan *plan, const struct hf_args *args)
{
    unsigned flags = 0, flag, either;
    uint32_t at = 2;

    for (; (flag = zadd_flag_at(args, at)) != 0; at++)
        flags |= flag;
    either = flags & (HF_ZADD_GT | HF_ZADD_LT);
    if (args->n == at || (args->n - at) % 2 != 0)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if ((flags & HF_ZADD_NX) && (flags & HF_ZADD_XX))
        return hf_plan_refuse(plan, "ERR XX and NX options at the same time are not compatible");
    if (((flags & HF_ZADD_NX) && either) || either == (HF_ZADD_GT | HF_ZADD_LT))
        return hf_plan_refuse(plan, "ERR GT, LT, and/or NX options at the same time are not compatible");
    if ((flags & HF_ZADD_INCR) && args->n - at > 2)
        return hf_plan_refuse(plan, "ERR INCR option supports a single increment-element pair");
    return plan_pairs(plan, args, flags, at);
}

static int plan_zincrby(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_pairs(plan, args, HF_ZADD_INCR, 2);
}

enum added { ADDED_NOTHING, ADDED_NEW, ADDED_CHANGE, ADDED_NAN };

/* *score: what was asked for, and then what the member has. */
static enum added add_member(struct hf_apply_ctx *cx, struct hf_slice key, bool is_there, unsigned flags,
                             struct hf_slice name, double *score)
{
    struct hf_item item;
    double old;

    if (!is_there || !hf_store_item_get(cx->store, key, name, &item)) {
        if (flags & HF_ZADD_XX)
            return ADDED_NOTHING;
        hf_store_score_put(cx->store, key, cx->revision, name, *score);
        return ADDED_NEW;
    }
    old = hf_item_score(&item);
    if (flags & HF_ZADD_NX)
        return ADDED_NOTHING;
    if (flags & HF_ZADD_INCR)
        *score += old;
    if (isnan(*score))
        return ADDED_NAN;
    if (((flags & HF_ZADD_GT) && *score <= old) || ((flags & HF_ZADD_LT) && *score >= old))
        return ADDED_NOTHING;
    if (*score != old)
        hf_store_score_put(cx->store, key, cx->revision, name, *score);
    return *score != old ? ADDED_CHANGE : flags & HF_ZADD_INCR ? ADDED_CHANGE : ADDED_NOTHING;
}

void hf_apply_zadd(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u16(in);
    struct hf_slice key = hf_read_slice(in);
    uint32_t n = hf_read_u32(in);
    struct hf_reader pairs = *in;
    int64_t counts[4] = {0};
    double score = 0;
    bool is_there;

    for (uint32_t i = 0; i < n && !in->failed; i++) {
        in->failed = isnan(hf_payload_double(in)) || in->failed;
        (void)hf_read_slice(in);
    }
    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_ZSET, key, out, &is_there))
        return;
    for (uint32_t i = 0; i < n; i++) {
        enum added added;

        score = hf_payload_double(&pairs);
        added = add_member(cx, key, is_there, flags, hf_read_slice(&pairs), &score);
        counts[added]++;
        is_there = is_there || added == ADDED_NEW;
    }
    if (counts[ADDED_NAN] != 0)
        hf_reply_error(out, HF_ERR_NAN);
    else if (!(flags & HF_ZADD_INCR))
        hf_reply_int(out, counts[ADDED_NEW] + (flags & HF_ZADD_CH ? counts[ADDED_CHANGE] : 0));
    else if (counts[ADDED_NOTHING] != 0)
        hf_reply_null(out);
    else
        hf_reply_double(out, score, hf_store_level(cx->store));
}

/* ---- ZREM, ZPOPMIN, ZPOPMAX, ZMPOP --------------------------------------------------------------- */

static int plan_zrem(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    return hf_plan_items(plan, args, 2, args->n - 2, 1);
}

static void apply_zrem(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t n;
    struct hf_reader members = hf_payload_items(in, 1, &n);
    int64_t n_deleted = 0;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_ZSET, key, out, &is_there))
        return;
    for (uint32_t i = 0; i < n && is_there; i++)
        n_deleted += hf_store_item_del(cx->store, key, cx->revision, hf_read_slice(&members));
    hf_reply_int(out, n_deleted);
}

static int plan_pop(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t count = -1;

    if (args->n > 3)
        return hf_plan_refuse_arity(plan);
    if (args->n == 3 && (!hf_arg_int64(args, 2, &count) || count < 0))
        return hf_plan_refuse(plan, "ERR value is out of range, must be positive");
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, count);
    return 0;
}

#define POP_MANY 64u /* so many members are removed as a range */

struct popped {
    struct hf_store *store;
    struct hf_members *members;
    uint64_t bytes;
};

static bool show_popped(void *data, const struct hf_item *item)
{
    struct popped *p = data;

    p->bytes += item->name.len;
    return hf_store_fits(p->store, 2 * p->bytes) && hf_show_member(p->members, item);
}

/* Takes members from one end. False with the error in out, and nothing done. */
static bool take(struct hf_apply_ctx *cx, struct hf_slice key, bool is_max, uint64_t count, struct hf_members *m)
{
    struct hf_items_info info = {0};
    struct hf_buf name = {0};
    struct hf_item item;
    struct popped popped = {cx->store, m, 0};

    (void)hf_store_items_info(cx->store, key, &info);
    count = count < info.count ? count : info.count;
    if (count > HF_ITEMS_WORK_MAX || (count > 1 && info.bytes > HF_COPY_BYTES_MAX)) {
        hf_reply_error(m->out, HF_ERR_TOO_MUCH_WORK);
        return false;
    }
    if (count >= POP_MANY && hf_store_level(cx->store) >= HF_LEVEL_WORK) {
        hf_store_items_walk(cx->store, key, is_max ? info.count - 1 : 0, count, is_max, show_popped, &popped);
        if (count == info.count)
            hf_store_del(cx->store, key);
        else
            hf_scores_remove(cx, key, is_max ? info.count - count : 0, count);
        return true;
    }
    for (; count != 0; count--) {
        if (!hf_store_item_at(cx->store, key, is_max ? --info.count : 0, &item) || !show_popped(&popped, &item))
            break;
        name.len = 0;
        hf_buf_put(&name, item.name.ptr, item.name.len);
        hf_store_item_del(cx->store, key, cx->revision, hf_buf_slice(&name));
    }
    hf_buf_free(&name);
    return true;
}

static void pop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out, bool is_max)
{
    struct hf_slice key = hf_read_slice(in);
    int64_t count = hf_payload_int64(in);
    struct hf_reply found = {.discard = out->discard};
    struct hf_members m = {.out = &found, .level = hf_store_level(cx->store), .has_scores = true};
    bool is_there, may = true;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_ZSET, key, out, &is_there))
        return;
    if (is_there)
        may = take(cx, key, is_max, count < 0 ? 1 : (uint64_t)count, &m);
    if (may && count < 0) /* a pair, which is flat in any protocol */
        hf_reply_array(out, 2 * m.n);
    else if (may)
        hf_reply_end(out, hf_reply_begin(out, HF_REPLY_PAIRS), m.n);
    hf_reply_move(out, &found);
}

static void apply_zpopmin(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    pop(cx, in, out, false);
}

static void apply_zpopmax(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    pop(cx, in, out, true);
}

static int plan_zmpop(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t count = 1;
    uint32_t n, at;
    int is_max, rc = hf_plan_counted_keys(plan, args, 1, &n);

    if (rc != 0)
        return hf_arg_int64(args, 1, &count) && count > 0 ? hf_plan_refuse(plan, HF_ERR_SYNTAX) : rc;
    at = 2 + n;
    is_max = hf_arg_switch(args, at, "MAX", "MIN");
    if (is_max < 0 || (args->n > at + 1 && (args->n != at + 3 || !hf_arg_is(args, at + 1, "COUNT"))))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (args->n > at + 1 && (!hf_arg_int64(args, at + 2, &count) || count < 1))
        return hf_plan_refuse(plan, "ERR count should be greater than 0");
    hf_buf_put_u8(&plan->payload, (uint8_t)is_max);
    hf_plan_put_int64(plan, count);
    return hf_plan_items(plan, args, 2, n, 1);
}

static void apply_zmpop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool is_max = hf_read_u8(in) != 0, is_there = false;
    uint64_t count = hf_read_u64(in);
    uint32_t n;
    struct hf_reader keys = hf_payload_items(in, 1, &n);
    struct hf_reply found = {.discard = out->discard};
    struct hf_members m = {.out = &found, .level = hf_store_level(cx->store), .has_scores = true, .is_nested = true};
    struct hf_slice key = {0};

    if (!hf_reader_done(in))
        return;
    for (uint32_t i = 0; i < n && !is_there; i++) {
        key = hf_read_slice(&keys);
        if (!hf_items_may_apply(cx, HF_TYPE_ZSET, key, out, &is_there))
            return;
    }
    if (!is_there) {
        hf_reply_null_array(out);
        return;
    }
    if (take(cx, key, is_max, count, &m)) {
        hf_reply_array(out, 2);
        hf_reply_bulk(out, key);
        hf_reply_array(out, m.n);
    }
    hf_reply_move(out, &found);
}

/* ---- reads --------------------------------------------------------------------------------------- */

static void read_zcard(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    bool is_there;

    if (hf_items_may_read(cx, HF_TYPE_ZSET, args->at[1], out, &is_there))
        hf_reply_int(out, is_there ? (int64_t)hf_store_items(cx->store, args->at[1]) : 0);
}

static void read_zscore(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint32_t level = hf_store_level(cx->store);
    struct hf_item item;
    bool is_there;

    if (!hf_items_may_read(cx, HF_TYPE_ZSET, args->at[1], out, &is_there))
        return;
    if (is_there && hf_read_item(cx, args->at[1], args->at[2], &item))
        hf_show_score(out, &item, level);
    else
        hf_reply_null(out);
}

static void read_zmscore(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    uint32_t level = hf_store_level(cx->store);
    struct hf_item item;
    bool is_there;

    if (!hf_items_may_read(cx, HF_TYPE_ZSET, args->at[1], out, &is_there))
        return;
    hf_reply_array(out, args->n - 2);
    for (uint32_t i = 2; i < args->n; i++) {
        if (is_there && hf_read_item(cx, args->at[1], args->at[i], &item))
            hf_show_score(out, &item, level);
        else
            hf_reply_null(out);
    }
}

static void read_rank(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, bool is_back)
{
    bool has_score = args->n == 4 && hf_arg_is(args, 3, "WITHSCORE"), is_there;
    uint32_t level = hf_store_level(cx->store);
    struct hf_item item;
    uint64_t rank;

    if (args->n > 3 && !has_score) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    if (!hf_items_may_read(cx, HF_TYPE_ZSET, args->at[1], out, &is_there))
        return;
    if (!is_there || !hf_store_item_rank(cx->store, args->at[1], args->at[2], &rank)) {
        if (has_score)
            hf_reply_null_array(out);
        else
            hf_reply_null(out);
        return;
    }
    if (is_back)
        rank = hf_store_items(cx->store, args->at[1]) - 1 - rank;
    if (has_score)
        hf_reply_array(out, 2);
    hf_reply_int(out, (int64_t)rank);
    if (has_score && hf_store_item_get(cx->store, args->at[1], args->at[2], &item))
        hf_show_score(out, &item, level);
}

static void read_zrank(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_rank(cx, args, out, false);
}

static void read_zrevrank(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_rank(cx, args, out, true);
}

static void read_zscan(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_scan_items(cx, args, out, HF_TYPE_ZSET, hf_show_score_text, false);
}

static void read_zrandmember(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_read_random_items(cx, args, out, HF_TYPE_ZSET, "WITHSCORES", hf_show_score);
}

static void events_of_zadd(const struct hf_feed_record *r, struct hf_event events[2])
{
    if (r->detail[0] & HF_ZADD_INCR)
        events[0].name = "zincr";
}

void hf_events_of_zmpop(const struct hf_feed_record *r, struct hf_event events[2])
{
    events[0] = (struct hf_event){HF_EVENTS_ZSET, r->detail[0] ? "zpopmax" : "zpopmin"};
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ROW(name_, arity_, flags_, keys_)                                                                              \
    .name = (name_), .level = HF_LEVEL_COLLECTIONS, .arity = (arity_), .flags = (flags_), .keys = keys_
#define DOC(...) HF_DOC(HF_GROUP_SORTED_SET, __VA_ARGS__)
#define NAMED    "O(M log N) for M members named"
#define TAKEN    "O(M log N) for M members returned"

const struct hf_command hf_commands_zset[] = {
    {ROW("zadd", -4, HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST, HF_ONE_KEY), .op = HF_OP_ZADD, .plan = plan_zadd,
     .apply = hf_apply_zadd, HF_PLANNED(KEY, 2), HF_EVENT(ZSET, "zadd"), .events.refine = events_of_zadd,
     DOC("1.2.0", NAMED, "key:key [NX | XX] [GT | LT] [CH] [INCR] (score:double member:string)...",
         "Adds members to a sorted set or changes their scores, and returns how many are new.")},
    {ROW("zincrby", 4, HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST, HF_ONE_KEY), .op = HF_OP_ZINCRBY,
     .plan = plan_zincrby, .apply = hf_apply_zadd, HF_PLANNED(KEY, 2), HF_EVENT(ZSET, "zincr"),
     DOC("1.2.0", "O(log N)", "key:key increment:double member:string",
         "Adds to the score of a member, which is 0 when absent, and returns the sum.")},
    {ROW("zrem", -3, HF_CMD_WRITE | HF_CMD_FAST, HF_ONE_KEY), .op = HF_OP_ZREM, .plan = plan_zrem, .apply = apply_zrem,
     HF_PLANNED(KEY, 0), HF_EVENT(ZSET, "zrem"),
     DOC("1.2.0", NAMED, "key:key member:string...",
         "Removes members from a sorted set and returns the number removed.")},
    {ROW("zpopmin", -2, HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_MAY_READ, HF_ONE_KEY), .read = hf_read_empty_pop,
     .op = HF_OP_ZPOPMIN, .plan = plan_pop, .apply = apply_zpopmin, HF_EVENT(ZSET, "zpopmin"),
     DOC("5.0.0", TAKEN, "key:key [count:integer]", "Removes the members with the lowest scores and returns them.")},
    {ROW("zpopmax", -2, HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_MAY_READ, HF_ONE_KEY), .read = hf_read_empty_pop,
     .op = HF_OP_ZPOPMAX, .plan = plan_pop, .apply = apply_zpopmax, HF_EVENT(ZSET, "zpopmax"),
     DOC("5.0.0", TAKEN, "key:key [count:integer]", "Removes the members with the highest scores and returns them.")},
    {ROW("zmpop", -4, HF_CMD_WRITE | HF_CMD_MAY_READ, HF_COUNTED_KEYS(1)), .read = hf_read_empty_pop, .op = HF_OP_ZMPOP,
     .plan = plan_zmpop, .apply = apply_zmpop, .events.refine = hf_events_of_zmpop,
     DOC("7.0.0", TAKEN, "numkeys:integer key:key... (MIN | MAX) [COUNT count:integer]",
         "Removes members from one end of the first non-empty sorted set and returns the key and the members.")},
    {ROW("zcard", 2, HF_CMD_READ | HF_CMD_FAST, HF_ONE_KEY), .read = read_zcard,
     DOC("1.2.0", "O(1)", "key:key", "Returns the number of members of a sorted set.")},
    {ROW("zscore", 3, HF_CMD_READ | HF_CMD_FAST, HF_ONE_KEY), .read = read_zscore,
     DOC("1.2.0", "O(log N)", "key:key member:string", "Returns the score of a member.")},
    {ROW("zmscore", -3, HF_CMD_READ | HF_CMD_FAST, HF_ONE_KEY), .read = read_zmscore,
     DOC("6.2.0", NAMED, "key:key member:string...",
         "Returns the scores of several members, nil for those that do not exist.")},
    {ROW("zrank", -3, HF_CMD_READ | HF_CMD_FAST, HF_ONE_KEY), .read = read_zrank,
     DOC("2.0.0", "O(log N)", "key:key member:string [WITHSCORE]",
         "Returns the rank of a member, by ascending score.")},
    {ROW("zrevrank", -3, HF_CMD_READ | HF_CMD_FAST, HF_ONE_KEY), .read = read_zrevrank,
     DOC("2.0.0", "O(log N)", "key:key member:string [WITHSCORE]",
         "Returns the rank of a member, by descending score.")},
    {ROW("zrandmember", -2, HF_CMD_READ, HF_ONE_KEY), .read = read_zrandmember,
     DOC("6.2.0", TAKEN, "key:key [count:integer [WITHSCORES]]",
         "Returns one random member of a sorted set, or count distinct members. With a negative count, members may "
         "repeat.")},
    {ROW("zscan", -3, HF_CMD_READ, HF_ONE_KEY), .read = read_zscan,
     DOC("2.8.0", "O(log N) per call, O(N) for a full iteration",
         "key:key cursor:integer [MATCH pattern:pattern] [COUNT count:integer]",
         "Like SCAN, but iterates over the members and scores of a sorted set.")},
    {.name = NULL},
};
