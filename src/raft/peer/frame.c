/* frame.c: writes and reads the frames described in frame.h. */
#include "peer/frame.h"

#include "base/assert.h"
#include "base/util.h"

/* A reassembly buffer larger than this is freed after its message. */
#define BULK_KEEP_BYTES (1u << 20)
/* A message of one frame of this size also arrives in that buffer, which its receiver may take over. */
#define BULK_BYTES_MIN (32u << 10)

static const uint8_t magic[8] = {'H', 'O', 'L', 'D', 'F', 'A', 'S', 'T'};

void hf_frame_put_preface(struct hf_buf *out)
{
    hf_buf_put(out, magic, sizeof(magic));
    hf_buf_put_u16(out, HF_FRAMING_VERSION);
    hf_buf_put_u16(out, 0);
}

void hf_frame_put_before(struct hf_buf *out, uint8_t type, uint8_t flags, uint16_t sequence,
                         const struct hf_slice *parts, size_t n, struct hf_slice rest)
{
    size_t start = out->len, len = 0;
    uint8_t *header;
    uint32_t crc;

    for (size_t i = 0; i < n; i++)
        len += parts[i].len;
    HF_ASSERT(len + rest.len <= HF_PEER_FRAME_BYTES);
    hf_buf_reserve(out, HF_FRAME_HEADER_BYTES + len);
    out->len += HF_FRAME_HEADER_BYTES;
    for (size_t i = 0; i < n; i++)
        hf_buf_put(out, parts[i].ptr, parts[i].len);
    header = out->data + start;
    hf_store_u32(header, (uint32_t)(len + rest.len));
    header[4] = type;
    header[5] = flags;
    hf_store_u16(header + 6, sequence);
    crc = hf_crc32c(0, header, 8);
    hf_store_u32(header + 8, crc);
    crc = hf_crc32c(crc, header + HF_FRAME_HEADER_BYTES, len);
    hf_store_u32(header + 12, rest.len != 0 ? hf_crc32c(crc, rest.ptr, rest.len) : crc);
}

/* ---- reading ------------------------------------------------------------------------------------- */

void hf_frame_reader_init(struct hf_frame_reader *r, size_t frame_bytes_max, uint64_t message_bytes_max)
{
    *r = (struct hf_frame_reader){.frame_bytes_max = frame_bytes_max, .message_bytes_max = message_bytes_max};
}

void hf_frame_reader_free(struct hf_frame_reader *r)
{
    hf_buf_free(&r->partial);
    hf_buf_free(&r->bulk);
    *r = (struct hf_frame_reader){0};
}

void hf_frame_reader_input(struct hf_frame_reader *r, struct hf_slice bytes)
{
    HF_ASSERT(r->input.len == 0);
    r->input = bytes;
}

size_t hf_frame_reader_midway(const struct hf_frame_reader *r)
{
    return (r->is_bulk_spent ? 0 : r->bulk.len) + (r->is_partial_spent ? 0 : r->partial.len);
}

size_t hf_frame_reader_memory(const struct hf_frame_reader *r)
{
    return r->partial.cap + r->bulk.cap;
}

static int fail(struct hf_frame_reader *r, const char *error)
{
    r->error = error;
    return HF_E_INVALID;
}

/* Returns the first n unconsumed bytes contiguously, or NULL if they have not all arrived. Bytes are copied only if a
 * frame spans chunks. */
static const uint8_t *peek(struct hf_frame_reader *r, size_t n)
{
    size_t missing;

    if (r->partial.len == 0 && r->input.len >= n)
        return r->input.ptr;
    if (r->partial.len < n) {
        missing = n - r->partial.len;
        if (missing > r->input.len)
            missing = r->input.len;
        hf_buf_put(&r->partial, r->input.ptr, missing);
        r->input = hf_slice(r->input.ptr + missing, r->input.len - missing);
    }
    return r->partial.len >= n ? r->partial.data : NULL;
}

static void consume(struct hf_frame_reader *r, size_t n)
{
    if (r->partial.len == 0) {
        HF_ASSERT(r->input.len >= n);
        r->input = hf_slice(r->input.ptr + n, r->input.len - n);
    } else {
        HF_ASSERT(r->partial.len == n); /* peek never takes more than it was asked for */
        r->is_partial_spent = true;
    }
}

/* Releases the buffer of the message that was returned last. */
static void release_spent(struct hf_frame_reader *r)
{
    if (r->is_partial_spent)
        r->partial.len = 0;
    r->is_partial_spent = false;
    if (r->is_bulk_spent && r->bulk.cap > BULK_KEEP_BYTES)
        hf_buf_free(&r->bulk);
    else if (r->is_bulk_spent)
        r->bulk.len = 0;
    r->is_bulk_spent = false;
}

static int read_preface(struct hf_frame_reader *r)
{
    const uint8_t *p = peek(r, HF_PREFACE_BYTES);

    if (p == NULL) {
        /* Check a partial preface too, so that a stranger that sends a few wrong bytes is rejected immediately. */
        size_t n = r->partial.len < sizeof(magic) ? r->partial.len : sizeof(magic);

        return n != 0 && memcmp(r->partial.data, magic, n) != 0 ? fail(r, "does not use this protocol") : 0;
    }
    if (memcmp(p, magic, sizeof(magic)) != 0)
        return fail(r, "does not use this protocol");
    if (hf_load_u16(p + 8) != HF_FRAMING_VERSION) {
        r->error = "uses another framing version";
        return HF_E_VERSION;
    }
    if (hf_load_u16(p + 10) != 0)
        return fail(r, "unknown preface");
    consume(r, HF_PREFACE_BYTES);
    r->has_preface = true;
    return 1;
}

