/* wait.c: the encoding of hf_wait_header (carrier.h). */
#include "command/carrier.h"
#include "command/command.h"

#define IS_UNCERTAIN 1u
#define HAS_STOOD    2u

void hf_wait_header_put(struct hf_buf *to, const struct hf_wait_header *header)
{
    hf_buf_put_u64(to, header->timeout_ms);
    hf_buf_put_u64(to, header->ticket);
    hf_buf_put_u64(to, header->session);
    hf_buf_put_u64(to, header->seq);
    hf_buf_put_u8(to, (uint8_t)((header->is_uncertain ? IS_UNCERTAIN : 0) | (header->has_stood ? HAS_STOOD : 0)));
    hf_buf_put(to, header->known.ptr, header->known.len);
}

bool hf_wait_header_read(struct hf_slice bytes, struct hf_wait_header *out)
{
    struct hf_reader in = hf_reader(bytes);
    uint8_t flags;

    out->timeout_ms = hf_read_u64(&in);
    out->ticket = hf_read_u64(&in);
    out->session = hf_read_u64(&in);
    out->seq = hf_read_u64(&in);
    flags = hf_read_u8(&in);
    out->is_uncertain = (flags & IS_UNCERTAIN) != 0;
    out->has_stood = (flags & HAS_STOOD) != 0;
    out->known = hf_read_bytes(&in, hf_reader_left(&in));
    return !in.failed && out->known.len % 8 == 0;
}
