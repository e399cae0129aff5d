/* table.c: the segment table and the list of abandoned objects, streams in the broker's database of the root.
 * They cover the segments of all realms.
 *
 *   key  place      name
 *   f    0          u64 the next id
 *   f    segment    u8 0, u8 enum hf_segment_place, the name of the object
 *   f    segment    u8 1, big-endian u64 position, u32 length, 16 bytes hash
 *   f-   version    big-endian u64 id of a segment that remains to be dropped
 *   o    log time   the name of an abandoned object
 *
 * The hash `o#` maps the ID of a key (tiered.h) to u64 objects of segments, u64 abandoned objects. Its items are never
 * removed, so it also records that the tier is encrypted.
 *
 * A store that has failed reports every item as absent and commits nothing. It must not cause a write or a deletion. */
#include "records/internal.h"

#include "base/mem.h"
#include "records/tiered.h"
#include "store/items.h"
#include "store/realms.h"

#include <stdio.h>

#define TABLE     hf_slice_str(HF_SEGMENT_TABLE_KEY)
#define CONDEMNED hf_slice_str("f-")
#define ABANDONED hf_slice_str("o")
#define KEY_USES  hf_slice_str("o#")

enum { TAG_SEGMENT = 0, TAG_BLOCK = 1 };
#define BLOCK_PREFIX_BYTES 9u
#define BLOCK_NAME_BYTES   29u

struct selection {
    uint64_t realm;
    unsigned database;
};

static struct selection enter(struct hf_store *s)
{
    struct selection before = {hf_store_enter(s, 0), hf_store_selected(s)};

    hf_store_select(s, HF_DATABASE_BROKER);
    return before;
}

static void leave(struct hf_store *s, struct selection before)
{
    hf_store_select(s, before.database);
    (void)hf_store_enter(s, before.realm);
}

static uint64_t rank_of(struct hf_store *s, uint64_t segment, bool is_after)
{
    return hf_store_items_before(s, TABLE, &(struct hf_bound){.place = segment, .is_after = is_after});
}

static void copy_name(char to[HF_SEGMENT_OBJECT_BYTES], struct hf_slice name)
{
    snprintf(to, HF_SEGMENT_OBJECT_BYTES, "%.*s", (int)name.len, name.len ? (const char *)name.ptr : "");
}

/* ---- items --------------------------------------------------------------------------------------- */

static void put_block_prefix(uint8_t *name, uint64_t position)
{
    name[0] = TAG_BLOCK;
    hf_store_u64(name + 1, __builtin_bswap64(position));
}

enum hf_segment_item hf_segment_decode_item(uint64_t place, struct hf_slice name, struct hf_segment *segment,
                                            struct hf_block *block)
{
    if (place == 0 || name.len < 2)
        return HF_SEGMENT_ITEM_OTHER;
    if (name.ptr[0] == TAG_SEGMENT && name.ptr[1] <= HF_SEGMENT_REMOTE) {
        *segment = (struct hf_segment){.id = place, .place = (enum hf_segment_place)name.ptr[1]};
        copy_name(segment->object, hf_slice(name.ptr + 2, name.len - 2));
        return HF_SEGMENT_ITEM_SEGMENT;
    }
    if (name.ptr[0] != TAG_BLOCK || name.len != BLOCK_NAME_BYTES)
        return HF_SEGMENT_ITEM_OTHER;
    *block = (struct hf_block){.segment = place,
                               .position = __builtin_bswap64(hf_load_u64(name.ptr + 1)),
                               .length = hf_load_u32(name.ptr + BLOCK_PREFIX_BYTES)};
    memcpy(block->hash, name.ptr + BLOCK_PREFIX_BYTES + 4, sizeof block->hash);
    return HF_SEGMENT_ITEM_BLOCK;
}

static enum hf_segment_item item_at(struct hf_store *s, uint64_t rank, struct hf_segment *segment,
                                    struct hf_block *block)
{
    struct hf_item item;

