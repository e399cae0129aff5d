/* stream.c: imports a large stream in pieces: first its groups and metadata, as one RESTORE of an empty stream;
 * then its entries; then its original ids and entry count. Pending entries that do not fit into one command follow with
 * XCLAIM, and their consumers count as seen now. See internal.h. */
#include "import/internal.h"

#include "dump/dump.h"

#include <inttypes.h>
#include <stdio.h>

#define PENDING_AT_ONCE 8192u
/* A cluster that follows a source serves no application yet, so an exact copy matters more than a short pause. */
#define PENDING_APPLIED_AT_ONCE 900000u

/* What Redis remembers of producers unless it is told otherwise: older forms say nothing of it. */
#define IDMP_SECONDS 100u
#define IDMP_IDS     100u

struct stream {
    struct import *im;
    struct hf_slice name;
    struct hf_rdb_stream_writer *frame; /* the stream without entries, while it is written */
    bool has_memory;                    /* of producers */
    bool has_entries;
    struct hf_rdb_stream_id first;
    uint64_t n_pending, n_entries;
    struct hf_buf group;
    struct hf_rdb_stream_part facts;
    bool (*flush)(void *data);
    void *data;
};

#define ID_MAX 48u

static struct hf_slice format_id(char text[ID_MAX], struct hf_rdb_stream_id id)
{
    return hf_slice(text, (size_t)snprintf(text, ID_MAX, "%" PRIu64 "-%" PRIu64, id.ms, id.seq));
}

static struct hf_slice format_number(char text[ID_MAX], uint64_t n)
{
    return hf_slice(text, (size_t)snprintf(text, ID_MAX, "%" PRIu64, n));
}

static void put_words(struct stream *s, const char *command, const struct hf_slice *words, uint32_t n)
{
    import_put_command(s->im, n + 1, command);
    for (uint32_t i = 0; i < n; i++)
        hf_tool_put_word(&s->im->request.bytes, words[i]);
}

static enum hf_rdb_result read_parts(const struct import_key *key, hf_rdb_stream_cb cb, struct stream *s)
{
    static const struct hf_rdb_limits none = {.items_max = UINT64_MAX, .bytes_max = UINT64_MAX};

    if (key->store)
        return hf_dump_stream(key->store, key->record.key, cb, s) ? HF_RDB_OK : HF_RDB_STOPPED;
    return hf_rdb_read_stream(key->record.type, key->record.rest, &none, cb, s);
}

/* ---- the frame ------------------------------------------------------------------------------------------- */

/* XCLAIM would drop a pending entry whose entry is trimmed or deleted. */
static bool comes_later(struct stream *s, const struct hf_rdb_stream_part *part)
{
    return part->what == HF_RDB_STREAM_PENDING && part->consumer != HF_RDB_STREAM_NOBODY && s->has_entries &&
           hf_rdb_stream_id_cmp(part->id, s->first) >= 0 && hf_rdb_stream_id_cmp(part->id, s->facts.deleted) > 0 &&
           s->n_pending++ >= (s->im->applier ? PENDING_APPLIED_AT_ONCE : PENDING_AT_ONCE);
}

static bool put_in_frame(void *data, const struct hf_rdb_stream_part *part)
{
    struct stream *s = data;
    struct hf_rdb_stream_part none = {.what = HF_RDB_STREAM_FACTS};

    if (part->what == HF_RDB_STREAM_ENTRY && !s->has_entries) {
        s->has_entries = true;
        s->first = part->id;
    }
    if (part->what == HF_RDB_STREAM_FACTS) {
        s->facts = *part;
        part = &none;
    } else if (part->what == HF_RDB_STREAM_ENTRY || comes_later(s, part)) {
        return true;
    }
    s->has_memory = s->has_memory || part->what == HF_RDB_STREAM_MEMORY;
    hf_rdb_stream_put(s->frame, part);
    return true;
}

static enum hf_rdb_result put_frame(struct stream *s, const struct import_key *key)
{
    static const struct hf_rdb_stream_part memory = {
        .what = HF_RDB_STREAM_MEMORY, .seconds = IDMP_SECONDS, .entries = IDMP_IDS};
    struct hf_buf frame = {0};
    enum hf_rdb_result result;

