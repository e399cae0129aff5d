/* sort.c: SORT and SORT_RO: sort the elements of a list, set or sorted set, and optionally look up values in other
 * keys.
 *
 * BY and GET take patterns. The element replaces the first '*', and the result names a string key, or a hash if
 * "->field" follows.
 *
 * Payload of HF_OP_SORT: bytes to, bytes key, u8 order_flags, i64 offset, i64 count, bytes by, (bytes get)*. */
#include "types/collection.h"

#include "command/args.h"
#include "command/ops.h"
#include "command/resource.h"
#include "command/rows.h"
#include "store/long.h"
#include "store/meter.h"
#include "types/types.h"

#include "base/mem.h"

#include <stdlib.h>

#define VALUES_MAX       (4 * HF_ITEMS_WORK_MAX) /* that a reply has: some for each element */
#define VALUE_STEPS      4u
#define NUMBER_BYTES_MAX 1024u /* of a weight; what is longer is no number */

enum order_flags {
    ORDER_DESC = 1 << 0,
    ORDER_ALPHA = 1 << 1,
    ORDER_NONE = 1 << 2, /* BY has no star: the elements come as they are */
    ORDER_ALL = ORDER_DESC | ORDER_ALPHA | ORDER_NONE,
};

struct order {
    unsigned flags;
    int64_t offset, count; /* a negative count = all */
    struct hf_slice by;    /* empty: the elements are their own weights */
    struct hf_slice *gets; /* NULL: they are only counted */
    uint32_t n_gets;
    bool is_stored;
    struct hf_slice to;
};

/* ---- patterns ------------------------------------------------------------------------------------ */

struct pattern {
    enum { PATTERN_ELEMENT, PATTERN_KEY, PATTERN_FIELD, PATTERN_NOTHING } kind;
    struct hf_slice before, after, field; /* the star */
};

static bool has_star(struct hf_slice text)
{
    return text.len > 0 && memchr(text.ptr, '*', text.len) != NULL;
}

static struct pattern parse_pattern(struct hf_slice text)
{
    struct pattern p = {.kind = hf_slice_is(text, "#") ? PATTERN_ELEMENT : PATTERN_NOTHING};
    size_t star = 0;

    if (!has_star(text))
        return p;
    while (text.ptr[star] != '*')
        star++;
    p.kind = PATTERN_KEY;
    p.before = hf_slice(text.ptr, star);
    p.after = hf_slice(text.ptr + star + 1, text.len - star - 1);
    for (size_t i = 0; i + 2 < p.after.len; i++) { /* a field has a name */
        if (p.after.ptr[i] != '-' || p.after.ptr[i + 1] != '>')
            continue;
        p.kind = PATTERN_FIELD;
        p.field = hf_slice(p.after.ptr + i + 2, p.after.len - i - 2);
        p.after.len = i;
        break;
    }
    return p;
}

/* What the pattern names for this element, or the first len_max bytes of it; false when there is nothing. Borrowed
 * until the next call on the store. `key` is scratch space. Unless `unread` is NULL, it receives a string key instead
 * of `value`. */
static bool look_up(struct hf_read_ctx *cx, const struct pattern *p, struct hf_slice element, uint64_t len_max,
                    struct hf_buf *key, struct hf_slice *value, struct hf_string *unread)
{
    struct hf_string string;
    struct hf_item item;
    struct hf_row row;

