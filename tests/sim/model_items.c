/* model_items.c: the model of lists, sets and sorted sets. The value of such a key is the serialization of all its
 * elements, each with a score (0 except in sorted sets), and every change rewrites it. Its states are thus stored like
 * those of a string, and copying, renaming and expiry need no special case. See model.h.
 *
 * Set members are ordered like hash fields; SPOP uses its command's random generator. */
#include "base/mem.h"
#include "base/util.h"
#include "command/ops.h"
#include "sim/model_private.h"
#include "store/store.h"

#include <string.h>

/* ---- elements ----------------------------------------------------------------------------------------- */

struct item {
    int64_t score;
    struct hf_slice bytes;
};

/* Of one key. Their bytes lie in the key's value until that is written anew. */
struct items {
    struct item *at;
    uint32_t n, cap;
};

static void insert(struct items *all, uint32_t place, struct item item)
{
    if (all->n == all->cap) {
        all->cap = all->cap ? 2 * all->cap : 16;
        all->at = hf_realloc(all->at, all->cap * sizeof *all->at);
    }
    memmove(&all->at[place + 1], &all->at[place], (all->n++ - place) * sizeof *all->at);
    all->at[place] = item;
}

static void cut(struct items *all, uint32_t place, uint32_t n)
{
    if (n == 0)
        return;
    all->n -= n;
    memmove(&all->at[place], &all->at[place + n], (all->n - place) * sizeof *all->at);
}

static struct items load(const struct model_row *r)
{
    struct hf_reader in = hf_reader(r ? hf_slice(r->value, r->len) : hf_slice(NULL, 0));
    struct items all = {0};

    while (hf_reader_left(&in) > 0) {
        int64_t score = (int64_t)hf_read_u64(&in);

        insert(&all, all.n, (struct item){.score = score, .bytes = hf_read_slice(&in)});
    }
    return all;
}

/* The key holds these from the present entry on; without any it is gone. */
static void keep(struct hf_model *m, struct hf_slice key, int type, const struct items *all)
{
    const struct model_row *old = hf_model_row(m, key);
    struct model_row row = {.type = type, .version = m->revision};
    struct hf_buf value = {0};

    if (all->n == 0) {
        hf_model_remove(m, key);
        return;
    }
    if (old) {
        row.expires_at_ms = old->expires_at_ms;
        row.lease = old->lease;
    }
    for (uint32_t i = 0; i < all->n; i++) {
        hf_buf_put_u64(&value, (uint64_t)all->at[i].score);
        hf_buf_put_slice(&value, all->at[i].bytes);
    }
    hf_model_put(m, key, &row, hf_buf_slice(&value));
    hf_buf_free(&value);
}

static bool find(const struct items *all, struct hf_slice bytes, uint32_t *place)
{
    for (*place = 0; *place < all->n; ++*place)
        if (hf_slice_eq(all->at[*place].bytes, bytes))
            return true;
    return false;
}

static bool is_before(const struct hf_model *m, int type, const struct item *a, const struct item *b)
{
    uint64_t x = 0, y = 0;

    if (type == HF_TYPE_SET) {
        x = hf_model_position(m, a->bytes);
        y = hf_model_position(m, b->bytes);
    }
    if (a->score != b->score)
        return a->score < b->score;
    return x != y ? x < y : hf_slice_cmp(a->bytes, b->bytes) < 0;
}

/* Into a set or a sorted set, where it belongs. */
static void add(const struct hf_model *m, int type, struct items *all, struct item item)
{
    uint32_t low = 0, high = all->n;

    while (low < high) {
        uint32_t mid = (low + high) / 2;

        if (is_before(m, type, &all->at[mid], &item))
            low = mid + 1;
        else
            high = mid;
    }
    insert(all, low, item);
}

/* Negative ends count from the last element. False: none is in the range. */
static bool find_range(int64_t first, int64_t last, uint32_t n, uint32_t *from, uint32_t *count)
{
    first += first < 0 ? n : 0;
    last += last < 0 ? n : 0;
    first = first < 0 ? 0 : first;
    last = last < n ? last : (int64_t)n - 1;
    if (first > last)
        return false;
    *from = (uint32_t)first;
    *count = (uint32_t)(last - first + 1);
    return true;
}

static void put_score(struct hf_reply *out, int64_t score)
{
    char text[24];

    hf_reply_double_text(out, hf_slice(text, hf_format_int64(text, score)));
}

/* ---- lists -------------------------------------------------------------------------------------------- */

