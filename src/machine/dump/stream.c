/* stream.c: converts between a stream in the store and its RDB representation (rdb/rdb.h). */
#include "dump/stream.h"

#include "command/args.h"
#include "dump/dump.h"

#include "base/mem.h"

static struct hf_rdb_stream_id rdb_id(struct stream_id id)
{
    return (struct hf_rdb_stream_id){id.ms, id.seq};
}

static struct stream_id own_id(struct hf_rdb_stream_id id)
{
    return (struct stream_id){id.ms, id.seq};
}

/* ---- DUMP ------------------------------------------------------------------------------------------------ */

struct dumping {
    const struct stream *st;
    hf_rdb_stream_cb cb;
    void *data;
    bool is_stopped;
    struct hf_buf words;
    struct stream_names consumers; /* of the group at hand */
};

static bool put(struct dumping *d, struct hf_rdb_stream_part *part)
{
    part->words = hf_buf_slice(&d->words);
    d->is_stopped = d->is_stopped || !d->cb(d->data, part);
    return !d->is_stopped;
}

static void set_word(struct dumping *d, struct hf_rdb_stream_part *part, struct hf_slice word)
{
    d->words.len = 0;
    hf_buf_put_slice(&d->words, word);
    part->n_words = 1;
}

static bool dump_entry(void *data, const struct stream_entry *entry)
{
    struct dumping *d = data;
    struct hf_rdb_stream_part part = {.what = HF_RDB_STREAM_ENTRY, .id = rdb_id(entry->id)};

    d->words.len = 0;
    part.n_words = stream_read_words(entry->fields, &d->words);
    return put(d, &part);
}

static bool dump_pending(void *data, const struct stream_pending *p, struct hf_slice who)
{
    struct dumping *d = data;
    struct hf_rdb_stream_part part = {.what = HF_RDB_STREAM_PENDING,
                                      .id = rdb_id(p->id),
                                      .consumer = HF_RDB_STREAM_NOBODY,
                                      .count = p->count,
                                      .delivered_ms = 0};

    if (!p->is_released) {
        if (!stream_find_name(&d->consumers, who, &part.consumer))
            return true;
        part.delivered_ms = hf_expiry_to_wall(d->st->store, p->delivered_ms);
        set_word(d, &part, who);
    }
    return put(d, &part);
}

static bool dump_group(struct dumping *d, struct hf_slice name)
{
    struct hf_rdb_stream_part part = {.what = HF_RDB_STREAM_GROUP};
    struct stream_group group;
    bool goes_on;

    if (!stream_find_group(d->st, name, &group))
        return true;
    set_word(d, &part, name);
    part.id = rdb_id(group.last);
    part.count = group.read;
    part.entries = group.n_released;
    goes_on = put(d, &part);
    stream_list_consumers(d->st, &group, &d->consumers);
    part.what = HF_RDB_STREAM_CONSUMER;
    for (uint32_t i = 0; i < d->consumers.n && goes_on; i++) {
        struct stream_consumer c = {0};

        (void)stream_find_consumer(d->st, &group, d->consumers.at[i], &c);
        set_word(d, &part, d->consumers.at[i]);
        part.seen_ms = hf_expiry_to_wall(d->st->store, c.seen_ms);
        part.active_ms = c.active_ms < 0 ? -1 : hf_expiry_to_wall(d->st->store, c.active_ms);
        part.entries = c.n_pending;
        goes_on = put(d, &part);
    }
    if (goes_on)
        goes_on = stream_walk_pending(d->st, &group, 0, UINT64_MAX, dump_pending, d);
    stream_free_names(&d->consumers);
    return goes_on;
}

static bool dump_seen(void *data, struct hf_slice producer, struct hf_slice id, struct stream_id entry)
{
    struct dumping *d = data;
    struct hf_rdb_stream_part part = {.what = HF_RDB_STREAM_SEEN, .id = rdb_id(entry), .n_words = 2};

    d->words.len = 0;
    hf_buf_put_slice(&d->words, producer);
    hf_buf_put_slice(&d->words, id);
    return put(d, &part);
}