    *value = element;
    if (p->kind == PATTERN_ELEMENT || p->kind == PATTERN_NOTHING)
        return p->kind == PATTERN_ELEMENT;
    if (!hf_store_charge(cx->store, 1))
        return false;
    key->len = 0;
    hf_buf_put(key, p->before.ptr, p->before.len);
    hf_buf_put(key, element.ptr, element.len);
    hf_buf_put(key, p->after.ptr, p->after.len);
    if (p->kind == PATTERN_KEY) {
        if (!hf_read_string(cx, hf_buf_slice(key), &row, &string) || row.type != HF_TYPE_STRING)
            return false;
        if (unread != NULL)
            *unread = string;
        else
            *value = hf_store_read_string(cx->store, &string, 0, string.len < len_max ? string.len : len_max);
        return true;
    }
    if (!hf_read_peek(cx, hf_buf_slice(key), &row) || row.type != HF_TYPE_HASH ||
        !hf_read_item(cx, hf_buf_slice(key), p->field, &item))
        return false;
    *value = item.value;
    return true;
}

/* ---- sorting ------------------------------------------------------------------------------------- */

struct element {
    struct hf_slice name, text; /* text: the weight of ALPHA */
    double number;              /* the weight otherwise */
    uint32_t place;             /* decides between different elements of equal text */
    bool has_text;
};

struct sort {
    struct hf_read_ctx *cx;
    struct hf_collector collector;
    struct order order;
    enum hf_type type;
    struct hf_buf names, texts, key;
    struct element *at;
    uint32_t n, n_max;   /* loaded, to be loaded */
    uint64_t n_skip;     /* before those */
    uint32_t first, end; /* of those: the result */
};

static void free_sort(struct sort *s)
{
    hf_buf_free(&s->names);
    hf_buf_free(&s->texts);
    hf_buf_free(&s->key);
    hf_free(s->at);
}

static bool load_element(void *data, const struct hf_item *item)
{
    struct sort *s = data;
    struct hf_slice name = s->type == HF_TYPE_LIST ? item->value : item->name;

    if (s->n_skip > 0) {
        s->n_skip--;
        return true;
    }
    hf_buf_put(&s->names, name.ptr, name.len);
    s->at[s->n++].name.len = name.len;
    return s->n < s->n_max && hf_may_collect(&s->collector, s->names.len);
}

/* LIMIT of n elements. */
static void find_part(const struct order *o, uint64_t n, uint64_t *first, uint64_t *count)
{
    *first = o->offset < 0 ? 0 : (uint64_t)o->offset < n ? (uint64_t)o->offset : n;
    *count = n - *first;
    if (o->count >= 0 && (uint64_t)o->count < *count)
        *count = (uint64_t)o->count;
}

/* Without an order only what LIMIT asks for, of a list or a sorted set from its end with DESC. */
static bool load(struct sort *s, struct hf_slice key)
{
    uint64_t n = s->type == HF_TYPE_NONE ? 0 : hf_store_items(s->cx->store, key), first, count;
    bool is_back = (s->order.flags & ORDER_NONE) && (s->order.flags & ORDER_DESC);

    find_part(&s->order, n, &first, &count);
    if (!(s->order.flags & ORDER_NONE)) {
        s->first = (uint32_t)first;
        first = 0;
        s->end = s->first + (uint32_t)count;
        count = n;
    } else {
        s->end = (uint32_t)count;
    }
    if (count > HF_ITEMS_WORK_MAX)
        return false;
    if (count == 0)
        return true;
    s->at = hf_calloc(count, sizeof s->at[0]);
    s->n_max = (uint32_t)count;
    if (s->type == HF_TYPE_SET) {
        s->n_skip = first;
        hf_store_items_visit(s->cx->store, key, 0, UINT64_MAX, load_element, s);
    } else {
        hf_store_items_walk(s->cx->store, key, is_back ? n - 1 - first : first, count, is_back, load_element, s);
    }
    for (size_t i = 0, at = 0; i < s->n && s->names.len > 0; at += s->at[i++].name.len)
        s->at[i].name.ptr = s->names.data + at;
    return hf_may_collect(&s->collector, s->names.len);
}

