/* effects.c: reads each kind of the common state in shard 0, and writes it in the other shards. Shards have their own
 * log times and indexes, so values that contain one are converted. */
#include "common/internal.h"

#include "acl/caller.h"
#include "acl/passwords.h"
#include "base/hash.h"
#include "base/invariant.h"
#include "base/util.h"
#include "command/carrier.h"
#include "command/feed.h"
#include "command/pause.h"
#include "command/stored_map.h"
#include "common/realms.h"
#include "store/users.h"
#include "topic/definition.h"
#include "topic/events.h"

#include <inttypes.h>
#include <stdio.h>

#define NONE        hf_slice("", 0)
#define TIME_MS_MAX (INT64_C(1) << 60)

static void put_text(struct hf_buf *out, struct hf_slice text)
{
    hf_buf_put(out, text.ptr, text.len);
}

/* ---- settings ------------------------------------------------------------------------------------ */

bool common_is_about_rights(struct hf_slice name)
{
    return hf_has_prefix_str(name, HF_SETTING_SHARD_PREFIX) || hf_has_prefix_str(name, "passwords.") ||
           hf_slice_is(name, HF_SETTING_PAUSE);
}

bool hf_common_is_setting(struct hf_slice name)
{
    return (common_is_about_rights(name) || hf_has_prefix_str(name, "config.") ||
            hf_has_prefix_str(name, "startup.")) &&
           !hf_slice_is(name, HF_SETTING_OWN_SHARD) && !hf_slice_is(name, "shard.split");
}

static bool is_log_index(struct hf_slice name)
{
    return hf_slice_is(name, HF_PASSWORDS_RESET) || hf_slice_is(name, HF_PASSWORDS_CHANGED);
}

/* Moves the end of CLIENT PAUSE, which the common log has as the remaining time. */
static void put_pause(struct hf_slice value, int64_t by_ms, struct hf_buf *out)
{
    int64_t until_ms = hf_pause_parse(value).until_ms;

    until_ms = until_ms < 0 ? 0 : until_ms > TIME_MS_MAX ? TIME_MS_MAX : until_ms;
    if (until_ms + by_ms > 0)
        hf_buf_printf(out, "%c%" PRId64, hf_pause_parse(value).is_all ? 'a' : 'w', until_ms + by_ms);
}

static void read_setting(struct hf_store *s, struct hf_slice name, struct hf_buf *out)
{
    struct hf_slice value;

    if (!hf_store_setting_get(s, name, &value))
        return;
    if (hf_slice_is(name, HF_SETTING_PAUSE))
        put_pause(value, -hf_store_log_time_ms(s), out);
    else
        put_text(out, value);
}

static bool is_setting(struct hf_slice name, struct hf_slice value)
{
    return name.len <= HF_SETTING_NAME_MAX && hf_common_is_setting(name) && value.len <= HF_SETTING_VALUE_MAX;
}

static void remove_setting(struct hf_apply_ctx *cx, struct hf_slice name)
{
    hf_store_setting_put(cx->store, name, NONE);
    cx->are_settings_changed = true;
}

static void count_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)name;
    (void)value;
    ++*(uint32_t *)data;
}

bool common_has_room_for(struct hf_store *s, struct hf_slice setting)
{
    struct hf_slice old;
    uint32_t n = 0;

    if (!hf_store_setting_get(s, setting, &old))
        hf_store_setting_visit(s, count_setting, &n);
    return n < HF_SETTINGS_MAX;
}

static bool write_setting(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice value)
{
    struct hf_buf own = {0};

    if (value.len == 0)
        return true;
    if (!common_has_room_for(cx->store, name))
        return false;
    if (hf_slice_is(name, HF_SETTING_PAUSE))
        put_pause(value, cx->now_ms, &own);
    else if (is_log_index(name))
        hf_buf_printf(&own, "%" PRIu64, cx->revision >> 16);
    else
        put_text(&own, value);
    hf_store_setting_put(cx->store, name, hf_buf_slice(&own));
    cx->are_settings_changed = true;
    if (hf_slice_is(name, HF_SETTING_POINT))
        common_follow_point(cx, value);
    if (hf_slice_is(name, HF_SETTING_MAP))
        hf_feed_broker(cx->feed, HF_FEED_NAME_MAP);
    hf_buf_free(&own);
    return true;
}

