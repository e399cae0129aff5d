/* fetch.c: the state's side of a fetch. It returns the batches of the tail and references to blocks, and never reads a
 * file. */
#include "topic/handlers.h"

#include "topic/fence.h"
#include "topic/realm.h"
#include "value/claim.h"

#define COUNT_DEFAULT 100
#define LOADED_MAX    (2 * (int64_t)HF_FETCH_BYTES_MAX)
#define FETCH_WORDS   5u /* of _fetch, before the first partition */

struct fetch {
    struct hf_store *store;
    struct hf_reply *out;
    bool is_committed;
    int64_t bytes_max, bytes; /* of all partitions */
    int64_t loaded;           /* the bytes that do not count as well: whole blocks, and lists of aborted transactions */
    /* The same for the partitions that begin in the tier. It may not deliver them, so they take no room from others. */
    int64_t remote_bytes, remote_loaded;
    bool is_ready; /* there is an error, or more than fits */
    struct hf_buf aborted;
    /* The current partition. */
    struct fetched_writer writer;
    int64_t from, until;
    int64_t room;    /* bytes */
    int64_t count;   /* records that are still wanted */
    int64_t covered; /* the offset after the last piece */
};

/* The caller cuts a block, so the first one of a partition need not fit. A later one must, or the next fetch would load
 * it again. */
static bool fits(const struct fetch *f, int64_t bytes, bool is_block)
{
    if (f->loaded >= LOADED_MAX)
        return false;
    return is_block && f->covered == f->from ? f->room > 0 : bytes <= f->room;
}

/* Accounts for a piece with these offsets. Returns false if it is not wanted. */
static bool takes(struct fetch *f, int64_t first, int64_t last, int64_t n_records, int64_t bytes, bool is_block)
{
    int64_t start = first > f->from ? first : f->from, end = last < f->until ? last + 1 : f->until;

    if (first >= f->until)
        return false;
    if (is_block) /* an estimate of the part that counts */
        bytes = (int64_t)((double)bytes * ((double)(end - start) / (double)(last + 1 - first))) + 1;
    if (f->count <= 0 || (f->bytes != 0 && !fits(f, bytes, is_block))) {
        f->is_ready = true;
        f->count = 0;
        return false;
    }
    f->room -= bytes;
    f->bytes += bytes;
    n_records -= (last + 1 - first) - (end - start); /* those that are certain to be within the range */
    f->count -= n_records > 0 ? n_records : 0;
    f->covered = end;
    return true;
}

static bool take_block(void *data, const struct hf_item *item)
{
    struct fetch *f = data;
    struct block b = block_decode(item);

    if (!takes(f, b.first, b.last, b.n_records, b.at.length, true))
        return false;
    f->loaded += b.at.length;
    fetched_add_block(&f->writer, &b.at);
    return true;
}

static bool take_batch(void *data, const struct hf_item *item)
{
    struct fetch *f = data;
    struct hf_batch batch = tail_decode(item).batch;

    if (!takes(f, batch.base_offset, hf_batch_last_offset(&batch), batch_records(&batch), (int64_t)batch.bytes.len,
               false))
        return false;
    fetched_add_batch(&f->writer, batch.bytes);
    return true;
}

static void fail_partition(struct fetch *f, enum hf_kafka_error error, int64_t index, const struct partition *p)
{
    fetched_begin(&f->writer, f->out, error, index, p, -1, -1);
    fetched_end(&f->writer, hf_slice(NULL, 0));
    f->is_ready = true;
}

static bool is_remote(struct hf_store *s, const struct partition *p, uint64_t rank)
{
    struct hf_segment segment;
    struct block b;

    return block_at(s, p, rank, &b) && hf_segment_get(s, b.at.segment, &segment) && segment.place == HF_SEGMENT_REMOTE;
}

static void swap_totals(struct fetch *f)
{
    int64_t bytes = f->bytes, loaded = f->loaded;

    f->bytes = f->remote_bytes;
    f->loaded = f->remote_loaded;
    f->remote_bytes = bytes;
    f->remote_loaded = loaded;
}

/* If an open transaction follows a gap, no batch leads the client to the stable offset. */
static bool is_in_gap_before_open(struct hf_store *s, const struct partition *p, int64_t offset)
{
    return offset >= p->first && offset < p->first_open &&
           hf_partition_distance(s, p->topic, p->index, offset, p->first_open) == 0;
}