    s->frame = hf_rdb_stream_begin(&frame, HF_RDB_STREAM_RELEASES);
    result = read_parts(key, put_in_frame, s);
    if (!s->has_memory && result == HF_RDB_OK)
        hf_rdb_stream_put(s->frame, &memory);
    hf_rdb_stream_end(s->frame);
    hf_rdb_seal(&frame, 0);
    if (frame.len > s->im->word_max)
        result = HF_RDB_TOO_LARGE;
    if (result == HF_RDB_OK)
        put_words(s, "RESTORE", (struct hf_slice[]){s->name, hf_slice_str("0"), hf_buf_slice(&frame)}, 3);
    hf_buf_free(&frame);
    return result;
}

/* ---- entries --------------------------------------------------------------------------------------------- */

static void put_entry(struct stream *s, const struct hf_rdb_stream_part *part)
{
    struct hf_reader words = hf_reader(part->words);
    char id[ID_MAX];

    import_put_command(s->im, part->n_words + 3, "XADD");
    hf_tool_put_word(&s->im->request.bytes, s->name);
    hf_tool_put_word(&s->im->request.bytes, format_id(id, part->id));
    for (uint32_t i = 0; i < part->n_words; i++)
        hf_tool_put_word(&s->im->request.bytes, hf_read_slice(&words));
}

static void put_facts(struct stream *s)
{
    char last[ID_MAX], deleted[ID_MAX], added[ID_MAX];

    put_words(s, "XSETID",
              (struct hf_slice[]){s->name, format_id(last, s->facts.id), hf_slice_str("ENTRIESADDED"),
                                  format_number(added, s->facts.count), hf_slice_str("MAXDELETEDID"),
                                  format_id(deleted, s->facts.deleted)},
              6);
}

static void put_pending(struct stream *s, const struct hf_rdb_stream_part *part)
{
    struct hf_reader words = hf_reader(part->words);
    char id[ID_MAX], time[ID_MAX], count[ID_MAX];

    put_words(s, "XCLAIM",
              (struct hf_slice[]){s->name, hf_buf_slice(&s->group), hf_read_slice(&words), hf_slice_str("0"),
                                  format_id(id, part->id), hf_slice_str("TIME"),
                                  format_number(time, part->delivered_ms > 0 ? (uint64_t)part->delivered_ms : 0),
                                  hf_slice_str("RETRYCOUNT"), format_number(count, part->count), hf_slice_str("FORCE"),
                                  hf_slice_str("JUSTID")},
              11);
}

static bool put_part(void *data, const struct hf_rdb_stream_part *part)
{
    struct stream *s = data;
    struct hf_reader words = hf_reader(part->words);
    struct hf_slice name;

    switch (part->what) {
    case HF_RDB_STREAM_ENTRY:
        put_entry(s, part);
        s->n_entries++;
        break;
    case HF_RDB_STREAM_FACTS:
        put_facts(s);
        break;
    case HF_RDB_STREAM_GROUP:
        name = hf_read_slice(&words);
        s->group.len = 0;
        hf_buf_put(&s->group, name.ptr, name.len);
        break;
    case HF_RDB_STREAM_PENDING:
        if (comes_later(s, part))
            put_pending(s, part);
        break;
    case HF_RDB_STREAM_CONSUMER:
    case HF_RDB_STREAM_MEMORY:
    case HF_RDB_STREAM_SEEN:
        break;
    }
    return s->im->request.bytes.len < IMPORT_SEND_BYTES || s->flush(s->data);
}

enum hf_rdb_result import_put_stream(struct import *im, struct hf_slice name, const struct import_key *key,
                                     bool (*flush)(void *data), void *data, uint64_t *n_entries)
{
    struct stream s = {.im = im, .name = name, .flush = flush, .data = data};
    enum hf_rdb_result result = put_frame(&s, key);

    s.n_pending = 0;
    if (result == HF_RDB_OK)
        result = read_parts(key, put_part, &s);
    hf_buf_free(&s.group);
    *n_entries = s.n_entries;
    return result;
}
