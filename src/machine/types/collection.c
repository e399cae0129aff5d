/* collection.c: helpers that the commands on hashes, lists, sets and sorted sets share. See collection.h. */
#include "types/collection.h"

#include "command/args.h"
#include "types/types.h"

#include "base/assert.h"
#include "command/budget.h"
#include "store/bulk.h"

/* ---- the key ------------------------------------------------------------------------------------- */

static bool may_use(bool is_found, const struct hf_row *row, enum hf_type type, struct hf_reply *out, bool *is_there)
{
    *is_there = is_found && row->type == type;
    if (!is_found || *is_there)
        return true;
    hf_reply_error(out, HF_ERR_WRONGTYPE);
    return false;
}

bool hf_items_may_apply(struct hf_apply_ctx *cx, enum hf_type type, struct hf_slice key, struct hf_reply *out,
                        bool *is_there)
{
    struct hf_row row;
    bool is_found = hf_store_peek(cx->store, key, &row);

    return may_use(is_found, &row, type, out, is_there);
}

bool hf_items_may_read(struct hf_read_ctx *cx, enum hf_type type, struct hf_slice key, struct hf_reply *out,
                       bool *is_there)
{
    struct hf_row row;
    bool is_found = hf_read_peek(cx, key, &row);

    return may_use(is_found, &row, type, out, is_there);
}

/* ---- arguments and payloads ---------------------------------------------------------------------- */

int hf_plan_items(struct hf_plan *plan, const struct hf_args *args, uint32_t from, uint32_t n, uint32_t per)
{
    HF_ASSERT(from + n <= args->n && n % per == 0);
    if (n / per > HF_ITEMS_MAX) {
        plan->refusal.buf.len = 0;
        hf_reply_errorf(&plan->refusal, "ERR one command can name %u elements at most", HF_ITEMS_MAX);
        return HF_E_INVALID;
    }
    hf_buf_put_u32(&plan->payload, n / per);
    for (uint32_t i = from; i < from + n; i += per) {
        if (args->at[i].len + (per == 2 ? args->at[i + 1].len : 0) > HF_ITEM_BYTES_MAX)
            return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
        for (uint32_t k = 0; k < per; k++)
            hf_plan_put_bytes(plan, args->at[i + k]);
    }
    return 0;
}

struct hf_reader hf_payload_items(struct hf_reader *in, uint32_t per, uint32_t *n)
{
    struct hf_reader items;

    *n = hf_read_u32(in);
    items = *in;
    for (uint64_t i = 0; i < (uint64_t)*n * per && !in->failed; i++)
        (void)hf_read_slice(in);
    return items;
}

static const char *count_keys(const struct hf_args *args, uint32_t at, uint32_t *n)
{
    int64_t v;

    if (!hf_arg_int64(args, at, &v) || v <= 0)
        return "ERR numkeys should be greater than 0";
    if (v > args->n - at - 1)
        return "ERR Number of keys can't be greater than number of args";
    *n = (uint32_t)v;
    return NULL;
}

int hf_plan_counted_keys(struct hf_plan *plan, const struct hf_args *args, uint32_t at, uint32_t *n)
{
    const char *error = count_keys(args, at, n);

    return error ? hf_plan_refuse(plan, error) : 0;
}

bool hf_read_counted_keys(const struct hf_args *args, uint32_t at, uint32_t *n, struct hf_reply *out)
{
    const char *error = count_keys(args, at, n);

    if (error)
        hf_reply_error(out, error);
    return !error;
}

/* ---- COPY ---------------------------------------------------------------------------------------- */

static bool note_item(void *data, const struct hf_item *item)
{
    bool *is_found = data;

    (void)item;
    *is_found = true;
    return false;
}