static void fetch_partition(struct fetch *f, const struct partition *p, int64_t offset, int64_t bytes_max,
                            int64_t count)
{
    struct hf_slice blocks = PART(p, PART_BLOCKS), tail = PART(p, PART_TAIL);
    int64_t until = f->is_committed ? partition_stable(p) : p->end;
    bool has_blocks = offset < until && p->bytes != p->tail_bytes;
    uint64_t rank = has_blocks ? part_rank(f->store, blocks, offset) : 0;
    bool begins_remote = has_blocks && is_remote(f->store, p, rank);

    if (begins_remote)
        swap_totals(f);
    f->from = f->covered = offset;
    f->until = until;
    f->room = bytes_max < f->bytes_max - f->bytes ? bytes_max : f->bytes_max - f->bytes;
    f->count = count;
    f->aborted.len = 0;
    fetched_begin(&f->writer, f->out, HF_KAFKA_NONE, p->index, p, f->from, f->until);
    if (has_blocks)
        hf_store_items_walk(f->store, blocks, rank, UINT64_MAX, false, take_block, f);
    if (f->covered < f->until && p->tail_bytes != 0)
        hf_store_items_walk(f->store, tail, part_rank(f->store, tail, offset), UINT64_MAX, false, take_batch, f);
    if (f->is_committed && f->covered > f->from)
        transaction_list_aborted(f->store, p, f->from, f->covered, &f->aborted);
    f->loaded += (int64_t)f->aborted.len;
    fetched_end(&f->writer, hf_buf_slice(&f->aborted));
    if (begins_remote)
        swap_totals(f);
}

/* A position in the gap that the next batch will leave is valid: it is from before a restore. A realm that has
 * not applied the restore yet does not know the end of that gap. */
static bool is_in_range(struct hf_store *s, const struct partition *p, int64_t offset)
{
    return offset >= p->first &&
           (offset <= p->end || offset <= fence_next_offset(s, p) || hf_broker_realm_is_behind(s));
}

/* The broker loads the blocks, and copies the batches into the final reply. The tier may be slow to deliver them. */
static void expect_records(const struct fetch *f)
{
    int64_t bytes = f->loaded + f->bytes + f->remote_loaded + f->remote_bytes;

    if (f->out->claim == NULL || bytes <= HF_CLAIM_FREE_BYTES)
        return;
    if (f->remote_loaded != 0)
        hf_claim_set_aside(f->out->claim);
    (void)hf_reply_expect(f->out, hf_claim_clamp(f->out->claim, (size_t)bytes));
}

static void reply_name(struct hf_reply *out, struct hf_buf *scratch, struct hf_slice topic, int64_t index)
{
    scratch->len = 0;
    hf_partition_feed_name(scratch, topic, (uint32_t)index);
    hf_reply_bulk(out, hf_buf_slice(scratch));
}

/* ---- _fetch -------------------------------------------------------------------------------------- */

static bool is_fetch(const struct hf_args *args)
{
    return words_match(&(struct hf_args){args->at, FETCH_WORDS}, 1, "fiii") && words_match(args, FETCH_WORDS, "biii");
}

bool topic_fetch_waits(const struct hf_args *args, struct hf_waits *out)
{
    *out = (struct hf_waits){.timeout_ms = word_int(args, 2), .is_shared = true};
    return out->timeout_ms > 0;
}

static int64_t clamp(int64_t value, int64_t max)
{
    return value < 0 ? 0 : value < max ? value : max;
}

TOPIC_READ(topic_read_fetch)
{
    struct fetch f = {.store = cx->store, .out = out};
    uint32_t n = (args->n - FETCH_WORDS) / 4;
    size_t start = out->buf.len;
    struct topic t = {0};
    unsigned before;
    bool is_short;

    if (!is_fetch(args)) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    before = hf_broker_enter(cx->store);
    f.is_committed = word_int(args, 1) != 0;
    f.bytes_max = clamp(word_int(args, 4), HF_FETCH_BYTES_MAX);
    hf_reply_array(out, n);
    for (uint32_t i = FETCH_WORDS; i < args->n; i += 4) {
        int64_t index = word_int(args, i + 1), offset = word_int(args, i + 2);
        struct problem problem;
        struct partition p;

        problem.error = HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        if (((t.id == 0 || !hf_slice_eq(args->at[i], topic_name(&t))) && !topic_get(cx->store, args->at[i], &t)) ||
            !partition_require(cx->store, &t, index, &p, &problem))
            fail_partition(&f, problem.error, index, NULL);
        else if (!is_in_range(cx->store, &p, offset))
            fail_partition(&f, HF_KAFKA_OFFSET_OUT_OF_RANGE, index, &p);
        else
            fetch_partition(&f, &p, is_in_gap_before_open(cx->store, &p, offset) ? p.first_open : offset,
                            clamp(word_int(args, i + 3), HF_FETCH_BYTES_MAX), INT64_MAX);
    }
    is_short = n != 0 && !f.is_ready && f.bytes + f.remote_bytes < word_int(args, 3);
    if (is_short && word_int(args, 2) == HF_FETCH_IF_READY) {
        out->buf.len = start;
        hf_reply_null(out);
    } else if (is_short && cx->may_wait) {
        out->buf.len = start;
        hf_reply_push(out, n);
        for (uint32_t i = FETCH_WORDS; i < args->n; i += 4)
            reply_name(out, &f.aborted, args->at[i], word_int(args, i + 1));
    } else {
        expect_records(&f);
    }
    hf_buf_free(&f.aborted);
    hf_store_select(cx->store, before);
}

/* ---- HF.FETCH ------------------------------------------------------------------------------------ */

