/* state.c: the timers of a realm, in two streams of HF_DATABASE_BROKER. Both are ordered by queue first, so the timers
 * of a slot are one range, which a split deletes at once.
 *
 *   "wr"  place   the queue of the name in the root, then 29 bits of a hash of the name
 *         name    bytes name, u64 its place in "wq", u32 kind, i64 attempt, i64 due, i64 period, u64 revision,
 *                 u32 failures, u8 database, bytes user, bytes error, (bytes word)*
 *   "wq"  place   the queue, 32 bits of era, 1 bit that is set if it is failing
 *         name    big-endian u64 attempt, u32 kind (timer.h), the name
 *
 * The current era is 1 plus the number of histories that the cluster has left (command/floors.h), and a timer of an
 * earlier one is held. A restore therefore holds all timers without changing them, and ranks give their number. */
#include "timer/timer.h"

#include "base/hash.h"
#include "base/invariant.h"
#include "base/mem.h"
#include "command/floors.h"
#include "sql/sql.h"
#include "store/items.h"
#include "store/realms.h"
#include "topic/topic.h"

#define RECORDS     hf_slice("wr", 2)
#define QUEUES      hf_slice("wq", 2)
#define HASH_BITS   29u
#define QUEUE_SHIFT 33u
#define HEAD_BYTES  12u /* of an item of a queue */

const char *const hf_timer_state_names[HF_TIMER_STATES] = {"pending", "failing", "held"};

/* ---- places -------------------------------------------------------------------------------------- */

static uint32_t queue_in_root(struct hf_slice name)
{
    return hf_hash_slot(name) + (hf_has_hash_tag(name) ? HF_KEY_SLOTS : 0);
}

uint32_t hf_timer_queue_of(const struct hf_store *s, struct hf_slice name)
{
    return hf_store_entered(s) != 0 ? 0 : queue_in_root(name);
}

uint32_t hf_timer_queue_slot(uint32_t queue, enum hf_untagged untagged)
{
    return queue < HF_KEY_SLOTS && untagged == HF_UNTAGGED_TOGETHER ? 0 : queue % HF_KEY_SLOTS;
}

static uint64_t record_place(struct hf_slice name)
{
    return (uint64_t)queue_in_root(name) << HASH_BITS | hf_hash64(name.ptr, name.len, 0) >> (64 - HASH_BITS);
}

static uint32_t current_era(struct hf_store *s)
{
    return 1 + hf_floors_histories(s);
}

static uint64_t queue_place(uint32_t queue, uint32_t era, enum hf_timer_state state)
{
    return (uint64_t)queue << QUEUE_SHIFT | (state == HF_TIMER_HELD ? 0 : (uint64_t)era << 1 | state);
}

static uint64_t rank_of(struct hf_store *s, struct hf_slice key, uint64_t place)
{
    return hf_store_items_before(s, key, &(struct hf_bound){.place = place});
}

static struct hf_slice queue_item(uint8_t memory[static HEAD_BYTES + HF_TIMER_NAME_MAX],
                                  const struct hf_stored_timer *t, uint32_t kind)
{
    hf_store_u64(memory, __builtin_bswap64((uint64_t)t->attempt_ms));
    hf_store_u32(memory + sizeof(uint64_t), kind);
    memcpy(memory + HEAD_BYTES, t->name.ptr, t->name.len);
    return hf_slice(memory, HEAD_BYTES + t->name.len);
}

static uint32_t kind_of(const struct hf_stored_timer *t)
{
    struct hf_reader in = hf_reader(t->command);
    struct hf_slice first[3];
    struct hf_args words = {first, hf_read_u32(&in)};
    struct hf_slice database = hf_slice_str("");

    for (unsigned i = 0; i < 3; i++)
        first[i] = hf_read_slice(&in);
    if (hf_slice_is(first[0], "sql.exec"))
        database = hf_sql_names_database(&words) ? first[2] : hf_slice_str(HF_SQL_DEFAULT_DATABASE);
    return (uint32_t)hf_hash64(database.ptr, database.len, hf_hash64(t->user.ptr, t->user.len, 0));
}

/* ---- records ------------------------------------------------------------------------------------- */

struct hf_args hf_timer_words(struct hf_slice command, uint32_t n_before)
{
    struct hf_reader in = hf_reader(command);
    struct hf_args words = {.n = n_before + hf_read_u32(&in)};

    words.at = hf_calloc(words.n, sizeof *words.at);
    for (uint32_t i = n_before; i < words.n; i++)
        words.at[i] = hf_read_slice(&in);
    return words;
}

/* What finds a timer in the queues, besides its name and its attempt. */
struct position {
    uint64_t place;
    uint32_t kind;
};

static struct position decode(struct hf_slice record, uint32_t era, struct hf_stored_timer *t)
{
    struct hf_reader in = hf_reader(record);
    struct position at;

