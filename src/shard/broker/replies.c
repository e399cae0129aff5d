/* replies.c: the final replies of fetches and searches by time, one partition at a time. broker.h has their formats.
 * Any thread. A block that cannot be read is never skipped: the records before it are returned, and the fetch that
 * begins with it fails. A block that the tier has not delivered in time is no error for a consumer, which polls. */
#include "base/mem.h"
#include "base/util.h"
#include "batch/portable.h"
#include "broker/internal.h"
#include "records/tiered.h"

#include <stdlib.h>

#define ABORTED_BYTES 16u

static int64_t word_int(const struct hf_filling *f, uint32_t i)
{
    int64_t value = 0;

    return hf_parse_int64(f->args->at[i], &value) ? value : 0;
}

static void note_failure(struct hf_filling *f, int64_t offset)
{
    f->failure.buf.len = 0;
    hf_reply_errorf(&f->failure, "TRYAGAIN this node cannot read the records of partition %d from offset %lld (%s)",
                    f->fetched.partition, (long long)offset,
                    f->err == HF_E_AGAIN ? "the tier has not delivered them yet" : hf_tiered_strerror(f->err));
}

static void fail(struct hf_filling *f)
{
    f->has_failed = true;
    f->out.buf.len = 0;
    hf_buf_put(&f->out.buf, f->failure.buf.data, f->failure.buf.len);
}

/* Returns false, with f->err set, if the records cannot be decompressed. */
static bool open_batch(struct hf_filling *f, const struct hf_batch *batch, struct hf_batch_reader *reader)
{
    if (hf_batch_open(reader, batch, &f->scratch) != HF_BATCH_OK) {
        f->err = HF_E_CORRUPT;
        return false;
    }
    f->plain_bytes += reader->rest.len;
    return true;
}

/* ---- _fetch -------------------------------------------------------------------------------------- */

/* Returns the bytes that it has added: none if they exceed `room`, except for the first batch of the reply. A batch is
 * converted here, and not when it is appended, because earlier releases and imports have stored such batches too. */
static size_t add_batch(struct hf_filling *f, const struct hf_batch *batch, int64_t room)
{
    struct hf_buf *out = &f->out.buf;
    size_t start = out->len;

    if ((int64_t)batch->bytes.len > room && f->bytes != 0)
        return 0;
    if (!hf_batch_is_portable(batch)) {
        if (f->plain_bytes >= HF_BATCH_PLAIN_BYTES_MAX)
            return 0;
        (void)hf_batch_put_portable(out, batch, &f->scratch);
        f->plain_bytes += f->scratch.len;
    }
    if (out->len == start)
        hf_buf_put(out, batch->bytes.ptr, batch->bytes.len);
    if ((int64_t)(out->len - start) > room && f->bytes != 0)
        out->len = start;
    return out->len - start;
}

static void add_batches(struct hf_filling *f)
{
    int64_t room = word_int(f, 8 + 4 * f->position), total_room = word_int(f, 4) - (int64_t)f->bytes;
    struct hf_buf *out = &f->out.buf;
    size_t error_at, start, added;
    struct hf_batch batch;

    room = room < total_room ? room : total_room;
    hf_reply_array(&f->out, 6);
    hf_reply_int(&f->out, f->fetched.error);
    error_at = out->len - 8;
    hf_reply_int(&f->out, f->fetched.first);
    hf_reply_int(&f->out, f->fetched.stable);
    hf_reply_int(&f->out, f->fetched.end);
    hf_reply_bulk(&f->out, f->fetched.aborted);
    hf_reply_bulk_str(&f->out, "");
    start = out->len;
    while (hf_filling_next(f, &batch) && (added = add_batch(f, &batch, room)) != 0) {
        room -= (int64_t)added;
        f->bytes += added;
        f->records += batch.attributes & HF_BATCH_CONTROL ? 0 : (uint64_t)batch.count;
    }
    hf_store_u32(out->data + start - 4, (uint32_t)(out->len - start));
    if (f->err != 0 && f->err != HF_E_AGAIN && out->len == start)
        hf_store_u64(out->data + error_at, HF_KAFKA_STORAGE_ERROR);
}