    if (!hf_store_item_at(s, TABLE, rank, &item))
        return HF_SEGMENT_ITEM_OTHER;
    return hf_segment_decode_item(item.position, item.name, segment, block);
}

/* Gets the first segment from this id on, and the rank of its own item. */
static bool find_from(struct hf_store *s, uint64_t from, struct hf_segment *out, uint64_t *rank)
{
    struct hf_segment unused;
    struct hf_block last;

    *rank = rank_of(s, from != 0 ? from : 1, false);
    if (item_at(s, *rank, out, &last) != HF_SEGMENT_ITEM_SEGMENT)
        return false;
    out->n_blocks = rank_of(s, out->id, true) - *rank - 1;
    if (out->n_blocks != 0 && item_at(s, *rank + out->n_blocks, &unused, &last) == HF_SEGMENT_ITEM_BLOCK)
        out->length = last.position + last.length;
    return true;
}

static bool find(struct hf_store *s, uint64_t id, struct hf_segment *out, uint64_t *rank)
{
    return find_from(s, id, out, rank) && out->id == id;
}

static uint64_t next_id(struct hf_store *s)
{
    struct hf_item item;

    return hf_store_item_at(s, TABLE, 0, &item) && item.name.len == 8 ? hf_load_u64(item.name.ptr) : 1;
}

/* ---- the keys of objects ------------------------------------------------------------------------- */

static struct hf_tiered_use decode_use(const struct hf_item *item)
{
    struct hf_reader in = hf_reader(item->value);
    struct hf_tiered_use use = {0};

    snprintf(use.id, sizeof use.id, "%.*s", (int)item->name.len, (const char *)item->name.ptr);
    use.n_objects = hf_read_u64(&in);
    use.n_unused = hf_read_u64(&in);
    return use;
}

static void put_use(struct hf_store *s, uint64_t version, const struct hf_tiered_use *use)
{
    uint8_t value[16];

    hf_store_u64(value, use->n_objects);
    hf_store_u64(value + 8, use->n_unused);
    (void)hf_store_item_put(s, KEY_USES, HF_TYPE_HASH, version,
                            &(struct hf_item){.name = hf_slice_str(use->id), .value = hf_slice(value, sizeof value)});
}

/* Adds to the counts of the object's key, if it has one. The export of a tenant has segments, but no counts. */
static void count_use(struct hf_store *s, uint64_t version, const char *object, int n_objects, int n_unused)
{
    struct hf_tiered_use use = {0};
    struct hf_item item;

    if (!hf_tiered_key_id(object, use.id))
        return;
    if (hf_store_item_get(s, KEY_USES, hf_slice_str(use.id), &item))
        use = decode_use(&item);
    else if (n_objects < 0 || n_unused < 0)
        return;
    use.n_objects += (uint64_t)n_objects;
    use.n_unused += (uint64_t)n_unused;
    put_use(s, version, &use);
}

static int is_stored(const struct hf_segment *segment)
{
    return segment->place >= HF_SEGMENT_UPLOADED;
}

bool hf_tiered_use_at(struct hf_store *s, uint64_t rank, struct hf_tiered_use *out)
{
    struct selection before = enter(s);
    struct hf_item item;
    bool is_found = hf_store_item_at(s, KEY_USES, rank, &item);

    if (is_found)
        *out = decode_use(&item);
    leave(s, before);
    return is_found;
}

/* ---- reading ------------------------------------------------------------------------------------- */

bool hf_segment_next(struct hf_store *s, uint64_t from, struct hf_segment *out)
{
    struct selection before = enter(s);
    uint64_t rank;
    bool is_found = find_from(s, from, out, &rank);

    leave(s, before);
    return is_found;
}

bool hf_segment_get(struct hf_store *s, uint64_t id, struct hf_segment *out)
{
    return hf_segment_next(s, id, out) && out->id == id;
}