void hf_items_add(struct hf_apply_ctx *cx, enum hf_type type, struct hf_slice to, const struct hf_item *item)
{
    /* The store lends both until its next call. */
    struct hf_buf bytes = {0};
    struct hf_item copy = *item;

    hf_buf_reserve(&bytes, item->name.len + item->value.len);
    hf_buf_put(&bytes, item->name.ptr, item->name.len);
    hf_buf_put(&bytes, item->value.ptr, item->value.len);
    copy.name = hf_slice(bytes.data, item->name.len);
    copy.value = hf_slice(bytes.data + item->name.len, item->value.len);
    if (type == HF_TYPE_STREAM)
        hf_store_stream_add(cx->store, to, cx->revision, item->position, copy.name);
    else if (type == HF_TYPE_LIST)
        hf_store_list_insert(cx->store, to, cx->revision, UINT64_MAX, copy.value);
    else if (type == HF_TYPE_ZSET)
        hf_store_score_put(cx->store, to, cx->revision, copy.name, hf_item_score(&copy));
    else
        hf_store_item_put(cx->store, to, type, cx->revision, &copy);
    hf_buf_free(&bytes);
}

/* The indexes of a stream, with at most two items for each pending entry, do not count towards the limit. */
static uint64_t count_indexed(struct hf_store *s, struct hf_slice key, enum hf_type type)
{
    if (type != HF_TYPE_STREAM || hf_store_level(s) < HF_LEVEL_PENDING)
        return 0;
    return hf_store_items_before(s, key, &(struct hf_bound){.place = HF_STREAM_ENTRIES}) -
           hf_store_items_before(s, key, &(struct hf_bound){.place = HF_STREAM_INDEXES});
}

bool hf_items_copy(struct hf_apply_ctx *cx, struct hf_slice from, const struct hf_row *row, struct hf_slice to,
                   struct hf_reply *out)
{
    struct hf_items_info info = {0};
    struct hf_item item;
    bool is_any_alive = row->type != HF_TYPE_HASH;

    /* The key is there until its last field is removed, which takes some entries where many expire together. */
    if (row->type == HF_TYPE_HASH)
        hf_store_items_visit(cx->store, from, 0, UINT64_MAX, note_item, &is_any_alive);
    if (!is_any_alive) {
        hf_reply_int(out, 0);
        return false;
    }
    (void)hf_store_items_info(cx->store, from, &info);
    if (info.count > HF_ITEMS_WORK_MAX + count_indexed(cx->store, from, row->type) || info.bytes > HF_COPY_BYTES_MAX) {
        hf_reply_errorf(out, "ERR a collection of more than %u elements or %u bytes can not be copied",
                        HF_ITEMS_WORK_MAX, HF_COPY_BYTES_MAX);
        return false;
    }
    (void)hf_store_del(cx->store, to);
    if (!hf_store_items_copy(cx->store, from, to, cx->revision))
        for (uint64_t rank = 0; rank < info.count; rank++)
            if (hf_store_item_at(cx->store, from, rank, &item))
                hf_items_add(cx, row->type, to, &item);
    if (row->lease != 0)
        hf_store_attach(cx->store, to, cx->revision, row->lease);
    else if (row->expires_at_ms != 0)
        hf_store_touch(cx->store, to, cx->revision, row->expires_at_ms);
    return true;
}

/* ---- commands that store what they find ---------------------------------------------------------- */

bool hf_apply_may_copy(struct hf_apply_ctx *cx, uint64_t bytes, struct hf_reply *out)
{
    if (cx->copied_bytes >= HF_COPY_BYTES_MAX) {
        hf_reply_errorf(out, "ERR not copied: other copies of this transaction or moment have %u bytes already",
                        HF_COPY_BYTES_MAX);
        cx->is_refused = true;
        return false;
    }
    cx->copied_bytes += bytes;
    return true;
}

struct hf_collector hf_collector_of(struct hf_store *store)
{
    if (hf_store_meter_limit(store) != 0)
        return (struct hf_collector){.metered = store};
    return (struct hf_collector){.budget_bytes = hf_budget_of(store).bytes};
}

/* The result exists twice while it is stored or returned. */
bool hf_may_collect(struct hf_collector *c, uint64_t bytes)
{
    c->is_over_budget |= c->budget_bytes != 0 && 2 * bytes > c->budget_bytes;
    return bytes <= HF_COPY_BYTES_MAX && !c->is_over_budget && (!c->metered || hf_store_fits(c->metered, 2 * bytes));
}

