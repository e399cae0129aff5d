/* stream.c: writes a stream without holding it in memory, which DUMP's writer does in order to fill in counts later.
 * rdb/stream.c and rdb/stream_group.c read the layout. */
#include "export/internal.h"

#include "base/mem.h"
#include "command/args.h"
#include "stream/stream.h"

/* The usual size of a pack of entries, as in Redis, and the size that only a single entry may exceed. */
#define PACK_ENTRIES   100u
#define PACK_BYTES     4096u
#define PACK_BYTES_MAX (16u << 20)
/* The file lists pending entries by consumer, and the store by id. One pass collects at most this many ids. */
#define PASS_IDS_MAX (1u << 20)
/* The owner of released entries in formats that require one. */
#define RELEASED_OWNER "released"

struct writing {
    struct export_run *run;
    struct hf_buf *out;
    struct stream st;
    struct hf_rdb_stream_writer *packs;
    struct hf_buf words;
    uint64_t n; /* elements since the last count */
    bool has_two_encodings;
    /* The group at hand. */
    struct stream_group group;
    struct stream_names consumers;
    uint32_t owner_of_released; /* index of a consumer; consumers.n = one that is added; else HF_RDB_STREAM_NOBODY */
    /* A pass over its pending entries, for the consumers from `first` to before `end`. The ids of the first one go
     * directly to the output. */
    uint32_t first, end;
    struct hf_buf *ids;
    /* The producer at hand. */
    struct hf_buf producer;
};

static struct hf_rdb_stream_id rdb_id(struct stream_id id)
{
    return (struct hf_rdb_stream_id){id.ms, id.seq};
}

static void put_id_as_lengths(struct hf_buf *out, struct stream_id id)
{
    hf_rdb_put_length(out, id.ms);
    hf_rdb_put_length(out, id.seq);
}

static void put_time(struct writing *w, int64_t log_time_ms)
{
    hf_buf_put_u64(w->out, (uint64_t)(log_time_ms < 0 ? -1 : hf_expiry_to_wall(w->st.store, log_time_ms)));
}

/* ---- entries --------------------------------------------------------------------------------------------- */

static bool put_entry(void *data, const struct stream_entry *entry)
{
    struct writing *w = data;
    struct hf_rdb_stream_part part = {.what = HF_RDB_STREAM_ENTRY, .id = rdb_id(entry->id)};

    w->words.len = 0;
    part.n_words = stream_read_words(entry->fields, &w->words);
    part.words = hf_buf_slice(&w->words);
    for (struct hf_reader in = hf_reader(part.words); hf_reader_left(&in) != 0;)
        w->has_two_encodings |= hf_rdb_has_two_encodings(hf_read_slice(&in).len);
    hf_rdb_stream_put(w->packs, &part);
    w->n++;
    return export_step(w->run);
}

/* The number of packs precedes them, so all have the same number of entries. */
static uint32_t entries_per_pack(const struct stream *st)
{
    struct hf_items_info info = {0};
    uint64_t n;

    (void)hf_store_items_info(st->store, st->key, &info);
    n = PACK_BYTES * info.count / (info.bytes + 1);
    if (n * info.longest > PACK_BYTES_MAX)
        n = PACK_BYTES_MAX / info.longest;
    return n == 0 ? 1 : n < PACK_ENTRIES ? (uint32_t)n : PACK_ENTRIES;
}

static void put_entries(struct writing *w)
{
    const struct stream_facts *f = &w->st.facts;
    struct hf_rdb_stream_part facts = {.what = HF_RDB_STREAM_FACTS,
                                       .id = rdb_id(f->last),
                                       .deleted = rdb_id(f->deleted),
                                       .entries = stream_length(&w->st),
                                       .count = f->added};

    w->packs =
        hf_rdb_stream_begin_entries(w->out, facts.entries, entries_per_pack(&w->st), w->run->e->target.has_short_sizes);
    stream_walk(&w->st, 0, facts.entries, false, put_entry, w);
    export_check_count(w->run, facts.entries, w->n);
    hf_rdb_stream_put(w->packs, &facts);
    hf_rdb_stream_end(w->packs);
}

