/* stream.c: reads streams. The entries are stored in listpacks; the first entry of each lists the fields that the
 * others share, and their ids are relative to its id. The metadata of the stream, its consumer groups (stream_group.c)
 * and the ids of its producers follow. A duplicate name or id counts as damage. */
#include "rdb/internal.h"

#include "base/mem.h"
#include "base/util.h"

#include <stdlib.h>

enum { ENTRY_DELETED = 1, ENTRY_SHARES_FIELDS = 2 };

/* ---- what both files use --------------------------------------------------------------------------------- */

struct hf_rdb_stream_id hf_rdb_take_stream_id(struct hf_reader *in)
{
    const uint8_t *p = hf_reader_take(in, 16);
    struct hf_rdb_stream_id id = {0, 0};

    for (int i = 0; p && i < 8; i++) {
        id.ms = id.ms << 8 | p[i];
        id.seq = id.seq << 8 | p[8 + i];
    }
    return id;
}

struct hf_rdb_stream_id hf_rdb_take_stream_id_of_lengths(struct hf_reader *in)
{
    uint64_t ms = hf_rdb_take_length(in);

    return (struct hf_rdb_stream_id){ms, hf_rdb_take_length(in)};
}

int hf_rdb_stream_id_cmp(struct hf_rdb_stream_id a, struct hf_rdb_stream_id b)
{
    if (a.ms != b.ms)
        return a.ms < b.ms ? -1 : 1;
    return a.seq < b.seq ? -1 : a.seq > b.seq;
}

bool hf_rdb_stream_fail(struct hf_rdb_stream_reading *r, enum hf_rdb_result result)
{
    if (r->result == HF_RDB_OK)
        r->result = result;
    return false;
}

bool hf_rdb_stream_is_open(struct hf_rdb_stream_reading *r)
{
    if (r->in.failed)
        hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
    return r->result == HF_RDB_OK;
}

#define PART_BYTES 16u /* an id or so, beside the words */

bool hf_rdb_stream_tell(struct hf_rdb_stream_reading *r, enum hf_rdb_stream_what what)
{
    r->content->items++;
    r->content->bytes += r->n_bytes + PART_BYTES;
    if (r->content->items > r->limits->items_max || r->content->bytes > r->limits->bytes_max)
        return hf_rdb_stream_fail(r, HF_RDB_TOO_LARGE);
    r->part.what = what;
    r->part.words = hf_buf_slice(&r->words);
    return !r->cb || r->cb(r->data, &r->part) || hf_rdb_stream_fail(r, HF_RDB_STOPPED);
}

bool hf_rdb_stream_take_text(struct hf_rdb_stream_reading *r, struct hf_buf *room, struct hf_slice *out)
{
    struct hf_rdb_text text = hf_rdb_take_text(&r->in);

    if (!hf_rdb_stream_is_open(r))
        return false;
    r->bytes += text.len;
    if (r->bytes > r->limits->bytes_max)
        return hf_rdb_stream_fail(r, HF_RDB_TOO_LARGE);
    r->content->unpacked_bytes += text.form == TEXT_PACKED ? text.len : 0;
    return hf_rdb_open_text(&text, room, out) || hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
}

/* ---- names ----------------------------------------------------------------------------------------------- */

void hf_rdb_names_add(struct hf_rdb_names *names, struct hf_slice name)
{
    if (names->n == names->cap) {
        names->cap = names->cap ? 2 * names->cap : 8;
        names->at = hf_realloc(names->at, names->cap * sizeof *names->at);
    }
    names->at[names->n++] = names->bytes.len;
    hf_buf_put_slice(&names->bytes, name);
}

struct hf_slice hf_rdb_names_get(const struct hf_rdb_names *names, uint64_t i)
{
    struct hf_reader in = hf_reader(hf_slice(names->bytes.data + names->at[i], names->bytes.len - names->at[i]));