static void run_push(struct hf_model *m, struct hf_slice key, struct hf_reader *in, bool is_right, struct hf_reply *out)
{
    struct items all = load(hf_model_row(m, key));

    for (uint32_t n = hf_read_u32(in); n > 0; n--)
        insert(&all, is_right ? all.n : 0, (struct item){.bytes = hf_read_slice(in)});
    hf_reply_int(out, all.n);
    keep(m, key, HF_TYPE_LIST, &all);
    hf_free(all.at);
}

static void run_pop(struct hf_model *m, struct hf_slice key, struct hf_reader *in, bool is_right, struct hf_reply *out)
{
    struct items all = load(hf_model_row(m, key));
    int64_t count = (int64_t)hf_read_u64(in);
    uint32_t n = count < 0 ? 1 : (uint32_t)count;

    n = n < all.n ? n : all.n;
    if (all.n == 0 && count < 0)
        hf_reply_null(out);
    else if (all.n == 0)
        hf_reply_null_array(out);
    else if (count >= 0)
        hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++)
        hf_reply_bulk(out, all.at[is_right ? all.n - 1 - i : i].bytes);
    if (n > 0) {
        cut(&all, is_right ? all.n - n : 0, n);
        keep(m, key, HF_TYPE_LIST, &all);
    }
    hf_free(all.at);
}

static void run_ltrim(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    int64_t first = (int64_t)hf_read_u64(in), last = (int64_t)hf_read_u64(in);
    struct items all = load(hf_model_row(m, key));
    uint32_t from = 0, count = 0, n = all.n;

    (void)find_range(first, last, n, &from, &count);
    cut(&all, from + count, n - from - count);
    cut(&all, 0, from);
    if (all.n != n)
        keep(m, key, HF_TYPE_LIST, &all);
    hf_reply_ok(out);
    hf_free(all.at);
}

/* So many that are equal, from the first one on, or with a negative count from the last one; 0 = all. */
static void run_lrem(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    int64_t count = (int64_t)hf_read_u64(in), n_removed = 0;
    struct hf_slice bytes = hf_read_slice(in);
    struct items all = load(hf_model_row(m, key));

    for (uint32_t seen = 0, n = all.n; seen < n; seen++) {
        uint32_t i = count < 0 ? n - 1 - seen : seen - (uint32_t)n_removed;

        if (!hf_slice_eq(all.at[i].bytes, bytes) || (count != 0 && n_removed == (count < 0 ? -count : count)))
            continue;
        cut(&all, i, 1);
        n_removed++;
    }
    if (n_removed > 0)
        keep(m, key, HF_TYPE_LIST, &all);
    hf_reply_int(out, n_removed);
    hf_free(all.at);
}

static void run_lset(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    int64_t index = (int64_t)hf_read_u64(in);
    struct items all = load(hf_model_row(m, key));

    index += index < 0 ? all.n : 0;
    if (index < 0 || index >= all.n) {
        hf_reply_error(out, "ERR");
    } else {
        all.at[index].bytes = hf_read_slice(in);
        keep(m, key, HF_TYPE_LIST, &all);
        hf_reply_ok(out);
    }
    hf_free(all.at);
}

static void run_linsert(struct hf_model *m, bool is_behind, struct hf_slice key, struct hf_reader *in,
                        struct hf_reply *out)
{
    struct hf_slice pivot = hf_read_slice(in);
    struct items all = load(hf_model_row(m, key));
    uint32_t place;

    if (find(&all, pivot, &place)) {
        insert(&all, place + is_behind, (struct item){.bytes = hf_read_slice(in)});
        keep(m, key, HF_TYPE_LIST, &all);
        hf_reply_int(out, all.n);
    } else {
        hf_reply_int(out, all.n > 0 ? -1 : 0);
    }
    hf_free(all.at);
}

static void run_lmove(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    bool from_right = hf_read_u8(in) != 0, to_right = hf_read_u8(in) != 0;
    struct hf_slice from = hf_read_slice(in), to = hf_read_slice(in);
    const struct model_row *r = hf_model_row(m, from);
    struct items source, target;
    struct item moved;

    if (hf_model_is_other_type(r, HF_TYPE_LIST, out))
        return;
    if (!r) {
        hf_reply_null(out);
        return;
    }
    if (hf_model_is_other_type(hf_model_row(m, to), HF_TYPE_LIST, out))
        return;
    source = load(r);
    moved = source.at[from_right ? source.n - 1 : 0];
    hf_reply_bulk(out, moved.bytes);
    cut(&source, from_right ? source.n - 1 : 0, 1);
    if (hf_slice_eq(from, to)) {
        insert(&source, to_right ? source.n : 0, moved);
    } else {
        target = load(hf_model_row(m, to));
        insert(&target, to_right ? target.n : 0, moved);
        keep(m, to, HF_TYPE_LIST, &target);
        hf_free(target.at);
    }
    keep(m, from, HF_TYPE_LIST, &source);
    hf_free(source.at);
}