/* ---- groups ---------------------------------------------------------------------------------------------- */

static bool put_pending(void *data, const struct stream_pending *p, struct hf_slice who)
{
    struct writing *w = data;

    (void)who;
    stream_put_id(w->out, p->id);
    if (p->is_released)
        hf_buf_put_u64(w->out, 0);
    else
        put_time(w, p->delivered_ms);
    hf_rdb_put_length(w->out, p->count);
    w->n++;
    return export_step(w->run);
}

static bool put_owned(void *data, const struct stream_pending *p, struct hf_slice who)
{
    struct writing *w = data;
    uint32_t i = w->owner_of_released;

    if ((p->is_released || stream_find_name(&w->consumers, who, &i)) && i >= w->first && i < w->end) {
        stream_put_id(i == w->first ? w->out : &w->ids[i - w->first], p->id);
        w->n += i == w->first;
    }
    return export_step(w->run);
}

static bool put_released(void *data, const struct stream_pending *p, struct hf_slice who)
{
    struct writing *w = data;

    (void)who;
    if (p->is_released) {
        stream_put_id(w->out, p->id);
        w->n++;
    }
    return export_step(w->run);
}

/* Appends n and what a walk over the pending entries writes, which must be n elements. */
static void put_counted(struct writing *w, uint64_t n, bool is_needed, stream_pending_cb cb)
{
    hf_rdb_put_length(w->out, n);
    w->n = 0;
    if (is_needed)
        (void)stream_walk_pending(&w->st, &w->group, 0, UINT64_MAX, cb, w);
    export_check_count(w->run, n, w->n);
}

static struct stream_consumer find_consumer(const struct writing *w, uint32_t i)
{
    struct stream_consumer c = {.seen_ms = hf_store_log_time_ms(w->st.store), .active_ms = -1};

    if (i < w->consumers.n)
        (void)stream_find_consumer(&w->st, &w->group, w->consumers.at[i], &c);
    if (i == w->owner_of_released)
        c.n_pending += w->group.n_released;
    return c;
}

static void put_consumers_of_pass(struct writing *w, bool has_ids)
{
    w->ids = hf_calloc(w->end - w->first, sizeof *w->ids);
    for (uint32_t i = w->first; i < w->end; i++) {
        struct stream_consumer c = find_consumer(w, i);
        struct hf_buf *ids = &w->ids[i - w->first];

        hf_rdb_put_text(w->out, i < w->consumers.n ? w->consumers.at[i] : hf_slice_str(RELEASED_OWNER));
        put_time(w, c.seen_ms);
        if (w->run->e->target.format >= HF_RDB_REDIS_7_2)
            put_time(w, c.active_ms);
        else if (c.active_ms != c.seen_ms && w->run->e->needed < HF_RDB_REDIS_7_2)
            w->run->e->needed = HF_RDB_REDIS_7_2; /* later releases would take one time for the other */
        if (i == w->first) {
            put_counted(w, c.n_pending, has_ids || c.n_pending != 0, put_owned);
        } else {
            hf_rdb_put_length(w->out, ids->len / STREAM_ID_BYTES);
            hf_buf_put(w->out, ids->data, ids->len);
        }
        hf_buf_free(ids);
        (void)export_step(w->run);
    }
    hf_free(w->ids);
}

static void put_consumers(struct writing *w)
{
    uint32_t n = w->consumers.n + (w->owner_of_released == w->consumers.n);

    hf_rdb_put_length(w->out, n);
    for (w->first = 0; w->first < n && w->run->rc == 0; w->first = w->end) {
        uint64_t n_ids = 0;

        for (w->end = w->first + 1; w->end < n; w->end++) {
            uint64_t more = find_consumer(w, w->end).n_pending;

            if (n_ids + more > PASS_IDS_MAX)
                break;
            n_ids += more;
        }
        put_consumers_of_pass(w, n_ids != 0);
    }
}

