/* feed.c: encodes and decodes the records of the feed. See feed.h. Those of keys and messages are sent to other shards,
 * so a change of their format needs a feature level. */
#include "command/feed.h"

#include "base/util.h"
#include "command/feed_past.h"

enum {
    FLAG_ALL = 1,
    FLAG_EXPIRED = 2,
    FLAG_EXPIRY_CHANGED = 4,
    FLAG_HAS_EXPIRY = 8,
    FLAG_HAS_ORIGIN = 16,
    FLAG_LEASE = 32
};

/* A flag in the byte of the kind: the realm follows that byte. Only nodes that ask for a realm receive its records. */
#define IN_REALM 0x80u

/* Offsets in a KEY record, after its kind. The origin and the lease follow the key if their flags are set. */
enum {
    AT_OP = 0,
    AT_DETAIL = 2,
    AT_FLAGS = 4,
    AT_DATABASE = 5,
    AT_BEFORE = 6,
    AT_AFTER = 7,
    AT_ITEMS_BEFORE = 8,
    AT_ITEMS = 16,
    AT_KEY_LEN = 24,
    AT_KEY = 28
};

static void begin(struct hf_feed *f, enum hf_feed_kind kind)
{
    if (f->begun != f->index) {
        f->begun = f->index;
        hf_buf_put_u8(&f->records, HF_FEED_ENTRY);
        hf_buf_put_u64(&f->records, f->index);
    }
    hf_buf_put_u8(&f->records, (uint8_t)kind);
}

static void begin_in(struct hf_feed *f, enum hf_feed_kind kind, uint64_t realm)
{
    begin(f, kind);
    if (realm == 0)
        return;
    f->records.data[f->records.len - 1] |= IN_REALM;
    hf_buf_put_u64(&f->records, realm);
}

struct writing {
    struct hf_feed *f;
    uint16_t op;
    uint8_t detail[2];
};

/* Blocked XREADGROUP commands must also learn that their stream was deleted or has expired. */
static bool may_be_waited_for(const struct hf_change *c)
{
    return c->is_all || c->after == HF_TYPE_LIST || c->after == HF_TYPE_ZSET || c->after == HF_TYPE_STREAM ||
           c->before == HF_TYPE_STREAM || c->has_expired;
}

static void put_change(void *data, const struct hf_change *c)
{
    const struct writing *w = data;
    struct hf_buf *to = &w->f->records;
    uint8_t *p;

    if (!(w->f->wants & HF_FEED_KEYS) && !may_be_waited_for(c))
        return;
    begin_in(w->f, HF_FEED_KEY, c->realm);
    p = hf_buf_append(to, AT_KEY);
    hf_store_u16(p + AT_OP, w->op);
    memcpy(p + AT_DETAIL, w->detail, sizeof w->detail);
    p[AT_FLAGS] = (uint8_t)((c->is_all ? FLAG_ALL : 0) | (c->has_expired ? FLAG_EXPIRED : 0) |
                            (c->is_expiry_changed ? FLAG_EXPIRY_CHANGED : 0) | (c->has_expiry ? FLAG_HAS_EXPIRY : 0) |
                            (c->ended_lease != 0 ? FLAG_LEASE : 0) | (w->f->origin != 0 ? FLAG_HAS_ORIGIN : 0));
    p[AT_DATABASE] = (uint8_t)c->database;
    p[AT_BEFORE] = (uint8_t)c->before;
    p[AT_AFTER] = (uint8_t)c->after;
    hf_store_u64(p + AT_ITEMS_BEFORE, c->items_before);
    hf_store_u64(p + AT_ITEMS, c->items);
    hf_store_u32(p + AT_KEY_LEN, (uint32_t)c->key.len);
    hf_buf_put(to, c->key.ptr, c->key.len);
    if (w->f->origin != 0)
        hf_buf_put_u64(to, w->f->origin);
    if (c->ended_lease != 0)
        hf_buf_put_u64(to, c->ended_lease);
}

void hf_feed_past_change(struct hf_feed *f, const struct hf_change *c)
{
    put_change(&(struct writing){.f = f}, c);
}

void hf_feed_changes(struct hf_feed *f, struct hf_store *s, uint16_t op, struct hf_slice payload)
{
    struct writing w = {.f = f, .op = op};

    if (!f || !(f->wants & (HF_FEED_READY | HF_FEED_KEYS)))
        return;
    for (size_t i = 0; i < sizeof w.detail && i < payload.len; i++)
        w.detail[i] = payload.ptr[i];
    hf_store_take_changes(s, put_change, &w);
}

/* A list, not all names that begin with a sign: applications name channels after phone numbers and negative ids. */
bool hf_is_sentinel_channel(struct hf_slice channel)
{
    static const char *const events[] = {"config-update-from",
                                         "convert-to-slave",
                                         "dup-sentinel",
                                         "elected-leader",
                                         "failover-*",
                                         "fix-slave-config",
                                         "monitor",
                                         "new-epoch",
                                         "odown",
                                         "promoted-slave",
                                         "reboot",
                                         "redirect-to-master",
                                         "replica",
                                         "replica-reconf-*",
                                         "reset-master",
                                         "role-change",
                                         "sdown",
                                         "selected-slave",
                                         "sentinel",
                                         "sentinel-address-*",
                                         "slave",
                                         "slave-reconf-*",
                                         "switch-master",
                                         "tilt",
                                         "try-failover",
                                         "vote-for-leader"};

    if (channel.len == 0 || (channel.ptr[0] != '+' && channel.ptr[0] != '-'))
        return false;
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++)
        if (hf_glob_match(hf_slice_str(events[i]), hf_slice(channel.ptr + 1, channel.len - 1), true))
            return true;
    return false;
}