    return hf_read_slice(&in);
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

bool hf_rdb_names_are_unique(const struct hf_rdb_names *names)
{
    struct hf_slice *sorted;
    bool are_unique = true;

    if (names->n < 2)
        return true;
    sorted = hf_malloc(names->n * sizeof *sorted);
    for (uint64_t i = 0; i < names->n; i++)
        sorted[i] = hf_rdb_names_get(names, i);
    qsort(sorted, names->n, sizeof *sorted, compare_names);
    for (uint64_t i = 1; i < names->n && are_unique; i++)
        are_unique = !hf_slice_eq(sorted[i - 1], sorted[i]);
    hf_free(sorted);
    return are_unique;
}

void hf_rdb_names_free(struct hf_rdb_names *names)
{
    hf_buf_free(&names->bytes);
    hf_free(names->at);
    *names = (struct hf_rdb_names){0};
}

/* ---- entries --------------------------------------------------------------------------------------------- */

/* What the entries of a pack share. */
struct shared {
    struct hf_rdb_stream_id first;
    struct hf_buf names;
    int64_t n;
    uint64_t n_bytes; /* of the names alone */
};

static bool take_word(struct hf_rdb_pack *pack, struct hf_buf *to, uint64_t *n_bytes)
{
    char number[HF_RDB_NUMBER_MAX];
    struct hf_slice word;

    if (hf_rdb_pack_next(pack, number, &word) != ENTRY_FOUND)
        return false;
    if (to)
        hf_buf_put_slice(to, word);
    *n_bytes += word.len;
    return true;
}

static bool take_number(struct hf_rdb_pack *pack, int64_t *v)
{
    char number[HF_RDB_NUMBER_MAX];
    struct hf_slice word;

    return hf_rdb_pack_next(pack, number, &word) == ENTRY_FOUND && hf_parse_int64(word, v);
}

/* Fields and values of one entry, after its flags and id. Nobody looks at them: they are only measured. */
static bool take_fields(struct hf_rdb_stream_reading *r, struct hf_rdb_pack *pack, bool shares,
                        const struct shared *shared)
{
    struct hf_reader name = hf_reader(hf_buf_slice(&shared->names));
    struct hf_buf *to = r->cb ? &r->words : NULL;
    int64_t n = shared->n;

    if (!shares && (!take_number(pack, &n) || n < 0))
        return false;
    r->part.n_words = 0;
    r->words.len = 0;
    r->n_bytes = shares ? shared->n_bytes : 0;
    for (int64_t i = 0; i < n; i++, r->part.n_words += 2) {
        if (shares && to)
            hf_buf_put_slice(to, hf_read_slice(&name));
        if ((!shares && !take_word(pack, to, &r->n_bytes)) || !take_word(pack, to, &r->n_bytes))
            return false;
    }
    return true;
}

/* False: damaged, as is one whose id is not behind the last. */
static bool read_entry(struct hf_rdb_stream_reading *r, struct hf_rdb_pack *pack, const struct shared *shared)
{
    int64_t flags, ms, seq, n_parts;
    struct hf_rdb_stream_id id;

    if (!take_number(pack, &flags) || !take_number(pack, &ms) || !take_number(pack, &seq) ||
        !take_fields(r, pack, (flags & ENTRY_SHARES_FIELDS) != 0, shared) || !take_number(pack, &n_parts))
        return false;
    if (flags & ENTRY_DELETED)
        return true;
    id = (struct hf_rdb_stream_id){shared->first.ms + (uint64_t)ms, shared->first.seq + (uint64_t)seq};
    if (r->part.n_words == 0 || hf_rdb_stream_id_cmp(id, r->part.id) <= 0)
        return false;
    r->part.id = id;
    r->part.entries++;
    (void)hf_rdb_stream_tell(r, HF_RDB_STREAM_ENTRY);
    return true;
}

static bool read_pack(struct hf_rdb_stream_reading *r, struct hf_rdb_pack *pack, struct shared *shared)
{
    char number[HF_RDB_NUMBER_MAX];
    int64_t n, n_deleted, end;
    struct hf_slice more;

    if (!take_number(pack, &n) || !take_number(pack, &n_deleted) || !take_number(pack, &shared->n) || n < 0 ||
        n_deleted < 0)
        return false;
    for (int64_t i = 0; i < shared->n; i++)
        if (!take_word(pack, &shared->names, &shared->n_bytes))
            return false;
    if (!take_number(pack, &end) || end != 0)
        return false;
    for (uint64_t left = (uint64_t)n + (uint64_t)n_deleted; left > 0 && r->result == HF_RDB_OK; left--)
        if (!read_entry(r, pack, shared))
            return false;
    return r->result != HF_RDB_OK || hf_rdb_pack_next(pack, number, &more) == ENTRY_NONE;
}

static void read_packs(struct hf_rdb_stream_reading *r)
{
    struct hf_buf rooms[2] = {{0}, {0}};

    for (uint64_t n = hf_rdb_take_length(&r->in); n > 0 && hf_rdb_stream_is_open(r); n--) {
        struct shared shared = {0};
        struct hf_slice id, bytes;
        struct hf_rdb_pack pack;
        struct hf_reader in;

        if (!hf_rdb_stream_take_text(r, &rooms[0], &id) || !hf_rdb_stream_take_text(r, &rooms[1], &bytes))
            break;
        in = hf_reader(id);
        shared.first = hf_rdb_take_stream_id(&in);
        if (!hf_reader_done(&in) || !hf_rdb_pack_open(&pack, FORM_LISTPACK, bytes, r->limits->is_legacy) ||
            !read_pack(r, &pack, &shared))
            hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
        hf_buf_free(&shared.names);
    }
    hf_buf_free(&rooms[0]);
    hf_buf_free(&rooms[1]);
}

/* ---- what the stream knows of itself --------------------------------------------------------------------- */

static void read_facts(struct hf_rdb_stream_reading *r)
{
    struct hf_rdb_stream_id top = r->part.id;
    uint64_t n = r->part.entries;

    r->n_bytes = r->words.len = r->part.n_words = 0;
    r->part.count = hf_rdb_take_length(&r->in);
    r->part.id = hf_rdb_take_stream_id_of_lengths(&r->in);
    if (r->part.count != n || hf_rdb_stream_id_cmp(r->part.id, top) < 0)
        hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
    if (r->type >= TYPE_STREAM_2) {
        (void)hf_rdb_take_stream_id_of_lengths(&r->in); /* the first one */
        r->part.deleted = hf_rdb_take_stream_id_of_lengths(&r->in);
        r->part.count = hf_rdb_take_length(&r->in);
        if (r->part.count < n)
            hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
    }
    if (hf_rdb_stream_is_open(r))
        (void)hf_rdb_stream_tell(r, HF_RDB_STREAM_FACTS);
}

static void read_groups(struct hf_rdb_stream_reading *r)
{
    struct hf_rdb_names names = {0};
    struct hf_buf room = {0};
    struct hf_slice name;

    for (uint64_t n = hf_rdb_take_length(&r->in); n > 0 && hf_rdb_stream_is_open(r); n--) {
        if (!hf_rdb_stream_take_text(r, &room, &name))
            break;
        hf_rdb_names_add(&names, name);
        hf_rdb_stream_read_group(r, name);
    }
    if (!hf_rdb_names_are_unique(&names))
        hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
    hf_rdb_names_free(&names);
    hf_buf_free(&room);
}

/* ---- producers ------------------------------------------------------------------------------------------- */

static void read_producer(struct hf_rdb_stream_reading *r, struct hf_slice producer)
{
    struct hf_rdb_names ids = {0};
    struct hf_buf room = {0};
    struct hf_slice id;

    for (uint64_t n = hf_rdb_take_length(&r->in); n > 0 && hf_rdb_stream_is_open(r); n--) {
        if (!hf_rdb_stream_take_text(r, &room, &id))
            break;
        hf_rdb_names_add(&ids, id);
        r->words.len = 0;
        hf_buf_put_slice(&r->words, producer);
        hf_buf_put_slice(&r->words, id);
        r->part.n_words = 2;
        r->n_bytes = producer.len + id.len;
        r->part.id = hf_rdb_take_stream_id_of_lengths(&r->in);
        if (hf_rdb_stream_is_open(r))
            (void)hf_rdb_stream_tell(r, HF_RDB_STREAM_SEEN);
    }
    if (!hf_rdb_names_are_unique(&ids))
        hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
    hf_rdb_names_free(&ids);
    hf_buf_free(&room);
}

static void read_memory(struct hf_rdb_stream_reading *r)
{
    uint64_t seconds = hf_rdb_take_length(&r->in);
    struct hf_rdb_names producers = {0};
    struct hf_buf room = {0};
    struct hf_slice producer;
    struct hf_reader end;

    r->part.entries = hf_rdb_take_length(&r->in);
    r->part.seconds = (uint32_t)seconds;
    end = r->in;
    hf_rdb_skip(&end, HF_RDB_STREAM_SEEN_SHAPE);
    r->part.count = hf_rdb_take_length(&end);
    r->part.repeated = hf_rdb_take_length(&end);
    r->n_bytes = r->words.len = r->part.n_words = 0;
    if (end.failed || seconds > UINT32_MAX)
        hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
    if (hf_rdb_stream_is_open(r))
        (void)hf_rdb_stream_tell(r, HF_RDB_STREAM_MEMORY);
    for (uint64_t n = hf_rdb_take_length(&r->in); n > 0 && hf_rdb_stream_is_open(r); n--) {
        if (!hf_rdb_stream_take_text(r, &room, &producer))
            break;
        hf_rdb_names_add(&producers, producer);
        read_producer(r, producer);
    }
    if (!hf_rdb_names_are_unique(&producers))
        hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
    hf_rdb_names_free(&producers);
    hf_buf_free(&room);
    r->in = end;
}

/* ---- the whole ------------------------------------------------------------------------------------------- */

enum hf_rdb_result hf_rdb_walk_stream(uint8_t type, struct hf_slice rest, const struct hf_rdb_limits *limits,
                                      hf_rdb_stream_cb cb, void *data, struct hf_rdb_content *content)
{
    struct hf_rdb_stream_reading r = {
        .in = hf_reader(rest), .type = type, .limits = limits, .content = content, .cb = cb, .data = data};

    *content = (struct hf_rdb_content){.kind = HF_RDB_STREAM};
    read_packs(&r);
    if (hf_rdb_stream_is_open(&r))
        read_facts(&r);
    if (hf_rdb_stream_is_open(&r))
        read_groups(&r);
    if (type >= TYPE_STREAM_4 && hf_rdb_stream_is_open(&r))
        read_memory(&r);
    if (hf_rdb_stream_is_open(&r) && hf_reader_left(&r.in) != 0)
        hf_rdb_stream_fail(&r, HF_RDB_DAMAGED);
    hf_buf_free(&r.words);
    return r.result;
}

enum hf_rdb_result hf_rdb_read_stream(uint8_t type, struct hf_slice rest, const struct hf_rdb_limits *limits,
                                      hf_rdb_stream_cb cb, void *data)
{
    struct hf_rdb_content content;

    if (hf_rdb_kind(type) != HF_RDB_STREAM)
        return HF_RDB_UNSUPPORTED;
    return hf_rdb_walk_stream(type, rest, limits, cb, data, &content);
}
