/* pass.c: see pass.h. A pass first maps the keys of the records that no pass has covered. It then filters the partition
 * from its start, a step at a time.
 *
 * Blocks can only be removed from the start of a segment. So the pass probes each segment, leaves it alone if nothing
 * in it changes, and otherwise returns to its start and copies it. */
#include "compactor/pass.h"

#include "base/mem.h"
#include "base/util.h"
#include "batch/batch.h"
#include "compactor/keys.h"
#include "value/read.h"

#include <stdlib.h>

#define WORDS_MAX 7u

enum phase { MAPPING, PROBING, COPYING, ENDING };

struct pass {
    struct hf_compact_plan plan;
    struct pass_result result;
    enum phase phase;
    int64_t next;          /* the offset from which the next blocks are listed */
    int64_t segment_start; /* while probing: `next` at the start of the segment */
    struct key_map keys;
    bool has_tombstones;
    /* The current blocks. */
    unsigned flags;
    uint32_t n_blocks;
    struct hf_buf listed, references, aborted; /* of hf_compact_block, hf_block and hf_aborted */
    /* What replaces them. */
    bool is_changed, has_step;
    struct hf_buf old, fresh; /* the words of _compact-step */
    size_t open_block;        /* the position of the last block in `fresh` */
    uint64_t old_bytes, new_bytes;
    struct hf_buf kept, scratch;
    /* The current command. */
    struct hf_slice words[WORDS_MAX];
    char numbers[WORDS_MAX][24];
};

static const struct hf_compact_block *block_at(const struct pass *p, uint32_t i)
{
    return (const struct hf_compact_block *)(const void *)p->listed.data + i;
}

static void begin_filtering(struct pass *p)
{
    p->phase = PROBING;
    p->next = p->segment_start = p->plan.first;
}

/* Moves on after the current blocks. */
static void advance(struct pass *p)
{
    if (p->n_blocks != 0)
        p->next = block_at(p, p->n_blocks - 1)->last + 1;
    if (p->phase == MAPPING) {
        if ((p->flags & HF_COMPACT_ENDS_RANGE) || p->next >= p->plan.until)
            begin_filtering(p);
    } else if (p->flags & HF_COMPACT_ENDS_RANGE) {
        p->phase = ENDING;
    } else if (p->flags & HF_COMPACT_ENDS_SEGMENT) {
        p->phase = PROBING;
        p->segment_start = p->next;
    }
}

/* ---- transactions -------------------------------------------------------------------------------- */

/* The transactions of one producer do not overlap, so a range is equal to each offset within it. */
static int compare_aborted(const void *left, const void *right)
{
    const struct hf_aborted *a = left, *b = right;

    if (a->producer != b->producer)
        return a->producer < b->producer ? -1 : 1;
    return a->marker < b->first ? -1 : a->first > b->marker;
}

static size_t count_aborted(const struct pass *p)
{
    return p->aborted.len / sizeof(struct hf_aborted);
}

static bool is_aborted(const struct pass *p, const struct hf_batch *batch)
{
    struct hf_aborted key = {batch->producer_id, batch->base_offset, batch->base_offset};

    return (batch->attributes & HF_BATCH_TRANSACTIONAL) && count_aborted(p) != 0 &&
           bsearch(&key, p->aborted.data, count_aborted(p), sizeof key, compare_aborted) != NULL;
}

/* ---- mapping ------------------------------------------------------------------------------------- */

/* Returns false if the batch is malformed. */
static bool map_batch(struct pass *p, const struct hf_batch *batch)
{
    struct hf_batch_reader reader;
    struct hf_record r;

    if ((batch->attributes & HF_BATCH_CONTROL) || is_aborted(p, batch) || hf_batch_last_offset(batch) < p->next ||
        batch->base_offset >= p->plan.until)
        return true;
    if (hf_batch_open(&reader, batch, &p->scratch) != HF_BATCH_OK)
        return false;
    while (hf_batch_read(&reader, &r) && r.offset < p->plan.until)
        if (r.offset >= p->next && r.key.ptr != NULL && !key_map_put(&p->keys, r.key, r.offset))
            p->plan.until = r.offset;
    return !reader.failed;
}

static bool map_blocks(struct pass *p, struct hf_slice bytes)
{
    struct hf_batch batch;

    while (hf_batch_next(&bytes, &batch))
        if (!map_batch(p, &batch))
            return false;
    return bytes.len == 0;
}