    t->name = hf_read_slice(&in);
    at.place = hf_read_u64(&in);
    at.kind = hf_read_u32(&in);
    t->state = (uint32_t)(at.place >> 1) < era ? HF_TIMER_HELD : (enum hf_timer_state)(at.place & 1);
    t->attempt_ms = (int64_t)hf_read_u64(&in);
    t->due_ms = (int64_t)hf_read_u64(&in);
    t->every_ms = (int64_t)hf_read_u64(&in);
    t->revision = hf_read_u64(&in);
    t->failures = hf_read_u32(&in);
    t->database = hf_read_u8(&in);
    t->user = hf_read_slice(&in);
    t->error = hf_read_slice(&in);
    t->command = hf_read_bytes(&in, hf_reader_left(&in));
    HF_INVARIANT(!in.failed);
    return at;
}

static void encode(const struct hf_stored_timer *t, struct position at, uint64_t revision, struct hf_buf *out)
{
    hf_buf_put_slice(out, t->name);
    hf_buf_put_u64(out, at.place);
    hf_buf_put_u32(out, at.kind);
    hf_buf_put_u64(out, (uint64_t)t->attempt_ms);
    hf_buf_put_u64(out, (uint64_t)t->due_ms);
    hf_buf_put_u64(out, (uint64_t)t->every_ms);
    hf_buf_put_u64(out, revision);
    hf_buf_put_u32(out, t->failures);
    hf_buf_put_u8(out, t->database);
    hf_buf_put_slice(out, t->user);
    hf_buf_put_slice(out, t->error);
    hf_buf_put(out, t->command.ptr, t->command.len);
}

/* The item is borrowed until the next call on the store. */
static bool find(struct hf_store *s, struct hf_slice name, uint64_t *rank, struct hf_item *item)
{
    uint8_t start[sizeof(uint32_t) + HF_TIMER_NAME_MAX];
    struct hf_bound bound = {.name = hf_slice(start, sizeof(uint32_t) + name.len), .has_name = true};

    if (name.len == 0 || name.len > HF_TIMER_NAME_MAX)
        return false;
    bound.place = record_place(name);
    hf_store_u32(start, (uint32_t)name.len);
    memcpy(start + sizeof(uint32_t), name.ptr, name.len);
    *rank = hf_store_items_before(s, RECORDS, &bound);
    return hf_store_item_at(s, RECORDS, *rank, item) && hf_has_prefix(item->name, bound.name);
}

bool hf_timer_get(struct hf_store *s, struct hf_slice name, struct hf_buf *memory, struct hf_stored_timer *out)
{
    unsigned before = hf_broker_enter(s);
    struct hf_item item;
    uint64_t rank;
    bool is_found = find(s, name, &rank, &item);

    if (is_found) {
        memory->len = 0;
        hf_buf_put(memory, item.name.ptr, item.name.len);
        (void)decode(hf_buf_slice(memory), current_era(s), out);
    }
    hf_store_select(s, before);
    return is_found;
}

bool hf_timer_delete(struct hf_store *s, uint64_t revision, struct hf_slice name)
{
    unsigned before = hf_broker_enter(s);
    struct hf_item item;
    uint64_t rank;
    bool is_found = find(s, name, &rank, &item);

    if (is_found) {
        uint8_t memory[HEAD_BYTES + HF_TIMER_NAME_MAX];
        struct hf_stored_timer t;
        struct position at = decode(item.name, 0, &t);
        struct hf_bound bound = {.place = at.place, .name = queue_item(memory, &t, at.kind), .has_name = true};

        hf_store_stream_cut(s, QUEUES, revision, hf_store_items_before(s, QUEUES, &bound), 1);
        hf_store_stream_cut(s, RECORDS, revision, rank, 1);
    }
    hf_store_select(s, before);
    return is_found;
}

void hf_timer_put(struct hf_store *s, uint64_t revision, const struct hf_stored_timer *t)
{
    struct position at = {queue_place(hf_timer_queue_of(s, t->name), current_era(s), t->state), kind_of(t)};
    unsigned before = hf_broker_enter(s);
    uint8_t memory[HEAD_BYTES + HF_TIMER_NAME_MAX];
    struct hf_buf record = {0};

    HF_INVARIANT(t->name.len != 0 && t->name.len <= HF_TIMER_NAME_MAX && t->user.len != 0 && t->attempt_ms >= 0);
    encode(t, at, revision, &record);
    (void)hf_timer_delete(s, revision, t->name);
    hf_store_stream_add(s, RECORDS, revision, record_place(t->name), hf_buf_slice(&record));
    hf_store_stream_add(s, QUEUES, revision, at.place, queue_item(memory, t, at.kind));
    hf_buf_free(&record);
    hf_store_select(s, before);
}

/* ---- all timers ---------------------------------------------------------------------------------- */