/* Older releases of Redis read the older forms alone. */
static enum hf_rdb_stream_form choose_form(const struct stream *st, const struct stream_names *groups)
{
    const struct stream_facts *f = &st->facts;
    struct stream_group group;

    for (uint32_t i = 0; i < groups->n; i++)
        if (stream_find_group(st, groups->at[i], &group) && group.n_released != 0)
            return HF_RDB_STREAM_RELEASES;
    return f->n_seen != 0 || f->n_repeated != 0 || f->idmp_seconds != STREAM_IDMP_SECONDS ||
                   f->idmp_ids != STREAM_IDMP_IDS
               ? HF_RDB_STREAM_REMEMBERS
               : HF_RDB_STREAM_PLAIN;
}

static bool visit_parts(const struct stream *st, const struct stream_names *groups, enum hf_rdb_stream_form form,
                        hf_rdb_stream_cb cb, void *data)
{
    const struct stream_facts *f = &st->facts;
    struct hf_rdb_stream_part part = {.what = HF_RDB_STREAM_FACTS,
                                      .id = rdb_id(f->last),
                                      .deleted = rdb_id(f->deleted),
                                      .entries = stream_length(st),
                                      .count = f->added};
    struct dumping d = {.st = st, .cb = cb, .data = data};
    bool goes_on;

    stream_walk(st, 0, part.entries, false, dump_entry, &d);
    goes_on = put(&d, &part);
    for (uint32_t i = 0; i < groups->n && goes_on; i++)
        goes_on = dump_group(&d, groups->at[i]);
    if (form != HF_RDB_STREAM_PLAIN && goes_on) {
        part = (struct hf_rdb_stream_part){.what = HF_RDB_STREAM_MEMORY,
                                           .seconds = f->idmp_seconds,
                                           .entries = f->idmp_ids,
                                           .count = f->n_seen,
                                           .repeated = f->n_repeated};
        if (put(&d, &part))
            stream_walk_seen(st, dump_seen, &d);
    }
    hf_buf_free(&d.words);
    return !d.is_stopped;
}

struct writing {
    struct hf_read_ctx *cx;
    struct hf_reply *out;
    struct hf_rdb_stream_writer *writer;
};

/* Returns false if the dump is too long, or the read's turn is over. */
static bool write_part(void *data, const struct hf_rdb_stream_part *part)
{
    const struct writing *w = data;

    hf_rdb_stream_put(w->writer, part);
    return !hf_read_is_too_long(w->cx, w->out, 0);
}

void stream_dump(struct hf_read_ctx *cx, const struct stream *st, struct hf_reply *out)
{
    struct writing w = {.cx = cx, .out = out};
    struct stream_names groups;
    enum hf_rdb_stream_form form;

    stream_list_groups(st, &groups);
    form = choose_form(st, &groups);
    w.writer = hf_rdb_stream_begin(&out->buf, form);
    (void)visit_parts(st, &groups, form, write_part, &w);
    hf_rdb_stream_end(w.writer);
    stream_free_names(&groups);
}

bool hf_dump_stream(struct hf_store *s, struct hf_slice key, hf_rdb_stream_cb cb, void *data)
{
    struct hf_read_ctx cx = {.store = s};
    struct hf_reply ignored = {.discard = true};
    struct stream_names groups;
    struct stream st;
    bool is_complete;

    if (!stream_open_to_read(&cx, key, &ignored, &st))
        return false;
    stream_list_groups(&st, &groups);
    is_complete = visit_parts(&st, &groups, HF_RDB_STREAM_RELEASES, cb, data);
    stream_free_names(&groups);
    return is_complete;
}

/* ---- RESTORE --------------------------------------------------------------------------------------------- */

struct restoring {
    struct stream *st;
    struct stream_group group; /* at hand */
    struct hf_slice *words;
    uint32_t words_cap;
    struct hf_buf fields;
};