/* ---- filtering ----------------------------------------------------------------------------------- */

/* For a tombstone or marker. */
static bool has_expired(struct pass *p, int64_t offset)
{
    p->has_tombstones |= offset >= p->plan.horizon && offset < p->plan.until;
    return offset < p->plan.horizon;
}

/* Records without a key date from before the topic was compacted, and stay. */
static bool keeps(struct pass *p, const struct hf_record *r)
{
    if (r->offset < p->plan.first)
        return false;
    if (r->offset >= p->plan.until || r->key.ptr == NULL)
        return true;
    return key_map_get(&p->keys, r->key) <= r->offset && (r->value.ptr != NULL || !has_expired(p, r->offset));
}

/* Appends what remains of a batch to p->kept. The last batch of a pass stays even if it is empty: consumers advance
 * only by the batches that they receive. Returns false if the batch is malformed. */
static bool filter_batch(struct pass *p, const struct hf_batch *batch, bool is_last)
{
    struct hf_batch_reader reader = {0};
    struct hf_batch_writer writer;
    size_t start = p->kept.len;
    struct hf_record r;

    hf_batch_begin_like(&writer, &p->kept, batch);
    if (batch->attributes & HF_BATCH_CONTROL) {
        writer.header.count = !has_expired(p, batch->base_offset) || is_last ? batch->count : 0;
    } else if (!is_aborted(p, batch)) {
        if (hf_batch_open(&reader, batch, &p->scratch) != HF_BATCH_OK)
            return false;
        while (hf_batch_read(&reader, &r))
            if (keeps(p, &r))
                hf_batch_keep(&writer, &r);
    }
    if (writer.header.count == 0 && !is_last) {
        p->kept.len = start;
        p->is_changed = true;
    } else if (writer.header.count == batch->count) {
        p->kept.len = start;
        hf_buf_put(&p->kept, batch->bytes.ptr, batch->bytes.len);
    } else {
        hf_batch_finish(&writer);
        p->is_changed = true;
    }
    return !reader.failed;
}

/* Adds p->kept to the last new block if that has room, or else as a block of its own. */
static void put_kept(struct pass *p, const struct hf_compact_block *from)
{
    enum { AT_LAST_MS = 8, AT_LENGTH = 16, AT_BATCHES = 20 };
    struct hf_buf *to = &p->fresh;

    if (to->len == 0 || (int64_t)(to->len - p->open_block - AT_BATCHES + p->kept.len) > p->plan.block_bytes ||
        from->last_ms - (int64_t)hf_load_u64(to->data + p->open_block) > p->plan.block_ms) {
        p->open_block = to->len;
        hf_buf_put_u64(to, (uint64_t)from->first_ms);
        hf_buf_put_u64(to, 0);
        hf_buf_put_u32(to, 0);
    }
    hf_buf_put(to, p->kept.data, p->kept.len);
    hf_store_u64(to->data + p->open_block + AT_LAST_MS, (uint64_t)from->last_ms);
    hf_store_u32(to->data + p->open_block + AT_LENGTH, (uint32_t)(to->len - p->open_block - AT_BATCHES));
    p->new_bytes += p->kept.len;
}

static bool filter_blocks(struct pass *p, struct hf_slice bytes)
{
    struct hf_reader in = hf_reader(bytes);

    p->is_changed = (p->flags & HF_COMPACT_MERGES) != 0;
    p->old.len = p->fresh.len = 0;
    p->old_bytes = bytes.len;
    p->new_bytes = 0;
    for (uint32_t i = 0; i < p->n_blocks; i++) {
        const struct hf_compact_block *b = block_at(p, i);
        bool ends_pass = (p->flags & HF_COMPACT_ENDS_RANGE) && i + 1 == p->n_blocks;
        struct hf_slice rest = hf_read_bytes(&in, b->at.length);
        struct hf_batch batch;

        p->kept.len = 0;
        while (hf_batch_next(&rest, &batch))
            if (!filter_batch(p, &batch, ends_pass && rest.len == 0))
                return false;
        if (rest.len != 0)
            return false;
        hf_block_put(&p->old, &b->at);
        if (p->kept.len != 0)
            put_kept(p, b);
    }
    return hf_reader_done(&in);
}

