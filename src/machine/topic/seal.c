/* seal.c: appends batches to the tail of a partition, and turns a full tail into blocks of a segment.
 *
 * Files have no undo, so a command that can be undone leaves the sealing to the end of its entry. The list of full
 * tails is part of the state: a script that fails takes its additions back, and all nodes seal at the same entry. */
#include "topic/state.h"

#include "base/mem.h"
#include "topic/realm.h"

/* A list in the root, empty between entries: u64 topic, u32 partition, and the u64 realm unless it is the root. */
#define FULL_KEY   hf_slice_str("p!")
#define FULL_BYTES 12u

/* ---- the files of a tenant (R848) ---------------------------------------------------------------- */

static bool are_files_charged(struct hf_store *s)
{
    return hf_store_entered(s) != 0 && hf_store_level(s) >= HF_LEVEL_SHARES;
}

/* Trimmed blocks do not count, but stay in the first segment of each partition. Together they may use half of
 * max-bytes. */
int64_t segment_bytes_max(struct hf_store *s, const struct topic *t)
{
    int64_t bytes = t->settings[TOPIC_SEGMENT_BYTES], share;
    struct hf_realm_note note;

    if (!are_files_charged(s) || hf_realm_note(s, hf_store_entered(s), &note) == HF_REALM_ABSENT || note.max_bytes == 0)
        return bytes;
    share = (int64_t)(note.max_bytes / 2 / (catalog_get(s).n_partitions + 1));
    return share < bytes ? share : bytes;
}

bool tail_is_kept(struct hf_store *s, const struct partition *p)
{
    struct segment last;

    return p->tail_bytes != 0 && p->tail_bytes < HF_SEGMENT_FILE_BYTES && are_files_charged(s) &&
           hf_broker_realm_is_overfull(s) &&
           (!segment_at(s, p, hf_store_items(s, PART(p, PART_SEGMENTS)) - 1, &last) || last.is_closed);
}

/* ---- tails and blocks ---------------------------------------------------------------------------- */

/* Between half a block and a whole one. Under an even load, all partitions would otherwise seal at the same time, and
 * apply would pause until their blocks are written. */
static int64_t full_bytes(struct hf_store *s, const struct topic *t, const struct partition *p)
{
    int64_t bytes = topic_block_bytes(s, t);

    return bytes - bytes * (p->index * 157 % 256) / 512; /* 157 spreads consecutive numbers evenly */
}

static void note_full(struct hf_apply_ctx *cx, struct partition *p)
{
    uint64_t realm = hf_store_enter(cx->store, 0);
    struct catalog c = catalog_get(cx->store);
    uint8_t item[FULL_BYTES + sizeof realm];

    hf_store_u64(item, p->topic);
    hf_store_u32(item + 8, p->index);
    hf_store_u64(item + FULL_BYTES, realm);
    hf_store_list_insert(cx->store, FULL_KEY, cx->revision, c.n_full++,
                         hf_slice(item, realm != 0 ? sizeof item : FULL_BYTES));
    catalog_put(cx, &c);
    (void)hf_store_enter(cx->store, realm);
    p->is_full = true;
}

/* Copies the batch to `out` with its offset and time, and counts it in the partition. Returns its base offset. */
static int64_t place_batch(struct hf_apply_ctx *cx, struct partition *p, struct hf_slice batch, int64_t append_time,
                           uint8_t *out)
{
    int64_t base = p->end;
    struct hf_batch header;

    (void)hf_batch_parse(batch, &header);
    memcpy(out, batch.ptr, batch.len);
    hf_batch_set_base_offset(out, base);
    if (append_time >= 0)
        hf_batch_set_append_time(out, append_time);
    p->end += (int64_t)header.last_offset_delta + 1;
    if (p->bytes == 0)
        p->oldest_ms = cx->now_ms;
    if (p->opened_ms == 0)
        p->opened_ms = cx->now_ms > 0 ? cx->now_ms : 1;
    p->bytes += (int64_t)batch.len;
    return base;
}

