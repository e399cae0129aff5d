/* feed.c: encodes and decodes the records of the feed. See feed.h. */
#include "command/feed.h"

#include "base/util.h"

enum {
    FLAG_ALL = 1,
    FLAG_EXPIRED = 2,
    FLAG_EXPIRY_CHANGED = 4,
    FLAG_HAS_EXPIRY = 8,
    FLAG_HAS_ORIGIN = 16,
    FLAG_LEASE = 32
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

    if (!(w->f->wants & HF_FEED_KEYS) && !may_be_waited_for(c))
        return;
    begin(w->f, HF_FEED_KEY);
    hf_buf_put_u16(to, w->op);
    hf_buf_put(to, w->detail, sizeof w->detail);
    hf_buf_put_u8(to,
                  (uint8_t)((c->is_all ? FLAG_ALL : 0) | (c->has_expired ? FLAG_EXPIRED : 0) |
                            (c->is_expiry_changed ? FLAG_EXPIRY_CHANGED : 0) | (c->has_expiry ? FLAG_HAS_EXPIRY : 0) |
                            (c->ended_lease != 0 ? FLAG_LEASE : 0) | (w->f->origin != 0 ? FLAG_HAS_ORIGIN : 0)));
    hf_buf_put_u8(to, (uint8_t)c->database);
    hf_buf_put_u8(to, (uint8_t)c->before);
    hf_buf_put_u8(to, (uint8_t)c->after);
    hf_buf_put_u64(to, c->items_before);
    hf_buf_put_u64(to, c->items);
    hf_buf_put_slice(to, c->key);
    if (w->f->origin != 0)
        hf_buf_put_u64(to, w->f->origin);
    if (c->ended_lease != 0)
        hf_buf_put_u64(to, c->ended_lease);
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
    begin(f, HF_FEED_MESSAGE);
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
    begin(f, HF_FEED_BROKER);
    hf_buf_put_slice(&f->records, name);
}

void hf_feed_append(struct hf_feed *f, uint32_t records, uint32_t bytes)
{
    if (!f)
        return;
    begin(f, HF_FEED_APPEND);
    hf_buf_put_u32(&f->records, records);
    hf_buf_put_u32(&f->records, bytes);
}

void hf_feed_user(struct hf_feed *f, struct hf_slice name, struct hf_slice text)
{
    if (!f)
        return;
    hf_buf_put_slice(&f->users, name);
    hf_buf_put_slice(&f->users, text);
}

static void read_change(struct hf_reader *in, struct hf_feed_record *out)
{
    struct hf_change *c = &out->change;
    uint8_t flags;

    out->op = hf_read_u16(in);
    out->detail[0] = hf_read_u8(in);
    out->detail[1] = hf_read_u8(in);
    flags = hf_read_u8(in);
    c->is_all = (flags & FLAG_ALL) != 0;
    c->has_expired = (flags & FLAG_EXPIRED) != 0;
    c->is_expiry_changed = (flags & FLAG_EXPIRY_CHANGED) != 0;
    c->has_expiry = (flags & FLAG_HAS_EXPIRY) != 0;
    c->database = hf_read_u8(in);
    c->before = (enum hf_type)hf_read_u8(in);
    c->after = (enum hf_type)hf_read_u8(in);
    c->items_before = hf_read_u64(in);
    c->items = hf_read_u64(in);
    c->key = hf_read_slice(in);
    out->origin = flags & FLAG_HAS_ORIGIN ? hf_read_u64(in) : 0;
    c->ended_lease = flags & FLAG_LEASE ? hf_read_u64(in) : 0;
}

bool hf_feed_next(struct hf_reader *in, uint64_t *index, struct hf_feed_record *out)
{
    while (hf_reader_left(in) != 0) {
        out->kind = (enum hf_feed_kind)hf_read_u8(in);
        out->index = *index;
        switch (out->kind) {
        case HF_FEED_ENTRY:
            *index = hf_read_u64(in);
            continue;
        case HF_FEED_KEY:
            read_change(in, out);
            return true;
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
        case HF_FEED_GAP:
        case HF_FEED_REPORTERS:
            return true;
        }
    }
    return false;
}