/* Returns whether released entries had to get an owner. */
static bool put_group(struct writing *w, struct hf_slice name)
{
    bool can_release = w->run->e->target.format >= HF_RDB_REDIS_8_8;

    export_check_count(w->run, 1, stream_find_group(&w->st, name, &w->group));
    stream_list_consumers(&w->st, &w->group, &w->consumers);
    if (can_release || w->group.n_released == 0)
        w->owner_of_released = HF_RDB_STREAM_NOBODY;
    else if (!stream_find_name(&w->consumers, hf_slice_str(RELEASED_OWNER), &w->owner_of_released))
        w->owner_of_released = w->consumers.n;
    hf_rdb_put_text(w->out, name);
    put_id_as_lengths(w->out, w->group.last);
    hf_rdb_put_length(w->out, w->group.read);
    put_counted(w, stream_count_pending(&w->st, &w->group), true, put_pending);
    put_consumers(w);
    if (can_release)
        put_counted(w, w->group.n_released, w->group.n_released != 0, put_released);
    stream_free_names(&w->consumers);
    return w->owner_of_released != HF_RDB_STREAM_NOBODY;
}

/* ---- idempotent producers -------------------------------------------------------------------------------- */

static void end_producer(struct writing *w)
{
    if (w->n == 0)
        return;
    hf_rdb_put_text(w->out, hf_buf_slice(&w->producer));
    hf_rdb_put_length(w->out, w->n);
    hf_buf_put(w->out, w->words.data, w->words.len);
    w->n = w->words.len = 0;
}

static bool put_seen(void *data, struct hf_slice producer, struct hf_slice id, struct stream_id entry)
{
    struct writing *w = data;

    if (!hf_slice_eq(producer, hf_buf_slice(&w->producer))) {
        end_producer(w);
        w->producer.len = 0;
        hf_buf_put(&w->producer, producer.ptr, producer.len);
    }
    hf_rdb_put_text(&w->words, id);
    put_id_as_lengths(&w->words, entry);
    w->n++;
    return export_step(w->run);
}

/* Returns whether the format has no place for something that the stream has. */
static bool put_producers(struct writing *w)
{
    const struct stream_facts *f = &w->st.facts;
    uint64_t n_producers, n_ids;

    stream_count_seen(&w->st, &n_producers, &n_ids);
    if (w->run->e->target.format < HF_RDB_REDIS_8_6)
        return n_ids != 0 || f->idmp_seconds != STREAM_IDMP_SECONDS || f->idmp_ids != STREAM_IDMP_IDS;
    hf_rdb_put_length(w->out, f->idmp_seconds);
    hf_rdb_put_length(w->out, f->idmp_ids);
    hf_rdb_put_length(w->out, n_producers);
    w->n = w->words.len = 0;
    stream_walk_seen(&w->st, put_seen, w);
    end_producer(w);
    hf_rdb_put_length(w->out, f->n_seen);
    hf_rdb_put_length(w->out, f->n_repeated);
    return false;
}

void export_stream(struct export_run *run, struct hf_slice key)
{
    struct writing w = {.run = run, .out = &run->out};
    struct hf_read_ctx cx = {.store = run->store};
    unsigned database = hf_store_selected(run->store);
    struct stream_names groups;
    bool has_released = false;

    export_check_count(run, 1, stream_open_to_read(&cx, key, &(struct hf_reply){.discard = true}, &w.st));
    put_entries(&w);
    stream_list_groups(&w.st, &groups);
    hf_rdb_put_length(w.out, groups.n);
    for (uint32_t i = 0; i < groups.n && export_step(run); i++)
        has_released |= put_group(&w, groups.at[i]);
    if (w.has_two_encodings && !run->e->target.has_short_sizes)
        export_note_loss(run->e, HF_LOSS_PORTABILITY, database, key);
    if (has_released)
        export_note_loss(run->e, HF_LOSS_RELEASED, database, key);
    if (put_producers(&w))
        export_note_loss(run->e, HF_LOSS_PRODUCERS, database, key);
    stream_free_names(&groups);
    hf_buf_free(&w.words);
    hf_buf_free(&w.producer);
}
