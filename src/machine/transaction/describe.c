/* describe.c: the commands that list and describe transactions. */
#include "command/args.h"
#include "store/items.h"
#include "topic/topic.h"
#include "transaction/state.h"

#include <stdlib.h>

static const char *const state_names[] = {
    [HF_TRANSACTION_NONE] = "Empty",
    [HF_TRANSACTION_OPEN] = "Ongoing",
    [HF_TRANSACTION_COMMITTED] = "CompleteCommit",
    [HF_TRANSACTION_ABORTED] = "CompleteAbort",
};

/* Gets the log time at which a transaction times out. Returns false if it is not open. */
static bool find_deadline(struct hf_store *s, const struct hf_transaction *t, int64_t *deadline_ms)
{
    struct hf_item item;

    if (t->state != HF_TRANSACTION_OPEN || !hf_store_item_get(s, HF_TRANSACTIONS_OPEN, t->id, &item))
        return false;
    *deadline_ms = (int64_t)hf_item_score(&item);
    return true;
}

/* ---- _txn-describe ------------------------------------------------------------------------------- */

static int compare_partitions(const void *a, const void *b)
{
    const struct hf_transaction_partition *x = a, *y = b;

    if (x->topic != y->topic)
        return x->topic < y->topic ? -1 : 1;
    return (x->index > y->index) - (x->index < y->index);
}

/* Omits topics that have been deleted. */
static void reply_topics(struct hf_store *s, const struct hf_transaction *t, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY), n;
    struct hf_buf list = {0}, name = {0};
    struct hf_transaction_partition *at;
    uint32_t n_topics = 0;

    hf_transaction_list_partitions(s, t, &list);
    at = (struct hf_transaction_partition *)(void *)list.data;
    n = list.len / sizeof *at;
    if (n != 0)
        qsort(at, n, sizeof *at, compare_partitions);
    for (size_t first = 0, end = 0; first < n; first = end) {
        while (end < n && at[end].topic == at[first].topic)
            end++;
        if (!hf_topic_name_of(s, at[first].topic, &name))
            continue;
        hf_reply_array(out, 2);
        hf_reply_bulk(out, hf_buf_slice(&name));
        hf_reply_array(out, (uint32_t)(end - first));
        for (size_t i = first; i < end; i++)
            hf_reply_int(out, at[i].index);
        n_topics++;
    }
    hf_reply_end(out, mark, n_topics);
    hf_buf_free(&list);
    hf_buf_free(&name);
}

static void describe(struct hf_store *s, struct hf_slice id, struct hf_reply *out)
{
    struct hf_transaction t;
    int64_t deadline_ms;

    if (!hf_transaction_load(s, id, &t)) {
        hf_reply_array(out, 1);
        hf_reply_int(out, id.len == 0 ? HF_KAFKA_INVALID_REQUEST : HF_KAFKA_TRANSACTIONAL_ID_NOT_FOUND);
        return;
    }
    hf_reply_array(out, 7);
    hf_reply_int(out, HF_KAFKA_NONE);
    hf_reply_bulk_str(out, state_names[t.state]);
    hf_reply_int(out, t.timeout_ms);
    hf_reply_int(out, find_deadline(s, &t, &deadline_ms) ? hf_expiry_to_wall(s, deadline_ms) - t.timeout_ms : -1);
    hf_reply_int(out, t.current.producer);
    hf_reply_int(out, t.current.epoch);
    reply_topics(s, &t, out);
}

void hf_transaction_read_describe(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    unsigned before = hf_broker_enter(cx->store);
    size_t start = out->buf.len;

    hf_reply_array(out, args->n - 1);
    for (uint32_t i = 1; i < args->n && !hf_read_is_too_long(cx, out, start); i++)
        describe(cx->store, args->at[i], out);
    hf_store_select(cx->store, before);
}

/* ---- _txn-list ----------------------------------------------------------------------------------- */

static bool collect_id(void *data, const struct hf_item *item)
{
    hf_buf_put_slice(data, item->name);
    return true;
}

static bool is_open_for(const struct hf_read_ctx *cx, const struct hf_transaction *t, int64_t duration_ms)
{
    int64_t deadline_ms;

    return find_deadline(cx->store, t, &deadline_ms) && t->timeout_ms - hf_read_left_ms(cx, deadline_ms) >= duration_ms;
}

void hf_transaction_read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    size_t start = out->buf.len, mark;
    int64_t only_open, duration_ms;
    struct hf_buf ids = {0};
    struct hf_reader in;
    unsigned before;
    uint32_t n = 0;

    if (!hf_arg_int64(args, 1, &only_open) || !hf_arg_int64(args, 2, &duration_ms)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    before = hf_broker_enter(cx->store);
    hf_store_items_walk(cx->store, HF_TRANSACTIONS_OPEN, 0, UINT64_MAX, false, collect_id, &ids);
    if (only_open == 0 && duration_ms < 0)
        hf_store_items_walk(cx->store, HF_TRANSACTIONS_IDLE, 0, UINT64_MAX, false, collect_id, &ids);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (in = hf_reader(hf_buf_slice(&ids)); hf_reader_left(&in) > 0 && !hf_read_is_too_long(cx, out, start);) {
        struct hf_transaction t;

        if (!hf_transaction_load(cx->store, hf_read_slice(&in), &t) ||
            (duration_ms >= 0 && !is_open_for(cx, &t, duration_ms)))
            continue;
        hf_reply_array(out, 3);
        hf_reply_bulk(out, t.id);
        hf_reply_int(out, t.current.producer);
        hf_reply_bulk_str(out, state_names[t.state]);
        n++;
    }
    hf_reply_end(out, mark, n);
    hf_buf_free(&ids);
    hf_store_select(cx->store, before);
}