/* ---- sets --------------------------------------------------------------------------------------------- */

static void run_sadd(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    struct items all = load(hf_model_row(m, key));
    uint32_t n_old = all.n, place;

    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        struct item item = {.bytes = hf_read_slice(in)};

        if (!find(&all, item.bytes, &place))
            add(m, HF_TYPE_SET, &all, item);
    }
    hf_reply_int(out, all.n - n_old);
    if (all.n != n_old)
        keep(m, key, HF_TYPE_SET, &all);
    hf_free(all.at);
}

/* SREM and ZREM. */
static void run_rem(struct hf_model *m, struct hf_slice key, int type, struct hf_reader *in, struct hf_reply *out)
{
    struct items all = load(hf_model_row(m, key));
    uint32_t n_old = all.n, place;

    for (uint32_t n = hf_read_u32(in); n > 0; n--)
        if (find(&all, hf_read_slice(in), &place))
            cut(&all, place, 1);
    hf_reply_int(out, n_old - all.n);
    if (all.n != n_old)
        keep(m, key, type, &all);
    hf_free(all.at);
}

static void run_smove(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice from = hf_read_slice(in), to = hf_read_slice(in);
    struct item item = {.bytes = hf_read_slice(in)};
    const struct model_row *r = hf_model_row(m, from);
    struct items source, target;
    uint32_t place, other;
    bool is_member;

    if (hf_model_is_other_type(r, HF_TYPE_SET, out) ||
        (r && hf_model_is_other_type(hf_model_row(m, to), HF_TYPE_SET, out)))
        return;
    source = load(r);
    is_member = find(&source, item.bytes, &place);
    if (is_member && !hf_slice_eq(from, to)) {
        cut(&source, place, 1);
        keep(m, from, HF_TYPE_SET, &source);
        target = load(hf_model_row(m, to));
        if (!find(&target, item.bytes, &other)) {
            add(m, HF_TYPE_SET, &target, item);
            keep(m, to, HF_TYPE_SET, &target);
        }
        hf_free(target.at);
    }
    hf_reply_int(out, is_member);
    hf_free(source.at);
}

/* A shuffle of all members that ends when enough were drawn. */
static void run_spop(struct hf_model *m, struct hf_slice key, struct hf_reader *in, struct hf_reply *out)
{
    struct items all = load(hf_model_row(m, key)), shuffled = load(hf_model_row(m, key));
    int64_t count = (int64_t)hf_read_u64(in);
    uint32_t n = count < 0 ? 1 : (uint32_t)count, place;

    n = n < all.n ? n : all.n;
    if (count >= 0)
        hf_reply_set(out, n);
    else if (n == 0)
        hf_reply_null(out);
    for (uint32_t i = 0; i < n; i++) {
        uint32_t chosen = i + (uint32_t)hf_prng_below(&m->prng, shuffled.n - i);
        struct item item = shuffled.at[chosen];

        shuffled.at[chosen] = shuffled.at[i];
        hf_reply_bulk(out, item.bytes);
        if (find(&all, item.bytes, &place))
            cut(&all, place, 1);
    }
    if (n > 0)
        keep(m, key, HF_TYPE_SET, &all);
    hf_free(all.at);
    hf_free(shuffled.at);
}

/* ---- sorted sets -------------------------------------------------------------------------------------- */

/* Clients send whole numbers only. */
static int64_t read_score(struct hf_model *m, struct hf_reader *in)
{
    uint64_t bits = hf_read_u64(in);
    double score;

    memcpy(&score, &bits, sizeof score);
    if (score != (double)(int64_t)score)
        m->problem = "a score that no client sends";
    return (int64_t)score;
}

static void run_zadd(struct hf_model *m, unsigned flags, struct hf_slice key, struct hf_reader *in,
                     struct hf_reply *out)
{
    struct items all = load(hf_model_row(m, key));
    int64_t n_new = 0, n_changed = 0, score = 0;
    bool is_refused = false;

