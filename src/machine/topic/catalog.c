/* catalog.c: the rows of topics, by name and by id. */
#include "topic/state.h"

#include "command/feed.h"

#define CATALOG_KEY hf_slice_str("t!")
#define IDS_KEY     hf_slice_str("t#")
#define ROW         ':'
#define OVERRIDES   '='
#define FLOORS      '>'

struct name_key {
    uint8_t bytes[2 + HF_TOPIC_NAME_MAX];
};

static struct hf_slice name_key(struct name_key *key, uint8_t kind, struct hf_slice name)
{
    key->bytes[0] = 't';
    key->bytes[1] = kind;
    memcpy(key->bytes + 2, name.ptr, name.len);
    return hf_slice(key->bytes, 2 + name.len);
}

static void put_string(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_slice value)
{
    hf_store_put(cx->store, key, &(struct hf_row){.type = HF_TYPE_STRING, .version = cx->revision, .value = value});
}

struct catalog catalog_get(struct hf_store *s)
{
    struct catalog c = {0};
    struct hf_reader in;
    struct hf_row row;

    if (!hf_store_get(s, CATALOG_KEY, &row))
        return c;
    in = hf_reader(row.value);
    c.last_id = hf_read_u64(&in);
    c.n_partitions = hf_read_u32(&in);
    c.n_full = hf_read_u32(&in);
    if (hf_reader_left(&in) != 0) {
        c.restored_ms = hf_payload_int64(&in);
        c.restored_id = hf_read_u64(&in);
        c.offset_floor = hf_payload_int64(&in);
    }
    if (hf_reader_left(&in) != 0) {
        c.gap_id = hf_read_u64(&in);
        c.gap = hf_payload_int64(&in);
    }
    return c;
}

void catalog_put(struct hf_apply_ctx *cx, const struct catalog *c)
{
    uint8_t value[56];

    hf_store_u64(value, c->last_id);
    hf_store_u32(value + 8, c->n_partitions);
    hf_store_u32(value + 12, c->n_full);
    hf_store_u64(value + 16, (uint64_t)c->restored_ms);
    hf_store_u64(value + 24, c->restored_id);
    hf_store_u64(value + 32, (uint64_t)c->offset_floor);
    hf_store_u64(value + 40, c->gap_id);
    hf_store_u64(value + 48, (uint64_t)c->gap);
    put_string(cx, CATALOG_KEY, hf_slice(value, c->gap != 0 ? sizeof value : c->restored_ms != 0 ? 40 : 16));
}

uint64_t catalog_count(struct hf_store *s)
{
    return hf_store_items(s, IDS_KEY);
}

void catalog_walk(struct hf_store *s, hf_store_item_cb cb, void *data)
{
    hf_store_items_walk(s, IDS_KEY, 0, UINT64_MAX, false, cb, data);
}

bool topic_get(struct hf_store *s, struct hf_slice name, struct topic *out)
{
    struct name_key key;
    struct hf_reader in;
    struct hf_row row;

    if (name.len == 0 || name.len > HF_TOPIC_NAME_MAX || !hf_store_get(s, name_key(&key, ROW, name), &row))
        return false;
    in = hf_reader(row.value);
    out->id = hf_read_u64(&in);
    out->salt = hf_read_u64(&in);
    out->revision = hf_read_u64(&in);
    out->n_partitions = hf_read_u32(&in);
    for (unsigned i = 0; i < TOPIC_SETTINGS; i++)
        out->settings[i] = hf_reader_left(&in) != 0 ? hf_payload_int64(&in) : INT64_MAX;
    out->name_len = (uint8_t)name.len;
    memcpy(out->name, key.bytes + 2, name.len);
    return true;
}

bool topic_require(struct hf_store *s, struct hf_slice name, struct topic *out, struct problem *problem)
{
    if (topic_get(s, name, out))
        return true;
    if (hf_topic_name_is_valid(name))
        topic_fail(problem, HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION, "topic '%.*s' does not exist", (int)name.len,
                   (const char *)name.ptr);
    else
        topic_fail(problem, HF_KAFKA_INVALID_TOPIC,
                   "invalid topic name '%.*s': use 1 to %u of the characters A-Z a-z 0-9 . _ -, but not '.' or '..'",
                   SHOWN(name), HF_TOPIC_NAME_MAX);
    return false;
}

bool topic_next(struct hf_store *s, uint64_t id, struct topic *out)
{
    struct hf_item item;

    /* topic_get copies the name before it calls the store. */
    return hf_store_item_at(s, IDS_KEY, hf_store_items_before(s, IDS_KEY, &(struct hf_bound){.place = id}), &item) &&
           topic_get(s, item.name, out);
}

