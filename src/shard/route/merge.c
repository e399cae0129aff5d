/* merge.c: makes one reply of those of several shards. They are well-formed values, but come from other nodes, so
 * nothing here relies on their shape. */
#include "base/mem.h"
#include "base/util.h"
#include "command/args.h"
#include "route/internal.h"
#include "sql/sql.h"
#include "tenant/tenant.h"
#include "value/read.h"

#include <stdlib.h>

#define ERR_SHAPE "ERR the reply of a shard could not be read"

static void check(const struct hf_reader *in, struct hf_reply *out)
{
    if (!in->failed)
        return;
    out->buf.len = 0;
    hf_reply_error(out, ERR_SHAPE);
}

static void add_numbers(struct hf_reader *in, uint32_t n, struct hf_reply *out)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < n; i++) {
        hf_take_tag(in, HF_REPLY_INT);
        sum += hf_read_u64(in);
    }
    hf_reply_int(out, (int64_t)sum);
}

static void join_arrays(struct hf_reader *in, uint32_t n, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t total = 0;

    for (uint32_t i = 0; i < n && !in->failed; i++) {
        uint32_t own = hf_take_array(in);
        const uint8_t *start = in->p;

        hf_reply_skip(in, own);
        hf_buf_put(&out->buf, start, (size_t)(in->p - start));
        total += own;
    }
    hf_reply_end(out, mark, total);
}

/* Returns one of the values that are not null, each with the same probability. */
static void pick_one(struct hf_prng *prng, struct hf_reader *in, uint32_t n, struct hf_reply *out)
{
    struct hf_slice picked = {0};
    uint64_t n_seen = 0;

    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice value = hf_take_value(in);

        if (hf_reply_first_tag(value) != HF_REPLY_NULL && hf_prng_next(prng) % ++n_seen == 0)
            picked = value;
    }
    if (n_seen == 0)
        hf_reply_null(out);
    else
        hf_buf_put(&out->buf, picked.ptr, picked.len);
}

/* ---- SQL.DATABASE LIST -------------------------------------------------------------------------------- */

struct listed {
    struct hf_slice name, value;
};

static int compare_listed(const void *a, const void *b)
{
    return hf_slice_cmp(((const struct listed *)a)->name, ((const struct listed *)b)->name);
}

/* Appends the databases of one reply to `all`, and lowers *after to the name at which that shard has stopped. */
static void take_list(struct hf_reader *in, struct hf_buf *all, struct hf_slice *after)
{
    struct hf_reader own;

    hf_take_tuple(in, 2);
    if (in->failed)
        return;
    own = hf_reader(hf_take_value(in));
    if (hf_read_u8(&own) == HF_REPLY_BULK) {
        struct hf_slice name = hf_read_slice(&own);

        if (after->len == 0 || hf_slice_cmp(name, *after) < 0)
            *after = name;
    }
    for (uint32_t n = hf_take_array(in); n != 0 && !in->failed; n--) {
        struct listed item = {.value = hf_take_value(in)};

        own = hf_reader(item.value);
        (void)hf_take_container(&own, HF_REPLY_MAP);
        (void)hf_take_bulk(&own);
        item.name = hf_take_bulk(&own);
        in->failed |= own.failed;
        hf_buf_put(all, &item, sizeof item);
    }
}

/* The names are complete only up to the first at which a shard has stopped. */
static void merge_lists(struct hf_reader *in, uint32_t n_replies, uint64_t count, struct hf_reply *out)
{
    struct hf_slice after = {0};
    struct hf_buf all = {0};
    struct listed *items;
    size_t n;

    for (uint32_t i = 0; i < n_replies; i++)
        take_list(in, &all, &after);
    items = (struct listed *)(void *)all.data;
    n = in->failed ? 0 : all.len / sizeof *items;
    if (n != 0)
        qsort(items, n, sizeof *items, compare_listed);
    while (n != 0 && after.len != 0 && hf_slice_cmp(items[n - 1].name, after) > 0)
        n--;
    if (n > count) {
        n = count;
        after = items[n - 1].name;
    }
    hf_reply_array(out, 2);
    if (after.len != 0)
        hf_reply_bulk(out, after);
    else
        hf_reply_null(out);
    hf_reply_array(out, (uint32_t)n);
    for (size_t i = 0; i < n; i++)
        hf_buf_put(&out->buf, items[i].value.ptr, items[i].value.len);
    hf_buf_free(&all);
}

/* ---- HF.TOPIC and HF.GROUP ----------------------------------------------------------------------------- */

#define ERR_CHANGED "TRYAGAIN the topic has changed while its partitions were read"

/* Each array has a value for each partition: null or -1 if the shard does not serve it. A topic that grows meanwhile
 * has its former size. */
static void merge_partitions(struct hf_reader *in, uint32_t n, struct hf_reply *out)
{
    struct hf_reader *arrays = hf_calloc(n + 1, sizeof *arrays);
    uint32_t n_partitions = n != 0 ? UINT32_MAX : 0;

    for (uint32_t i = 0; i < n; i++) {
        uint32_t own;

        arrays[i] = hf_reader(hf_take_value(in));
        own = hf_take_array(&arrays[i]);
        in->failed |= arrays[i].failed;
        n_partitions = own < n_partitions ? own : n_partitions;
    }
    hf_reply_array(out, n_partitions);
    for (; n_partitions != 0; n_partitions--) {
        struct hf_slice found = {0};

        for (uint32_t i = 0; i < n; i++) {
            struct hf_slice value = hf_take_value(&arrays[i]);

            if (hf_reply_first_tag(value) == HF_REPLY_MAP || hf_value_int(value) >= 0)
                found = value;
        }
        if (found.len == 0) {
            out->buf.len = 0;
            hf_reply_error(out, ERR_CHANGED);
            break;
        }
        hf_buf_put(&out->buf, found.ptr, found.len);
    }
    hf_free(arrays);
}

