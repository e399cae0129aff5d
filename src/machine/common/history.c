/* history.c: the recent events of the common log. An image carries them, because its values cannot replace them: the
 * receiver must end its open transactions as the other shards did (R316).
 *
 * A history is: u64 position after which it is complete, (u64 position, bytes events)...
 *
 * The image of a skipped shard has two. It applies the first, which has only its own events, and keeps the second,
 * which other shards may need after a recovery of shard 0 (R474). A position without events begins the second. */
#include "common/internal.h"

#include "topic/events.h"
#include "topic/topic.h"

/* These bound the time to make an image, and its size. */
#define HISTORY_CHANGES_MAX 100000u
#define HISTORY_BYTES_MAX   (16u << 20)

static bool next_events(struct hf_reader *in, uint64_t *position, struct hf_slice *events)
{
    if (in->failed || hf_reader_left(in) == 0)
        return false;
    *position = hf_read_u64(in);
    *events = hf_read_slice(in);
    return !in->failed;
}

void common_history_add(struct hf_buf *history, uint64_t position, struct hf_slice events)
{
    hf_buf_put_u64(history, position);
    hf_buf_put_slice(history, events);
}

static void drop_oldest(struct hf_buf *history)
{
    struct hf_reader in = hf_reader(hf_buf_slice(history));
    uint64_t from = hf_read_u64(&in);
    struct hf_slice events;

    while (hf_reader_left(&in) > HISTORY_BYTES_MAX && next_events(&in, &from, &events))
        continue;
    hf_store_u64(history->data, from);
    memmove(history->data + sizeof from, in.p, hf_reader_left(&in));
    history->len = sizeof from + hf_reader_left(&in);
}

void common_history_add_log(struct hf_store *s, uint64_t from, struct hf_buf *history)
{
    struct hf_common_head head = hf_common_head(s);
    struct common_stored stored;

    for (uint64_t position = from + 1; common_find(s, &head, position, &stored); position++) {
        struct hf_slice events = common_events_of(stored.change);

        if (events.len != 0)
            common_history_add(history, position, events);
    }
}

void common_history_read(struct hf_store *s, struct hf_buf *history)
{
    struct hf_common_head head = hf_common_head(s);
    uint64_t from =
        head.position - head.trimmed > HISTORY_CHANGES_MAX ? head.position - HISTORY_CHANGES_MAX : head.trimmed;
    unsigned before = hf_broker_enter(s);
    struct hf_row row;

    if (from == head.trimmed && hf_store_get(s, COMMON_HISTORY_KEY, &row))
        hf_buf_put(history, row.value.ptr, row.value.len);
    else
        hf_buf_put_u64(history, from);
    hf_store_select(s, before);
    common_history_add_log(s, from, history);
    drop_oldest(history);
}

void common_history_add_second(struct hf_store *s, struct hf_buf *history)
{
    struct hf_buf second = {0};

    common_history_read(s, &second);
    common_history_add(history, hf_load_u64(second.data), hf_slice_str(""));
    hf_buf_put(history, second.data + sizeof(uint64_t), second.len - sizeof(uint64_t));
    hf_buf_free(&second);
}

void common_history_keep(struct hf_store *s, struct hf_slice history)
{
    unsigned before = hf_broker_enter(s);
    struct hf_reader in = hf_reader(history);
    uint64_t position = hf_read_u64(&in);
    struct hf_buf second = {0};
    struct hf_slice events;

    while (second.len == 0 && next_events(&in, &position, &events)) {
        if (events.len == 0) {
            hf_buf_put_u64(&second, position);
            hf_buf_put(&second, in.p, hf_reader_left(&in));
            history = hf_buf_slice(&second);
        }
    }
    hf_store_put(s, COMMON_HISTORY_KEY, &(struct hf_row){.type = HF_TYPE_STRING, .version = 1, .value = history});
    hf_buf_free(&second);
    hf_store_select(s, before);
}

bool common_history_is_valid(struct hf_slice history)
{
    struct hf_reader in = hf_reader(history);
    uint64_t position = hf_read_u64(&in);
    struct hf_slice events;

    while (next_events(&in, &position, &events))
        if (!hf_broker_events_are_valid(events))
            return false;
    return !in.failed;
}

void common_history_events(struct hf_slice history, uint64_t after, struct hf_buf *out)
{
    struct hf_reader in = hf_reader(history);
    uint64_t position = hf_read_u64(&in);
    struct hf_slice events;

    while (next_events(&in, &position, &events) && events.len != 0)
        if (position > after)
            hf_buf_put(out, events.ptr, events.len);
}

void common_history_apply(struct hf_apply_ctx *cx, struct hf_slice history, uint64_t after)
{
    struct hf_buf events = {0};

    /* Their outcomes are lost, and a later event of the same producer concerns another transaction. */
    if (after < hf_load_u64(history.ptr))
        (void)hf_broker_event_run(cx, &(struct hf_broker_event){.kind = HF_BROKER_EVENT_ABORT_ALL});
    common_history_events(history, after, &events);
    hf_broker_events_run(cx, hf_buf_slice(&events));
    hf_buf_free(&events);
}
