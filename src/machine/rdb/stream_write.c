/* stream_write.c: writes streams in the format that stream.c reads. A count that is not known in advance is written as
 * a four-byte length and patched later. See rdb.h. */
#include "rdb/internal.h"

#include "base/assert.h"
#include "base/mem.h"

/* Of one pack of entries, as in Redis. */
#define PACK_ENTRIES_MAX 100u
#define PACK_BYTES_MAX   4096u
#define LONG_WORD_HEAD   5u /* the bytes before a word of 4096 bytes or more */

enum { ENTRY_SHARES_FIELDS = 2 };

struct consumer {
    struct hf_buf head, ids; /* its name and times; ids of pending entries */
    uint32_t n;
};

struct hf_rdb_stream_writer {
    struct hf_buf *out;
    enum hf_rdb_stream_form form;
    struct hf_rdb_stream_id top; /* the first entry of the stream */
    size_t packs_at, groups_at;  /* places of lengths in `out` */
    uint32_t n_packs, n_groups;
    uint32_t per_pack; /* entries in each pack, if their number is written in advance; else 0 */
    bool has_top, has_short_sizes;
    /* The pack that is not in `out` yet. */
    struct hf_rdb_stream_id first;
    struct hf_buf names, entries; /* names: words of the first entry */
    uint32_t n_names, n;
    uint64_t n_parts;
    /* The group that is not in `out` yet. */
    struct hf_buf pending, released;
    uint32_t n_pending, n_released;
    struct consumer *consumers;
    uint32_t n_consumers, consumers_cap;
    bool is_in_group;
    /* What is remembered of producers. */
    struct hf_buf producer;
    size_t producers_at, ids_at;
    uint32_t n_producers, n_ids;
    uint64_t n_seen, n_repeated;
    bool has_memory;
};

/* ---- lengths that are filled in later -------------------------------------------------------------------- */

#define LENGTH_OF_4_BYTES 0x80u

static size_t reserve_length(struct hf_buf *out)
{
    hf_buf_put_u8(out, LENGTH_OF_4_BYTES);
    hf_buf_put_u32(out, 0);
    return out->len - 4;
}

static void fill_length(struct hf_buf *out, size_t at, uint32_t n)
{
    hf_store_u32(out->data + at, __builtin_bswap32(n));
}

static void put_id(struct hf_buf *out, struct hf_rdb_stream_id id)
{
    hf_buf_put_u64(out, __builtin_bswap64(id.ms));
    hf_buf_put_u64(out, __builtin_bswap64(id.seq));
}

static void put_id_of_lengths(struct hf_buf *out, struct hf_rdb_stream_id id)
{
    hf_rdb_put_length(out, id.ms);
    hf_rdb_put_length(out, id.seq);
}

static struct hf_slice first_word(const struct hf_rdb_stream_part *part)
{
    struct hf_reader in = hf_reader(part->words);

    return hf_read_slice(&in);
}

/* ---- entries --------------------------------------------------------------------------------------------- */

static void put_word(const struct hf_rdb_stream_writer *w, struct hf_buf *pack, struct hf_slice word)
{
    size_t size_at = pack->len + LONG_WORD_HEAD + word.len;

    hf_rdb_listpack_put(pack, word);
    if (w->has_short_sizes && hf_rdb_has_two_encodings(word.len)) { /* drop the leading zero of its size */
        memmove(pack->data + size_at, pack->data + size_at + 1, --pack->len - size_at);
        pack->data[size_at] &= 127;
    }
}

static void end_pack(struct hf_rdb_stream_writer *w)
{
    struct hf_reader names = hf_reader(hf_buf_slice(&w->names));
    struct hf_buf head = {0};
    uint64_t n_bytes;

    if (w->n == 0)
        return;
    hf_rdb_listpack_put_number(&head, w->n);
    hf_rdb_listpack_put_number(&head, 0); /* deleted */
    hf_rdb_listpack_put_number(&head, w->n_names);
    for (uint32_t i = 0; i < w->n_names; i++) {
        put_word(w, &head, hf_read_slice(&names));
        (void)hf_read_slice(&names);
    }
    hf_rdb_listpack_put_number(&head, 0);
    n_bytes = head.len + w->entries.len;
    hf_rdb_put_length(w->out, 16);
    put_id(w->out, w->first);
    hf_rdb_put_length(w->out, HF_RDB_LISTPACK_HEAD + n_bytes + 1);
    hf_rdb_listpack_put_head(w->out, n_bytes, 4 + w->n_names + w->n_parts);
    hf_buf_put(w->out, head.data, head.len);
    hf_buf_put(w->out, w->entries.data, w->entries.len);
    hf_rdb_listpack_put_end(w->out);
    hf_buf_free(&head);
    w->n_packs++;
    w->names.len = w->entries.len = 0;
    w->n_parts = w->n = 0;
}