/* ---- scripts and functions (script/commands.c and script/functions.c have their names) ------------ */

#define CACHE_RING hf_slice("e", 1)

static bool is_common_script(struct hf_slice name, struct hf_slice text)
{
    return text.len != 0 && (hf_has_prefix_str(name, "f") || hf_has_prefix_str(name, "l") ||
                             (hf_has_prefix_str(name, "s") && text.ptr[0] != 0));
}

enum common_kind common_kind_of_script(struct hf_slice name, struct hf_slice before, struct hf_slice after)
{
    if (hf_slice_eq(name, CACHE_RING))
        return after.len == 0 ? COMMON_SCRIPT_CACHE : 0;
    return is_common_script(name, before) || is_common_script(name, after) ? COMMON_SCRIPT : 0;
}

static bool list_cached(void *data, struct hf_slice name, struct hf_slice text)
{
    if (!is_common_script(name, text))
        hf_buf_put_slice(data, name);
    return true;
}

static void empty_cache(struct hf_apply_ctx *cx, struct hf_slice name)
{
    struct hf_buf names = {0};

    (void)name;
    hf_store_script_visit(cx->store, hf_slice("s", 1), list_cached, &names);
    hf_buf_put_slice(&names, CACHE_RING);
    hf_feed_broker(cx->feed, HF_FEED_NAME_SCRIPTS);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&names)); hf_reader_left(&in) != 0;)
        (void)hf_store_script_delete(cx->store, hf_read_slice(&in));
    hf_buf_free(&names);
}

static bool is_empty(struct hf_slice name, struct hf_slice value)
{
    return name.len == 0 && value.len == 0;
}

static void read_script(struct hf_store *s, struct hf_slice name, struct hf_buf *out)
{
    struct hf_slice text;

    if (hf_store_script_get(s, name, &text) && is_common_script(name, text))
        put_text(out, text);
}

static bool is_script(struct hf_slice name, struct hf_slice value)
{
    return name.len <= HF_SCRIPT_NAME_MAX && is_common_script(name, value.len != 0 ? value : hf_slice_str("1"));
}

static void remove_script(struct hf_apply_ctx *cx, struct hf_slice name)
{
    (void)hf_store_script_delete(cx->store, name);
}

static bool write_script(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice value)
{
    if (value.len == 0 || hf_store_script_put(cx->store, name, value))
        return true;
    empty_cache(cx, NONE);
    return hf_store_script_put(cx->store, name, value);
}

/* ---- users --------------------------------------------------------------------------------------- */

/* As in coord/verifier.c. */
static struct hf_slice verifiers_key(struct hf_slice name, uint8_t key[1 + HF_USER_NAME_MAX])
{
    key[0] = 'u';
    if (name.len != 0)
        memcpy(key + 1, name.ptr, name.len);
    return hf_slice(key, 1 + name.len);
}

static void read_user(struct hf_store *s, struct hf_slice name, struct hf_buf *out)
{
    unsigned before = hf_store_selected(s);
    uint8_t key[1 + HF_USER_NAME_MAX];
    struct hf_slice text;
    struct hf_row row;

    if (!hf_store_account_get(s, name, &text))
        return;
    hf_buf_put_slice(out, text);
    hf_store_select(s, HF_DATABASE_BROKER);
    if (hf_store_get(s, verifiers_key(name, key), &row))
        put_text(out, row.value);
    hf_store_select(s, before);
}

static bool is_user(struct hf_slice name, struct hf_slice value)
{
    struct hf_reader in = hf_reader(value);

    return name.len <= HF_USER_NAME_MAX && (value.len == 0 || hf_read_slice(&in).len != 0);
}