void pass_work(struct pass *p, struct hf_slice bytes)
{
    if (count_aborted(p) != 0)
        qsort(p->aborted.data, count_aborted(p), sizeof(struct hf_aborted), compare_aborted);
    if (!(p->phase == MAPPING ? map_blocks : filter_blocks)(p, bytes)) {
        p->result.outcome = PASS_MALFORMED;
    } else if (p->phase == MAPPING || (p->phase == PROBING && !p->is_changed)) {
        advance(p);
    } else {
        p->has_step = p->phase == COPYING || p->next == p->segment_start;
        p->next = p->has_step ? p->next : p->segment_start;
        p->phase = COPYING;
    }
}

/* ---- commands ------------------------------------------------------------------------------------ */

static struct hf_args make_command(struct pass *p, const char *name, const int64_t *numbers, uint32_t n)
{
    p->words[0] = hf_slice_str(name);
    for (uint32_t i = 0; i < n; i++)
        p->words[1 + i] = hf_slice(p->numbers[i], hf_format_int64(p->numbers[i], numbers[i]));
    return (struct hf_args){p->words, 1 + n};
}

struct hf_args pass_command(struct pass *p)
{
    const struct hf_compact_plan *plan = &p->plan;
    struct hf_args step;

    if (p->result.outcome != PASS_RUNNING)
        return (struct hf_args){0};
    if (p->phase == ENDING)
        return make_command(
            p, "_compact-end",
            (int64_t[]){plan->topic, plan->partition, plan->clean_end, plan->until, plan->horizon, p->has_tombstones},
            6);
    if (!p->has_step)
        return make_command(p, "_compact-blocks", (int64_t[]){plan->topic, plan->partition, p->next, plan->until}, 4);
    step = make_command(p, "_compact-step", (int64_t[]){plan->topic, plan->revision, plan->partition, p->next}, 4);
    step.at[step.n++] = hf_buf_slice(&p->old);
    step.at[step.n++] = hf_buf_slice(&p->fresh);
    return step;
}

/* The copy is aligned. */
static void copy_bulk(struct hf_reader *in, struct hf_buf *to)
{
    struct hf_slice bytes = hf_take_bulk(in);

    to->len = 0;
    hf_buf_put(to, bytes.ptr, bytes.len);
}

static uint32_t take_blocks(struct pass *p, struct hf_reader *in)
{
    hf_take_tuple(in, 3);
    p->flags = (unsigned)hf_take_int(in);
    copy_bulk(in, &p->listed);
    copy_bulk(in, &p->aborted);
    if (in->failed) {
        p->result.outcome = PASS_REFUSED;
        return 0;
    }
    p->n_blocks = (uint32_t)(p->listed.len / sizeof(struct hf_compact_block));
    p->references.len = 0;
    for (uint32_t i = 0; i < p->n_blocks; i++)
        hf_buf_put(&p->references, &block_at(p, i)->at, sizeof(struct hf_block));
    if (p->n_blocks == 0)
        advance(p);
    return p->n_blocks;
}

uint32_t pass_take_reply(struct pass *p, struct hf_slice reply, const struct hf_block **blocks)
{
    struct hf_reader in = hf_reader(reply);
    uint32_t n = 0;

    if (p->phase != ENDING && !p->has_step) {
        n = take_blocks(p, &in);
    } else if (hf_take_int(&in) != 1) {
        p->result.outcome = PASS_REFUSED;
    } else if (p->has_step) {
        p->has_step = false;
        p->result.old_bytes += p->old_bytes;
        p->result.new_bytes += p->new_bytes;
        advance(p);
    } else {
        p->result.outcome = PASS_DONE;
    }
    *blocks = (const struct hf_block *)(const void *)p->references.data;
    return n;
}

struct pass_result pass_result(const struct pass *p)
{
    return p->result;
}

struct pass *pass_new(const struct hf_compact_plan *plan, uint32_t keys_max, uint64_t seed)
{
    struct pass *p = hf_calloc(1, sizeof *p);

    p->plan = *plan;
    p->keys = (struct key_map){.seed = seed, .n_max = keys_max};
    p->next = plan->clean_end > plan->first ? plan->clean_end : plan->first;
    if (p->next >= plan->until)
        begin_filtering(p);
    return p;
}

void pass_free(struct pass *p)
{
    struct hf_buf *bufs[] = {&p->listed, &p->references, &p->aborted, &p->old, &p->fresh, &p->kept, &p->scratch};

    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++)
        hf_buf_free(bufs[i]);
    key_map_free(&p->keys);
    hf_free(p);
}