struct scan {
    hf_timer_scan_cb *cb;
    void *data;
    uint32_t era;
    uint64_t n_left, place, next;
};

static bool scan_item(void *data, const struct hf_item *item)
{
    struct scan *scan = data;
    struct hf_stored_timer t;

    if (scan->n_left == 0 && item->position != scan->place) {
        scan->next = item->position;
        return false;
    }
    scan->place = item->position;
    (void)decode(item->name, scan->era, &t);
    scan->n_left = scan->cb(scan->data, &t) && scan->n_left != 0 ? scan->n_left - 1 : 0;
    return true;
}

uint64_t hf_timers_scan(struct hf_store *s, uint64_t cursor, uint64_t count, hf_timer_scan_cb *cb, void *data)
{
    struct scan scan = {.cb = cb, .data = data, .era = current_era(s), .n_left = count != 0 ? count : 1};
    unsigned before = hf_broker_enter(s);

    hf_store_items_walk(s, RECORDS, rank_of(s, RECORDS, cursor), UINT64_MAX, false, scan_item, &scan);
    hf_store_select(s, before);
    return scan.next;
}

bool hf_timers_is_row(struct hf_slice key)
{
    return hf_slice_eq(key, RECORDS) || hf_slice_eq(key, QUEUES);
}

/* Deletes the items of the queues from `first` to before `end`. */
static bool cut(struct hf_apply_ctx *cx, struct hf_slice key, unsigned shift, uint64_t first, uint64_t end)
{
    uint64_t rank = rank_of(cx->store, key, first << shift), n = rank_of(cx->store, key, end << shift) - rank;

    if (n != 0)
        hf_store_stream_cut(cx->store, key, cx->revision, rank, n);
    return n != 0;
}

bool hf_timers_drop_foreign(struct hf_apply_ctx *cx, const struct hf_slots *own, enum hf_untagged untagged)
{
    unsigned before = hf_broker_enter(cx->store);
    bool has_dropped = false;

    for (uint32_t first = 0, end = 0; first < HF_TIMER_QUEUES; first = ++end) {
        while (end < HF_TIMER_QUEUES && !hf_slots_have(own, hf_timer_queue_slot(end, untagged)))
            end++;
        if (end != first && cut(cx, RECORDS, HASH_BITS, first, end))
            has_dropped |= cut(cx, QUEUES, QUEUE_SHIFT, first, end);
    }
    hf_store_select(cx->store, before);
    return has_dropped;
}

/* ---- queues -------------------------------------------------------------------------------------- */

uint32_t hf_timer_queue_next(struct hf_store *s, uint32_t from)
{
    unsigned before = hf_broker_enter(s);
    struct hf_item item;
    bool is_found = hf_store_item_at(s, QUEUES, rank_of(s, QUEUES, (uint64_t)from << QUEUE_SHIFT), &item);

    hf_store_select(s, before);
    return is_found ? (uint32_t)(item.position >> QUEUE_SHIFT) : HF_TIMER_QUEUES;
}

struct hf_timer_ranges hf_timer_queue_ranges(struct hf_store *s, uint32_t queue)
{
    static const enum hf_timer_state backwards[] = {HF_TIMER_FAILING, HF_TIMER_PENDING, HF_TIMER_HELD};
    unsigned before = hf_broker_enter(s);
    uint64_t end = rank_of(s, QUEUES, (uint64_t)(queue + 1) << QUEUE_SHIFT);
    uint32_t era = current_era(s);
    struct hf_timer_ranges ranges = {0};

    for (unsigned i = 0; i < HF_TIMER_STATES && end != 0; i++) {
        enum hf_timer_state state = backwards[i];

        ranges.first[state] = rank_of(s, QUEUES, queue_place(queue, era, state));
        ranges.n[state] = end - ranges.first[state];
        end = ranges.first[state];
    }
    hf_store_select(s, before);
    return ranges;
}

struct walk {
    hf_timer_queue_cb *cb;
    void *data;
};

static bool walk_item(void *data, const struct hf_item *item)
{
    const struct walk *w = data;

    return w->cb(w->data, hf_slice(item->name.ptr + HEAD_BYTES, item->name.len - HEAD_BYTES),
                 (int64_t)__builtin_bswap64(hf_load_u64(item->name.ptr)),
                 hf_load_u32(item->name.ptr + sizeof(uint64_t)));
}

void hf_timer_queue_walk(struct hf_store *s, const struct hf_timer_ranges *ranges, enum hf_timer_state state,
                         hf_timer_queue_cb *cb, void *data)
{
    unsigned before = hf_broker_enter(s);

    if (ranges->n[state] != 0)
        hf_store_items_walk(s, QUEUES, ranges->first[state], ranges->n[state], false, walk_item,
                            &(struct walk){cb, data});
    hf_store_select(s, before);
}