/* False: a weight is no number. What has none, or an empty one, weighs 0. */
static bool find_numbers(struct sort *s)
{
    struct pattern by = parse_pattern(s->order.by.len > 0 ? s->order.by : hf_slice_str("#"));
    struct hf_slice text;

    for (uint32_t i = 0; i < s->n; i++)
        if (look_up(s->cx, &by, s->at[i].name, NUMBER_BYTES_MAX, &s->key, &text, NULL) && text.len != 0 &&
            !hf_parse_score(text, &s->at[i].number))
            return false;
    return true;
}

/* False: they are too long together. */
static bool find_texts(struct sort *s)
{
    struct pattern by = parse_pattern(s->order.by);
    struct hf_string string;
    struct hf_slice text;

    for (uint32_t i = 0; i < s->n; i++) {
        struct element *e = &s->at[i];

        e->place = s->order.flags & ORDER_DESC ? s->n - i : i;
        if (s->order.by.len == 0) {
            e->text = e->name;
            e->has_text = true;
        } else if (look_up(s->cx, &by, e->name, UINT64_MAX, &s->key, &text, &string)) {
            size_t len = by.kind == PATTERN_KEY ? string.len : text.len;
            bool fits = hf_may_collect(&s->collector, s->texts.len + len);

            if (by.kind == PATTERN_KEY)
                hf_store_read_string_to(s->cx->store, &string, 0, len, fits ? hf_buf_append(&s->texts, len) : NULL);
            else if (fits)
                hf_buf_put(&s->texts, text.ptr, len);
            if (!fits)
                return false;
            e->text.len = len;
            e->has_text = true;
        }
    }
    for (size_t i = 0, at = 0; i < s->n && s->texts.len > 0; at += s->at[i++].text.len)
        s->at[i].text.ptr = s->texts.data + at;
    return true;
}

static int compare_numbers(const void *a, const void *b)
{
    const struct element *x = a, *y = b;

    return x->number != y->number ? (x->number > y->number) - (x->number < y->number) : hf_slice_cmp(x->name, y->name);
}

/* What has no text comes before an empty one. */
static int compare_texts(const void *a, const void *b)
{
    const struct element *x = a, *y = b;
    int order = x->has_text != y->has_text ? x->has_text - y->has_text : hf_slice_cmp(x->text, y->text);

    return order != 0 ? order : (x->place > y->place) - (x->place < y->place);
}

/* The i-th of the result. */
static struct hf_slice element_at(const struct sort *s, uint32_t i)
{
    bool is_back = (s->order.flags & (ORDER_DESC | ORDER_NONE)) == ORDER_DESC;

    return s->at[is_back ? s->n - 1 - s->first - i : s->first + i].name;
}

static void refuse_size(const struct sort *s, struct hf_reply *out, uint32_t n_max)
{
    if (!hf_collector_refuses(&s->collector, out))
        hf_reply_errorf(out, "ERR nothing was done: more than %u elements, or %u bytes of them", n_max,
                        HF_COPY_BYTES_MAX);
}

/* As in Redis, a set is sorted in spite of BY nosort if the result is stored or goes to a script. */
static bool needs_order(const struct sort *s)
{
    return s->order.is_stored || (s->cx->is_in_script && hf_store_level(s->cx->store) >= HF_LEVEL_CORRECTIONS);
}