int64_t tail_append(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p, struct hf_slice batch,
                    int64_t append_time)
{
    uint8_t *item = hf_malloc(8 + batch.len);
    int64_t base = place_batch(cx, p, batch, append_time, item + 8);

    hf_store_u64(item, (uint64_t)cx->now_ms);
    hf_store_stream_add(cx->store, PART(p, PART_TAIL), cx->revision, (uint64_t)p->end - 1,
                        hf_slice(item, 8 + batch.len));
    hf_free(item);
    p->tail_bytes += (int64_t)batch.len;
    if (!p->is_full && p->tail_bytes >= full_bytes(cx->store, t, p))
        note_full(cx, p);
    return base;
}

void segment_add_block(struct hf_apply_ctx *cx, const struct partition *p, struct segment *g, struct hf_buf *bytes,
                       int64_t first_ms, int64_t last_ms)
{
    struct block b = {.first = -1, .first_ms = first_ms, .last_ms = last_ms, .max_timestamp = -1};
    struct hf_slice rest = hf_buf_slice(bytes);
    struct hf_batch batch;

    while (hf_batch_next(&rest, &batch)) {
        if (b.first < 0)
            b.first = batch.base_offset;
        b.last = hf_batch_last_offset(&batch);
        b.n_records += batch_records(&batch);
        if (b.max_timestamp < batch_max_timestamp(&batch))
            b.max_timestamp = batch_max_timestamp(&batch);
    }
    if (g->id == 0) {
        g->id = hf_segment_create(cx->store, cx->revision);
        g->max_timestamp = -1;
        g->is_charged = are_files_charged(cx->store);
        if (g->is_charged)
            hf_store_realm_charge(cx->store, hf_store_entered(cx->store), HF_CHARGE_RECORDS, HF_SEGMENT_FILE_BYTES);
    }
    b.at = hf_segment_append(cx->store, cx->records, cx->revision, g->id, bytes);
    block_add(cx, p, &b);
    hf_store_realm_charge(cx->store, hf_store_entered(cx->store), HF_CHARGE_RECORDS, b.at.length);
    g->last = b.last;
    g->last_ms = last_ms;
    g->file_bytes += b.at.length;
    g->bytes += b.at.length;
    if (g->max_timestamp < b.max_timestamp)
        g->max_timestamp = b.max_timestamp;
}

/* The next block of a tail. A remainder that is smaller than a block joins the last one. */
struct gather {
    struct hf_buf bytes;
    int64_t block_bytes, left;
    int64_t first_ms, last_ms;
    uint64_t rank;
};

static bool gather_batch(void *data, const struct hf_item *item)
{
    struct gather *g = data;
    struct tail_batch b = tail_decode(item);

    if (g->bytes.len == 0)
        g->first_ms = b.appended_ms;
    g->last_ms = b.appended_ms;
    hf_buf_put(&g->bytes, b.batch.bytes.ptr, b.batch.bytes.len);
    g->left -= (int64_t)b.batch.bytes.len;
    g->rank++;
    return (int64_t)g->bytes.len < g->block_bytes || g->left < g->block_bytes;
}

/* Gets the last segment if it is open, or else a new one without an id. Returns its rank. */
static uint64_t find_open_segment(struct hf_store *s, const struct partition *p, struct segment *out)
{
    uint64_t n = hf_store_items(s, PART(p, PART_SEGMENTS));

    if (n != 0 && segment_at(s, p, n - 1, out) && !out->is_closed)
        return n - 1;
    *out = (struct segment){0};
    return n;
}

static void add_block(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p, struct hf_buf *bytes,
                      int64_t first_ms, int64_t last_ms)
{
    struct segment g;
    uint64_t rank = find_open_segment(cx->store, p, &g);
    bool is_new = g.id == 0;

    if (p->opened_ms == 0)
        p->opened_ms = first_ms;
    segment_add_block(cx, p, &g, bytes, first_ms, last_ms);
    g.is_closed = g.file_bytes >= segment_bytes_max(cx->store, t);
    if (g.is_closed)
        p->opened_ms = 0;
    segment_put(cx, p, rank, &g, is_new);
}

