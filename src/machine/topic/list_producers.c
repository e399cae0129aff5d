/* list_producers.c: lists the producers of partitions.
 *
 * A partition knows only the producers that have an open transaction in it, because an index of the others would cost
 * every append. Those are found by searching the producers that were used last. */
#include "topic/handlers.h"

#include "base/mem.h"

#include <stdlib.h>

#define SEARCHED_PRODUCERS_MAX 10000u
#define SEARCHED_STATES_MAX    100000u /* of one producer in one partition; checked between producers */

struct wanted {
    enum hf_kafka_error error;
    struct partition p;
    struct hf_reply producers;
    uint32_t n_producers;
};

struct search {
    struct hf_store *store;
    struct wanted *all;
    struct wanted **sorted; /* those that exist */
    size_t n_sorted;
};

static int compare_wanted(const void *a, const void *b)
{
    const struct partition *x = &(*(struct wanted *const *)a)->p, *y = &(*(struct wanted *const *)b)->p;

    if (x->topic != y->topic)
        return x->topic < y->topic ? -1 : 1;
    return (x->index > y->index) - (x->index < y->index);
}

static void add_producer(struct hf_store *s, struct wanted *w, const struct producer_state *state, int64_t first)
{
    hf_reply_array(&w->producers, 5);
    hf_reply_int(&w->producers, state->producer);
    hf_reply_int(&w->producers, state->epoch);
    hf_reply_int(&w->producers, state->sequence);
    hf_reply_int(&w->producers, state->used_ms != 0 ? hf_expiry_to_wall(s, state->used_ms) : -1);
    hf_reply_int(&w->producers, first);
    w->n_producers++;
}

static void add_open(struct hf_store *s, const struct topic *t, struct wanted *w)
{
    struct hf_item item;

    for (uint64_t i = 0; w->p.first_open >= 0 && hf_store_item_at(s, PART(&w->p, PART_OPEN), i, &item); i++) {
        int64_t first = (int64_t)item_place(&item);
        struct producer_state state = producer_state_in(s, (int64_t)hf_load_u64(item.name.ptr), t, w->p.index);

        (void)transaction_is_open(s, &w->p, state.producer, &state.epoch);
        add_producer(s, w, &state, first);
    }
}

static void add_recent(const struct search *search)
{
    uint64_t rank = producer_count(search->store), n_states = 0;
    struct wanted probe = {0}, *key = &probe;
    struct hf_buf states = {0};
    int64_t id, used_ms;

    for (uint32_t n = 0; n < SEARCHED_PRODUCERS_MAX && n_states < SEARCHED_STATES_MAX && rank > 0 &&
                         producer_at(search->store, --rank, &id, &used_ms);
         n++) {
        states.len = 0;
        producer_list_states(search->store, id, &states);
        for (size_t at = 0; at < states.len; at += sizeof(struct producer_state), n_states++) {
            struct producer_state state;
            struct wanted **found;

            memcpy(&state, states.data + at, sizeof state);
            probe.p.topic = state.topic;
            probe.p.index = state.partition;
            found = bsearch(&key, search->sorted, search->n_sorted, sizeof(struct wanted *), compare_wanted);
            if (found != NULL && !transaction_is_open(search->store, &(*found)->p, id, &state.epoch))
                add_producer(search->store, *found, &state, -1);
        }
    }
    hf_buf_free(&states);
}

TOPIC_READ(topic_read_producers)
{
    struct search search = {.store = cx->store};
    uint32_t n = (args->n - 1) / 2;
    size_t start = out->buf.len;
    unsigned before;

    if (!words_match(args, 1, "bi")) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    before = hf_broker_enter(cx->store);
    search.all = hf_calloc(n + 1, sizeof *search.all);
    search.sorted = hf_calloc(n + 1, sizeof(struct wanted *));
    for (uint32_t i = 0; i < n; i++) {
        struct wanted *w = &search.all[i];
        struct problem problem;
        struct topic t;

        if (topic_require(cx->store, args->at[1 + 2 * i], &t, &problem) &&
            partition_require(cx->store, &t, word_int(args, 2 + 2 * i), &w->p, &problem)) {
            add_open(cx->store, &t, w);
            search.sorted[search.n_sorted++] = w;
            if (w->n_producers != 0 && !hf_reply_expect(out, w->producers.buf.cap)) /* it may be repeated */
                break;
        } else {
            w->error = problem.error;
        }
    }
    qsort(search.sorted, search.n_sorted, sizeof(struct wanted *), compare_wanted);
    if (search.n_sorted != 0)
        add_recent(&search);
    hf_reply_array(out, n);
    for (struct wanted *w = search.all; w < search.all + n; w++) {
        if (!hf_read_is_too_long(cx, out, start)) {
            hf_reply_array(out, 2);
            hf_reply_int(out, w->error);
            hf_reply_array(out, w->n_producers);
            hf_buf_put(&out->buf, w->producers.buf.data, w->producers.buf.len);
        }
        hf_reply_free(&w->producers);
    }
    hf_free(search.all);
    hf_free(search.sorted);
    hf_store_select(cx->store, before);
}
