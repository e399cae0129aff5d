/* debts.c: see debts.h. HF_DEBTS_KEY is a hash with these items:
 *
 *   u16 hash of a name   (u64 shards, u64 position)..., in which a shard occurs once
 *   "*"                  u64 revision of the last command that has waited, u64 its shards
 *   "r"                  u64 first position after the last recovery, which every name awaits
 *
 * The hashes bound its size. Names with the same hash only wait for more shards than they need. */
#include "command/debts.h"

#include "base/hash.h"
#include "command/common_head.h"
#include "command/feed.h"
#include "command/floors.h"
#include "command/stored_map.h"
#include "store/items.h"

#define FEED_NAME hf_slice("L?", 2)
#define LAST      hf_slice("*", 1)
#define RECOVERY  hf_slice("r", 1)
#define SHARD_0   UINT64_C(1)

static bool is_source(struct hf_store *s)
{
    return hf_stored_is_sharded(s) && hf_stored_shard(s) == 0;
}

static bool keeps_debts(struct hf_store *s)
{
    return is_source(s) && hf_store_level(s) >= HF_LEVEL_ISOLATION;
}

/* The reader is valid until the next call on the store. */
static struct hf_reader load(struct hf_store *s, struct hf_slice name)
{
    unsigned before = hf_store_selected(s);
    struct hf_item item;

    hf_store_select(s, HF_DATABASE_BROKER);
    if (!hf_store_item_get(s, HF_DEBTS_KEY, name, &item))
        item.value = hf_slice_str("");
    hf_store_select(s, before);
    return hf_reader(item.value);
}

static void save(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice value)
{
    unsigned before = hf_store_selected(cx->store);

    hf_store_select(cx->store, HF_DATABASE_BROKER);
    hf_store_item_put(cx->store, HF_DEBTS_KEY, HF_TYPE_HASH, cx->revision,
                      &(struct hf_item){.name = name, .value = value});
    hf_store_select(cx->store, before);
}

uint64_t hf_debts_so_far(struct hf_apply_ctx *cx)
{
    struct hf_reader in;

    if (!keeps_debts(cx->store))
        return 0;
    in = load(cx->store, LAST);
    return hf_read_u64(&in) == cx->revision ? hf_read_u64(&in) : 0;
}

static void report(struct hf_apply_ctx *cx, uint64_t shards, uint64_t position, bool is_named)
{
    struct hf_buf bytes = {0};

    hf_buf_put(&bytes, FEED_NAME.ptr, FEED_NAME.len);
    hf_buf_put_u64(&bytes, cx->revision - hf_floors_first_position(cx->store));
    hf_buf_put_u64(&bytes, shards);
    hf_buf_put_u64(&bytes, position);
    hf_buf_put_u8(&bytes, is_named);
    hf_feed_broker(cx->feed, hf_buf_slice(&bytes));
    if (keeps_debts(cx->store)) {
        bytes.len = 0;
        hf_buf_put_u64(&bytes, cx->revision);
        hf_buf_put_u64(&bytes, shards | hf_debts_so_far(cx));
        save(cx, LAST, hf_buf_slice(&bytes));
    }
    hf_buf_free(&bytes);
}

bool hf_debt_decode(struct hf_slice bytes, struct hf_debt *out)
{
    struct hf_reader in = hf_reader(bytes);

    if (!hf_slice_eq(hf_read_bytes(&in, FEED_NAME.len), FEED_NAME))
        return false;
    out->revision = hf_read_u64(&in);
    out->shards = hf_read_u64(&in);
    out->position = hf_read_u64(&in);
    out->is_named = hf_read_u8(&in) != 0;
    return hf_reader_done(&in);
}

/* Below HF_LEVEL_ISOLATION it reads no row, because scripts of earlier releases do not count that work. */
void hf_debts_await(struct hf_apply_ctx *cx, uint64_t shards)
{
    if (is_source(cx->store))
        report(cx, shards, UINT64_MAX, false);
}

