/* entry.c: encodes and decodes the payload of a COMMAND entry (the format is in entry.h), and manages the
 * reference-counted block that holds an entry. propose builds the payloads and apply reads them; the journal and the
 * peer links treat them as opaque bytes.
 *
 * The leader calls hf_entry_move and hf_entry_finish, and every node hf_entry_decode and hf_entry_next. */
#include "entry/entry.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "entry/marks.h"
#include "entry/senders.h"

#define ENTRY_VERSION 1
#define FLAG_OFFSET   1u
#define FLAG_SENDERS  2u
#define FLAG_COMPLETE 4u /* senders.h */
#define FLAG_MASKED   8u
#define FLAG_MARKS    16u         /* marks.h */
#define KEPT_BYTES    (32u << 10) /* a writer always keeps a buffer of this size */
#define OFFSET_BYTES  8u

/* Offsets inside the header, patched in place by hf_entry_finish. */
enum {
    AT_VERSION = 0,
    AT_FLAGS = 1,
    AT_COUNT = 2,
    AT_NONCE = 4,
    AT_STAMP = 12,
    AT_SEED = 20,
};

/* ---- the block ----------------------------------------------------------------------------------- */

struct hf_log_entry *hf_log_entry_new(enum hf_entry_type type, uint64_t index, uint64_t term, uint32_t len)
{
    struct hf_log_entry *e = hf_malloc(sizeof *e + len);

    atomic_init(&e->refs, 1);
    e->type = type;
    e->index = index;
    e->term = term;
    e->len = len;
    e->data = (uint8_t *)(e + 1);
    e->block = NULL;
    return e;
}

/* The limits on entries in memory count their lengths, so the unused end of the block is returned. */
struct hf_log_entry *hf_log_entry_adopt(enum hf_entry_type type, uint64_t index, uint64_t term, struct hf_slice payload,
                                        struct hf_buf *block)
{
    struct hf_log_entry *e = hf_log_entry_new(type, index, term, 0);
    size_t at = (size_t)(payload.ptr - block->data);

    HF_ASSERT(at <= block->len && payload.len <= block->len - at && payload.len <= UINT32_MAX);
    e->block = hf_realloc(block->data, at + payload.len);
    e->data = (uint8_t *)e->block + at;
    e->len = (uint32_t)payload.len;
    *block = (struct hf_buf){0};
    return e;
}

struct hf_log_entry *hf_log_entry_ref(struct hf_log_entry *e)
{
    uint32_t before = atomic_fetch_add_explicit(&e->refs, 1, memory_order_relaxed);

    HF_ASSERT(before > 0);
    HF_ASSERT(before < UINT32_MAX);
    return e;
}

void hf_log_entry_unref(struct hf_log_entry *e)
{
    uint32_t before;

    if (e == NULL)
        return;
    /* Release our reads of the block before another thread may free it; the last one acquires them all. */
    before = atomic_fetch_sub_explicit(&e->refs, 1, memory_order_acq_rel);
    HF_ASSERT(before > 0);
    if (before != 1)
        return;
    if (e->block != NULL)
        hf_free(e->block);
    hf_free(e);
}

/* ---- writing ------------------------------------------------------------------------------------- */

/* Only reserves the header. Its count and its time are known when the entry is finished. */
void hf_entry_begin(struct hf_entry_writer *w)
{
    uint8_t *p;

    w->buf.len = 0;
    w->count = 0;
    w->has_offset = w->has_taken_over = false;
    p = hf_buf_reserve(&w->buf, HF_ENTRY_HEADER_BYTES);
    memset(p, 0, HF_ENTRY_HEADER_BYTES);
    w->buf.len = HF_ENTRY_HEADER_BYTES;
}

static inline bool begin_command(struct hf_entry_writer *w, uint16_t op, size_t len)
{
    uint8_t *header;

    HF_ASSERT(w->buf.len >= HF_ENTRY_HEADER_BYTES);
    HF_ASSERT(len <= UINT32_MAX);
    if (w->count == HF_ENTRY_COMMANDS_MAX)
        return false;
    header = hf_buf_append(&w->buf, HF_ENTRY_COMMAND_HEADER_BYTES);
    hf_store_u16(header, op);
    hf_store_u32(header + sizeof op, (uint32_t)len);
    w->count++;
    return true;
}

bool hf_entry_add(struct hf_entry_writer *w, uint16_t op, struct hf_slice payload)
{
    if (!begin_command(w, op, payload.len))
        return false;
    hf_buf_put(&w->buf, payload.ptr, payload.len);
    return true;
}

bool hf_entry_move(struct hf_entry_writer *w, uint16_t op, struct hf_buf *payload)
{
    if (!begin_command(w, op, payload->len))
        return false;
    if (payload->len >= HF_ENTRY_SHARED_BYTES && payload->len > w->buf.len) {
        hf_buf_take_over(&w->buf, payload);
        w->has_taken_over = true;
    } else {
        hf_buf_move(&w->buf, payload);
    }
    return true;
}