static void remove_user(struct hf_apply_ctx *cx, struct hf_slice name)
{
    (void)hf_store_user_put(cx->store, name, NONE);
}

static bool write_user(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice value)
{
    struct hf_reader in = hf_reader(value);
    struct hf_slice text = value.len != 0 ? hf_read_slice(&in) : NONE;
    struct hf_row row = {.type = HF_TYPE_STRING, .version = 1, .value = hf_read_bytes(&in, hf_reader_left(&in))};
    unsigned before = hf_store_selected(cx->store);
    uint8_t key[1 + HF_USER_NAME_MAX];

    if (!hf_store_user_put(cx->store, name, text))
        return false;
    hf_feed_user(cx->feed, name, text);
    hf_store_select(cx->store, HF_DATABASE_BROKER);
    if (row.value.len != 0)
        hf_store_put(cx->store, verifiers_key(name, key), &row);
    else
        (void)hf_store_del(cx->store, verifiers_key(name, key));
    hf_store_select(cx->store, before);
    return true;
}

/* ---- leases and sessions ------------------------------------------------------------------------- */

struct hf_slice common_id_name(uint64_t id, uint8_t name[COMMON_ID_BYTES])
{
    for (unsigned i = 0; i < COMMON_ID_BYTES; i++)
        name[i] = (uint8_t)(id >> (56 - 8 * i));
    return hf_slice(name, COMMON_ID_BYTES);
}

static uint64_t id_of(struct hf_slice name)
{
    uint64_t id = 0;

    for (unsigned i = 0; i < COMMON_ID_BYTES; i++)
        id = id << 8 | name.ptr[i];
    return id;
}

static bool has_times(struct hf_slice name, struct hf_slice value, size_t n)
{
    if (name.len != COMMON_ID_BYTES || id_of(name) - 1 >= HF_SESSION_OF_NODES - 1 ||
        (value.len != 0 && (value.len < 8 * n || value.len > 8 * n + HF_USER_NAME_MAX)))
        return false;
    for (size_t at = 0; at < value.len && at < 8 * n; at += 8)
        if (hf_load_u64(value.ptr + at) - 1 >= (uint64_t)TIME_MS_MAX)
            return false;
    return true;
}

static void read_lease(struct hf_store *s, struct hf_slice name, struct hf_buf *out)
{
    struct hf_lease lease;
    int64_t left_ms;

    if (!hf_store_lease_get(s, id_of(name), &lease))
        return;
    left_ms = lease.expires_at_ms % HF_HELD_MS - hf_store_log_time_ms(s);
    hf_buf_put_u64(out, (uint64_t)lease.ttl_ms);
    hf_buf_put_u64(out, (uint64_t)(left_ms > 0 ? left_ms : 1));
    put_text(out, hf_owner_get(s, lease.id));
}

static bool is_lease(struct hf_slice name, struct hf_slice value)
{
    return has_times(name, value, 2);
}

static void end_lease(struct hf_apply_ctx *cx, struct hf_slice name)
{
    if (hf_store_lease_end(cx->store, id_of(name)))
        hf_owner_put(cx, id_of(name), NONE);
}

static bool write_lease(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice value)
{
    struct hf_lease lease = {.id = id_of(name)};

    if (value.len == 0)
        return true;
    lease.ttl_ms = (int64_t)hf_load_u64(value.ptr);
    lease.expires_at_ms = HF_HELD_MS + cx->now_ms + (int64_t)hf_load_u64(value.ptr + 8);
    hf_owner_put(cx, lease.id, hf_slice(value.ptr + 16, value.len - 16));
    return hf_store_lease_put(cx->store, &lease);
}

static void read_session(struct hf_store *s, struct hf_slice name, struct hf_buf *out)
{
    struct hf_session session;

    if (!hf_store_session_get(s, id_of(name), &session))
        return;
    hf_buf_put_u64(out, (uint64_t)session.ttl_ms);
    put_text(out, hf_owner_get(s, session.id));
}

static bool is_session(struct hf_slice name, struct hf_slice value)
{
    return has_times(name, value, 1);
}

