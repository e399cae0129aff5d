/* log.c: writes log objects and the head, and reads their headers. */
#include "archive/internal.h"

#include "base/assert.h"
#include "base/mem.h"

#include <stdckdint.h>
#include <zstd.h>

#define LOG(member) offsetof(struct hf_archive_log, member)
static const size_t log_fields[] = {
    LOG(first_index),     LOG(last_index),    LOG(first_term),     LOG(last_term),      LOG(first_ms), LOG(last_ms),
    LOG(run_sequence),    LOG(run_index),     LOG(clock_sequence), LOG(offset_ms),      LOG(node_id),  LOG(entry_bytes),
    LOG(last_entry_hash), LOG(previous_hash), LOG(total_bytes),    LOG(total_sequence),
};

#define HEAD(member) offsetof(struct hf_archive_head, member)
static const size_t head_fields[] = {HEAD(sequence), HEAD(index),         HEAD(complete_ms), HEAD(node_id),
                                     HEAD(term),     HEAD(idle_until_ms), HEAD(interval_ms)};

struct hf_archive_writer {
    ZSTD_CCtx *zstd;
    struct hf_buf object;
    struct hf_archive_log log; /* until the first entry: what the object inherits from its predecessor */
    int64_t run_offset_ms, now_ms;
};

struct hf_archive_writer *hf_archive_writer_new(void)
{
    struct hf_archive_writer *w = hf_calloc(1, sizeof *w);

    w->zstd = ZSTD_createCCtx();
    if (!w->zstd)
        hf_fatal("out of memory");
    ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_compressionLevel, ARCHIVE_ZSTD_LEVEL);
    return w;
}

void hf_archive_writer_free(struct hf_archive_writer *w)
{
    if (!w)
        return;
    ZSTD_freeCCtx(w->zstd);
    hf_buf_free(&w->object);
    hf_free(w);
}

void hf_archive_writer_begin(struct hf_archive_writer *w, const struct hf_archive_log *previous, uint64_t node_id,
                             int64_t offset_ms, int64_t now_ms)
{
    w->log = previous ? *previous : (struct hf_archive_log){0};
    w->log.sequence++;
    if (w->log.total_sequence == 0)
        w->log.total_sequence = w->log.sequence;
    w->log.previous_hash = w->log.hash;
    w->log.first_index = w->log.entry_bytes = 0;
    w->log.first_ms = 0;
    w->log.node_id = node_id;
    w->run_offset_ms = offset_ms;
    w->now_ms = now_ms;
    ZSTD_CCtx_reset(w->zstd, ZSTD_reset_session_only);
    archive_begin(&w->object);
}

static void compress(struct hf_archive_writer *w, const void *bytes, size_t n, ZSTD_EndDirective directive)
{
    ZSTD_inBuffer in = {bytes, n, 0};
    size_t left;

    do {
        ZSTD_outBuffer out = {hf_buf_reserve(&w->object, ZSTD_CStreamOutSize()), ZSTD_CStreamOutSize(), 0};

        left = ZSTD_compressStream2(w->zstd, &out, &in, directive);
        if (ZSTD_isError(left))
            hf_fatal("cannot compress the log: %s", ZSTD_getErrorName(left));
        w->object.len += out.pos;
    } while (in.pos < in.size || (directive == ZSTD_e_end && left > 0));
    w->log.entry_bytes += n;
    w->log.total_bytes += n;
}

static void take_first(struct hf_archive_writer *w, const struct hf_log_entry *e)
{
    struct hf_archive_log *log = &w->log;

    HF_ASSERT(e->index > log->last_index);
    if (log->sequence == 1 || e->index != log->last_index + 1) {
        log->run_sequence = log->sequence;
        log->run_index = e->index;
        log->offset_ms = w->run_offset_ms;
        log->last_ms = 0;
    }
    log->first_index = e->index;
    log->first_term = e->term;
}

/* Advances log->last_ms, which remains 0 until a run has an entry with a time. */
static void take_time(struct hf_archive_log *log, const struct hf_log_entry *e)
{
    struct hf_entry_header header;
    int64_t ms;

    if (e->type == HF_ENTRY_COMMAND && hf_entry_peek(&header, hf_slice(e->data, e->len)) == 0) {
        if (header.has_offset)
            log->offset_ms = header.offset_ms;
        if (!ckd_add(&ms, header.stamp_ms, log->offset_ms)) {
            if (ms < log->last_ms)
                log->clock_sequence = log->sequence;
            log->last_ms = ms;
        }
    }
    if (log->first_ms == 0)
        log->first_ms = log->last_ms;
}

void hf_archive_writer_add(struct hf_archive_writer *w, const struct hf_log_entry *e, const uint8_t *digest)
{
    uint8_t record[ARCHIVE_RECORD_BYTES + 16] = {(uint8_t)e->type, digest ? ARCHIVE_HAS_DIGEST : 0};
    struct hf_archive_log *log = &w->log;

    if (log->first_index == 0)
        take_first(w, e);
    else
        HF_ASSERT(e->index == log->last_index + 1);
    take_time(log, e);
    log->last_index = e->index;
    log->last_term = e->term;
    log->last_entry_hash = archive_hash(e->data, e->len);
    hf_store_u32(record + 2, e->len);
    hf_store_u64(record + 6, e->term);
    hf_store_u64(record + 14, (uint64_t)log->last_ms);
    if (digest)
        memcpy(record + ARCHIVE_RECORD_BYTES, digest, 16);
    compress(w, record, digest ? sizeof record : ARCHIVE_RECORD_BYTES, ZSTD_e_continue);
    compress(w, e->data, e->len, ZSTD_e_continue);
}

