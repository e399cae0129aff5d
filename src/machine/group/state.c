/* state.c: loads and stores groups and their members. See state.h. */
#include "group/state.h"

#include "base/mem.h"
#include "base/utf8.h"
#include "command/feed.h"
#include "command/stored_map.h"
#include "topic/place.h"
#include "topic/realm.h"

#include <stdlib.h>

#define KEY_MEMBER_COUNT    hf_slice_str("mn")
#define ID_PREFIX_BYTES_MAX 200u

static void text_add(struct group_text *t, struct hf_slice s)
{
    if (s.len != 0)
        memcpy(t->bytes + t->len, s.ptr, s.len);
    t->len += (uint32_t)s.len;
}

void group_text_set(struct group_text *t, struct hf_slice s)
{
    t->len = 0;
    text_add(t, hf_slice(s.ptr, s.len < HF_GROUP_NAME_MAX ? s.len : HF_GROUP_NAME_MAX));
}

struct hf_slice group_key(const struct group *g, const char *kind, struct group_text *key)
{
    group_text_set(key, hf_slice_str(kind));
    if (g->name.len <= HF_GROUP_NAME_MAX)
        text_add(key, g->name);
    return group_text(key);
}

bool group_text_is_valid(struct hf_slice text)
{
    return text.len <= HF_GROUP_NAME_MAX && hf_utf8_valid_len(text) == text.len;
}

bool group_name_is_valid(struct hf_slice name)
{
    return name.len != 0 && group_text_is_valid(name);
}

struct hf_slice group_text_prefix(struct hf_slice text, size_t bytes_max)
{
    text.len = hf_utf8_valid_len(hf_slice(text.ptr, text.len < bytes_max ? text.len : bytes_max));
    return text;
}

void group_make_id(struct hf_apply_ctx *cx, struct hf_slice prefix, struct group_text *id)
{
    static const uint8_t digits[] = {8, 4, 4, 4, 12};

    group_text_set(id, group_text_prefix(prefix, ID_PREFIX_BYTES_MAX));
    for (size_t i = 0; i < sizeof digits; i++) {
        uint64_t bits = hf_prng_next(&cx->prng);

        id->bytes[id->len++] = '-';
        for (uint8_t k = 0; k < digits[i]; k++, bits >>= 4)
            id->bytes[id->len++] = (uint8_t)"0123456789abcdef"[bits & 15];
    }
}

const char *group_state_name(const struct group *g)
{
    static const char *const names[] = {"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"};

    if (g->is_consumer && g->generation != g->assignment_epoch)
        return "Assigning";
    if (g->is_consumer && g->n_settled != g->n_members)
        return "Reconciling";
    return g->exists ? names[g->state] : "Dead";
}

/* ---- groups -------------------------------------------------------------------------------------- */

void group_open_to_read(struct group *g, struct hf_store *store, struct hf_slice name)
{
    struct group_text key;
    struct hf_reader in;
    struct hf_row row;

    *g = (struct group){.store = store, .name = name, .outer_database = hf_store_selected(store), .tail_bytes = -1};
    hf_store_select(store, HF_DATABASE_BROKER);
    g->exists = hf_store_get(store, group_key(g, "gr", &key), &row);
    if (!g->exists)
        return;
    in = hf_reader(row.value);
    g->state = (enum group_state)(hf_read_u8(&in) & 3);
    g->generation = (int32_t)hf_read_u32(&in);
    g->n_members = hf_read_u32(&in);
    g->n_joined = hf_read_u32(&in);
    g->bytes = hf_read_u64(&in);
    g->released = hf_read_u64(&in);
    g->rebalance_ms = hf_payload_int64(&in);
    g->deadline_ms = hf_payload_int64(&in);
    g->gather_ms = hf_payload_int64(&in);
    g->active_ms = hf_payload_int64(&in);
    g->retention_ms = hf_payload_int64(&in);
    g->sweep_ms = hf_payload_int64(&in);
    group_text_set(&g->type, hf_read_slice(&in));
    group_text_set(&g->protocol, hf_read_slice(&in));
    group_text_set(&g->leader, hf_read_slice(&in));
    g->is_consumer = hf_reader_left(&in) != 0;
    g->assignment_epoch = (int32_t)hf_read_u32(&in);
    g->n_modern = hf_read_u32(&in);
    g->n_settled = hf_read_u32(&in);
    g->assign_ms = hf_payload_int64(&in);
}