bool topic_get_by_id(struct hf_store *s, uint64_t id, struct topic *out)
{
    return topic_next(s, id, out) && out->id == id;
}

struct hf_slice topic_borrow_overrides(struct hf_store *s, const struct topic *t)
{
    struct name_key key;
    struct hf_row row;

    return hf_store_get(s, name_key(&key, OVERRIDES, topic_name(t)), &row) ? row.value : hf_slice(NULL, 0);
}

void topic_get_overrides(struct hf_store *s, const struct topic *t, struct hf_buf *to)
{
    struct hf_slice overrides = topic_borrow_overrides(s, t);

    to->len = 0;
    hf_buf_put(to, overrides.ptr, overrides.len);
}

int64_t floors_at(struct hf_slice floors, uint32_t index)
{
    return index < floors.len / sizeof(int64_t) ? (int64_t)hf_load_u64(floors.ptr + index * sizeof(int64_t)) : 0;
}

bool floors_are_valid(struct hf_slice floors)
{
    bool is_valid = floors.len % sizeof(int64_t) == 0 && floors.len / sizeof(int64_t) <= HF_TOPIC_PARTITIONS_MAX;

    for (uint32_t i = 0; is_valid && i < floors.len / sizeof(int64_t); i++)
        is_valid = (uint64_t)floors_at(floors, i) <= TOPIC_OFFSET_MAX;
    return is_valid;
}

void topic_get_floors(struct hf_store *s, const struct topic *t, struct hf_buf *to)
{
    struct name_key key;
    struct hf_row row;

    if (hf_store_get(s, name_key(&key, FLOORS, topic_name(t)), &row))
        hf_buf_put(to, row.value.ptr, row.value.len);
}

void topic_put_floors(struct hf_apply_ctx *cx, const struct topic *t, struct hf_slice floors)
{
    struct name_key key;

    if (floors.len != 0)
        put_string(cx, name_key(&key, FLOORS, topic_name(t)), floors);
}

void topic_uuid(const struct topic *t, uint8_t out[HF_TOPIC_UUID_BYTES])
{
    hf_store_u64(out, t->salt);
    hf_store_u64(out + 8, t->id);
}

void catalog_list(struct hf_apply_ctx *cx, const struct topic *t)
{
    hf_store_stream_add(cx->store, IDS_KEY, cx->revision, t->id, topic_name(t));
}

void topic_put(struct hf_apply_ctx *cx, struct topic *t, struct hf_slice overrides)
{
    bool limits_time = t->settings[TOPIC_BEFORE_MS] != INT64_MAX || t->settings[TOPIC_AFTER_MS] != INT64_MAX;
    unsigned n_stored = t->settings[TOPIC_TAG_SLOT] != TOPIC_NO_TAG ? TOPIC_SETTINGS
                        : limits_time                               ? TOPIC_TAG_SLOT
                                                                    : TOPIC_BEFORE_MS;
    struct hf_buf value = {0};
    struct name_key key;

    if (t->id == 0) {
        struct catalog c = catalog_get(cx->store);

        t->id = ++c.last_id;
        t->salt = hf_prng_next(&cx->prng);
        catalog_put(cx, &c);
        catalog_list(cx, t);
    }
    hf_buf_put_u64(&value, t->id);
    hf_buf_put_u64(&value, t->salt);
    hf_buf_put_u64(&value, t->revision);
    hf_buf_put_u32(&value, t->n_partitions);
    for (unsigned i = 0; i < n_stored; i++)
        hf_buf_put_u64(&value, (uint64_t)t->settings[i]);
    put_string(cx, name_key(&key, OVERRIDES, topic_name(t)), overrides);
    put_string(cx, name_key(&key, ROW, topic_name(t)), hf_buf_slice(&value));
    hf_feed_broker(cx->feed, name_key(&key, ROW, topic_name(t)));
    hf_buf_free(&value);
}

void topic_remove(struct hf_apply_ctx *cx, const struct topic *t)
{
    struct name_key key;

    hf_store_stream_cut(cx->store, IDS_KEY, cx->revision, part_rank(cx->store, IDS_KEY, (int64_t)t->id), 1);
    hf_store_del(cx->store, name_key(&key, OVERRIDES, topic_name(t)));
    hf_store_del(cx->store, name_key(&key, FLOORS, topic_name(t)));
    hf_store_del(cx->store, name_key(&key, ROW, topic_name(t)));
    hf_feed_broker(cx->feed, name_key(&key, ROW, topic_name(t)));
}

bool hf_topic_find(struct hf_store *s, struct hf_slice name, struct hf_topic_info *out)
{
    struct topic t;

    if (!topic_get(s, name, &t))
        return false;
    *out = (struct hf_topic_info){t.id, t.n_partitions};
    return true;
}