static void put_debt(struct hf_buf *debts, uint64_t shards, uint64_t position)
{
    if (shards == 0)
        return;
    hf_buf_put_u64(debts, shards);
    hf_buf_put_u64(debts, position);
}

void hf_debts_recover(struct hf_apply_ctx *cx)
{
    uint8_t position[8];

    if (!keeps_debts(cx->store))
        return;
    hf_store_u64(position, hf_common_head(cx->store).position + 1);
    save(cx, RECOVERY, hf_slice(position, sizeof position));
}

static void await_recovery(struct hf_apply_ctx *cx, const struct hf_common_head *head)
{
    struct hf_reader in = load(cx->store, RECOVERY);
    uint64_t position = hf_read_u64(&in);

    if (position > hf_common_position_of(head, HF_DEBTS_EACH))
        report(cx, position > head->confirmed ? HF_DEBTS_EACH : head->skipped, position, true);
}

static struct hf_slice item_of(uint8_t room[2], struct hf_slice name)
{
    hf_store_u16(room, (uint16_t)hf_hash64(name.ptr, name.len, 0));
    return hf_slice(room, 2);
}

/* Appends the unconfirmed debts of an item, without the shards of `omitted`. */
static void put_unconfirmed(struct hf_buf *debts, struct hf_store *s, struct hf_slice item, uint64_t omitted)
{
    struct hf_common_head head = hf_common_head(s);

    for (struct hf_reader in = load(s, item); hf_reader_left(&in) != 0;) {
        uint64_t shards = hf_read_u64(&in), position = hf_read_u64(&in);

        if (position > hf_common_position_of(&head, shards))
            put_debt(debts, shards & ~omitted, position);
    }
}

void hf_debts_await_named(struct hf_apply_ctx *cx, struct hf_slice name, uint64_t shards)
{
    struct hf_common_head head;
    struct hf_buf debts = {0};
    uint8_t room[2];
    struct hf_slice item = item_of(room, name);

    if (!keeps_debts(cx->store)) {
        hf_debts_await(cx, HF_DEBTS_EACH);
        return;
    }
    shards &= ~SHARD_0;
    head = hf_common_head(cx->store);
    await_recovery(cx, &head);
    put_unconfirmed(&debts, cx->store, item, shards);
    put_debt(&debts, shards, head.position + 1);
    if (shards != 0)
        save(cx, item, hf_buf_slice(&debts));
    for (size_t at = 0; at < debts.len; at += 16)
        report(cx, hf_load_u64(debts.data + at), hf_load_u64(debts.data + at + 8), true);
    hf_buf_free(&debts);
}

void hf_debts_forget_named(struct hf_apply_ctx *cx, struct hf_slice name)
{
    unsigned before = hf_store_selected(cx->store);
    struct hf_buf debts = {0};
    uint8_t room[2];
    struct hf_slice item = item_of(room, name);

    if (!keeps_debts(cx->store))
        return;
    put_unconfirmed(&debts, cx->store, item, 0);
    hf_store_select(cx->store, HF_DATABASE_BROKER);
    if (debts.len == 0)
        hf_store_item_del(cx->store, HF_DEBTS_KEY, cx->revision, item);
    hf_store_select(cx->store, before);
    hf_buf_free(&debts);
}

static void await_once(struct hf_apply_ctx *cx, uint64_t session, uint64_t seq, uint64_t shards)
{
    uint8_t name[16];

    hf_store_u64(name, session);
    hf_store_u64(name + 8, seq);
    hf_debts_await_named(cx, hf_slice(name, sizeof name), shards);
}

void hf_debts_keep_once(struct hf_apply_ctx *cx, uint64_t session, uint64_t seq)
{
    uint64_t shards = hf_debts_so_far(cx);

    if (shards != 0)
        await_once(cx, session, seq, shards);
}

void hf_debts_repeat_once(struct hf_apply_ctx *cx, uint64_t session, uint64_t seq)
{
    if (keeps_debts(cx->store))
        await_once(cx, session, seq, 0);
}