void group_open(struct group *g, struct hf_apply_ctx *cx, struct hf_slice name)
{
    if (hf_store_entered(cx->store) != 0)
        hf_broker_realm_catch_up(cx);
    group_open_to_read(g, cx->store, name);
    g->cx = cx;
}

static void put_string(const struct group *g, struct hf_slice key, struct hf_slice value)
{
    hf_store_put(g->store, key, &(struct hf_row){.type = HF_TYPE_STRING, .version = g->cx->revision, .value = value});
}

int64_t group_next_tick_ms(const struct group *g)
{
    if (g->is_consumer) {
        int64_t ms = g->deadline_ms != 0 && g->deadline_ms < g->sweep_ms ? g->deadline_ms : g->sweep_ms;

        return g->generation != g->assignment_epoch && g->assign_ms < ms ? g->assign_ms : ms;
    }
    if (g->state == GROUP_EMPTY || g->state == GROUP_STABLE)
        return g->sweep_ms;
    return g->gather_ms != 0 && g->gather_ms < g->deadline_ms ? g->gather_ms : g->deadline_ms;
}

static void save(const struct group *g)
{
    struct hf_buf value = {0};
    struct group_text key;

    hf_buf_put_u8(&value, (uint8_t)g->state);
    hf_buf_put_u32(&value, (uint32_t)g->generation);
    hf_buf_put_u32(&value, g->n_members);
    hf_buf_put_u32(&value, g->n_joined);
    hf_buf_put_u64(&value, g->bytes);
    hf_buf_put_u64(&value, g->released);
    hf_buf_put_u64(&value, (uint64_t)g->rebalance_ms);
    hf_buf_put_u64(&value, (uint64_t)g->deadline_ms);
    hf_buf_put_u64(&value, (uint64_t)g->gather_ms);
    hf_buf_put_u64(&value, (uint64_t)g->active_ms);
    hf_buf_put_u64(&value, (uint64_t)g->retention_ms);
    hf_buf_put_u64(&value, (uint64_t)g->sweep_ms);
    hf_buf_put_slice(&value, group_text(&g->type));
    hf_buf_put_slice(&value, group_text(&g->protocol));
    hf_buf_put_slice(&value, group_text(&g->leader));
    if (g->is_consumer) {
        hf_buf_put_u32(&value, (uint32_t)g->assignment_epoch);
        hf_buf_put_u32(&value, g->n_modern);
        hf_buf_put_u32(&value, g->n_settled);
        hf_buf_put_u64(&value, (uint64_t)g->assign_ms);
    }
    put_string(g, group_key(g, "gr", &key), hf_buf_slice(&value));
    hf_buf_free(&value);
    hf_store_score_put(g->store, GROUP_KEY_TICKS, g->cx->revision, g->name, (double)group_next_tick_ms(g));
}

void group_close(struct group *g)
{
    struct group_text name;

    if (g->exists && g->is_changed)
        save(g);
    if (g->exists && g->has_activity)
        hf_store_score_put(g->store, GROUP_KEY_CHANGES, g->cx->revision, g->name, (double)(g->cx->revision >> 16));
    if (g->has_news)
        hf_feed_broker(g->cx->feed, group_key(g, "g", &name));
    else if (g->has_activity || g->has_deletion || (g->is_changed && !g->has_commit))
        hf_feed_broker(g->cx->feed, group_key(g, "m", &name));
    else if (g->has_commit)
        hf_feed_broker(g->cx->feed, group_key(g, "c", &name));
    hf_store_select(g->store, g->outer_database);
}

enum hf_ownership group_ownership(struct hf_store *store, struct hf_slice name)
{
    return hf_slot_ownership(store, hf_group_slot(name));
}

enum hf_kafka_error group_create(struct group *g)
{
    if (g->exists)
        return HF_KAFKA_NONE;
    if (!group_name_is_valid(g->name))
        return HF_KAFKA_INVALID_GROUP_ID;
    if (hf_store_items(g->store, GROUP_KEY_TICKS) >= hf_broker_count_max(g->store, HF_GROUPS_MAX, HF_COUNT_GROUPS))
        return HF_KAFKA_POLICY_VIOLATION;
    g->exists = g->is_changed = g->has_news = true;
    g->active_ms = g->cx->now_ms;
    g->sweep_ms = g->cx->now_ms + GROUP_SWEEP_MS;
    return HF_KAFKA_NONE;
}