static void restore_entry(struct restoring *r, const struct hf_rdb_stream_part *part)
{
    struct hf_reader in = hf_reader(part->words);

    if (part->n_words > r->words_cap) {
        r->words_cap = part->n_words;
        r->words = hf_realloc(r->words, r->words_cap * sizeof *r->words);
    }
    for (uint32_t i = 0; i < part->n_words; i++)
        r->words[i] = hf_read_slice(&in);
    r->fields.len = 0;
    stream_put_words(&r->fields, r->words, part->n_words);
    stream_add(r->st, own_id(part->id), hf_buf_slice(&r->fields));
}

/* A time in the past, or now. */
static int64_t past_time(const struct stream *st, int64_t wall_ms)
{
    int64_t at = hf_expiry_from_wall(st->store, wall_ms);

    return at < 0 ? 0 : at > st->now_ms ? st->now_ms : at;
}

static uint32_t at_most(uint64_t n, uint32_t max)
{
    return n == 0 ? 1 : n < max ? (uint32_t)n : max;
}

static void restore_consumer(struct restoring *r, const struct hf_rdb_stream_part *part, struct hf_slice name)
{
    struct stream_consumer c = {.seen_ms = past_time(r->st, part->seen_ms),
                                .active_ms = part->active_ms < 0 ? -1 : past_time(r->st, part->active_ms),
                                .n_pending = part->entries};

    stream_save_consumer(r->st, &r->group, name, &c);
}

static void restore_pending(struct restoring *r, const struct hf_rdb_stream_part *part, struct hf_slice consumer)
{
    struct stream_pending p = {
        .id = own_id(part->id), .count = part->count, .is_released = part->consumer == HF_RDB_STREAM_NOBODY};

    if (!p.is_released)
        p.delivered_ms = past_time(r->st, part->delivered_ms);
    stream_save_pending(r->st, &r->group, &p, consumer);
}

static bool restore_part(void *data, const struct hf_rdb_stream_part *part)
{
    struct restoring *r = data;
    struct stream_facts *f = &r->st->facts;
    struct hf_reader words = hf_reader(part->words);
    struct hf_slice first;

    switch (part->what) {
    case HF_RDB_STREAM_ENTRY:
        restore_entry(r, part);
        break;
    case HF_RDB_STREAM_FACTS:
        f->last = own_id(part->id);
        f->deleted = own_id(part->deleted);
        f->added = part->count;
        break;
    case HF_RDB_STREAM_GROUP:
        r->group = (struct stream_group){
            .number = f->next_group++, .last = own_id(part->id), .read = part->count, .n_released = part->entries};
        if (part->lacks_count && hf_store_level(r->st->store) >= HF_LEVEL_CORRECTIONS)
            r->group.read = stream_added_upto(r->st, r->group.last);
        stream_save_group(r->st, hf_read_slice(&words), &r->group);
        break;
    case HF_RDB_STREAM_CONSUMER:
        restore_consumer(r, part, hf_read_slice(&words));
        break;
    case HF_RDB_STREAM_PENDING:
        restore_pending(r, part, hf_read_slice(&words));
        break;
    case HF_RDB_STREAM_MEMORY:
        f->idmp_seconds = at_most(part->seconds, STREAM_IDMP_SECONDS_MAX);
        f->idmp_ids = at_most(part->entries, STREAM_IDMP_IDS_MAX);
        f->n_seen = part->count;
        f->n_repeated = part->repeated;
        break;
    case HF_RDB_STREAM_SEEN:
        first = hf_read_slice(&words);
        stream_remember_again(r->st, first, hf_read_slice(&words), own_id(part->id));
        break;
    }
    return true;
}

void stream_restore(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_slice value,
                    const struct hf_rdb_limits *limits)
{
    struct stream st = {.store = cx->store,
                        .key = key,
                        .version = cx->revision,
                        .now_ms = cx->now_ms,
                        .facts = {.idmp_seconds = STREAM_IDMP_SECONDS, .idmp_ids = STREAM_IDMP_IDS}};
    struct restoring r = {.st = &st};

    stream_save(&st);
    (void)hf_rdb_read_stream(value.ptr[0], hf_slice(value.ptr + 1, value.len - 1), limits, restore_part, &r);
    stream_save(&st);
    hf_free(r.words);
    hf_buf_free(&r.fields);
}