void hf_archive_writer_finish(struct hf_archive_writer *w, const struct hf_archive *a, struct hf_archive_log *log,
                              struct hf_buf *object)
{
    struct hf_archive_name name = {.kind = HF_ARCHIVE_LOG, .number = w->log.sequence};

    HF_ASSERT(w->log.first_index != 0);
    compress(w, "", 0, ZSTD_e_end);
    if (w->log.first_ms == 0)
        w->log.first_ms = w->log.last_ms = w->now_ms;
    w->log.hash = archive_finish(a, &name, ARCHIVE_LAYOUT(log_fields), &w->log, &w->object);
    w->log.bytes = w->object.len;
    *log = w->log;
    hf_buf_free(object);
    *object = w->object;
    w->object = (struct hf_buf){0};
}

int hf_archive_log_put(const struct hf_archive *a, uint64_t sequence, struct hf_slice object,
                       struct hf_object_call *call)
{
    return archive_put(a, &(struct hf_archive_name){.kind = HF_ARCHIVE_LOG, .number = sequence}, object, call);
}

bool hf_archive_log_ends_with(const struct hf_archive_log *log, const struct hf_log_entry *e)
{
    return log->last_index == e->index && log->last_term == e->term &&
           log->last_entry_hash == archive_hash(e->data, e->len);
}

/* ---- headers ------------------------------------------------------------------------------------------- */

int archive_log_decode(const struct hf_archive *a, const struct archive_object *o, struct hf_archive_log *out,
                       struct hf_object_call *call)
{
    struct hf_archive_log log = {.sequence = o->name.number, .bytes = o->declared_size, .hash = o->hash};

    archive_load_fields(o, ARCHIVE_LAYOUT(log_fields), &log);
    if (log.run_index == 0 || log.run_index > log.first_index || log.first_index > log.last_index ||
        log.last_index > ARCHIVE_NUMBER_MAX || log.run_sequence == 0 || log.run_sequence > log.sequence ||
        log.clock_sequence > log.sequence)
        return archive_fail(a, &o->name, call, HF_E_CORRUPT, "has an invalid header");
    *out = log;
    return 0;
}

static int look(const struct hf_archive *a, uint64_t sequence, bool checks_size, struct hf_archive_log *out,
                struct hf_object_call *call)
{
    struct archive_object o = {.name = {.kind = HF_ARCHIVE_LOG, .number = sequence}};
    int rc = archive_look(a, &o, call);

    if (rc == 0 && checks_size)
        rc = archive_check_size(a, &o, call);
    if (rc == 0)
        rc = archive_log_decode(a, &o, out, call);
    hf_buf_free(&o.bytes);
    return rc;
}

int hf_archive_log_look(const struct hf_archive *a, uint64_t sequence, struct hf_archive_log *out,
                        struct hf_object_call *call)
{
    return look(a, sequence, false, out, call);
}

int archive_log_check(const struct hf_archive *a, uint64_t sequence, struct hf_archive_log *out,
                      struct hf_object_call *call)
{
    return look(a, sequence, true, out, call);
}

static bool note_sequence(void *data, const struct hf_archive_name *name)
{
    *(uint64_t *)data = name->number;
    return true;
}

int hf_archive_log_last(const struct hf_archive *a, uint64_t from, struct hf_archive_log *out,
                        struct hf_object_call *call)
{
    uint64_t last = 0;
    int rc = hf_archive_list(a, HF_ARCHIVE_LOG, from, note_sequence, &last, call);

    if (rc != 0)
        return rc == HF_E_NOENT ? HF_E_IO : rc; /* a store that is missing is not an empty one */
    if (last == 0)
        return archive_fail(a, &(struct hf_archive_name){.kind = HF_ARCHIVE_LOG, .number = from > 0 ? from : 1}, call,
                            HF_E_NOENT, "is missing");
    return hf_archive_log_look(a, last, out, call);
}

/* ---- the head ------------------------------------------------------------------------------------------ */

int hf_archive_head_put(const struct hf_archive *a, const struct hf_archive_head *head, struct hf_object_call *call)
{
    struct hf_archive_name name = {.kind = HF_ARCHIVE_HEAD};
    struct hf_buf object = {0};
    int rc;

    archive_begin(&object);
    archive_finish(a, &name, ARCHIVE_LAYOUT(head_fields), head, &object);
    rc = archive_put(a, &name, hf_buf_slice(&object), call);
    hf_buf_free(&object);
    return rc;
}

int archive_head_get(const struct hf_archive *a, struct hf_archive_head *out, bool *is_sealed,
                     struct hf_object_call *call)
{
    struct archive_object o = {.name.kind = HF_ARCHIVE_HEAD};
    int rc = archive_get(a, &o, call);

    if (rc == 0)
        archive_load_fields(&o, ARCHIVE_LAYOUT(head_fields), out);
    *is_sealed = o.is_sealed;
    hf_buf_free(&o.bytes);
    return rc;
}

int hf_archive_head_get(const struct hf_archive *a, struct hf_archive_head *out, struct hf_object_call *call)
{
    bool is_sealed;

    return archive_head_get(a, out, &is_sealed, call);
}