bool group_may_replace(const struct group *g, size_t old_bytes, size_t bytes)
{
    return g->bytes - old_bytes + bytes <= HF_GROUP_BYTES_MAX &&
           !hf_broker_realm_refuses(g->store, HF_DATA_CLIENTS, (int64_t)bytes - (int64_t)old_bytes, &(int64_t){-1});
}

enum hf_kafka_error group_delete(struct group *g)
{
    struct group_text key;

    if (!g->exists)
        return group_name_is_valid(g->name) ? HF_KAFKA_GROUP_ID_NOT_FOUND : HF_KAFKA_INVALID_GROUP_ID;
    if (g->state != GROUP_EMPTY || hf_store_items(g->store, group_key(g, "cn", &key)) != 0)
        return HF_KAFKA_NON_EMPTY_GROUP;
    for (struct group_members it = {.wants_invited = true}; group_members_next(g, &it);)
        group_member_del(g, group_text(&it.m.id));
    hf_store_del(g->store, group_key(g, "gr", &key));
    hf_store_del(g->store, group_key(g, "co", &key));
    hf_store_item_del(g->store, GROUP_KEY_TICKS, g->cx->revision, g->name);
    hf_store_item_del(g->store, GROUP_KEY_CHANGES, g->cx->revision, g->name);
    g->exists = false;
    g->has_deletion = true;
    return HF_KAFKA_NONE;
}

bool group_collect_name(void *data, const struct hf_item *item)
{
    hf_buf_put_slice(data, item->name);
    return true;
}