/* ---- HF.FETCH ------------------------------------------------------------------------------------ */

struct aborted {
    int64_t producer, first;
    bool has_ended;
};

static int compare_aborted(const void *left, const void *right)
{
    const struct aborted *a = left, *b = right;

    if (a->producer != b->producer)
        return a->producer < b->producer ? -1 : 1;
    return (a->first > b->first) - (a->first < b->first);
}

static struct aborted *sort_aborted(struct hf_slice list)
{
    size_t n = list.len / ABORTED_BYTES;
    struct aborted *all = hf_calloc(n + 1, sizeof *all);

    for (size_t i = 0; i < n; i++) {
        all[i].producer = (int64_t)hf_load_u64(list.ptr + i * ABORTED_BYTES);
        all[i].first = (int64_t)hf_load_u64(list.ptr + i * ABORTED_BYTES + 8);
    }
    qsort(all, n, sizeof *all, compare_aborted);
    return all;
}

/* Reports whether the batch is a marker or part of an aborted transaction. Call it for all batches in order. */
static bool is_hidden(const struct hf_batch *batch, struct aborted *all, size_t n)
{
    struct aborted key = {batch->producer_id, batch->base_offset, false};
    bool is_marker = (batch->attributes & HF_BATCH_CONTROL) != 0;
    size_t low = 0, high = n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (compare_aborted(&all[middle], &key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == 0 || all[low - 1].producer != key.producer || !(batch->attributes & HF_BATCH_TRANSACTIONAL))
        return is_marker;
    all[low - 1].has_ended |= is_marker;
    return is_marker || !all[low - 1].has_ended;
}

static void reply_nullable(struct hf_reply *out, struct hf_slice bytes)
{
    if (bytes.ptr)
        hf_reply_bulk(out, bytes);
    else
        hf_reply_null(out);
}

static void add_record(struct hf_filling *f, struct hf_record *record)
{
    struct hf_record_header header;

    hf_reply_array(&f->out, 5);
    hf_reply_int(&f->out, record->offset);
    hf_reply_int(&f->out, record->timestamp);
    reply_nullable(&f->out, record->key);
    reply_nullable(&f->out, record->value);
    hf_reply_array(&f->out, 2 * record->header_count);
    while (hf_record_next_header(&record->headers, &header)) {
        hf_reply_bulk(&f->out, header.key);
        reply_nullable(&f->out, header.value);
    }
    f->bytes += record->bytes.len;
    f->records++;
}

static bool is_full(const struct hf_filling *f)
{
    return f->records != 0 && f->out.buf.len >= HF_FETCH_BYTES_MAX;
}

/* Adds records until there are `last` in the reply. Returns the offset at which to continue. */
static int64_t add_records_of(struct hf_filling *f, const struct hf_batch *batch, int64_t next, uint64_t last)
{
    struct hf_batch_reader reader;
    struct hf_record record;

    if (!open_batch(f, batch, &reader))
        return next;
    while (hf_batch_read(&reader, &record)) {
        if (record.offset < next)
            continue;
        if (f->records == last || is_full(f))
            return next;
        add_record(f, &record);
        next = record.offset + 1;
    }
    f->err = reader.failed ? HF_E_CORRUPT : 0;
    return reader.failed ? next : hf_batch_last_offset(batch) + 1;
}

static void add_records(struct hf_filling *f)
{
    struct aborted *aborted = sort_aborted(f->fetched.aborted);
    uint64_t before = f->records, last = before + f->count;
    int64_t next = f->fetched.from;
    struct hf_batch batch;
    size_t next_at, mark;

    hf_reply_array(&f->out, 3);
    hf_reply_int(&f->out, f->fetched.partition);
    hf_reply_int(&f->out, 0);
    next_at = f->out.buf.len - 8;
    mark = hf_reply_begin(&f->out, HF_REPLY_ARRAY);
    while (f->records < last && !is_full(f) && f->plain_bytes < HF_BATCH_PLAIN_BYTES_MAX &&
           hf_filling_next(f, &batch)) {
        if (is_hidden(&batch, aborted, f->fetched.aborted.len / ABORTED_BYTES))
            next = hf_batch_last_offset(&batch) + 1;
        else
            next = add_records_of(f, &batch, next, last);
    }
    hf_reply_end(&f->out, mark, (uint32_t)(f->records - before));
    hf_store_u64(f->out.buf.data + next_at, (uint64_t)next);
    hf_free(aborted);
    if (f->err == 0 || next != f->fetched.from)
        return;
    note_failure(f, next);
    if (f->err == HF_E_CORRUPT || f->err == HF_E_NOENT) /* damage, which may last, is reported at once */
        fail(f);
}

static void add_client_partition(struct hf_filling *f)
{
    struct hf_fetch_words words;

    if (f->position == 0 && hf_fetch_parse(f->args, &words) == NULL) {
        f->count = (uint64_t)words.count;
        f->n_partitions = words.n_partitions;
    }
    add_records(f);
    if (f->position + 1 == f->n_partitions && f->failure.buf.len != 0 && f->records == 0)
        fail(f);
}

/* ---- searches by time ---------------------------------------------------------------------------- */

struct found {
    int64_t offset, timestamp; /* -1 = none */
};

static struct found search(struct hf_filling *f, int64_t time)
{
    bool wants_greatest = time == HF_TIME_GREATEST;
    struct found found = {-1, -1};
    struct hf_batch_reader reader;
    struct hf_record record;
    struct hf_batch batch;

    while (hf_filling_next(f, &batch)) {
        bool is_candidate = wants_greatest ? batch.max_timestamp > found.timestamp : batch.max_timestamp >= time;

        if (!is_candidate || (batch.attributes & HF_BATCH_CONTROL) || !open_batch(f, &batch, &reader))
            continue;
        while (hf_batch_read(&reader, &record) && record.offset < f->fetched.until) {
            if (record.offset < f->fetched.from)
                continue;
            if (wants_greatest && record.timestamp > found.timestamp)
                found = (struct found){record.offset, record.timestamp};
            else if (!wants_greatest && record.timestamp >= time)
                return (struct found){record.offset, record.timestamp};
        }
        f->err = reader.failed ? HF_E_CORRUPT : 0;
    }
    return f->err == 0 ? found : (struct found){-1, -1};
}

static void add_offset(struct hf_filling *f)
{
    int64_t time = word_int(f, 4 + 3 * f->position);
    bool is_edge = time == HF_TIME_END || time == HF_TIME_FIRST;
    struct found found = is_edge ? (struct found){f->fetched.from, -1} : search(f, time);

    hf_reply_array(&f->out, 3);
    hf_reply_int(&f->out, f->err != 0 ? HF_KAFKA_STORAGE_ERROR : f->fetched.error);
    hf_reply_int(&f->out, found.offset);
    hf_reply_int(&f->out, found.timestamp);
}

static void add_sought(struct hf_filling *f)
{
    struct found found = search(f, word_int(f, 3));

    if (f->err != 0) {
        note_failure(f, f->fetched.from);
        fail(f);
    } else {
        hf_reply_int(&f->out, found.offset >= 0 ? found.offset : f->fetched.until);
    }
}

const struct hf_reply_form hf_reply_forms[HF_FILLERS] = {
    {"_fetch", false, add_batches, true},
    {"hf.fetch", true, add_client_partition, false},
    {"_offsets", true, add_offset, false},
    {"hf.topic|seek", true, add_sought, false},
};