struct listing {
    uint64_t segment;
    struct hf_block *blocks;
    uint32_t n;
};

static bool list_block(void *data, const struct hf_item *item)
{
    struct listing *l = data;
    struct hf_segment unused;

    if (item->position != l->segment ||
        hf_segment_decode_item(item->position, item->name, &unused, &l->blocks[l->n]) != HF_SEGMENT_ITEM_BLOCK)
        return false;
    l->n++;
    return true;
}

uint32_t hf_segment_blocks(struct hf_store *s, uint64_t segment, uint64_t position, struct hf_block *out,
                           uint32_t n_max)
{
    uint8_t prefix[BLOCK_PREFIX_BYTES];
    struct hf_bound bound = {.place = segment, .name = hf_slice(prefix, sizeof prefix), .has_name = true};
    struct listing l = {.segment = segment, .blocks = out};
    struct selection before = enter(s);

    put_block_prefix(prefix, position);
    hf_store_items_walk(s, TABLE, hf_store_items_before(s, TABLE, &bound), n_max, false, list_block, &l);
    leave(s, before);
    return l.n;
}

/* ---- changing ------------------------------------------------------------------------------------ */

void hf_records_changes_free(struct hf_records_changes *changes)
{
    for (uint32_t i = 0; i < changes->n_blocks; i++)
        hf_buf_free(&changes->blocks[i].bytes);
    hf_free(changes->blocks);
    hf_buf_free(&changes->released);
    hf_buf_free(&changes->dropped);
    hf_buf_free(&changes->remote_only);
    *changes = (struct hf_records_changes){0};
}

uint64_t hf_segment_create(struct hf_store *s, uint64_t version)
{
    static const uint8_t local[] = {TAG_SEGMENT, HF_SEGMENT_LOCAL};
    struct selection before = enter(s);
    uint64_t id = next_id(s);
    uint8_t next[8];

    hf_store_u64(next, id + 1);
    if (id == 1)
        hf_store_stream_add(s, TABLE, version, 0, hf_slice(next, sizeof next));
    else
        hf_store_stream_set(s, TABLE, version, 0, 0, hf_slice(next, sizeof next));
    hf_store_stream_add(s, TABLE, version, id, hf_slice(local, sizeof local));
    leave(s, before);
    return id;
}

static void keep_block(struct hf_records_changes *changes, const struct hf_block *block, struct hf_buf *bytes)
{
    if (changes->n_blocks == changes->blocks_cap) {
        changes->blocks_cap = changes->blocks_cap ? 2 * changes->blocks_cap : 8;
        changes->blocks = hf_realloc(changes->blocks, changes->blocks_cap * sizeof changes->blocks[0]);
    }
    changes->blocks[changes->n_blocks++] = (struct hf_new_block){.block = *block, .bytes = *bytes};
    *bytes = (struct hf_buf){0};
}

struct hf_block hf_segment_append(struct hf_store *s, struct hf_records_changes *changes, uint64_t version,
                                  uint64_t segment, struct hf_buf *bytes)
{
    struct hf_block block = {.segment = segment, .length = (uint32_t)bytes->len};
    struct selection before = enter(s);
    uint8_t name[BLOCK_NAME_BYTES];
    struct hf_segment found;
    uint64_t rank;

    records_hash(hf_buf_slice(bytes), block.hash);
    if (find(s, segment, &found, &rank)) {
        block.position = found.length;
        put_block_prefix(name, block.position);
        hf_store_u32(name + BLOCK_PREFIX_BYTES, block.length);
        memcpy(name + BLOCK_PREFIX_BYTES + 4, block.hash, sizeof block.hash);
        hf_store_stream_add(s, TABLE, version, segment, hf_slice(name, sizeof name));
        if (changes && hf_store_error(s, NULL) == 0)
            keep_block(changes, &block, bytes);
    } else if (hf_store_error(s, NULL) == 0) {
        hf_store_fail(s, HF_E_CORRUPT, "a partition refers to a segment that the segment table lacks");
    }
    hf_buf_free(bytes);
    leave(s, before);
    return block;
}