    for (uint32_t n = hf_read_u32(in), place; n > 0; n--) {
        struct item item = {.score = read_score(m, in)};
        bool is_there = (item.bytes = hf_read_slice(in), find(&all, item.bytes, &place));
        int64_t old = is_there ? all.at[place].score : 0;

        if (flags & HF_ZADD_INCR)
            item.score += old;
        score = item.score;
        is_refused = flags & (is_there ? HF_ZADD_NX : HF_ZADD_XX) || (is_there && flags & HF_ZADD_GT && score <= old) ||
                     (is_there && flags & HF_ZADD_LT && score >= old);
        if (is_refused || (is_there && score == old))
            continue;
        if (is_there)
            cut(&all, place, 1);
        add(m, HF_TYPE_ZSET, &all, item);
        *(is_there ? &n_changed : &n_new) += 1;
    }
    if (!(flags & HF_ZADD_INCR))
        hf_reply_int(out, n_new + (flags & HF_ZADD_CH ? n_changed : 0));
    else if (is_refused)
        hf_reply_null(out);
    else
        put_score(out, score);
    if (n_new + n_changed > 0)
        keep(m, key, HF_TYPE_ZSET, &all);
    hf_free(all.at);
}

static void run_zpop(struct hf_model *m, struct hf_slice key, struct hf_reader *in, bool is_max, struct hf_reply *out)
{
    struct items all = load(hf_model_row(m, key));
    int64_t count = (int64_t)hf_read_u64(in);
    uint32_t n = count < 0 ? 1 : (uint32_t)count;

    n = n < all.n ? n : all.n;
    if (count < 0)
        hf_reply_array(out, 2 * n);
    else
        hf_reply_end(out, hf_reply_begin(out, HF_REPLY_PAIRS), n);
    for (uint32_t i = 0; i < n; i++) {
        const struct item *item = &all.at[is_max ? all.n - 1 - i : i];

        hf_reply_bulk(out, item->bytes);
        put_score(out, item->score);
    }
    if (n > 0) {
        cut(&all, is_max ? all.n - n : 0, n);
        keep(m, key, HF_TYPE_ZSET, &all);
    }
    hf_free(all.at);
}

/* ---- commands of the log ------------------------------------------------------------------------------ */

static int type_of(uint16_t op)
{
    return op < HF_OP_SADD ? HF_TYPE_LIST : op < HF_OP_ZADD ? HF_TYPE_SET : HF_TYPE_ZSET;
}

bool hf_model_run_items(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = 0;
    struct hf_slice key;

    if (op == HF_OP_LMOVE || op == HF_OP_RPOPLPUSH) {
        run_lmove(m, in, out);
        return true;
    }
    if (op == HF_OP_SMOVE) {
        run_smove(m, in, out);
        return true;
    }
    if (op < HF_OP_LPUSH || op > HF_OP_ZPOPMAX)
        return false;
    if (op == HF_OP_ZADD || op == HF_OP_ZINCRBY)
        flags = hf_read_u16(in);
    else if (op == HF_OP_LINSERT)
        flags = hf_read_u8(in);
    key = hf_read_slice(in);
    if (hf_model_is_other_type(hf_model_row(m, key), type_of(op), out))
        return true;
    switch (op) {
    case HF_OP_LPUSH:
    case HF_OP_RPUSH:
        run_push(m, key, in, op == HF_OP_RPUSH, out);
        return true;
    case HF_OP_LPOP:
    case HF_OP_RPOP:
        run_pop(m, key, in, op == HF_OP_RPOP, out);
        return true;
    case HF_OP_LTRIM:
        run_ltrim(m, key, in, out);
        return true;
    case HF_OP_LREM:
        run_lrem(m, key, in, out);
        return true;
    case HF_OP_LSET:
        run_lset(m, key, in, out);
        return true;
    case HF_OP_LINSERT:
        run_linsert(m, flags != 0, key, in, out);
        return true;
    case HF_OP_SADD:
        run_sadd(m, key, in, out);
        return true;
    case HF_OP_SREM:
    case HF_OP_ZREM:
        run_rem(m, key, type_of(op), in, out);
        return true;
    case HF_OP_SPOP:
        run_spop(m, key, in, out);
        return true;
    case HF_OP_ZADD:
    case HF_OP_ZINCRBY:
        run_zadd(m, flags, key, in, out);
        return true;
    case HF_OP_ZPOPMIN:
    case HF_OP_ZPOPMAX:
        run_zpop(m, key, in, op == HF_OP_ZPOPMAX, out);
        return true;
    default:
        return false;
    }
}

