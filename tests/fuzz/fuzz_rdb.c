/* fuzz_rdb.c: RDB data. An accepted value must be unchanged after it is written and read back. A file must be safe to
 * read to its end, and the same holds for each of its values. The input is a file, which begins with REDIS or VALKEY,
 * or a DUMP payload, whose checksum is ignored. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "rdb/rdb.h"

static const struct hf_rdb_limits limits = {.items_max = 100000, .bytes_max = 1 << 20};

struct copy {
    struct hf_buf log;   /* all items, in a form of our own */
    struct hf_buf items; /* as hf_rdb_put_item has them */
    enum hf_rdb_kind kind;
    int64_t earliest_ms;
    bool is_expiring;
};

static bool log_item(void *data, const struct hf_rdb_item *item)
{
    struct copy *c = data;
    uint64_t score;

    memcpy(&score, &item->score, sizeof score);
    hf_buf_put_slice(&c->log, item->name);
    hf_buf_put_slice(&c->log, item->value);
    hf_buf_put_u64(&c->log, score);
    hf_buf_put_u64(&c->log, (uint64_t)item->expires_at_ms);
    if (item->expires_at_ms != 0 && (!c->is_expiring || item->expires_at_ms < c->earliest_ms))
        c->earliest_ms = item->expires_at_ms;
    c->is_expiring = c->is_expiring || item->expires_at_ms != 0;
    return true;
}

static bool put_item(void *data, const struct hf_rdb_item *item)
{
    struct copy *c = data;

    hf_rdb_put_item(&c->items, c->kind, item, c->earliest_ms);
    return true;
}

/* ---- streams --------------------------------------------------------------------------------------------- */

struct stream_copy {
    struct hf_buf log, dump;
    struct hf_rdb_stream_writer *writer; /* may be NULL */
    bool is_plain;
};

static bool copy_part(void *data, const struct hf_rdb_stream_part *part)
{
    struct stream_copy *c = data;
    struct hf_reader words = hf_reader(part->words);

    hf_buf_printf(&c->log, "%d %ju-%ju %ju-%ju %ju %ju %ju %u %u %jd %jd %jd ", (int)part->what, (uintmax_t)part->id.ms,
                  (uintmax_t)part->id.seq, (uintmax_t)part->deleted.ms, (uintmax_t)part->deleted.seq,
                  (uintmax_t)part->entries, (uintmax_t)part->count, (uintmax_t)part->repeated, part->seconds,
                  part->consumer, (intmax_t)part->seen_ms, (intmax_t)(c->is_plain ? 0 : part->active_ms),
                  (intmax_t)part->delivered_ms);
    for (uint32_t i = 0; i < part->n_words; i++)
        hf_buf_put_slice(&c->log, hf_read_slice(&words));
    HF_ASSERT(hf_reader_done(&words));
    if (c->writer)
        hf_rdb_stream_put(c->writer, part);
    return true;
}

#define TYPE_REMEMBERS 26u
#define TYPE_RELEASES  27u

static void check_stream(struct hf_slice value)
{
    /* Those that are written have smaller packs, so more names of fields. */
    static const struct hf_rdb_limits more = {.items_max = 100000, .bytes_max = 1 << 30};
    uint8_t type = value.ptr[0];
    struct stream_copy first = {.is_plain = type < TYPE_REMEMBERS}, second = first;
    struct hf_rdb_content content;
    struct hf_slice dump;

    if (hf_rdb_read(value, &limits, NULL, NULL, &content) != HF_RDB_OK)
        return;
    HF_ASSERT(content.items > 0 && content.items <= limits.items_max && content.bytes <= limits.bytes_max);
    first.writer = hf_rdb_stream_begin(&first.dump, first.is_plain           ? HF_RDB_STREAM_PLAIN
                                                    : type == TYPE_REMEMBERS ? HF_RDB_STREAM_REMEMBERS
                                                                             : HF_RDB_STREAM_RELEASES);
    HF_ASSERT(hf_rdb_read_stream(type, hf_slice(value.ptr + 1, value.len - 1), &limits, copy_part, &first) ==
              HF_RDB_OK);
    hf_rdb_stream_end(first.writer);
    hf_rdb_seal(&first.dump, 0);
    HF_ASSERT(hf_rdb_unseal(hf_buf_slice(&first.dump), &dump));
    HF_ASSERT(hf_rdb_read_stream(dump.ptr[0], hf_slice(dump.ptr + 1, dump.len - 1), &more, copy_part, &second) ==
              HF_RDB_OK);
    HF_ASSERT(hf_slice_eq(hf_buf_slice(&first.log), hf_buf_slice(&second.log)));
    hf_buf_free(&first.log);
    hf_buf_free(&first.dump);
    hf_buf_free(&second.log);
}

