/* queue.c: the common log in HF_DATABASE_BROKER:
 *
 *   "L!"  string  the head: its key, and the fields of struct hf_common_head as u64
 *   "L"   list    the changes after head.trimmed: u64 running hash, u64 head.bytes, the change
 *   "Lh"  string  the events up to head.trimmed, from an image until the next trim (history.c) */
#include "common/internal.h"

#include "base/assert.h"
#include "base/build_options.h"
#include "base/hash.h"
#include "command/debts.h"
#include "command/feed.h"
#include "common/invariants.h"
#include "store/items.h"

#define QUEUE hf_slice("L", 1)
/* Limits the work of one command after a long backlog. Later commands continue. */
#define TRIM_CHANGES_MAX 4096u

static unsigned select_broker(struct hf_store *s)
{
    unsigned before = hf_store_selected(s);

    hf_store_select(s, HF_DATABASE_BROKER);
    return before;
}

uint64_t common_next_hash(uint64_t hash, struct hf_slice change)
{
    return hf_hash64(change.ptr, change.len, hash);
}

bool common_find(struct hf_store *s, const struct hf_common_head *head, uint64_t position, struct common_stored *out)
{
    struct hf_item item;
    struct hf_reader in;
    unsigned before;
    bool is_found;

    *out = (struct common_stored){.hash = head->trimmed_hash, .bytes = head->trimmed_bytes};
    if (position <= head->trimmed || position > head->position)
        return position == head->trimmed;
    before = select_broker(s);
    is_found = hf_store_item_at(s, QUEUE, position - head->trimmed - 1, &item);
    hf_store_select(s, before);
    if (!is_found)
        return false;
    in = hf_reader(item.value);
    out->hash = hf_read_u64(&in);
    out->bytes = hf_read_u64(&in);
    out->change = hf_read_bytes(&in, hf_reader_left(&in));
    return out->change.len >= COMMON_CHANGE_HEAD_BYTES;
}

void common_append(struct hf_store *s, struct hf_common_head *head, struct hf_slice change)
{
    unsigned before = select_broker(s);
    struct hf_buf value = {0};

    head->position++;
    head->hash = common_next_hash(head->hash, change);
    head->index = hf_load_u64(change.ptr);
    head->bytes += 2 * sizeof(uint64_t) + change.len;
    hf_buf_put_u64(&value, head->hash);
    hf_buf_put_u64(&value, head->bytes);
    hf_buf_put(&value, change.ptr, change.len);
    hf_store_list_insert(s, QUEUE, 1, UINT64_MAX, hf_buf_slice(&value));
    hf_buf_free(&value);
    hf_store_select(s, before);
}

static void trim(struct hf_store *s, struct hf_common_head *head, uint64_t trim_max)
{
    struct hf_common_head after = *head;
    struct common_stored next;

    while (after.trimmed < trim_max && after.trimmed - head->trimmed < TRIM_CHANGES_MAX &&
           head->bytes - after.trimmed_bytes > HF_COMMON_KEPT_BYTES && common_find(s, head, after.trimmed + 1, &next) &&
           head->bytes - next.bytes >= HF_COMMON_KEPT_BYTES) {
        after.trimmed++;
        after.trimmed_hash = next.hash;
        after.trimmed_bytes = next.bytes;
    }
    if (after.trimmed != head->trimmed) {
        hf_store_list_cut(s, QUEUE, 1, 0, after.trimmed - head->trimmed);
        (void)hf_store_del(s, COMMON_HISTORY_KEY);
    }
    *head = after;
}

static void check_invariants(struct hf_store *s)
{
#if HF_CHECK_INVARIANTS
    const char *broken = hf_common_broken_invariant(s);

    if (broken)
        hf_assert_failed(__FILE__, __LINE__, broken);
#else
    (void)s;
#endif
}

void common_finish(struct hf_store *s, struct hf_common_head *head, uint64_t trim_max, struct hf_feed *feed)
{
    unsigned before = select_broker(s);
    struct hf_buf value = {0};

    trim(s, head, trim_max);
    hf_common_head_encode(head, &value);
    hf_store_put(s, HF_COMMON_HEAD_KEY,
                 &(struct hf_row){.type = HF_TYPE_STRING, .version = 1, .value = hf_buf_slice(&value)});
    hf_feed_broker(feed, hf_buf_slice(&value));
    hf_buf_free(&value);
    hf_store_select(s, before);
    check_invariants(s);
}

void common_forget_shards(struct hf_store *s)
{
    unsigned before = select_broker(s);
    struct hf_common_head head = hf_common_head(s);

    (void)hf_store_del(s, HF_DEBTS_KEY);
    if (head.skipped != 0) {
        common_set_skipped(s, &head, 0);
        common_finish(s, &head, head.trimmed, NULL);
    }
    hf_store_select(s, before);
}

void common_drop(struct hf_store *s, struct hf_feed *feed)
{
    unsigned before = select_broker(s);
    struct hf_buf value = {0};

    common_forget_shards(s);
    (void)hf_store_del(s, HF_COMMON_HEAD_KEY);
    (void)hf_store_del(s, QUEUE);
    (void)hf_store_del(s, COMMON_HISTORY_KEY);
    hf_common_head_encode(&(struct hf_common_head){0}, &value);
    hf_feed_broker(feed, hf_buf_slice(&value));
    hf_buf_free(&value);
    hf_store_select(s, before);
}