const char *hf_fetch_parse(const struct hf_args *args, struct hf_fetch_words *out)
{
    uint32_t i = 2;
    int64_t n;

    *out = (struct hf_fetch_words){.count = COUNT_DEFAULT, .block_ms = -1, .is_committed = true};
    for (; i + 1 < args->n && hf_arg_int64(args, i, &n); i += 2, out->n_partitions++)
        if (!hf_arg_is(args, i + 1, "FIRST") && !hf_arg_is(args, i + 1, "END") &&
            (!hf_arg_int64(args, i + 1, &n) || n < 0))
            return "ERR an offset must be an integer from 0, FIRST or END";
    for (; i < args->n; i++) {
        if (hf_arg_is(args, i, "COUNT") && i + 1 < args->n) {
            if (!hf_arg_int64(args, ++i, &out->count) || out->count < 1)
                return "ERR COUNT must be a positive integer";
        } else if (hf_arg_is(args, i, "BLOCK") && i + 1 < args->n) {
            if (!hf_arg_int64(args, ++i, &out->block_ms) || out->block_ms < 0 || out->block_ms > INT64_MAX / 2)
                return "ERR timeout is not an integer or out of range";
        } else if (hf_arg_is(args, i, "UNCOMMITTED")) {
            out->is_committed = false;
        } else {
            return HF_ERR_SYNTAX;
        }
    }
    return out->n_partitions != 0 ? NULL : HF_ERR_SYNTAX;
}

bool topic_client_fetch_waits(const struct hf_args *args, struct hf_waits *out)
{
    struct hf_fetch_words words;

    if (hf_fetch_parse(args, &words) != NULL || words.block_ms < 0)
        return false;
    *out = (struct hf_waits){.timeout_ms = words.block_ms, .is_shared = true};
    return true;
}

/* Gets the partition that word i names, and its offset. */
static bool find_position(const struct fetch *f, const struct topic *t, const struct hf_args *args, uint32_t i,
                          struct partition *p, int64_t *offset, struct problem *problem)
{
    if (!partition_require(f->store, t, word_int(args, i), p, problem))
        return false;
    if (!hf_arg_int64(args, i + 1, offset))
        *offset = hf_arg_is(args, i + 1, "FIRST") ? p->first : f->is_committed ? partition_stable(p) : p->end;
    if (is_in_gap_before_open(f->store, p, *offset))
        *offset = p->first_open;
    return is_in_range(f->store, p, *offset) ||
           topic_fail(problem, HF_KAFKA_OFFSET_OUT_OF_RANGE,
                      "partition %u begins at offset %lld and ends at %lld, so %lld is out of range", p->index,
                      (long long)p->first, (long long)p->end, (long long)*offset);
}

/* END must keep its present meaning while the command waits. */
static void reply_waits(struct fetch *f, const struct topic *t, const struct hf_args *args, uint32_t n_partitions)
{
    size_t mark = hf_reply_begin(f->out, HF_REPLY_PUSH);
    uint32_t n = n_partitions;

    for (uint32_t i = 2; i < 2 + 2 * n_partitions; i += 2) {
        struct problem problem;
        struct partition p;
        int64_t offset;
        char text[24];

        reply_name(f->out, &f->aborted, topic_name(t), word_int(args, i));
        if (hf_arg_is(args, i + 1, "END") && find_position(f, t, args, i, &p, &offset, &problem)) {
            hf_reply_int(f->out, i + 1);
            hf_reply_bulk(f->out, hf_slice(text, hf_format_int64(text, offset)));
            n += 2;
        }
    }
    hf_reply_end(f->out, mark, n);
}

TOPIC_READ(topic_read_client_fetch)
{
    struct fetch f = {.store = cx->store, .out = out, .bytes_max = HF_FETCH_BYTES_MAX};
    struct hf_fetch_words words;
    const char *error = hf_fetch_parse(args, &words);
    size_t start = out->buf.len;
    struct problem problem;
    struct topic t;
    unsigned before;
    bool is_ok;

    if (error != NULL) {
        hf_reply_error(out, error);
        return;
    }
    before = hf_broker_enter(cx->store);
    f.is_committed = words.is_committed;
    is_ok = topic_require(cx->store, args->at[1], &t, &problem);
    hf_reply_array(out, words.n_partitions);
    for (uint32_t i = 0; is_ok && i < words.n_partitions; i++) {
        struct partition p;
        int64_t offset;

        is_ok = find_position(&f, &t, args, 2 + 2 * i, &p, &offset, &problem);
        if (is_ok)
            fetch_partition(&f, &p, offset, HF_FETCH_BYTES_MAX, words.count);
    }
    if (!is_ok) {
        out->buf.len = start;
        topic_reply_problem(out, &problem);
    } else if (cx->may_wait && f.bytes + f.remote_bytes == 0) {
        out->buf.len = start;
        reply_waits(&f, &t, args, words.n_partitions);
    } else {
        expect_records(&f);
    }
    hf_buf_free(&f.aborted);
    hf_store_select(cx->store, before);
}