void hf_entry_set_offset(struct hf_entry_writer *w, int64_t offset_ms)
{
    w->has_offset = true;
    w->offset_ms = offset_ms;
}

void hf_entry_mask_checksum(struct hf_entry_writer *w)
{
    w->buf.data[AT_FLAGS] |= FLAG_MASKED;
}

/* All byte strings of one length that end with their own CRC have the same CRC. The journal's checksum could then not
 * tell this entry from an older one that a torn write has left in its place. The mask prevents that. */
uint32_t hf_entry_checksum(const uint8_t *bytes, size_t n)
{
    uint8_t crc[sizeof(uint32_t)];

    hf_store_u32(crc, hf_crc32c(0, bytes, n));
    return bytes[AT_FLAGS] & FLAG_MASKED ? hf_crc32c(0, crc, sizeof crc) : hf_load_u32(crc);
}

size_t hf_entry_size(const struct hf_entry_writer *w)
{
    return w->buf.len + (w->has_offset ? OFFSET_BYTES : 0) + HF_ENTRY_TRAILER_BYTES;
}

/* The checksum is computed once, on the leader, and verified where the entry is applied, so it also covers the links
 * and the memory between the two. An entry of small commands is copied, because the writer would
 * otherwise have to grow a new buffer, unless that copy would block the loop. */
struct hf_log_entry *hf_entry_finish(struct hf_entry_writer *w, uint64_t nonce, int64_t stamp_ms, uint64_t seed)
{
    struct hf_log_entry *e;
    size_t size = hf_entry_size(w);
    uint8_t *p;

    HF_ASSERT(w->buf.len >= HF_ENTRY_HEADER_BYTES);
    HF_ASSERT(size <= UINT32_MAX);
    if (w->has_offset)
        hf_buf_put_u64(&w->buf, (uint64_t)w->offset_ms);
    p = w->buf.data;
    p[AT_VERSION] = ENTRY_VERSION;
    p[AT_FLAGS] |= w->has_offset ? FLAG_OFFSET : 0;
    hf_store_u16(p + AT_COUNT, (uint16_t)w->count);
    hf_store_u64(p + AT_NONCE, nonce);
    hf_store_u64(p + AT_STAMP, (uint64_t)stamp_ms);
    hf_store_u64(p + AT_SEED, seed);

    hf_buf_put_u32(&w->buf, hf_entry_checksum(p, w->buf.len));
    if (w->has_taken_over || size > HF_BUF_LARGE_BYTES) {
        e = hf_log_entry_adopt(HF_ENTRY_COMMAND, 0, 0, hf_buf_slice(&w->buf), &w->buf);
    } else {
        e = hf_log_entry_new(HF_ENTRY_COMMAND, 0, 0, (uint32_t)size);
        memcpy(e->data, w->buf.data, size);
    }
    /* Writers are pooled, so occasional large entries would otherwise enlarge all of them in turn. */
    if (w->buf.cap > KEPT_BYTES && size < w->buf.cap / 16)
        hf_buf_free(&w->buf);
    w->buf.len = 0;
    w->count = 0;
    w->has_offset = false;
    return e;
}

void hf_entry_writer_free(struct hf_entry_writer *w)
{
    hf_buf_free(&w->buf);
    w->count = 0;
}

/* ---- reading ------------------------------------------------------------------------------------- */

int hf_entry_peek(struct hf_entry_header *h, struct hf_slice payload)
{
    size_t least = HF_ENTRY_HEADER_BYTES + HF_ENTRY_TRAILER_BYTES;

    if (payload.len < 1)
        return HF_E_CORRUPT;
    /* The version comes first: of a newer format nothing else is known, not even its size. */
    if (payload.ptr[AT_VERSION] != ENTRY_VERSION)
        return HF_E_VERSION;
    if (payload.len < least)
        return HF_E_CORRUPT;
    if ((payload.ptr[AT_FLAGS] & ~(FLAG_OFFSET | FLAG_SENDERS | FLAG_COMPLETE | FLAG_MASKED | FLAG_MARKS)) != 0)
        return HF_E_VERSION;
    h->has_offset = payload.ptr[AT_FLAGS] & FLAG_OFFSET;
    h->is_masked = payload.ptr[AT_FLAGS] & FLAG_MASKED;
    h->offset_ms = 0;
    if (h->has_offset) {
        if (payload.len < least + OFFSET_BYTES)
            return HF_E_CORRUPT;
        h->offset_ms = (int64_t)hf_load_u64(payload.ptr + payload.len - HF_ENTRY_TRAILER_BYTES - OFFSET_BYTES);
    }
    h->count = hf_load_u16(payload.ptr + AT_COUNT);
    h->nonce = hf_load_u64(payload.ptr + AT_NONCE);
    h->stamp_ms = (int64_t)hf_load_u64(payload.ptr + AT_STAMP);
    h->seed = hf_load_u64(payload.ptr + AT_SEED);
    return HF_OK;
}

