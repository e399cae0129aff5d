/* fake_size.c: store/size.h for the model in fake_store.c, and what commands use of sample.h, scatter.h and usage.h.
 * Unlike the real store, it counts the gaps of long strings. */
#include "store/bulk.h"
#include "store/meter.h"
#include "store/sample.h"
#include "store/scatter.h"
#include "store/size.h"
#include "store/usage.h"

static bool is_full_now;

uint64_t hf_store_key_size(struct hf_store *s, struct hf_slice key)
{
    struct hf_items_info info = {0};
    struct hf_row row;

    if (!hf_store_get(s, key, &row))
        return 0;
    (void)hf_store_items_info(s, key, &info);
    return HF_SIZE_PER_KEY + key.len + row.value.len + info.bytes + info.count * HF_SIZE_PER_ITEM;
}

static bool note_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)row;
    hf_buf_put_slice(data, key);
    return true;
}

struct hf_size hf_store_size(const struct hf_store *store)
{
    struct hf_store *s = (struct hf_store *)(uintptr_t)store;
    unsigned selected = hf_store_selected(s);
    struct hf_size size = {0};

    for (unsigned i = 0; i < HF_DATABASES_MAX; i++) {
        struct hf_buf keys = {0};

        hf_store_select(s, i);
        (void)hf_store_scan(s, 0, UINT64_MAX, note_key, &keys);
        for (struct hf_reader in = hf_reader(hf_buf_slice(&keys)); hf_reader_left(&in) != 0;)
            size.bytes += hf_store_key_size(s, hf_read_slice(&in));
        hf_buf_free(&keys);
    }
    hf_store_select(s, selected);
    return size;
}

void hf_store_set_full(struct hf_store *s, bool is_full)
{
    (void)s;
    is_full_now = is_full;
}

bool hf_store_is_full(const struct hf_store *s)
{
    (void)s;
    return is_full_now;
}

void hf_store_evict(struct hf_store *s, struct hf_slice key)
{
    (void)hf_store_del(s, key);
}

void hf_store_note_read(struct hf_store *s, struct hf_slice key)
{
    (void)s;
    (void)key;
}

struct hf_use hf_store_use_of(const struct hf_store *s, struct hf_slice key)
{
    (void)s;
    (void)key;
    return (struct hf_use){0};
}

uint64_t hf_store_scan_scattered(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data)
{
    return hf_store_scan(s, cursor, count, cb, data);
}

/* The model has no limit on memory. */
struct hf_meter hf_store_swap_meter(struct hf_store *s, struct hf_meter next)
{
    (void)s;
    (void)next;
    return (struct hf_meter){0};
}

uint64_t hf_store_meter_limit(const struct hf_store *s)
{
    (void)s;
    return 0;
}

bool hf_store_fits(struct hf_store *s, uint64_t bytes)
{
    (void)s;
    (void)bytes;
    return true;
}

bool hf_store_charge(struct hf_store *s, uint64_t steps)
{
    (void)s;
    (void)steps;
    return true;
}

bool hf_store_has_slack(const struct hf_store *s, uint64_t bytes)
{
    (void)s;
    (void)bytes;
    return true;
}

uint64_t hf_store_steps_left(const struct hf_store *s)
{
    (void)s;
    return UINT64_MAX;
}

/* The model has no tree nodes. */
bool hf_store_items_copy(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version)
{
    (void)s;
    (void)from;
    (void)to;
    (void)version;
    return false;
}

bool hf_store_scores_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n)
{
    (void)s;
    (void)key;
    (void)version;
    (void)rank;
    (void)n;
    return false;
}