/* False with the error in out. */
static bool sort_key(struct sort *s, struct hf_slice key, struct hf_reply *out)
{
    struct hf_row row;
    uint64_t steps;
    bool is_short;

    s->type = hf_read_peek(s->cx, key, &row) ? row.type : HF_TYPE_NONE;
    if (s->type != HF_TYPE_NONE && s->type != HF_TYPE_LIST && s->type != HF_TYPE_SET && s->type != HF_TYPE_ZSET) {
        hf_reply_error(out, HF_ERR_WRONGTYPE);
        return false;
    }
    if (s->type == HF_TYPE_SET && (s->order.flags & ORDER_NONE) && needs_order(s)) {
        s->order.flags = (s->order.flags & ORDER_DESC) | ORDER_ALPHA;
        s->order.by.len = 0;
    }
    is_short = load(s, key);
    steps = s->order.flags & ORDER_NONE ? 0 : hf_sort_steps(s->n, s->names.len);
    /* Others need not wait for the order, unless there is more to look up. */
    if (s->order.n_gets == 0 && !has_star(s->order.by) ? !hf_read_has_all(s->cx, steps + 30 * (uint64_t)s->n)
                                                       : !hf_store_charge(s->cx->store, steps))
        return false;
    if (is_short && !(s->order.flags & (ORDER_NONE | ORDER_ALPHA)) && !find_numbers(s)) {
        hf_reply_error(out, "ERR One or more scores can't be converted into double");
        return false;
    }
    if (is_short && (s->order.flags & (ORDER_NONE | ORDER_ALPHA)) == ORDER_ALPHA)
        is_short = find_texts(s);
    if (!is_short) {
        refuse_size(s, out, HF_ITEMS_WORK_MAX);
        return false;
    }
    if (s->n > 1 && !(s->order.flags & ORDER_NONE))
        qsort(s->at, s->n, sizeof s->at[0], s->order.flags & ORDER_ALPHA ? compare_texts : compare_numbers);
    return true;
}

/* ---- the result ---------------------------------------------------------------------------------- */

static uint64_t count_values(const struct sort *s)
{
    return (uint64_t)(s->end - s->first) * (s->order.n_gets > 0 ? s->order.n_gets : 1);
}

/* Into a reply, or for a list, where an empty element stands for nothing. False: they are too long together. */
static bool put_values(struct sort *s, struct hf_reply *out, struct hf_buf *kept)
{
    const struct hf_buf *bytes = out ? &out->buf : kept;
    uint32_t n_patterns = s->order.n_gets > 0 ? s->order.n_gets : 1;
    struct pattern *patterns = hf_calloc(n_patterns, sizeof patterns[0]);
    uint64_t n = count_values(s);
    size_t start = bytes->len;

    if (s->cx->store != NULL && !hf_store_charge(s->cx->store, VALUE_STEPS * n))
        n = 0;
    patterns[0].kind = PATTERN_ELEMENT;
    for (uint32_t i = 0; i < s->order.n_gets; i++)
        patterns[i] = parse_pattern(s->order.gets[i]);
    for (uint64_t i = 0; i < n && hf_may_collect(&s->collector, bytes->len - start); i++) {
        struct hf_slice element = element_at(s, (uint32_t)(i / n_patterns)), value;
        const struct pattern *p = &patterns[i % n_patterns];
        struct hf_string string;
        bool is_there = look_up(s->cx, p, element, UINT64_MAX, &s->key, &value, out ? &string : NULL);
        bool is_string = is_there && p->kind == PATTERN_KEY;

        if (out && hf_read_is_too_long(s->cx, out, start)) {
            if (is_string) /* scripts have always counted this value */
                hf_store_read_string_to(s->cx->store, &string, 0, string.len, NULL);
            break;
        }
        if (!out)
            hf_buf_put_slice(kept, is_there ? value : hf_slice(NULL, 0));
        else if (is_string)
            hf_reply_string(out, s->cx->store, &string, 0, string.len);
        else if (is_there)
            hf_reply_bulk(out, value);
        else
            hf_reply_null(out);
    }
    hf_free(patterns);
    return hf_may_collect(&s->collector, bytes->len - start);
}

/* ---- arguments ----------------------------------------------------------------------------------- */