/* The end of the entry would only take such a batch out of the store again. */
int64_t partition_append_final(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p,
                               struct hf_slice batch, int64_t append_time)
{
    struct hf_buf block = {.len = batch.len, .cap = batch.len};
    int64_t base;

    if (p->tail_bytes != 0 || hf_store_level(cx->store) < HF_LEVEL_WHOLE_BLOCKS ||
        (int64_t)batch.len < full_bytes(cx->store, t, p) ||
        (batch.len < HF_SEGMENT_FILE_BYTES && are_files_charged(cx->store)))
        return tail_append(cx, t, p, batch, append_time);
    HF_ASSERT(!hf_store_may_undo(cx->store));
    block.data = hf_malloc(batch.len);
    base = place_batch(cx, p, batch, append_time, block.data);
    add_block(cx, t, p, &block, cx->now_ms, cx->now_ms);
    return base;
}

static void seal(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p)
{
    struct gather next = {.block_bytes = topic_block_bytes(cx->store, t), .left = p->tail_bytes};

    if (tail_is_kept(cx->store, p))
        return;
    /* A tenant pays for each file, and this comes after the requests have been checked against its limit. */
    if (are_files_charged(cx->store) && next.block_bytes < HF_SEGMENT_FILE_BYTES)
        next.block_bytes = HF_SEGMENT_FILE_BYTES;
    while (next.left > 0) {
        hf_buf_reserve(&next.bytes, (size_t)(next.left < 2 * next.block_bytes ? next.left : 2 * next.block_bytes));
        hf_store_items_walk(cx->store, PART(p, PART_TAIL), next.rank, UINT64_MAX, false, gather_batch, &next);
        if (next.bytes.len == 0) /* the store has failed */
            break;
        add_block(cx, t, p, &next.bytes, next.first_ms, next.last_ms);
    }
    hf_buf_free(&next.bytes);
    hf_store_del(cx->store, PART(p, PART_TAIL));
    if (p->bytes == p->tail_bytes)
        partition_find_oldest(cx->store, p);
    p->tail_bytes = 0;
}

void partition_roll(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p)
{
    struct segment g;
    uint64_t rank;

    if (tail_is_kept(cx->store, p))
        return;
    seal(cx, t, p);
    rank = find_open_segment(cx->store, p, &g);
    g.is_closed = true;
    if (g.id != 0)
        segment_put(cx, p, rank, &g, false);
    p->opened_ms = 0;
}

/* `t` is the previous topic of this realm, or has id 0. */
static void seal_partition(struct hf_apply_ctx *cx, uint64_t id, uint32_t index, struct topic *t)
{
    struct partition p;

    if (!partition_get(cx->store, id, index, &p) || (t->id != id && !topic_get_by_id(cx->store, id, t)))
        return;
    seal(cx, t, &p);
    p.is_full = false;
    partition_put(cx, &p);
}

static void seal_full(struct hf_apply_ctx *cx, struct catalog *c)
{
    struct topic t = {0};
    struct hf_item item;
    uint64_t previous = 0;

    for (uint32_t i = 0; i < c->n_full && hf_store_item_at(cx->store, FULL_KEY, i, &item); i++) {
        uint64_t id = hf_load_u64(item.value.ptr);
        uint32_t index = hf_load_u32(item.value.ptr + 8);
        uint64_t realm = item.value.len > FULL_BYTES ? hf_load_u64(item.value.ptr + FULL_BYTES) : 0;

        if (realm != previous)
            t.id = 0;
        previous = realm;
        (void)hf_store_enter(cx->store, realm);
        seal_partition(cx, id, index, &t);
        (void)hf_store_enter(cx->store, 0);
    }
    hf_store_del(cx->store, FULL_KEY);
    c->n_full = 0;
    catalog_put(cx, c);
}

void hf_topic_end_entry(struct hf_apply_ctx *cx)
{
    unsigned before = hf_broker_enter(cx->store);

    /* The count spares a cluster without topics the lookup of an absent row in each entry. */
    if (hf_store_count(cx->store) != 0) {
        struct catalog c = catalog_get(cx->store);

        if (c.n_full != 0)
            seal_full(cx, &c);
    }
    hf_store_select(cx->store, before);
}