static void abandon_object(struct hf_store *s, uint64_t version, const struct hf_segment *segment)
{
    if (segment->place == HF_SEGMENT_LOCAL)
        return;
    hf_store_stream_add(s, ABANDONED, version, (uint64_t)hf_store_log_time_ms(s), hf_slice_str(segment->object));
    count_use(s, version, segment->object, -is_stored(segment), 1);
}

void hf_segment_drop(struct hf_store *s, struct hf_records_changes *changes, uint64_t version, uint64_t segment)
{
    struct selection before = enter(s);
    struct hf_segment found;
    uint64_t rank;

    if (find(s, segment, &found, &rank)) {
        hf_store_stream_cut(s, TABLE, version, rank, 1 + found.n_blocks);
        abandon_object(s, version, &found);
        if (changes)
            hf_buf_put_u64(&changes->released, segment);
    }
    leave(s, before);
}

bool hf_segment_condemn(struct hf_store *s, uint64_t version, uint64_t segment)
{
    struct selection before = enter(s);
    bool is_first = hf_store_items(s, CONDEMNED) == 0;
    uint8_t name[sizeof segment];

    hf_store_u64(name, __builtin_bswap64(segment));
    hf_store_stream_add(s, CONDEMNED, version, version, hf_slice(name, sizeof name));
    leave(s, before);
    return is_first;
}

uint64_t hf_segments_reap(struct hf_store *s, struct hf_records_changes *changes, uint64_t version, uint64_t n_max)
{
    struct selection before = enter(s);
    uint64_t n_waiting = hf_store_items(s, CONDEMNED), n = 0;
    struct hf_item item;

    for (; n < n_max && hf_store_item_at(s, CONDEMNED, n, &item); n++)
        hf_segment_drop(s, changes, version, __builtin_bswap64(hf_load_u64(item.name.ptr)));
    if (n != 0)
        hf_store_stream_cut(s, CONDEMNED, version, 0, n);
    leave(s, before);
    return n_waiting;
}

/* An id that the state has not assigned yet belongs to a later state: the journal or a copy will use the file. */
void hf_records_judge(struct hf_store *s, struct hf_records_changes *changes)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&changes->released));
    struct selection before;
    uint64_t end;

    if (changes->released.len == 0)
        return;
    before = enter(s);
    end = next_id(s);
    while (hf_reader_left(&in) != 0) {
        uint64_t id = hf_read_u64(&in), rank;
        struct hf_segment segment;

        if (id >= end)
            continue;
        if (!find(s, id, &segment, &rank))
            hf_buf_put_u64(&changes->dropped, id);
        else if (segment.place == HF_SEGMENT_REMOTE)
            hf_buf_put_u64(&changes->remote_only, id);
    }
    if (hf_store_error(s, NULL) != 0)
        changes->dropped.len = changes->remote_only.len = 0;
    changes->index = hf_store_meta(s)->applied_index;
    changes->released.len = 0;
    leave(s, before);
}

/* ---- the tier ------------------------------------------------------------------------------------ */

static void set_segment(struct hf_store *s, uint64_t version, uint64_t rank, const struct hf_segment *segment)
{
    uint8_t name[2 + HF_SEGMENT_OBJECT_BYTES] = {TAG_SEGMENT, (uint8_t)segment->place};
    size_t n = strlen(segment->object);

    memcpy(name + 2, segment->object, n);
    hf_store_stream_set(s, TABLE, version, rank, segment->id, hf_slice(name, 2 + n));
}

