/* tenant_record.c: see tenant_record.h. Little-endian:
 *
 *   u64 realm, request rate, byte rate, connections and size; u8 eviction
 *   u32 length and the events; u32 length and the users; the rest */
#include "acl/tenant_record.h"

#include "command/feed.h"
#include "command/realm.h"
#include "store/users.h"

bool hf_tenant_is_name(struct hf_slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i];
        bool is_alphanumeric = (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');

        if (!is_alphanumeric && (i == 0 || (c != '-' && c != '_' && c != '.')))
            return false;
    }
    return name.len != 0 && name.len <= HF_TENANT_NAME_MAX && !hf_slice_eq(name, hf_slice_str("default"));
}

void hf_tenant_record_encode(const struct hf_tenant_record *record, struct hf_buf *out)
{
    hf_buf_put_u64(out, record->realm);
    hf_buf_put_u64(out, record->limits.rates.requests);
    hf_buf_put_u64(out, record->limits.rates.bytes);
    hf_buf_put_u64(out, record->limits.rates.connections);
    hf_buf_put_u64(out, record->limits.max_bytes);
    hf_buf_put_u8(out, record->limits.eviction);
    hf_buf_put_slice(out, hf_slice_str(record->limits.events));
    hf_buf_put_slice(out, record->users);
    hf_buf_put(out, record->rest.ptr, record->rest.len);
}

bool hf_tenant_record_decode(struct hf_slice text, struct hf_tenant_record *out)
{
    struct hf_reader in = hf_reader(text);
    struct hf_slice events;

    out->realm = hf_read_u64(&in);
    out->limits.rates.requests = hf_read_u64(&in);
    out->limits.rates.bytes = hf_read_u64(&in);
    out->limits.rates.connections = hf_read_u64(&in);
    out->limits.max_bytes = hf_read_u64(&in);
    out->limits.eviction = hf_read_u8(&in);
    events = hf_read_slice(&in);
    if (in.failed || events.len >= sizeof out->limits.events)
        return false;
    memset(out->limits.events, 0, sizeof out->limits.events);
    memcpy(out->limits.events, events.ptr, events.len);
    out->users = hf_read_slice(&in);
    out->rest = hf_read_bytes(&in, hf_reader_left(&in));
    return !in.failed && out->limits.rates.requests <= HF_ACL_RATE_MAX && out->limits.rates.bytes <= HF_ACL_RATE_MAX;
}

static struct hf_slice stored_name(struct hf_slice name, uint8_t out[1 + HF_TENANT_NAME_MAX])
{
    out[0] = HF_TENANT_MARK;
    memcpy(out + 1, name.ptr, name.len);
    return hf_slice(out, 1 + name.len);
}

uint64_t hf_tenant_record_steps(const struct hf_tenant_record *record)
{
    size_t at = sizeof(uint64_t) + 1 + HF_COUNTS * sizeof(uint32_t);

    return record->rest.len >= at + sizeof(uint64_t) ? hf_load_u64(record->rest.ptr + at) : 0;
}

bool hf_tenant_record_get(struct hf_store *s, struct hf_slice name, struct hf_tenant_record *out)
{
    uint8_t stored[1 + HF_TENANT_NAME_MAX];
    struct hf_slice text;

    return hf_tenant_is_name(name) && hf_store_account_get(s, stored_name(name, stored), &text) &&
           hf_tenant_record_decode(text, out);
}

static bool put(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice text)
{
    uint8_t stored[1 + HF_TENANT_NAME_MAX];

    if (!hf_tenant_is_name(name))
        return false;
    name = stored_name(name, stored);
    if (!hf_store_user_put(cx->store, name, text))
        return false;
    hf_feed_user(cx->feed, name, text);
    return true;
}

bool hf_tenant_record_put(struct hf_apply_ctx *cx, struct hf_slice name, const struct hf_tenant_record *record)
{
    struct hf_buf text = {0};
    bool has_room;

    hf_tenant_record_encode(record, &text);
    has_room = put(cx, name, hf_buf_slice(&text));
    hf_buf_free(&text);
    return has_room;
}

void hf_tenant_record_delete(struct hf_apply_ctx *cx, struct hf_slice name)
{
    (void)put(cx, name, hf_slice("", 0));
}

struct visit {
    struct hf_slice after;
    bool (*cb)(void *data, struct hf_slice name, const struct hf_tenant_record *record);
    void *data;
};

static bool visit_record(void *data, struct hf_slice name, struct hf_slice text)
{
    const struct visit *v = data;
    struct hf_tenant_record record;

    return hf_slice_eq(name, v->after) || !hf_tenant_record_decode(text, &record) || v->cb(v->data, name, &record);
}

void hf_tenant_record_visit(struct hf_store *s, struct hf_slice after,
                            bool (*cb)(void *data, struct hf_slice name, const struct hf_tenant_record *record),
                            void *data)
{
    hf_store_tenant_visit(s, after, visit_record, &(struct visit){after, cb, data});
}
