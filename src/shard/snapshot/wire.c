/* wire.c: writes and reads the messages described in wire.h. */
#include "snapshot/wire.h"

#include "base/assert.h"

static void put_info(struct hf_buf *out, const struct hf_snapshot_info *info)
{
    HF_ASSERT(info->configuration.len <= HF_COPY_CONFIGURATION_MAX);
    hf_buf_put_u64(out, info->index);
    hf_buf_put_u64(out, info->term);
    hf_buf_put_u64(out, info->configuration_index);
    hf_buf_put_u64(out, info->bytes);
    hf_buf_put_u32(out, info->level);
    hf_buf_put(out, info->digest, sizeof(info->digest));
    hf_buf_put(out, info->history, sizeof(info->history));
    hf_buf_put_slice(out, info->configuration);
}

void hf_transfer_put(struct hf_buf *out, const struct hf_transfer_wire *w)
{
    hf_buf_put_u64(out, w->offer);
    switch (w->type) {
    case HF_TRANSFER_OFFER:
        hf_buf_put_u64(out, w->epoch);
        hf_buf_put_u64(out, w->counter);
        hf_buf_put_u64(out, w->at_least);
        hf_buf_put_u64(out, w->window);
        put_info(out, &w->info);
        break;
    case HF_TRANSFER_WANT:
        hf_buf_put_u64(out, w->offset);
        hf_buf_put_u64(out, w->window);
        break;
    case HF_TRANSFER_DATA:
    case HF_TRANSFER_ACK:
        hf_buf_put_u64(out, w->offset);
        break;
    case HF_TRANSFER_END:
        hf_buf_put(out, w->hash, sizeof(w->hash));
        break;
    case HF_TRANSFER_VERIFYING:
        hf_buf_put_u64(out, w->done);
        hf_buf_put_u64(out, w->total);
        break;
    case HF_TRANSFER_VERIFIED:
        put_info(out, &w->info);
        break;
    case HF_TRANSFER_FAILED:
        hf_buf_put_u8(out, (uint8_t)w->reason);
        hf_buf_put(out, w->why, strnlen(w->why, HF_COPY_WHY_MAX));
        break;
    case HF_TRANSFER_LIST:
    case HF_TRANSFER_BLOCKS:
        if (w->type == HF_TRANSFER_BLOCKS)
            hf_buf_put_u8(out, (uint8_t)w->page);
        hf_buf_put_u64(out, w->block.segment);
        hf_buf_put_u64(out, w->block.position);
        hf_buf_put_u64(out, w->last_segment);
        break;
    case HF_TRANSFER_READ:
        hf_block_put(out, &w->block);
        break;
    case HF_TRANSFER_SEGMENTS:
    case HF_TRANSFER_READY:
    case HF_TRANSFER_BYTES:
        break;
    }
}

static void read_fixed(struct hf_reader *in, uint8_t out[16])
{
    const uint8_t *p = hf_reader_take(in, 16);

    if (p != NULL)
        memcpy(out, p, 16);
}

/* False: not what a copy can be like. */
static bool read_info(struct hf_reader *in, struct hf_snapshot_info *info)
{
    info->index = hf_read_u64(in);
    info->term = hf_read_u64(in);
    info->configuration_index = hf_read_u64(in);
    info->bytes = hf_read_u64(in);
    info->level = hf_read_u32(in);
    read_fixed(in, info->digest);
    read_fixed(in, info->history);
    info->configuration = hf_read_slice(in);
    /* A file's offsets are signed where files are read and written. */
    return info->index != 0 && info->term != 0 && info->configuration_index <= info->index && info->bytes != 0 &&
           info->bytes <= INT64_MAX && info->configuration.len <= HF_COPY_CONFIGURATION_MAX;
}