void hf_segment_name_object(struct hf_store *s, uint64_t version, uint64_t segment, const char *object)
{
    struct selection before = enter(s);
    struct hf_segment found;
    uint64_t rank;

    if (find(s, segment, &found, &rank) && found.place != HF_SEGMENT_REMOTE && strcmp(found.object, object) != 0) {
        abandon_object(s, version, &found);
        found.place = HF_SEGMENT_UPLOADING;
        copy_name(found.object, hf_slice_str(object));
        set_segment(s, version, rank, &found);
        count_use(s, version, found.object, 0, 0);
    }
    leave(s, before);
}

void hf_segment_advance(struct hf_store *s, struct hf_records_changes *changes, uint64_t version, uint64_t segment,
                        enum hf_segment_place place)
{
    struct selection before = enter(s);
    struct hf_segment found;
    uint64_t rank;

    if (find(s, segment, &found, &rank) && found.place != HF_SEGMENT_LOCAL && found.place < place) {
        count_use(s, version, found.object, !is_stored(&found), 0);
        found.place = place;
        set_segment(s, version, rank, &found);
        if (changes && place == HF_SEGMENT_REMOTE)
            hf_buf_put_u64(&changes->released, segment);
    }
    leave(s, before);
}

void hf_segment_make_local(struct hf_store *s, uint64_t version, uint64_t segment)
{
    struct selection before = enter(s);
    struct hf_segment found;
    uint64_t rank;

    if (find(s, segment, &found, &rank) && found.place != HF_SEGMENT_LOCAL) {
        count_use(s, version, found.object, -is_stored(&found), 0);
        set_segment(s, version, rank, &(struct hf_segment){.id = segment});
    }
    leave(s, before);
}

bool hf_segment_last_block(struct hf_store *s, uint64_t segment, struct hf_block *out)
{
    struct selection before = enter(s);
    struct hf_segment found;
    uint64_t rank;
    bool is_found =
        find(s, segment, &found, &rank) && item_at(s, rank + found.n_blocks, &found, out) == HF_SEGMENT_ITEM_BLOCK;

    leave(s, before);
    return is_found;
}

uint64_t hf_abandoned_count(struct hf_store *s)
{
    struct selection before = enter(s);
    uint64_t n = hf_store_items(s, ABANDONED);

    leave(s, before);
    return n;
}

void hf_abandoned_clear(struct hf_store *s, uint64_t version)
{
    struct selection before = enter(s);
    struct hf_tiered_use use;

    (void)hf_store_del(s, ABANDONED);
    for (uint64_t rank = 0; hf_tiered_use_at(s, rank, &use); rank++) {
        use.n_unused = 0;
        put_use(s, version, &use);
    }
    leave(s, before);
}

static uint64_t rank_of_abandoned(struct hf_store *s, const struct hf_abandoned_object *object, bool is_after)
{
    struct hf_bound bound = {.place = (uint64_t)object->since_ms,
                             .name = hf_slice_str(object->name),
                             .has_name = true,
                             .is_after = is_after};

    return hf_store_items_before(s, ABANDONED, &bound);
}

bool hf_abandoned_next(struct hf_store *s, const struct hf_abandoned_object *after, struct hf_abandoned_object *out)
{
    struct selection before = enter(s);
    struct hf_item item;
    bool is_found = hf_store_item_at(s, ABANDONED, after ? rank_of_abandoned(s, after, true) : 0, &item);

    if (is_found) {
        out->since_ms = (int64_t)item.position;
        copy_name(out->name, item.name);
    }
    leave(s, before);
    return is_found;
}

void hf_abandoned_remove(struct hf_store *s, uint64_t version, const struct hf_abandoned_object *object)
{
    struct selection before = enter(s);
    uint64_t rank = rank_of_abandoned(s, object, false);

    if (rank_of_abandoned(s, object, true) > rank) {
        hf_store_stream_cut(s, ABANDONED, version, rank, 1);
        count_use(s, version, object->name, 0, -1);
    }
    leave(s, before);
}