static void end_session(struct hf_apply_ctx *cx, struct hf_slice name)
{
    if (hf_store_session_close(cx->store, id_of(name)))
        hf_owner_put(cx, id_of(name), NONE);
}

static bool write_session(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice value)
{
    struct hf_session session;

    if (value.len == 0 || hf_store_session_get(cx->store, id_of(name), &session))
        return true;
    session = (struct hf_session){
        .id = id_of(name), .ttl_ms = (int64_t)hf_load_u64(value.ptr), .expires_at_ms = HF_HELD_MS, .lowest_seq = 1};
    hf_owner_put(cx, session.id, hf_slice(value.ptr + 8, value.len - 8));
    return hf_store_session_put(cx->store, &session);
}

/* ---- topics -------------------------------------------------------------------------------------- */

static void read_topic(struct hf_store *s, struct hf_slice name, struct hf_buf *out)
{
    hf_definition_read(s, id_of(name), out);
}

static bool is_topic(struct hf_slice name, struct hf_slice value)
{
    return name.len == COMMON_ID_BYTES && (value.len == 0 || hf_definition_is_valid(id_of(name), value));
}

static void remove_topic(struct hf_apply_ctx *cx, struct hf_slice name)
{
    hf_definition_remove(cx, id_of(name));
}

static bool write_topic(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice value)
{
    if (value.len != 0)
        hf_definition_write(cx, id_of(name), value);
    return true;
}

static bool are_events(struct hf_slice name, struct hf_slice value)
{
    return name.len == 0 && value.len != 0 && hf_broker_events_are_valid(value);
}

/* ---- changes ------------------------------------------------------------------------------------- */

/* Removals precede the writes of a change (but see is_removed_last), so that what fits in shard 0 also fits here. */
static const struct {
    void (*read)(struct hf_store *s, struct hf_slice name, struct hf_buf *out);
    bool (*is_valid)(struct hf_slice name, struct hf_slice value);
    void (*remove)(struct hf_apply_ctx *cx, struct hf_slice name);
    bool (*write)(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice value); /* false: no room */
    bool is_replaced; /* the old value is removed even if there is a new one, because its size counts */
} kinds[COMMON_KINDS] = {
    [COMMON_SETTING] = {read_setting, is_setting, remove_setting, write_setting, false},
    [COMMON_SCRIPT_CACHE] = {NULL, is_empty, empty_cache, NULL, false},
    [COMMON_SCRIPT] = {read_script, is_script, remove_script, write_script, true},
    [COMMON_USER] = {read_user, is_user, remove_user, write_user, true},
    [COMMON_LEASE] = {read_lease, is_lease, end_lease, write_lease, false},
    [COMMON_SESSION] = {read_session, is_session, end_session, write_session, false},
    [COMMON_TOPIC] = {read_topic, is_topic, remove_topic, write_topic, false},
    [COMMON_EVENTS] = {NULL, are_events, NULL, NULL, false},
};

struct effect {
    uint8_t kind;
    struct hf_slice name, value;
};

static struct hf_reader effects_of(struct hf_slice change)
{
    struct hf_reader in = hf_reader(change);

    (void)hf_read_bytes(&in, COMMON_CHANGE_HEAD_BYTES);
    return in;
}

static bool next_effect(struct hf_reader *in, struct effect *e)
{
    if (in->failed || hf_reader_left(in) == 0)
        return false;
    e->kind = hf_read_u8(in);
    e->name = hf_read_slice(in);
    e->value = hf_read_slice(in);
    return !in->failed;
}

void common_put_effect(struct hf_store *s, enum common_kind kind, struct hf_slice name, struct hf_buf *change)
{
    size_t mark;

    if (kind == COMMON_USER || (kind == COMMON_SETTING && common_is_about_rights(name)))
        change->data[COMMON_CHANGE_HEAD_BYTES - 1] = 1;
    hf_buf_put_u8(change, (uint8_t)kind);
    hf_buf_put_slice(change, name);
    hf_buf_put_u32(change, 0);
    mark = change->len;
    if (kinds[kind].read != NULL)
        kinds[kind].read(s, name, change);
    hf_store_u32(change->data + mark - 4, (uint32_t)(change->len - mark));
}