/* NULL, or the error. */
static const char *parse(struct order *o, const struct hf_args *args, bool may_store)
{
    o->count = -1;
    for (uint32_t i = 2; i < args->n; i++) {
        uint32_t n_left = args->n - i - 1;

        if (hf_arg_is(args, i, "ASC")) {
            o->flags &= ~(unsigned)ORDER_DESC;
        } else if (hf_arg_is(args, i, "DESC")) {
            o->flags |= ORDER_DESC;
        } else if (hf_arg_is(args, i, "ALPHA")) {
            o->flags |= ORDER_ALPHA;
        } else if (hf_arg_is(args, i, "LIMIT") && n_left >= 2) {
            if (!hf_arg_int64(args, i + 1, &o->offset) || !hf_arg_int64(args, i + 2, &o->count))
                return HF_ERR_NOT_INTEGER;
            i += 2;
        } else if (may_store && hf_arg_is(args, i, "STORE") && n_left >= 1) {
            o->is_stored = true;
            o->to = args->at[++i];
        } else if (hf_arg_is(args, i, "BY") && n_left >= 1) {
            o->by = args->at[++i];
            o->flags |= has_star(o->by) ? 0 : ORDER_NONE;
        } else if (hf_arg_is(args, i, "GET") && n_left >= 1) {
            i++;
            if (o->gets)
                o->gets[o->n_gets] = args->at[i];
            o->n_gets++;
        } else {
            return HF_ERR_SYNTAX;
        }
    }
    return NULL;
}

/* The element stands in place of a pattern's star, so all keys that begin like the pattern may be read. */
static void visit_sort(const struct hf_args *args, const struct hf_inside *inside)
{
    for (uint32_t i = 2; i + 1 < args->n; i++) {
        struct pattern p = {.kind = PATTERN_NOTHING};

        if (hf_arg_is(args, i, "BY") || hf_arg_is(args, i, "GET"))
            p = parse_pattern(args->at[++i]);
        else if (hf_arg_is(args, i, "LIMIT"))
            i += 2;
        else if (hf_arg_is(args, i, "STORE"))
            i++;
        if ((p.kind == PATTERN_KEY || p.kind == PATTERN_FIELD) &&
            (!inside->on_key || !inside->on_key(inside->data, p.before, true, HF_ACCESS_KEYSPACE | HF_ACCESS_READ)))
            return;
    }
}

/* ---- SORT, SORT_RO ------------------------------------------------------------------------------- */

static void read_order(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, bool may_store)
{
    struct sort s = {.cx = cx,
                     .collector = hf_collector_of(cx->store),
                     .order = {.gets = hf_calloc(args->n, sizeof(struct hf_slice))}};
    const char *error = parse(&s.order, args, may_store);
    size_t start = out->buf.len;

    if (error) {
        hf_reply_error(out, error);
    } else if (sort_key(&s, args->at[1], out)) {
        hf_reply_array(out, (uint32_t)count_values(&s));
        if (count_values(&s) > VALUES_MAX || !put_values(&s, out, NULL)) {
            out->buf.len = start;
            refuse_size(&s, out, VALUES_MAX);
        }
    }
    hf_free(s.order.gets);
    free_sort(&s);
}

static void read_sort(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_order(cx, args, out, true);
}

static void read_sort_ro(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_order(cx, args, out, false);
}

/* ---- SORT ... STORE ------------------------------------------------------------------------------ */

static bool only_reads(const struct hf_args *args)
{
    struct order o = {0};

    (void)parse(&o, args, true);
    return !o.is_stored;
}

static int plan_sort(struct hf_plan *plan, const struct hf_args *args)
{
    struct order o = {.gets = hf_calloc(args->n, sizeof(struct hf_slice))};
    const char *error = parse(&o, args, true);
    struct hf_args gets = {.at = o.gets, .n = o.n_gets};
    int rc;

    if (error) {
        rc = hf_plan_refuse(plan, error);
    } else {
        hf_plan_put_bytes(plan, o.to);
        hf_plan_put_bytes(plan, args->at[1]);
        hf_buf_put_u8(&plan->payload, (uint8_t)o.flags);
        hf_plan_put_int64(plan, o.offset);
        hf_plan_put_int64(plan, o.count);
        hf_plan_put_bytes(plan, o.by);
        rc = hf_plan_items(plan, &gets, 0, gets.n, 1);
    }
    hf_free(o.gets);
    return rc;
}