/* Removes runs and their u32 length from the end of the body. */
static bool cut_runs(struct hf_slice *body, struct hf_slice *runs)
{
    size_t n = body->len < sizeof(uint32_t) ? 0 : hf_load_u32(body->ptr + body->len - sizeof(uint32_t));

    if (n == 0 || n > body->len - sizeof(uint32_t))
        return false;
    body->len -= n + sizeof(uint32_t);
    *runs = hf_slice(body->ptr + body->len, n);
    return true;
}

struct body {
    struct hf_slice commands, senders, marks;
};

/* Finds the parts of a payload that hf_entry_peek has accepted. They are cut from the end, in the reverse order of
 * their writing. */
static inline bool split_body(struct hf_slice payload, struct body *b)
{
    uint8_t flags = payload.ptr[AT_FLAGS];
    size_t len = payload.len - HF_ENTRY_HEADER_BYTES - HF_ENTRY_TRAILER_BYTES;

    *b = (struct body){
        .commands = hf_slice(payload.ptr + HF_ENTRY_HEADER_BYTES, flags & FLAG_OFFSET ? len - OFFSET_BYTES : len)};
    return (!(flags & FLAG_MARKS) || cut_runs(&b->commands, &b->marks)) &&
           (!(flags & FLAG_SENDERS) || cut_runs(&b->commands, &b->senders));
}

int hf_entry_preview(struct hf_entry_reader *r, struct hf_slice payload)
{
    struct body body;
    struct hf_reader check;
    int rc = hf_entry_peek(&r->header, payload);

    if (rc != HF_OK)
        return rc;
    if (!split_body(payload, &body))
        return HF_E_CORRUPT;

    /* Walk once now, so that a half-applied entry can never turn out to be malformed. */
    r->in = hf_reader(body.commands);
    r->position = 0;
    check = r->in;
    for (uint32_t i = 0; i < r->header.count && !check.failed; i++) {
        (void)hf_read_u16(&check);
        (void)hf_read_slice(&check);
    }
    return hf_reader_done(&check) ? HF_OK : HF_E_CORRUPT;
}

int hf_entry_decode(struct hf_entry_reader *r, struct hf_slice payload)
{
    size_t body_end = payload.len - HF_ENTRY_TRAILER_BYTES;
    int rc = hf_entry_preview(r, payload);

    if (rc == HF_OK && hf_entry_checksum(payload.ptr, body_end) != hf_load_u32(payload.ptr + body_end))
        return HF_E_CORRUPT;
    return rc;
}

bool hf_entry_next(struct hf_entry_reader *r, uint16_t *op, struct hf_slice *payload)
{
    const uint8_t *p = r->in.p;

    if (r->position == r->header.count)
        return false;
    *op = hf_load_u16(p);
    *payload = hf_slice(p + HF_ENTRY_COMMAND_HEADER_BYTES, hf_load_u32(p + sizeof *op));
    r->in.p = payload->ptr + payload->len;
    HF_ASSERT(r->in.p <= r->in.end); /* hf_entry_preview has checked the lengths */
    r->position++;
    return true;
}

/* ---- senders ------------------------------------------------------------------------------------- */

static __attribute__((noinline)) void add_sender(struct hf_senders *s, uint32_t position, struct hf_slice user)
{
    if (user.len == s->name_len && hf_slice_eq(hf_slice(s->runs.data + s->runs.len - user.len, user.len), user))
        return;
    HF_ASSERT(position < HF_ENTRY_COMMANDS_MAX && user.len <= UINT8_MAX && (user.ptr != NULL || user.len == 0));
    hf_buf_put_u16(&s->runs, (uint16_t)position);
    hf_buf_put_u8(&s->runs, (uint8_t)user.len);
    hf_buf_put(&s->runs, user.ptr, user.len);
    s->name_len = user.len;
}

void hf_senders_add(struct hf_senders *s, uint32_t position, struct hf_slice user)
{
    s->is_complete = (position == 0 || s->is_complete) && user.ptr != NULL;
    if (user.len != 0 || s->name_len != 0)
        add_sender(s, position, user);
}

void hf_senders_finish(struct hf_senders *s, struct hf_entry_writer *w)
{
    HF_ASSERT(!(w->buf.data[AT_FLAGS] & FLAG_MARKS)); /* split_body expects the marks after the senders */
    if (s->is_complete)
        w->buf.data[AT_FLAGS] |= FLAG_COMPLETE;
    s->is_complete = false;
    if (s->runs.len == 0)
        return;
    hf_buf_put(&w->buf, s->runs.data, s->runs.len);
    hf_buf_put_u32(&w->buf, (uint32_t)s->runs.len);
    w->buf.data[AT_FLAGS] |= FLAG_SENDERS;
    hf_buf_free(&s->runs);
    s->name_len = 0;
}