/* Whether the fields have the names that the pack has. */
static bool shares_fields(const struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part)
{
    struct hf_reader a = hf_reader(hf_buf_slice(&w->names)), b = hf_reader(part->words);

    if (part->n_words != 2 * w->n_names)
        return false;
    for (uint32_t i = 0; i < w->n_names; i++) {
        if (!hf_slice_eq(hf_read_slice(&a), hf_read_slice(&b)))
            return false;
        (void)hf_read_slice(&a);
        (void)hf_read_slice(&b);
    }
    return true;
}

static void put_entry(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part)
{
    struct hf_reader words = hf_reader(part->words);
    uint32_t n_parts = 3 + part->n_words / 2;
    bool shares;

    if (w->per_pack != 0 ? w->n == w->per_pack : w->n == PACK_ENTRIES_MAX || w->entries.len >= PACK_BYTES_MAX)
        end_pack(w);
    if (w->n == 0) {
        w->first = part->id;
        w->n_names = part->n_words / 2;
        hf_buf_put(&w->names, part->words.ptr, part->words.len);
    }
    if (!w->has_top)
        w->top = part->id;
    w->has_top = true;
    shares = shares_fields(w, part);
    hf_rdb_listpack_put_number(&w->entries, shares ? ENTRY_SHARES_FIELDS : 0);
    hf_rdb_listpack_put_number(&w->entries, (int64_t)(part->id.ms - w->first.ms));
    hf_rdb_listpack_put_number(&w->entries, (int64_t)(part->id.seq - w->first.seq));
    if (!shares) {
        hf_rdb_listpack_put_number(&w->entries, part->n_words / 2);
        n_parts += 1 + part->n_words / 2;
    }
    for (uint32_t i = 0; i < part->n_words; i++) {
        struct hf_slice word = hf_read_slice(&words);

        if (!shares || i % 2 != 0)
            put_word(w, &w->entries, word);
    }
    hf_rdb_listpack_put_number(&w->entries, n_parts);
    w->n_parts += n_parts + 1;
    w->n++;
}

static void put_facts(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part)
{
    end_pack(w);
    if (w->per_pack == 0)
        fill_length(w->out, w->packs_at, w->n_packs);
    hf_rdb_put_length(w->out, part->entries);
    put_id_of_lengths(w->out, part->id);
    put_id_of_lengths(w->out, w->top);
    put_id_of_lengths(w->out, part->deleted);
    hf_rdb_put_length(w->out, part->count);
    if (w->per_pack == 0)
        w->groups_at = reserve_length(w->out);
}

/* ---- groups ---------------------------------------------------------------------------------------------- */

static void end_group(struct hf_rdb_stream_writer *w)
{
    if (!w->is_in_group)
        return;
    hf_rdb_put_length(w->out, w->n_pending);
    hf_buf_put(w->out, w->pending.data, w->pending.len);
    hf_rdb_put_length(w->out, w->n_consumers);
    for (uint32_t i = 0; i < w->n_consumers; i++) {
        struct consumer *c = &w->consumers[i];

        hf_buf_put(w->out, c->head.data, c->head.len);
        hf_rdb_put_length(w->out, c->n);
        hf_buf_put(w->out, c->ids.data, c->ids.len);
        hf_buf_free(&c->head);
        hf_buf_free(&c->ids);
    }
    if (w->form == HF_RDB_STREAM_RELEASES) {
        hf_rdb_put_length(w->out, w->n_released);
        hf_buf_put(w->out, w->released.data, w->released.len);
    }
    w->pending.len = w->released.len = 0;
    w->n_pending = w->n_released = w->n_consumers = 0;
    w->is_in_group = false;
}

static void put_group(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part)
{
    end_group(w);
    w->is_in_group = true;
    w->n_groups++;
    hf_rdb_put_text(w->out, first_word(part));
    put_id_of_lengths(w->out, part->id);
    hf_rdb_put_length(w->out, part->count);
}

static void put_consumer(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part)
{
    struct consumer *c;

    if (w->n_consumers == w->consumers_cap) {
        w->consumers_cap = w->consumers_cap ? 2 * w->consumers_cap : 8;
        w->consumers = hf_realloc(w->consumers, w->consumers_cap * sizeof *w->consumers);
    }
    c = &w->consumers[w->n_consumers++];
    *c = (struct consumer){0};
    hf_rdb_put_text(&c->head, first_word(part));
    hf_buf_put_u64(&c->head, (uint64_t)part->seen_ms);
    if (w->form != HF_RDB_STREAM_PLAIN)
        hf_buf_put_u64(&c->head, (uint64_t)part->active_ms);
}