static bool has_id(const struct effect *e)
{
    return e->kind == COMMON_LEASE || e->kind == COMMON_SESSION;
}

bool common_is_valid(struct hf_slice change)
{
    struct hf_reader in = effects_of(change);
    struct effect e, last = {0};

    for (; next_effect(&in, &e); last = e) {
        if (e.kind == 0 || e.kind >= COMMON_KINDS || !kinds[e.kind].is_valid(e.name, e.value) || e.kind < last.kind ||
            (e.kind == last.kind && hf_slice_cmp(e.name, last.name) <= 0))
            return false;
        if (has_id(&e) && id_of(e.name) >> 16 > hf_load_u64(change.ptr))
            return false;
    }
    return hf_reader_done(&in);
}

struct hf_slice common_events_of(struct hf_slice change)
{
    struct effect e;

    for (struct hf_reader in = effects_of(change); next_effect(&in, &e);)
        if (e.kind == COMMON_EVENTS)
            return e.value;
    return NONE;
}

/* The store cannot revive a lease or session that has ended, and shard 0 never does. */
static bool has_ended(struct hf_store *s, const struct effect *e, uint64_t index)
{
    struct hf_session session;
    struct hf_lease lease;

    if (!has_id(e) || id_of(e->name) >> 16 > index)
        return false;
    return e->kind == COMMON_LEASE ? !hf_store_lease_get(s, id_of(e->name), &lease)
                                   : !hf_store_session_get(s, id_of(e->name), &session);
}

/* R450: a topic that replaces another needs the offsets of its partitions. */
static bool is_removed_last(struct hf_store *s, const struct effect *e)
{
    return e->kind == COMMON_TOPIC && e->value.len == 0 && hf_store_level(s) >= HF_LEVEL_GAPS;
}

bool common_apply(struct hf_apply_ctx *cx, struct hf_slice change, uint64_t index)
{
    bool has_room = true, has_scripts = false;
    struct hf_buf tenants = {0};
    struct effect e;

    for (struct hf_reader in = effects_of(change); next_effect(&in, &e);)
        if (e.kind == COMMON_USER && hf_store_is_tenant_name(e.name))
            hf_realms_note(cx->store, hf_slice(e.name.ptr + 1, e.name.len - 1), &tenants);
    for (struct hf_reader in = effects_of(change); next_effect(&in, &e);)
        if ((e.value.len == 0 || kinds[e.kind].is_replaced) && !is_removed_last(cx->store, &e))
            kinds[e.kind].remove(cx, e.name);
    for (struct hf_reader in = effects_of(change); next_effect(&in, &e);) {
        if (kinds[e.kind].write != NULL && !has_ended(cx->store, &e, index))
            has_room = kinds[e.kind].write(cx, e.name, e.value) && has_room;
        has_scripts = has_scripts || e.kind == COMMON_SCRIPT;
    }
    for (struct hf_reader in = effects_of(change); next_effect(&in, &e);)
        if (is_removed_last(cx->store, &e))
            kinds[e.kind].remove(cx, e.name);
    hf_realms_follow(cx, &tenants);
    if (has_scripts)
        hf_command_learn(cx->store);
    if (has_room) /* otherwise they would be applied twice */
        hf_broker_events_run(cx, common_events_of(change));
    return has_room;
}

/* ---- the whole common state ---------------------------------------------------------------------- */

static bool list_lease(void *data, const struct hf_lease *lease)
{
    hf_buf_put_u64(data, lease->id);
    return true;
}

static bool list_session(void *data, const struct hf_session *session)
{
    if (session->id < HF_SESSION_OF_NODES)
        hf_buf_put_u64(data, session->id);
    return true;
}