/* Validates the header as far as possible before its payload has arrived. */
static int check_header(struct hf_frame_reader *r, const uint8_t *header)
{
    uint8_t type = header[4], flags = header[5];
    size_t len = hf_load_u32(header);

    if (hf_load_u32(header + 8) != hf_crc32c(0, header, 8))
        return fail(r, "wrong frame header checksum");
    if (len > r->frame_bytes_max)
        return fail(r, "frame longer than the limit");
    if (hf_load_u16(header + 6) != r->sequence)
        return fail(r, "frame out of sequence");
    if ((flags & ~(HF_FRAME_MORE | HF_FRAME_CONTINUED | HF_FRAME_URGENT)) != 0)
        return fail(r, "unknown frame flags");
    if (type >= HF_FRAME_OWN_TYPES) {
        if (type > HF_FRAME_ALIVE)
            return fail(r, "unknown frame type");
        if (flags != 0)
            return fail(r, "flags on a frame type that allows none");
        return type == HF_FRAME_KEEPALIVE && len != 0 ? fail(r, "keepalive with content") : 0;
    }
    if ((flags & HF_FRAME_URGENT) != 0) {
        if (flags != HF_FRAME_URGENT)
            return fail(r, "urgent message in several frames");
    } else if (((flags & HF_FRAME_CONTINUED) != 0) != r->is_bulk_open) {
        return fail(r, r->is_bulk_open ? "message inside another" : "continuation without a message");
    } else if (r->is_bulk_open && type != r->bulk_type) {
        return fail(r, "message changes its type");
    }
    if ((flags & (HF_FRAME_MORE | HF_FRAME_CONTINUED)) != 0 && len == 0)
        return fail(r, "empty part of a message");
    if (len + ((flags & HF_FRAME_CONTINUED) != 0 ? r->bulk.len : 0) > r->message_bytes_max)
        return fail(r, "message longer than the limit");
    return 0;
}

static int check_payload(struct hf_frame_reader *r, const uint8_t *header, const uint8_t *payload)
{
    if (hf_load_u32(header + 12) != hf_crc32c(hf_load_u32(header + 8), payload, hf_load_u32(header)))
        return fail(r, "wrong frame checksum");
    r->sequence++;
    return 0;
}

/* Returns 1 with the message of this short frame, if it has arrived. */
static int read_short(struct hf_frame_reader *r, size_t len, struct hf_frame_message *out)
{
    const uint8_t *header = peek(r, HF_FRAME_HEADER_BYTES + len);

    if (header == NULL)
        return 0;
    *out = (struct hf_frame_message){header[4], hf_slice(header + HF_FRAME_HEADER_BYTES, len)};
    consume(r, HF_FRAME_HEADER_BYTES + len);
    return check_payload(r, header, out->payload.ptr) == 0 ? 1 : HF_E_INVALID;
}

static bool is_bulk(const uint8_t *header)
{
    return (header[5] & (HF_FRAME_MORE | HF_FRAME_CONTINUED)) != 0 ||
           (header[5] == 0 && header[4] < HF_FRAME_OWN_TYPES && hf_load_u32(header) >= BULK_BYTES_MIN);
}

/* Growth would copy the message, so it starts with room for the previous one. An announced length alone gets none. */
static void begin_bulk(struct hf_frame_reader *r, const uint8_t *header)
{
    size_t len = hf_load_u32(header);

    if (!r->is_bulk_open)
        hf_buf_reserve(&r->bulk, hf_min_u64(r->previous_bulk_bytes, header[5] == 0 ? len : BULK_KEEP_BYTES));
    memcpy(r->header, header, sizeof r->header);
    r->n_missing = len;
    consume(r, HF_FRAME_HEADER_BYTES);
}

/* Returns 1 if the input completes the message. */
static int read_bulk(struct hf_frame_reader *r, struct hf_frame_message *out)
{
    size_t n = hf_min_u64(r->n_missing, r->input.len);

    hf_buf_put(&r->bulk, r->input.ptr, n);
    r->input = hf_slice(r->input.ptr + n, r->input.len - n);
    r->n_missing -= n;
    if (r->n_missing != 0)
        return 0;
    if (check_payload(r, r->header, r->bulk.data + r->bulk.len - hf_load_u32(r->header)) != 0)
        return HF_E_INVALID;
    r->bulk_type = r->header[4];
    r->is_bulk_open = (r->header[5] & HF_FRAME_MORE) != 0;
    if (r->is_bulk_open)
        return 0;
    r->is_bulk_spent = true;
    r->previous_bulk_bytes = r->bulk.len;
    *out = (struct hf_frame_message){r->bulk_type, hf_buf_slice(&r->bulk)};
    return 1;
}

int hf_frame_reader_next(struct hf_frame_reader *r, struct hf_frame_message *out)
{
    int rc = r->has_preface ? 1 : read_preface(r);

    if (rc != 1)
        return rc;
    do {
        const uint8_t *header;

        release_spent(r);
        if (r->input.len == 0)
            return 0;
        if (r->n_missing != 0) {
            rc = read_bulk(r, out);
        } else if ((header = peek(r, HF_FRAME_HEADER_BYTES)) == NULL) {
            return 0;
        } else if ((rc = check_header(r, header)) == 0) {
            if (!is_bulk(header))
                return read_short(r, hf_load_u32(header), out);
            begin_bulk(r, header);
        }
    } while (rc == 0);
    return rc;
}
