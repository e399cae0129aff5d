/* lifetime.c: makes one reply of HF.LEASE INFO or HF.SESSION INFO. Shard 0 decides whether the lease or session exists
 * and when it ends. The other shards add their keys and stored results. */
#include "base/mem.h"
#include "base/util.h"
#include "command/args.h"
#include "route/internal.h"

#include <stdlib.h>

#define KEYS_DEFAULT 1000

struct lifetime {
    int64_t id, ttl_ms, remaining_ms, lowest_seq, results;
    bool is_lease;
    struct hf_buf keys; /* struct hf_slice */
};

static void take_field(struct hf_reader *in, bool is_first, struct lifetime *l)
{
    struct hf_slice name;
    int64_t value;

    in->failed |= hf_read_u8(in) != HF_REPLY_BULK;
    name = hf_read_slice(in);
    if (hf_slice_is(name, "keys")) {
        l->is_lease = true;
        in->failed |= hf_read_u8(in) != HF_REPLY_ARRAY;
        for (uint32_t n = hf_read_u32(in); n != 0 && !in->failed; n--) {
            struct hf_slice key;

            in->failed |= hf_read_u8(in) != HF_REPLY_BULK;
            key = hf_read_slice(in);
            hf_buf_put(&l->keys, &key, sizeof key);
        }
        return;
    }
    in->failed |= hf_read_u8(in) != HF_REPLY_INT;
    value = (int64_t)hf_read_u64(in);
    if (hf_slice_is(name, "results"))
        l->results += (uint32_t)value;
    else if (hf_slice_is(name, "lowest-seq") && value > l->lowest_seq)
        l->lowest_seq = value;
    else if (is_first && hf_slice_is(name, "id"))
        l->id = value;
    else if (is_first && hf_slice_is(name, "ttl-ms"))
        l->ttl_ms = value;
    else if (is_first && hf_slice_is(name, "remaining-ms"))
        l->remaining_ms = value;
}

static int compare_keys(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

/* Both sides of a split have a key until the cleanup. */
static void put_keys(struct hf_buf *all, int64_t n_max, struct hf_reply *out)
{
    struct hf_slice *keys = (struct hf_slice *)(void *)all->data;
    size_t n_all = all->len / sizeof *keys, mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    if (n_all != 0)
        qsort(keys, n_all, sizeof *keys, compare_keys);
    for (size_t i = 0; i < n_all && n < n_max; i++) {
        if (i == 0 || !hf_slice_eq(keys[i - 1], keys[i])) {
            hf_reply_bulk(out, keys[i]);
            n++;
        }
    }
    hf_reply_end(out, mark, n);
}

static void put_number(struct hf_reply *out, const char *name, int64_t value)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, value);
}

static void put_lifetime(struct lifetime *l, const struct hf_args *args, struct hf_reply *out)
{
    int64_t n_keys = KEYS_DEFAULT;

    hf_reply_map(out, l->is_lease ? 4 : 5);
    put_number(out, "id", l->id);
    put_number(out, "ttl-ms", l->ttl_ms);
    put_number(out, "remaining-ms", l->remaining_ms);
    if (l->is_lease) {
        hf_reply_bulk_str(out, "keys");
        put_keys(&l->keys, args->n == 5 && !hf_arg_int64(args, 4, &n_keys) ? 0 : n_keys, out);
    } else {
        put_number(out, "lowest-seq", l->lowest_seq);
        put_number(out, "results", l->results);
    }
}

void merge_lifetimes(struct hf_reader *in, uint32_t n, const struct hf_args *args, struct hf_reply *out)
{
    struct lifetime l = {0};

    for (uint32_t i = 0; i < n && !in->failed && (i == 0 || l.id != 0); i++) {
        uint8_t tag = hf_read_u8(in);

        in->failed |= tag != HF_REPLY_MAP && tag != HF_REPLY_NULL;
        for (uint32_t n_fields = tag == HF_REPLY_MAP ? hf_read_u32(in) : 0; n_fields != 0 && !in->failed; n_fields--)
            take_field(in, i == 0, &l);
    }
    if (l.id == 0 || in->failed)
        hf_reply_null(out);
    else
        put_lifetime(&l, args, out);
    hf_buf_free(&l.keys);
}