/* ---- reads -------------------------------------------------------------------------------------------- */

static void read_range(const struct items *all, const struct hf_args *args, struct hf_reply *out)
{
    bool has_scores = args->n > 4;
    uint32_t from = 0, count = 0;
    int64_t first = 0, last = 0;

    (void)hf_parse_int64(args->at[2], &first);
    (void)hf_parse_int64(args->at[3], &last);
    (void)find_range(first, last, all->n, &from, &count);
    hf_reply_end(out, hf_reply_begin(out, has_scores ? HF_REPLY_PAIRS : HF_REPLY_ARRAY), count);
    for (uint32_t i = from; i < from + count; i++) {
        hf_reply_bulk(out, all->at[i].bytes);
        if (has_scores)
            put_score(out, all->at[i].score);
    }
}

/* LINDEX, SISMEMBER, ZSCORE and ZRANK. */
static void read_one(const struct items *all, const struct hf_args *args, struct hf_reply *out)
{
    int64_t index = 0;
    uint32_t place;

    if (hf_slice_is(args->at[0], "LINDEX")) {
        (void)hf_parse_int64(args->at[2], &index);
        index += index < 0 ? all->n : 0;
        if (index >= 0 && index < all->n)
            hf_reply_bulk(out, all->at[index].bytes);
        else
            hf_reply_null(out);
    } else if (hf_slice_is(args->at[0], "SISMEMBER")) {
        hf_reply_int(out, find(all, args->at[2], &place));
    } else if (!find(all, args->at[2], &place)) {
        hf_reply_null(out);
    } else if (hf_slice_is(args->at[0], "ZSCORE")) {
        put_score(out, all->at[place].score);
    } else {
        hf_reply_int(out, place);
    }
}

static void read_smembers(const struct items *all, struct hf_reply *out)
{
    hf_reply_set(out, all->n);
    for (uint32_t i = 0; i < all->n; i++)
        hf_reply_bulk(out, all->at[i].bytes);
}

static bool read_pop(const struct model_row *r, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_slice name = args->at[0];
    bool is_list = hf_slice_is(name, "LPOP") || hf_slice_is(name, "RPOP"), is_set = hf_slice_is(name, "SPOP");
    bool is_sorted = hf_slice_is(name, "ZPOPMIN") || hf_slice_is(name, "ZPOPMAX");

    if (!is_list && !is_set && !is_sorted && !hf_slice_is(name, "LMOVE") && !hf_slice_is(name, "RPOPLPUSH"))
        return false;
    if (r != NULL)
        hf_reply_error(out, "WRITES");
    else if (is_sorted)
        hf_reply_end(out, hf_reply_begin(out, args->n == 2 ? HF_REPLY_ARRAY : HF_REPLY_PAIRS), 0);
    else if (is_set && args->n == 3)
        hf_reply_set(out, 0);
    else if (is_list && args->n == 3)
        hf_reply_null_array(out);
    else
        hf_reply_null(out);
    return true;
}

bool hf_model_read_items(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out)
{
    static const struct {
        const char *name;
        int type;
    } commands[] = {{"LRANGE", HF_TYPE_LIST},  {"LLEN", HF_TYPE_LIST},  {"LINDEX", HF_TYPE_LIST},
                    {"SMEMBERS", HF_TYPE_SET}, {"SCARD", HF_TYPE_SET},  {"SISMEMBER", HF_TYPE_SET},
                    {"ZRANGE", HF_TYPE_ZSET},  {"ZCARD", HF_TYPE_ZSET}, {"ZSCORE", HF_TYPE_ZSET},
                    {"ZRANK", HF_TYPE_ZSET}};
    const struct model_row *r = args->n > 1 ? hf_model_row_at(m, args->at[1], index) : NULL;
    int type = HF_TYPE_NONE;
    struct items all;

    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++)
        if (hf_slice_is(args->at[0], commands[i].name))
            type = commands[i].type;
    if (type == HF_TYPE_NONE)
        return read_pop(r, args, out);
    if (hf_model_is_other_type(r, type, out))
        return true;
    all = load(r);
    if (args->n > 3)
        read_range(&all, args, out);
    else if (args->n == 3)
        read_one(&all, args, out);
    else if (hf_slice_is(args->at[0], "SMEMBERS"))
        read_smembers(&all, out);
    else
        hf_reply_int(out, all.n);
    hf_free(all.at);
    return true;
}