static void merge_descriptions(struct hf_reader *in, uint32_t n, struct hf_reply *out)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice map = hf_take_value(in);
        int64_t own = hf_value_int(hf_value_field(map, "bytes"));

        in->failed |= own < 0;
        bytes += (uint64_t)own;
        if (i == 0)
            hf_buf_put(&out->buf, map.ptr, map.len);
    }
    hf_reply_set_int(out, hf_value_field(hf_buf_slice(&out->buf), "bytes"), (int64_t)bytes);
}

/* Returns the first n_max maps in the order of their names. */
static void merge_by_name(struct hf_reader *in, uint32_t n_replies, uint32_t n_max, struct hf_reply *out)
{
    struct hf_buf all = {0};
    struct listed *items;
    size_t n;

    for (uint32_t i = 0; i < n_replies; i++) {
        for (n = hf_take_array(in); n != 0 && !in->failed; n--) {
            struct listed item = {.value = hf_take_value(in)};

            item.name = hf_value_bulk(hf_value_field(item.value, "name"));
            hf_buf_put(&all, &item, sizeof item);
        }
    }
    items = (struct listed *)(void *)all.data;
    n = all.len / sizeof *items;
    if (n != 0)
        qsort(items, n, sizeof *items, compare_listed);
    n = n < n_max ? n : n_max;
    hf_reply_array(out, (uint32_t)n);
    for (size_t i = 0; i < n; i++)
        hf_buf_put(&out->buf, items[i].value.ptr, items[i].value.len);
    hf_buf_free(&all);
}

/* ---- HF.TIER STATUS ----------------------------------------------------------------------------------- */

/* The owner is that of shard 0, and the error the first that any of the nodes has. */
static void merge_tiers(struct hf_reader *in, uint32_t n, struct hf_reply *out)
{
    struct hf_slice owner = {0}, error = {0};
    bool is_configured = true, has_adopted = true;
    uint64_t n_unused = 0;

    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice status = hf_take_value(in);

        if (i == 0)
            owner = hf_value_bulk(hf_value_field(status, "owner"));
        if (error.len == 0)
            error = hf_value_bulk(hf_value_field(status, "node-error"));
        is_configured &= hf_value_int(hf_value_field(status, "configured")) == 1;
        has_adopted &= hf_value_int(hf_value_field(status, "adopted")) == 1;
        n_unused += (uint64_t)hf_value_int(hf_value_field(status, "unused-objects"));
    }
    hf_reply_map(out, 5);
    hf_reply_bulk_str(out, "configured");
    hf_reply_int(out, is_configured);
    hf_reply_bulk_str(out, "owner");
    hf_reply_bulk(out, owner);
    hf_reply_bulk_str(out, "adopted");
    hf_reply_int(out, has_adopted);
    hf_reply_bulk_str(out, "unused-objects");
    hf_reply_int(out, (int64_t)n_unused);
    hf_reply_bulk_str(out, "node-error");
    hf_reply_bulk(out, error);
}

/* ---- all commands ------------------------------------------------------------------------------------- */

void merge_replies(struct hf_router *r, const struct hf_dispatch_req *req, struct hf_slice replies, uint32_t n,
                   struct hf_reply *out)
{
    struct hf_reader in = hf_reader(replies);

    if (req->command == r->list)
        merge_lists(&in, n, hf_sql_list_count(&req->args), out);
    else if (req->command == r->groups)
        merge_by_name(&in, n, UINT32_MAX, out);
    else if (strcmp(req->command->name, "hf.tenant|list") == 0)
        merge_by_name(&in, n, hf_tenant_list_count(&req->args), out);
    else if (req->command->placing && hf_reply_first_tag(replies) == HF_REPLY_MAP)
        merge_descriptions(&in, n, out);
    else if (req->command->placing)
        merge_partitions(&in, n, out);
    else if (strcmp(req->command->name, "hf.tier|status") == 0)
        merge_tiers(&in, n, out);
    else if (req->command->flags & HF_CMD_COMMON)
        merge_lifetimes(&in, n, &req->args, out);
    else if (hf_reply_first_tag(replies) == HF_REPLY_INT)
        add_numbers(&in, n, out);
    else if (hf_reply_first_tag(replies) == HF_REPLY_ARRAY)
        join_arrays(&in, n, out);
    else
        pick_one(&r->prng, &in, n, out);
    check(&in, out);
}

/* A child has a higher id than all other shards, so a scan finds the keys that have moved to it meanwhile. */
void merge_scan(struct hf_slice reply, uint64_t shard, uint32_t n_shards, struct hf_reply *out)
{
    struct hf_reader in = hf_reader(reply);
    int64_t cursor = 0;
    char text[24];

    if (shard >= n_shards) {
        hf_reply_error(out, HF_ERR_CURSOR);
        return;
    }
    hf_take_tuple(&in, 2);
    if (!hf_parse_int64(hf_take_bulk(&in), &cursor) || (uint64_t)cursor >> ROUTE_CURSOR_BITS != 0)
        in.failed = true;
    if (cursor == 0)
        shard = (shard + 1) % n_shards;
    hf_reply_array(out, 2);
    hf_reply_bulk(out, hf_slice(text, hf_format_int64(text, (int64_t)(shard << ROUTE_CURSOR_BITS | (uint64_t)cursor))));
    hf_buf_put(&out->buf, in.p, hf_reader_left(&in));
    check(&in, out);
}