/* ---- other values, and files ----------------------------------------------------------------------------- */

static void check_value(struct hf_slice value)
{
    /* A place of its own length: the sanitizer sees a read past its end. */
    uint8_t *own = hf_memdup(value.len ? value.ptr : (const uint8_t *)"", value.len ? value.len : 1);
    struct copy first = {0}, second = {0};
    struct hf_rdb_content content, again;
    struct hf_buf out = {0};
    enum hf_rdb_result result;
    struct hf_slice unsealed;

    value = hf_slice(own, value.len);
    if (value.len != 0 && hf_rdb_kind(value.ptr[0]) == HF_RDB_STREAM) {
        check_stream(value);
        hf_free(own);
        return;
    }
    result = hf_rdb_read(value, &limits, log_item, &first, &content);
    HF_ASSERT(result != HF_RDB_STOPPED);
    HF_ASSERT(result == hf_rdb_read(value, &limits, NULL, NULL, &again));
    HF_ASSERT(content.items == again.items && content.bytes == again.bytes);
    if (result == HF_RDB_OK) {
        HF_ASSERT(content.items > 0 && content.items <= limits.items_max && content.bytes <= limits.bytes_max);
        first.kind = content.kind;
        (void)hf_rdb_read(value, &limits, put_item, &first, &content);
        hf_rdb_put_begin(&out, content.kind, content.items, first.earliest_ms);
        hf_buf_put(&out, first.items.data, first.items.len);
        hf_rdb_seal(&out, 0);
        HF_ASSERT(hf_rdb_unseal(hf_buf_slice(&out), &unsealed));
        result = hf_rdb_read(unsealed, &limits, log_item, &second, &again);
        HF_ASSERT(result == HF_RDB_OK && again.kind == content.kind);
        HF_ASSERT(hf_slice_eq(hf_buf_slice(&first.log), hf_buf_slice(&second.log)));
    }
    hf_buf_free(&first.log);
    hf_buf_free(&first.items);
    hf_buf_free(&second.log);
    hf_buf_free(&out);
    hf_free(own);
}

static void check_file(struct hf_slice bytes)
{
    struct hf_rdb_file file;
    struct hf_rdb_record record;
    struct hf_buf room = {0}, value = {0};
    enum hf_rdb_found found;

    (void)hf_rdb_file_find_number(bytes, "aof-base", &(int64_t){0});
    if (hf_rdb_file_open(&file, bytes)) {
        while ((found = hf_rdb_file_next(&file, &room, &record)) == HF_RDB_KEY || found == HF_RDB_FUNCTIONS) {
            if (found == HF_RDB_FUNCTIONS || record.kind > HF_RDB_STREAM)
                continue;
            value.len = 0;
            hf_rdb_put_record(&value, &record);
            check_value(hf_buf_slice(&value));
        }
        if (found == HF_RDB_END)
            (void)hf_rdb_file_sum_is_right(&file, bytes);
    }
    hf_rdb_file_close(&file);
    hf_buf_free(&room);
    hf_buf_free(&value);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size >= 6 && (memcmp(data, "REDIS", 5) == 0 || memcmp(data, "VALKEY", 6) == 0))
        check_file(hf_slice(data, size));
    else
        check_value(hf_slice(data, size >= HF_RDB_SEAL_BYTES ? size - HF_RDB_SEAL_BYTES : size));
    return 0;
}