/* `to` may be the key, or one that a pattern names, so all values are known before it changes. */
static void store_values(struct hf_apply_ctx *cx, struct sort *s, struct hf_reply *out)
{
    struct hf_buf values = {0};
    struct hf_reader in;

    if (count_values(s) > HF_ITEMS_WORK_MAX || !put_values(s, NULL, &values)) {
        refuse_size(s, out, HF_ITEMS_WORK_MAX);
    } else if (hf_apply_may_copy(cx, values.len, out)) {
        in = hf_reader(hf_buf_slice(&values));
        hf_store_del(cx->store, s->order.to);
        while (hf_reader_left(&in) > 0)
            hf_store_list_insert(cx->store, s->order.to, cx->revision, UINT64_MAX, hf_read_slice(&in));
        hf_reply_int(out, (int64_t)count_values(s));
    }
    hf_buf_free(&values);
}

static void apply_sort(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_read_ctx read = {.store = cx->store}; /* by log time */
    struct sort s = {
        .cx = &read, .collector = hf_collector_of(cx->store), .order = {.is_stored = true, .to = hf_read_slice(in)}};
    struct hf_slice key = hf_read_slice(in);
    struct hf_reader gets;

    s.order.flags = hf_read_u8(in);
    s.order.offset = hf_payload_int64(in);
    s.order.count = hf_payload_int64(in);
    s.order.by = hf_read_slice(in);
    gets = hf_payload_items(in, 1, &s.order.n_gets);
    in->failed = in->failed || s.order.flags > ORDER_ALL;
    if (!hf_reader_done(in) || !hf_apply_may_replace(cx, s.order.to, out))
        return;
    s.order.gets = hf_calloc(s.order.n_gets + 1, sizeof s.order.gets[0]);
    for (uint32_t i = 0; i < s.order.n_gets; i++)
        s.order.gets[i] = hf_read_slice(&gets);
    if (sort_key(&s, key, out))
        store_values(cx, &s, out);
    hf_free(s.order.gets);
    free_sort(&s);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ORDER_ARGS                                                                                                     \
    "key:key [BY pattern:pattern] [LIMIT offset:integer count:integer] [GET pattern:pattern...] [ASC | DESC] [ALPHA]"
#define COMPLEXITY "O(N log N) for N elements"

const struct hf_command hf_commands_sort[] = {
    /* clang-format off */
    {.name = "sort",
     .op = HF_OP_SORT,
     .level = HF_LEVEL_COLLECTIONS,
     .arity = -2,
     .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
     .keys = {1, 1, 1, 0, 2, 0},
     .plan = plan_sort,
     .apply = apply_sort,
     .only_reads = only_reads,
     .read = read_sort,
     .visit = visit_sort,
     HF_EVENT(LIST, "sortstore"),
     .events.is_del_only = true,
     .doc = {.group = HF_GROUP_GENERIC,
             .summary = "Sorts the elements of a list, set or sorted set and returns them, or values looked up in "
                        "other keys. With STORE, stores the result as a list and returns its length; "
                        "without STORE, it is a read.",
             .since = "1.0.0",
             .complexity = COMPLEXITY,
             .args = ORDER_ARGS " [STORE destination:key]"}},
    /* clang-format on */
    {.name = "sort_ro",
     .level = HF_LEVEL_COLLECTIONS,
     .arity = -2,
     .flags = HF_CMD_READ,
     .keys = HF_ONE_KEY,
     .read = read_sort_ro,
     .visit = visit_sort,
     .doc = {.group = HF_GROUP_GENERIC,
             .summary = "Like SORT, but without STORE.",
             .since = "7.0.0",
             .complexity = COMPLEXITY,
             .args = ORDER_ARGS}},
    {.name = NULL},
};