static int compare_slices(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

struct hf_slice *group_sorted(const struct hf_buf *slices, size_t *n)
{
    struct hf_reader in = hf_reader(hf_buf_slice(slices));
    struct hf_slice *sorted;

    for (*n = 0; hf_reader_left(&in) != 0; ++*n)
        (void)hf_read_slice(&in);
    sorted = hf_calloc(*n + 1, sizeof *sorted);
    in = hf_reader(hf_buf_slice(slices));
    for (size_t i = 0; i < *n; i++)
        sorted[i] = hf_read_slice(&in);
    qsort(sorted, *n, sizeof *sorted, compare_slices);
    return sorted;
}

struct hf_slice *group_all_names(struct hf_store *store, struct hf_buf *names, size_t *n)
{
    unsigned outer = hf_store_selected(store);
    struct hf_slice *sorted;
    struct hf_slots own;
    size_t n_own = 0;

    hf_store_select(store, HF_DATABASE_BROKER);
    hf_store_items_walk(store, GROUP_KEY_TICKS, 0, hf_store_items(store, GROUP_KEY_TICKS), false, group_collect_name,
                        names);
    hf_store_select(store, outer);
    sorted = group_sorted(names, n);
    if (!hf_stored_slots(store, &own))
        return sorted;
    for (size_t i = 0; i < *n; i++)
        if (hf_slots_have(&own, hf_group_slot(sorted[i])))
            sorted[n_own++] = sorted[i];
    *n = n_own;
    return sorted;
}

/* ---- members ------------------------------------------------------------------------------------- */

static uint32_t count_all_members(const struct group *g)
{
    struct hf_row row;

    return hf_store_get(g->store, KEY_MEMBER_COUNT, &row) ? hf_load_u32(row.value.ptr) : 0;
}

static void set_all_members(const struct group *g, uint32_t n)
{
    uint8_t value[4];

    hf_store_u32(value, n);
    if (n == 0)
        hf_store_del(g->store, KEY_MEMBER_COUNT);
    else
        put_string(g, KEY_MEMBER_COUNT, hf_slice(value, sizeof value));
}

void group_uncount_members(const struct group *g)
{
    struct group_text key;

    set_all_members(g, count_all_members(g) - (uint32_t)hf_store_items(g->store, group_key(g, "mm", &key)));
}

bool group_has_room(const struct group *g)
{
    struct group_text key;

    return hf_store_items(g->store, group_key(g, "mm", &key)) < HF_GROUP_MEMBERS_MAX &&
           count_all_members(g) < hf_broker_limit(g->store, HF_GROUPS_MEMBERS_MAX, HF_TENANT_MEMBERS_MAX);
}

bool group_member_get(const struct group *g, struct hf_slice id, struct group_member *m)
{
    struct group_text key;
    struct hf_reader in;
    struct hf_item item;

    if (!g->exists || !hf_store_item_get(g->store, group_key(g, "mm", &key), id, &item))
        return false;
    in = hf_reader(item.value);
    group_text_set(&m->id, item.name);
    m->is_invited = hf_read_u8(&in) != 0;
    m->joined = (int32_t)hf_read_u32(&in);
    m->synced = (int32_t)hf_read_u32(&in);
    m->session_ms = (int32_t)hf_read_u32(&in);
    m->rebalance_ms = (int32_t)hf_read_u32(&in);
    m->stamp = hf_read_u64(&in);
    group_text_set(&m->instance, hf_read_slice(&in));
    group_text_set(&m->client, hf_read_slice(&in));
    group_text_set(&m->host, hf_read_slice(&in));
    return true;
}

void group_member_put(struct group *g, struct group_member *m)
{
    struct hf_item item = {.name = group_text(&m->id)};
    struct hf_buf value = {0};
    struct group_text key;

    m->stamp = g->cx->revision;
    hf_buf_put_u8(&value, m->is_invited);
    hf_buf_put_u32(&value, (uint32_t)m->joined);
    hf_buf_put_u32(&value, (uint32_t)m->synced);
    hf_buf_put_u32(&value, (uint32_t)m->session_ms);
    hf_buf_put_u32(&value, (uint32_t)m->rebalance_ms);
    hf_buf_put_u64(&value, m->stamp);
    hf_buf_put_slice(&value, group_text(&m->instance));
    hf_buf_put_slice(&value, group_text(&m->client));
    hf_buf_put_slice(&value, group_text(&m->host));
    item.value = hf_buf_slice(&value);
    if (hf_store_item_put(g->store, group_key(g, "mm", &key), HF_TYPE_HASH, g->cx->revision, &item))
        set_all_members(g, count_all_members(g) + 1);
    hf_buf_free(&value);
    g->has_activity = true;
}

void group_member_del(struct group *g, struct hf_slice id)
{
    struct group_text key;

    if (hf_store_item_del(g->store, group_key(g, "mm", &key), g->cx->revision, id))
        set_all_members(g, count_all_members(g) - 1);
    g->has_activity = true;
}

bool group_members_next(const struct group *g, struct group_members *it)
{
    struct group_text key;

    if (!it->is_started) {
        it->is_started = true;
        hf_store_items_visit(g->store, group_key(g, "mm", &key), 0, UINT64_MAX, group_collect_name, &it->ids);
    }
    while (it->at < it->ids.len) {
        struct hf_slice id = hf_slice(it->ids.data + it->at + 4, hf_load_u32(it->ids.data + it->at));

        it->at += 4 + id.len;
        if (group_member_get(g, id, &it->m) && (it->wants_invited || !it->m.is_invited))
            return true;
    }
    hf_buf_free(&it->ids);
    return false;
}

static struct hf_slice extra_name(enum group_extra kind, struct hf_slice name, struct group_text *text)
{
    text->bytes[0] = (uint8_t)kind;
    text->len = 1;
    if (name.len <= HF_GROUP_NAME_MAX)
        text_add(text, name);
    return group_text(text);
}

struct hf_slice group_extra_get(const struct group *g, enum group_extra kind, struct hf_slice name)
{
    struct group_text key, text;
    struct hf_item item;

    if (!hf_store_item_get(g->store, group_key(g, "mx", &key), extra_name(kind, name, &text), &item))
        return hf_slice(NULL, 0);
    return item.value;
}

void group_extra_put(struct group *g, enum group_extra kind, struct hf_slice name, struct hf_slice value)
{
    struct group_text key, text;
    struct hf_item item = {.name = extra_name(kind, name, &text), .value = value};

    if (value.len == 0)
        hf_store_item_del(g->store, group_key(g, "mx", &key), g->cx->revision, item.name);
    else
        hf_store_item_put(g->store, group_key(g, "mx", &key), HF_TYPE_HASH, g->cx->revision, &item);
}