void common_hold_grants(struct hf_store *s, bool holds)
{
    int64_t now_ms = hf_store_log_time_ms(s);
    struct hf_buf ids = {0};
    struct hf_session session;
    struct hf_lease lease;

    HF_INVARIANT(holds || hf_stored_shard(s) == 0); /* no other shard lets them expire (R202) */
    hf_store_lease_visit(s, 0, list_lease, &ids);
    for (size_t at = 0; at < ids.len; at += 8) {
        if (hf_store_lease_get(s, hf_load_u64(ids.data + at), &lease)) {
            lease.expires_at_ms = holds ? lease.expires_at_ms % HF_HELD_MS + HF_HELD_MS : now_ms + lease.ttl_ms;
            (void)hf_store_lease_put(s, &lease); /* replacing cannot fail */
        }
    }
    ids.len = 0;
    hf_store_session_visit(s, 0, list_session, &ids);
    for (size_t at = 0; at < ids.len; at += 8) {
        if (hf_store_session_get(s, hf_load_u64(ids.data + at), &session)) {
            session.expires_at_ms = holds ? HF_HELD_MS : now_ms + session.ttl_ms;
            (void)hf_store_session_put(s, &session);
        }
    }
    hf_buf_free(&ids);
}

void hf_common_become_child(struct hf_apply_ctx *cx, uint32_t shard)
{
    char digits[24];

    /* From now on only the common log ends leases and sessions, because their holders renew them in shard 0 (R202). */
    if (hf_stored_shard(cx->store) == 0)
        common_hold_grants(cx->store, true);
    hf_store_setting_put(cx->store, hf_slice_str(HF_SETTING_OWN_SHARD),
                         hf_slice(digits, hf_format_int64(digits, shard)));
    common_forget_shards(cx->store);
    cx->are_settings_changed = true;
}

static void note_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)value;
    if (hf_common_is_setting(name))
        common_note(data, COMMON_SETTING, name);
}

static bool note_script(void *data, struct hf_slice name, struct hf_slice text)
{
    if (is_common_script(name, text))
        common_note(data, COMMON_SCRIPT, name);
    return true;
}

static void note_user(void *data, struct hf_slice name, struct hf_slice text)
{
    (void)text;
    common_note(data, COMMON_USER, name);
}

void common_put_state(struct hf_store *s, uint64_t index, struct hf_buf *change)
{
    struct hf_buf notes = {0}, ids = {0};
    uint8_t name[COMMON_ID_BYTES];
    size_t leases_end, sessions_end;

    hf_store_setting_visit(s, note_setting, &notes);
    hf_store_script_visit(s, NONE, note_script, &notes);
    hf_store_account_visit(s, note_user, &notes);
    hf_store_lease_visit(s, 0, list_lease, &ids);
    leases_end = ids.len;
    hf_store_session_visit(s, 0, list_session, &ids);
    sessions_end = ids.len;
    hf_definition_list(s, &ids);
    for (size_t at = 0; at < ids.len; at += 8)
        common_note(&notes,
                    at < leases_end     ? COMMON_LEASE
                    : at < sessions_end ? COMMON_SESSION
                                        : COMMON_TOPIC,
                    common_id_name(hf_load_u64(ids.data + at), name));
    common_put_change(s, index, hf_buf_slice(&notes), change);
    hf_buf_free(&notes);
    hf_buf_free(&ids);
}

static void put_effect(struct hf_buf *change, const struct effect *e, struct hf_slice value)
{
    hf_buf_put_u8(change, e->kind);
    hf_buf_put_slice(change, e->name);
    hf_buf_put_slice(change, value);
}

static int compare_objects(const struct effect *a, const struct effect *b)
{
    return a->kind != b->kind ? a->kind - b->kind : hf_slice_cmp(a->name, b->name);
}

static struct hf_slice user_text(const struct effect *e)
{
    struct hf_reader in = hf_reader(e->value);

    return hf_read_slice(&in);
}

/* R47: closes the user's connections through the feed, which is not replicated. The old text is reported again because
 * the store may have no room for the new one. */
