/* fetched.c: the encoding of a partition's result in the replies of _fetch and _offsets. It is one bulk string:
 *
 *   u16 error, u32 partition, i64 first, stable, end, from and until, bytes pieces, bytes aborted
 *
 * A piece is `bytes` with batches, or empty `bytes` followed by the reference to a block. */
#include "topic/handlers.h"

#define AT_PIECES (1 + 4 + 2 + 4 + 5 * 8) /* from the tag of the bulk string */

void fetched_begin(struct fetched_writer *w, struct hf_reply *out, enum hf_kafka_error error, int64_t index,
                   const struct partition *p, int64_t from, int64_t until)
{
    int64_t offsets[] = {p != NULL ? p->first : -1, p != NULL ? partition_stable(p) : -1, p != NULL ? p->end : -1, from,
                         until};

    *w = (struct fetched_writer){.to = &out->buf, .start = out->buf.len};
    hf_buf_put_u8(w->to, HF_REPLY_BULK);
    hf_buf_put_u32(w->to, 0);
    hf_buf_put_u16(w->to, (uint16_t)error);
    hf_buf_put_u32(w->to, (uint32_t)index);
    for (size_t i = 0; i < sizeof offsets / sizeof offsets[0]; i++)
        hf_buf_put_u64(w->to, (uint64_t)offsets[i]);
    hf_buf_put_u32(w->to, 0);
}

/* Stores the length of the `bytes` that begin at this position and end with the buffer. */
static void close_bytes(struct hf_buf *b, size_t position)
{
    hf_store_u32(b->data + position, (uint32_t)(b->len - position - 4));
}

void fetched_add_batch(struct fetched_writer *w, struct hf_slice batch)
{
    if (w->open_piece == 0) {
        w->open_piece = w->to->len;
        hf_buf_put_u32(w->to, 0);
    }
    hf_buf_put(w->to, batch.ptr, batch.len);
    close_bytes(w->to, w->open_piece);
}

void fetched_add_block(struct fetched_writer *w, const struct hf_block *block)
{
    w->open_piece = 0;
    hf_buf_put_u32(w->to, 0);
    hf_block_put(w->to, block);
}

void fetched_end(struct fetched_writer *w, struct hf_slice aborted)
{
    close_bytes(w->to, w->start + AT_PIECES);
    hf_buf_put_slice(w->to, aborted);
    close_bytes(w->to, w->start + 1);
}

bool hf_fetched_begin(struct hf_reader *reply, uint32_t *n_partitions)
{
    if (hf_read_u8(reply) != HF_REPLY_ARRAY)
        return false;
    *n_partitions = hf_read_u32(reply);
    return !reply->failed;
}

bool hf_fetched_read(struct hf_reader *reply, struct hf_fetched *out)
{
    struct hf_reader in;

    if (hf_read_u8(reply) != HF_REPLY_BULK)
        return false;
    in = hf_reader(hf_read_slice(reply));
    out->error = (enum hf_kafka_error)(int16_t)hf_read_u16(&in);
    out->partition = (int32_t)hf_read_u32(&in);
    out->first = hf_payload_int64(&in);
    out->stable = hf_payload_int64(&in);
    out->end = hf_payload_int64(&in);
    out->from = hf_payload_int64(&in);
    out->until = hf_payload_int64(&in);
    out->pieces = hf_read_slice(&in);
    out->aborted = hf_read_slice(&in);
    return hf_reader_done(&in);
}

bool hf_fetched_next(struct hf_reader *pieces, struct hf_piece *out)
{
    if (!has_more(pieces))
        return false;
    *out = (struct hf_piece){.batches = hf_read_slice(pieces)};
    if (out->batches.len == 0)
        hf_block_read(pieces, &out->block);
    return !pieces->failed;
}

struct hf_slice hf_fetched_cut(const struct hf_fetched *f, struct hf_slice batches)
{
    struct hf_slice result = hf_slice(batches.ptr, 0);
    struct hf_batch batch;

    while (hf_batch_next(&batches, &batch) && batch.base_offset < f->until) {
        if (hf_batch_last_offset(&batch) < f->from)
            result.ptr = batches.ptr;
        else
            result.len += batch.bytes.len;
    }
    return result;
}