static void put_pending(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part)
{
    put_id(&w->pending, part->id);
    hf_buf_put_u64(&w->pending, (uint64_t)part->delivered_ms);
    hf_rdb_put_length(&w->pending, part->count);
    w->n_pending++;
    if (part->consumer == HF_RDB_STREAM_NOBODY) {
        HF_ASSERT(w->form == HF_RDB_STREAM_RELEASES);
        put_id(&w->released, part->id);
        w->n_released++;
    } else {
        HF_ASSERT(part->consumer < w->n_consumers);
        put_id(&w->consumers[part->consumer].ids, part->id);
        w->consumers[part->consumer].n++;
    }
}

/* ---- producers ------------------------------------------------------------------------------------------- */

static void put_memory(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part)
{
    HF_ASSERT(w->form != HF_RDB_STREAM_PLAIN);
    end_group(w);
    hf_rdb_put_length(w->out, part->seconds);
    hf_rdb_put_length(w->out, part->entries);
    w->producers_at = reserve_length(w->out);
    w->n_seen = part->count;
    w->n_repeated = part->repeated;
    w->has_memory = true;
}

static void put_seen(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part)
{
    struct hf_reader words = hf_reader(part->words);
    struct hf_slice producer = hf_read_slice(&words);

    HF_ASSERT(w->has_memory);
    if (w->n_producers == 0 || !hf_slice_eq(producer, hf_buf_slice(&w->producer))) {
        if (w->n_producers != 0)
            fill_length(w->out, w->ids_at, w->n_ids);
        w->producer.len = 0;
        hf_buf_put(&w->producer, producer.ptr, producer.len);
        w->n_producers++;
        w->n_ids = 0;
        hf_rdb_put_text(w->out, producer);
        w->ids_at = reserve_length(w->out);
    }
    hf_rdb_put_text(w->out, hf_read_slice(&words));
    put_id_of_lengths(w->out, part->id);
    w->n_ids++;
}

static void end_memory(struct hf_rdb_stream_writer *w)
{
    if (w->n_producers != 0)
        fill_length(w->out, w->ids_at, w->n_ids);
    fill_length(w->out, w->producers_at, w->n_producers);
    hf_rdb_put_length(w->out, w->n_seen);
    hf_rdb_put_length(w->out, w->n_repeated);
}

/* ---- the whole ------------------------------------------------------------------------------------------- */

struct hf_rdb_stream_writer *hf_rdb_stream_begin(struct hf_buf *out, enum hf_rdb_stream_form form)
{
    static const uint8_t types[] = {[HF_RDB_STREAM_PLAIN] = TYPE_STREAM_2,
                                    [HF_RDB_STREAM_REMEMBERS] = TYPE_STREAM_4,
                                    [HF_RDB_STREAM_RELEASES] = TYPE_STREAM_5};
    struct hf_rdb_stream_writer *w = hf_calloc(1, sizeof *w);

    w->out = out;
    w->form = form;
    hf_buf_put_u8(out, types[form]);
    w->packs_at = reserve_length(out);
    return w;
}

struct hf_rdb_stream_writer *hf_rdb_stream_begin_entries(struct hf_buf *out, uint64_t n, uint32_t per_pack,
                                                         bool has_short_sizes)
{
    struct hf_rdb_stream_writer *w = hf_calloc(1, sizeof *w);

    w->out = out;
    w->per_pack = per_pack;
    w->has_short_sizes = has_short_sizes;
    hf_rdb_put_length(out, (n + per_pack - 1) / per_pack);
    return w;
}

void hf_rdb_stream_put(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part)
{
    static void (*const put[])(struct hf_rdb_stream_writer *, const struct hf_rdb_stream_part *) = {
        [HF_RDB_STREAM_ENTRY] = put_entry,     [HF_RDB_STREAM_FACTS] = put_facts,
        [HF_RDB_STREAM_GROUP] = put_group,     [HF_RDB_STREAM_CONSUMER] = put_consumer,
        [HF_RDB_STREAM_PENDING] = put_pending, [HF_RDB_STREAM_MEMORY] = put_memory,
        [HF_RDB_STREAM_SEEN] = put_seen,
    };

    put[part->what](w, part);
}

void hf_rdb_stream_end(struct hf_rdb_stream_writer *w)
{
    end_group(w);
    if (w->groups_at != 0)
        fill_length(w->out, w->groups_at, w->n_groups);
    if (w->has_memory)
        end_memory(w);
    hf_buf_free(&w->names);
    hf_buf_free(&w->entries);
    hf_buf_free(&w->pending);
    hf_buf_free(&w->released);
    hf_buf_free(&w->producer);
    hf_free(w->consumers);
    hf_free(w);
}