void hf_feed_message(struct hf_feed *f, struct hf_slice channel, struct hf_slice message, bool is_shard)
{
    if (!f || !(f->wants & HF_FEED_MESSAGES) || (!is_shard && hf_is_sentinel_channel(channel)))
        return;
    begin_in(f, HF_FEED_MESSAGE, f->realm);
    hf_buf_put_u8(&f->records, is_shard);
    hf_buf_put_slice(&f->records, channel);
    hf_buf_put_slice(&f->records, message);
}

void hf_feed_gap(struct hf_feed *f)
{
    begin(f, HF_FEED_GAP);
}

void hf_feed_reporters(struct hf_feed *f)
{
    if (f)
        begin(f, HF_FEED_REPORTERS);
}

void hf_feed_broker(struct hf_feed *f, struct hf_slice name)
{
    if (!f)
        return;
    begin_in(f, HF_FEED_BROKER, f->realm);
    hf_buf_put_slice(&f->records, name);
}

void hf_feed_append(struct hf_feed *f, uint32_t records, uint32_t bytes)
{
    if (!f)
        return;
    begin_in(f, HF_FEED_APPEND, f->realm);
    hf_buf_put_u32(&f->records, records);
    hf_buf_put_u32(&f->records, bytes);
}

static void put_part(struct hf_feed *f, const void *address, struct hf_slice payload)
{
    if (!f || !(f->wants & HF_FEED_PARTS))
        return;
    begin(f, HF_FEED_PART);
    hf_buf_put_u64(&f->records, (uintptr_t)address);
    hf_buf_put_slice(&f->records, payload);
}

void hf_feed_part(struct hf_feed *f, const void *address)
{
    put_part(f, address, hf_slice(NULL, 0));
}

void hf_feed_produced(struct hf_feed *f, struct hf_slice payload)
{
    put_part(f, NULL, payload);
}

void hf_feed_user(struct hf_feed *f, struct hf_slice name, struct hf_slice text)
{
    if (!f)
        return;
    hf_buf_put_slice(&f->users, name);
    hf_buf_put_slice(&f->users, text);
}

static bool read_change(struct hf_reader *in, struct hf_feed_record *out)
{
    struct hf_change *c = &out->change;
    const uint8_t *p = hf_reader_take(in, AT_KEY);
    uint8_t flags;

    if (p == NULL)
        return false;
    flags = p[AT_FLAGS];
    out->op = hf_load_u16(p + AT_OP);
    memcpy(out->detail, p + AT_DETAIL, sizeof out->detail);
    c->is_all = (flags & FLAG_ALL) != 0;
    c->has_expired = (flags & FLAG_EXPIRED) != 0;
    c->is_expiry_changed = (flags & FLAG_EXPIRY_CHANGED) != 0;
    c->has_expiry = (flags & FLAG_HAS_EXPIRY) != 0;
    c->realm = out->realm;
    c->database = p[AT_DATABASE];
    c->before = (enum hf_type)p[AT_BEFORE];
    c->after = (enum hf_type)p[AT_AFTER];
    c->items_before = hf_load_u64(p + AT_ITEMS_BEFORE);
    c->items = hf_load_u64(p + AT_ITEMS);
    c->key = hf_read_bytes(in, hf_load_u32(p + AT_KEY_LEN));
    out->origin = flags & FLAG_HAS_ORIGIN ? hf_read_u64(in) : 0;
    c->ended_lease = flags & FLAG_LEASE ? hf_read_u64(in) : 0;
    return !in->failed;
}

bool hf_feed_next(struct hf_reader *in, uint64_t *index, struct hf_feed_record *out)
{
    while (hf_reader_left(in) != 0 && !in->failed) {
        uint8_t first = hf_read_u8(in);

        out->kind = (enum hf_feed_kind)(first & ~IN_REALM);
        out->realm = first & IN_REALM ? hf_read_u64(in) : 0;
        out->index = *index;
        switch (out->kind) {
        case HF_FEED_ENTRY:
            *index = hf_read_u64(in);
            continue;
        case HF_FEED_KEY:
            return read_change(in, out);
        case HF_FEED_MESSAGE:
            out->is_shard = hf_read_u8(in) != 0;
            out->channel = hf_read_slice(in);
            out->message = hf_read_slice(in);
            return true;
        case HF_FEED_BROKER:
            out->name = hf_read_slice(in);
            return true;
        case HF_FEED_APPEND:
            out->append.records = hf_read_u32(in);
            out->append.bytes = hf_read_u32(in);
            return true;
        case HF_FEED_PART:
            out->part.address = (uintptr_t)hf_read_u64(in);
            out->part.payload = hf_read_slice(in);
            return true;
        case HF_FEED_GAP:
        case HF_FEED_REPORTERS:
            return true;
        }
    }
    return false;
}

static const uint8_t *skip_change(const uint8_t *p)
{
    size_t n_numbers = ((p[AT_FLAGS] & FLAG_HAS_ORIGIN) != 0) + ((p[AT_FLAGS] & FLAG_LEASE) != 0);

    return p + AT_KEY + hf_load_u32(p + AT_KEY_LEN) + n_numbers * sizeof(uint64_t);
}

bool hf_feed_next_except_keys(struct hf_reader *in, uint64_t *index, struct hf_feed_record *out)
{
    const uint8_t *p = in->p;

    while (p != in->end) {
        if (*p == HF_FEED_KEY) {
            p = skip_change(p + 1);
        } else if (*p == HF_FEED_ENTRY) {
            *index = hf_load_u64(p + 1);
            p += 1 + sizeof *index;
        } else if (*p == (HF_FEED_KEY | IN_REALM)) {
            p = skip_change(p + 1 + sizeof out->realm);
        } else {
            break;
        }
    }
    in->p = p;
    return hf_feed_next(in, index, out);
}