static void report_if_recreated(struct hf_feed *feed, const struct effect *old, const struct effect *new)
{
    struct hf_acl_user *before, *after;

    if (new->kind != COMMON_USER || hf_store_is_tenant_name(new->name) || hf_slice_eq(old->value, new->value))
        return;
    before = hf_acl_user_parse(user_text(old));
    after = hf_acl_user_parse(user_text(new));
    if (hf_acl_user_seems_recreated(new->name, before, after)) {
        hf_feed_user(feed, old->name, NONE);
        hf_feed_user(feed, old->name, user_text(old));
    }
    hf_acl_user_free(before);
    hf_acl_user_free(after);
}

/* Only the differences are applied, so an unchanged user keeps its connections. */
bool common_replace_state(struct hf_apply_ctx *cx, struct hf_slice change)
{
    struct hf_buf own = {0}, difference = {0};
    struct hf_reader olds, news = effects_of(change);
    struct effect old = {0}, new = {0};
    bool has_old, has_new = next_effect(&news, &new), has_room;

    common_put_state(cx->store, 0, &own);
    olds = effects_of(hf_buf_slice(&own));
    hf_buf_put(&difference, change.ptr, COMMON_CHANGE_HEAD_BYTES);
    for (has_old = next_effect(&olds, &old); has_old || has_new;) {
        int order = has_old && has_new ? compare_objects(&old, &new) : has_new - has_old;

        if (order == 0)
            report_if_recreated(cx->feed, &old, &new);
        if (order < 0)
            put_effect(&difference, &old, NONE);
        else if (order > 0 || !hf_slice_eq(old.value, new.value) ||
                 (new.kind == COMMON_SETTING && is_log_index(new.name)))
            put_effect(&difference, &new, new.value);
        if (order <= 0)
            has_old = next_effect(&olds, &old);
        if (order >= 0)
            has_new = next_effect(&news, &new);
    }
    has_room = common_apply(cx, hf_buf_slice(&difference), hf_common_head(cx->store).index);
    hf_buf_free(&own);
    hf_buf_free(&difference);
    return has_room;
}

static void mix(void *data, struct hf_slice name, struct hf_slice value)
{
    uint64_t *hash = data;

    *hash = hf_hash64(value.ptr, value.len, hf_hash64(name.ptr, name.len, *hash));
}

static void mix_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    if (hf_common_is_setting(name) && !hf_slice_is(name, HF_SETTING_PAUSE))
        mix(data, name, is_log_index(name) ? NONE : value);
}

static bool mix_script(void *data, struct hf_slice name, struct hf_slice text)
{
    if (is_common_script(name, text))
        mix(data, name, text);
    return true;
}

static void list_user(void *data, struct hf_slice name, struct hf_slice text)
{
    (void)text;
    hf_buf_put_slice(data, name);
}

uint64_t hf_common_digest(struct hf_store *s, uint64_t *position)
{
    struct hf_common_head head = hf_common_head(s);
    struct hf_buf names = {0}, value = {0};
    uint64_t hash = head.hash + head.position;

    *position = head.position;
    hf_store_setting_visit(s, mix_setting, &hash);
    hf_store_script_visit(s, NONE, mix_script, &hash);
    hf_store_account_visit(s, list_user, &names);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&names)); hf_reader_left(&in) != 0; value.len = 0) {
        struct hf_slice name = hf_read_slice(&in);

        read_user(s, name, &value);
        mix(&hash, name, hf_buf_slice(&value));
    }
    names.len = 0;
    hf_store_lease_visit(s, 0, list_lease, &names);
    hf_store_session_visit(s, 0, list_session, &value);
    mix(&hash, hf_buf_slice(&names), hf_buf_slice(&value));
    names.len = 0;
    hf_definition_list(s, &names);
    for (size_t at = 0; at < names.len; at += 8) {
        value.len = 0;
        hf_definition_read(s, hf_load_u64(names.data + at), &value);
        mix(&hash, hf_slice(names.data + at, 8), hf_buf_slice(&value));
    }
    hf_buf_free(&names);
    hf_buf_free(&value);
    return hash;
}