struct hf_senders_reader hf_senders_reader(struct hf_slice payload)
{
    struct body body;

    (void)split_body(payload, &body);
    return (struct hf_senders_reader){.in = hf_reader(body.senders),
                                      .is_complete = payload.ptr[AT_FLAGS] & FLAG_COMPLETE};
}

struct hf_slice hf_senders_at(struct hf_senders_reader *r, uint32_t position)
{
    while (!r->in.failed && hf_reader_left(&r->in) >= sizeof(uint16_t) && hf_load_u16(r->in.p) <= position) {
        (void)hf_read_u16(&r->in);
        r->user = hf_read_bytes(&r->in, hf_read_u8(&r->in));
    }
    return r->user.len != 0 ? r->user : hf_slice(r->is_complete ? "" : NULL, 0);
}

/* ---- marks --------------------------------------------------------------------------------------- */

/* Offsets inside a run. */
enum { AT_RUN_COUNT = 2, AT_RUN_KIND = 4, AT_RUN_STREAM = 5, AT_RUN_NUMBER = 13, RUN_BYTES = 21 };

void hf_marks_add(struct hf_marks *m, uint32_t position, const struct hf_mark *mark)
{
    bool is_too_long = mark->kind == HF_MARK_CARRIED && mark->reply.len > HF_MARK_REPLY_BYTES_MAX;
    enum hf_mark_kind kind = is_too_long ? HF_MARK_OPAQUE : mark->kind;
    uint8_t *run = m->runs.len != 0 ? m->runs.data + m->last : NULL;
    uint32_t count = run ? hf_load_u16(run + AT_RUN_COUNT) : 0;

    HF_ASSERT(position < HF_ENTRY_COMMANDS_MAX && kind != HF_MARK_OMITTED);
    if (run && hf_load_u64(run + AT_RUN_NUMBER) + count == mark->number && hf_load_u16(run) + count == position &&
        hf_load_u64(run + AT_RUN_STREAM) == mark->stream && run[AT_RUN_KIND] == kind && kind != HF_MARK_CARRIED) {
        hf_store_u16(run + AT_RUN_COUNT, (uint16_t)(count + 1));
        return;
    }
    run = hf_buf_reserve(&m->runs, RUN_BYTES);
    m->last = m->runs.len;
    m->runs.len += RUN_BYTES;
    hf_store_u16(run, (uint16_t)position);
    hf_store_u16(run + AT_RUN_COUNT, 1);
    run[AT_RUN_KIND] = (uint8_t)kind;
    hf_store_u64(run + AT_RUN_STREAM, mark->stream);
    hf_store_u64(run + AT_RUN_NUMBER, mark->number);
    if (kind == HF_MARK_CARRIED) {
        hf_buf_put_u16(&m->runs, (uint16_t)mark->reply.len);
        hf_buf_put(&m->runs, mark->reply.ptr, mark->reply.len);
    }
}

void hf_marks_finish(struct hf_marks *m, struct hf_entry_writer *w)
{
    HF_ASSERT(m->runs.len != 0);
    hf_buf_put(&w->buf, m->runs.data, m->runs.len);
    hf_buf_put_u32(&w->buf, (uint32_t)m->runs.len);
    w->buf.data[AT_FLAGS] |= FLAG_MARKS;
    m->runs.len = 0;
}

struct hf_marks_reader hf_marks_reader(struct hf_slice payload)
{
    struct hf_entry_header header;
    struct body body;

    if (hf_entry_peek(&header, payload) != HF_OK || !split_body(payload, &body))
        return (struct hf_marks_reader){.in.failed = true};
    return (struct hf_marks_reader){.in = hf_reader(body.marks), .n_commands = header.count};
}

bool hf_marks_next(struct hf_marks_reader *r)
{
    uint32_t end = r->position + r->count;

    if (r->in.failed || hf_reader_left(&r->in) == 0)
        return false;
    r->position = hf_read_u16(&r->in);
    r->count = hf_read_u16(&r->in);
    r->mark.kind = hf_read_u8(&r->in);
    r->mark.stream = hf_read_u64(&r->in);
    r->mark.number = hf_read_u64(&r->in);
    r->mark.reply = r->mark.kind == HF_MARK_CARRIED ? hf_read_bytes(&r->in, hf_read_u16(&r->in)) : hf_slice(NULL, 0);
    r->in.failed |= r->position < end || r->position + r->count > r->n_commands;
    return !r->in.failed;
}
