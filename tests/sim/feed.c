/* feed.c: checks that all nodes report the same changes and messages for each entry (command/feed.h), in log order, so
 * that listeners receive the same events on any node. */
#include "command/feed.h"
#include "base/assert.h"
#include "base/util.h"
#include "sim/sim.h"

#include <inttypes.h>

static uint32_t sum_of(uint32_t sum, const struct hf_feed_record *r)
{
    const struct hf_change *c = &r->change;
    const uint64_t numbers[] = {r->kind,      r->op,        c->database,     (uint64_t)c->is_all,  c->before,
                                c->after,     c->items,     c->items_before, c->has_expired,       c->has_expiry,
                                r->detail[0], r->detail[1], r->is_shard,     c->is_expiry_changed, r->realm};

    sum = hf_crc32c(sum, numbers, sizeof numbers);
    sum = hf_crc32c(sum, c->key.ptr, c->key.len);
    sum = hf_crc32c(sum, r->channel.ptr, r->channel.len);
    return hf_crc32c(sum, r->message.ptr, r->message.len) | 1u;
}

/* All of an entry comes in one piece. */
static void compare(struct node *n, uint64_t index, uint32_t sum)
{
    struct sim *s = n->sim;
    struct hf_buf *sums = &hf_sim_shard_at(n->shard, index)->feed_sums;
    uint32_t known;

    if (index == 0 || hf_sim_is_suspect(n))
        return;
    while (sums->len <= index * sizeof sum)
        hf_buf_put_u32(sums, 0);
    known = hf_load_u32(sums->data + index * sizeof sum);
    if (known != 0 && known != sum && !s->is_broken)
        hf_sim_complain(s, "node %u tells of entry %" PRIu64 " what another one did not", n->number + 1, index);
    hf_store_u32(sums->data + index * sizeof sum, sum);
    if (index <= n->fed_index && !s->is_broken)
        hf_sim_complain(s, "node %u tells of entry %" PRIu64 " behind %" PRIu64, n->number + 1, index, n->fed_index);
    n->fed_index = index;
}

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_reader in = hf_reader(records), others = in;
    struct hf_feed_record r = {0}, other;
    struct node *n = data;
    uint64_t index = 0, other_index = 0, last = 0;
    uint32_t sum = 0;

    while (hf_feed_next(&in, &index, &r)) {
        if (r.kind != HF_FEED_KEY)
            HF_ASSERT(hf_feed_next_except_keys(&others, &other_index, &other) && others.p == in.p &&
                      other.index == index);
        if (r.kind == HF_FEED_GAP)
            continue;
        if (index != last)
            compare(n, last, sum);
        sum = sum_of(index != last ? 0 : sum, &r);
        last = index;
        r = (struct hf_feed_record){0};
    }
    compare(n, last, sum);
}

void hf_sim_listen(struct node *n)
{
    struct hf_dispatcher *d = hf_replica_dispatcher(n->node);

    n->fed_index = 0; /* it applies the end of its journal again */
    n->listener = (struct hf_feed_listener){.data = n, .on_feed = on_feed};
    hf_dispatcher_add_listener(d, &n->listener);
    (void)hf_dispatcher_set_wants(d, &n->listener, HF_FEED_KEYS | HF_FEED_MESSAGES);
}