static bool read_failed(struct hf_reader *in, struct hf_transfer_wire *w)
{
    uint8_t reason = hf_read_u8(in);
    struct hf_slice why = hf_read_bytes(in, hf_reader_left(in));

    if (reason < HF_TRANSFER_REFUSED || reason > HF_TRANSFER_GIVEN_UP || why.len > HF_COPY_WHY_MAX)
        return false;
    w->reason = (enum hf_transfer_reason)reason;
    for (size_t i = 0; i < why.len; i++)
        w->why[i] = (char)(why.ptr[i] >= 0x20 && why.ptr[i] <= 0x7e ? why.ptr[i] : '?');
    w->why[why.len] = '\0';
    return true;
}

static bool read_block(struct hf_reader *in, struct hf_block *block)
{
    hf_block_read(in, block);
    return !in->failed && block->segment != 0 && block->length != 0 && block->length <= HF_COPY_BLOCK_BYTES_MAX &&
           block->position <= (uint64_t)INT64_MAX - block->length;
}

static void read_cursor(struct hf_reader *in, struct hf_transfer_wire *w)
{
    w->block.segment = hf_read_u64(in);
    w->block.position = hf_read_u64(in);
    w->last_segment = hf_read_u64(in);
}

static bool read_page(struct hf_reader *in, struct hf_transfer_wire *w)
{
    uint8_t page = hf_read_u8(in);
    struct hf_reader references;
    struct hf_block block;

    read_cursor(in, w);
    w->bytes = hf_read_bytes(in, hf_reader_left(in));
    if (page > HF_TRANSFER_UNREADABLE || w->bytes.len > HF_COPY_PAGE_BLOCKS * HF_BLOCK_REFERENCE_BYTES)
        return false;
    w->page = (enum hf_transfer_page)page;
    for (references = hf_reader(w->bytes); hf_reader_left(&references) != 0;) {
        if (!read_block(&references, &block))
            return false;
    }
    return true;
}

static bool read_body(struct hf_reader *in, struct hf_transfer_wire *w)
{
    switch (w->type) {
    case HF_TRANSFER_OFFER:
        w->epoch = hf_read_u64(in);
        w->counter = hf_read_u64(in);
        w->at_least = hf_read_u64(in);
        w->window = hf_read_u64(in);
        return read_info(in, &w->info) && w->window != 0 && w->at_least <= w->info.index;
    case HF_TRANSFER_WANT:
        w->offset = hf_read_u64(in);
        w->window = hf_read_u64(in);
        return w->window != 0;
    case HF_TRANSFER_DATA:
        w->offset = hf_read_u64(in);
        w->bytes = hf_read_bytes(in, hf_reader_left(in));
        return w->bytes.len != 0;
    case HF_TRANSFER_ACK:
        w->offset = hf_read_u64(in);
        return true;
    case HF_TRANSFER_END:
        read_fixed(in, w->hash);
        return true;
    case HF_TRANSFER_VERIFYING:
        w->done = hf_read_u64(in);
        w->total = hf_read_u64(in);
        return true;
    case HF_TRANSFER_VERIFIED:
        return read_info(in, &w->info);
    case HF_TRANSFER_FAILED:
        return read_failed(in, w);
    case HF_TRANSFER_SEGMENTS:
    case HF_TRANSFER_READY:
        return true;
    case HF_TRANSFER_LIST:
        read_cursor(in, w);
        return true;
    case HF_TRANSFER_BLOCKS:
        return read_page(in, w);
    case HF_TRANSFER_READ:
        return read_block(in, &w->block);
    case HF_TRANSFER_BYTES:
        w->bytes = hf_read_bytes(in, hf_reader_left(in));
        return true;
    }
    return false;
}

int hf_transfer_decode(uint8_t type, struct hf_slice payload, struct hf_transfer_wire *out)
{
    struct hf_reader in = hf_reader(payload);

    if (type < HF_TRANSFER_OFFER || type > HF_TRANSFER_BYTES)
        return HF_E_INVALID;
    *out = (struct hf_transfer_wire){.type = (enum hf_transfer_message)type};
    out->offer = hf_read_u64(&in);
    if (!read_body(&in, out) || !hf_reader_done(&in))
        return HF_E_INVALID;
    return 0;
}