bool hf_collector_refuses(const struct hf_collector *c, struct hf_reply *out)
{
    if (c->is_over_budget)
        hf_reply_read_over_budget(out, c->budget_bytes);
    return c->is_over_budget;
}

bool hf_apply_may_replace(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reply *out)
{
    struct hf_row row;

    if (!hf_store_peek(cx->store, key, &row) || row.type != HF_TYPE_LOCK)
        return true;
    hf_reply_error(out, HF_ERR_IS_LOCK);
    return false;
}

bool hf_find_range(int64_t first, int64_t last, uint64_t n, uint64_t *from, uint64_t *count)
{
    int64_t size = (int64_t)n;

    first = first < 0 ? first + size : first;
    last = last < 0 ? last + size : last;
    first = first < 0 ? 0 : first;
    last = last >= size ? size - 1 : last;
    if (first > last)
        return false;
    *from = (uint64_t)first;
    *count = (uint64_t)(last - first) + 1;
    return true;
}

/* ---- OBJECT ENCODING, MEMORY USAGE --------------------------------------------------------------- */

/* One that is due by the clock alone is not shown before log time has reached it. */
struct hf_items_info hf_read_items_info(struct hf_read_ctx *cx, struct hf_slice key)
{
    struct hf_items_info info = {0};

    if (hf_store_items_info(cx->store, key, &info) && info.due_ms > hf_store_log_time_ms(cx->store))
        (void)hf_read_is_due(cx, info.due_ms);
    return info;
}

/* What an item costs beside its bytes, roughly. */
#define ITEM_OVERHEAD_BYTES 24

uint64_t hf_items_memory(struct hf_read_ctx *cx, struct hf_slice key)
{
    struct hf_items_info info = hf_read_items_info(cx, key);

    return info.bytes + info.count * ITEM_OVERHEAD_BYTES;
}

/* Redis' default limits for its short forms. */
#define SHORT_HASH_MAX       512u
#define SHORT_SET_MAX        128u
#define SHORT_ITEM_BYTES     64u
#define SHORT_LIST_BYTES     8192u
#define LISTPACK_ENTRY_BYTES 2u /* and those of the element */

static bool note_number(void *data, const struct hf_item *item)
{
    bool *are_numbers = data;
    int64_t v;

    *are_numbers = hf_parse_int64(item->name, &v);
    return *are_numbers;
}

static const char *set_encoding(struct hf_read_ctx *cx, struct hf_slice key, const struct hf_items_info *info)
{
    bool are_numbers = true;

    if (info->count <= SHORT_HASH_MAX && info->longest <= 20)
        hf_store_items_visit(cx->store, key, 0, UINT64_MAX, note_number, &are_numbers);
    else
        are_numbers = false;
    if (are_numbers)
        return "intset";
    return info->count <= SHORT_SET_MAX && info->longest <= SHORT_ITEM_BYTES ? "listpack" : "hashtable";
}

const char *hf_items_encoding(struct hf_read_ctx *cx, enum hf_type type, struct hf_slice key)
{
    struct hf_items_info info = hf_read_items_info(cx, key);
    bool is_short = info.longest <= SHORT_ITEM_BYTES;

    if (type == HF_TYPE_STREAM)
        return "stream";
    if (type == HF_TYPE_SET)
        return set_encoding(cx, key, &info);
    if (type == HF_TYPE_LIST)
        return info.bytes + info.count * LISTPACK_ENTRY_BYTES <= SHORT_LIST_BYTES ? "listpack" : "quicklist";
    if (type == HF_TYPE_ZSET)
        return is_short && info.count <= SHORT_SET_MAX ? "listpack" : "skiplist";
    if (!is_short || info.count > SHORT_HASH_MAX)
        return "hashtable";
    return info.due_ms != 0 ? "listpackex" : "listpack";
}
