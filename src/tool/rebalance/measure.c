/* measure.c: measures the sizes of the slots and the rates of the shards. See run.h. */
#include "base/mem.h"
#include "rebalance/run.h"
#include "tool/client.h"

#include <inttypes.h>
#include <poll.h>

#define RATE_MS 500

/* Returns false with the reason in `why`. */
static bool read_sizes(redisContext *link, const struct hf_slots *slots, enum hf_untagged untagged,
                       struct rebalance_use *use, char why[HF_WHY_BYTES])
{
    struct hf_slice cursor = W("");
    redisReply *reply = NULL;
    bool ok;

    do {
        redisReply *next =
            redisCommand(link, "HF.SHARD SIZES %b %s", cursor.ptr, cursor.len, hf_untagged_name(untagged));
        const redisReply *pairs = hf_tool_at(next, 1);

        freeReplyObject(reply);
        reply = next;
        for (size_t i = 0; i + 1 < hf_tool_count(pairs); i += 2) {
            uint32_t slot = (uint32_t)pairs->element[i]->integer % HF_KEY_SLOTS;

            if (hf_slots_have(slots, slot))
                use->bytes[slot] += (uint64_t)pairs->element[i + 1]->integer;
        }
        ok = hf_tool_count(reply) == 2;
        cursor = hf_tool_bytes(hf_tool_at(reply, 0));
    } while (ok && cursor.len != 0 && !hf_tool_is_stopped());
    if (!ok)
        snprintf(why, HF_WHY_BYTES, "%s", reply && reply->str ? reply->str : link->errstr);
    freeReplyObject(reply);
    return ok;
}

static void measure_shard(const struct hf_tool *tool, const struct hf_listing *l, uint32_t k, enum hf_untagged untagged,
                          struct rebalance_use *use)
{
    const struct hf_listed_node *node = hf_listing_contact(l, k, NULL);
    const struct hf_slots *slots = &l->shards[k].slots;
    uint64_t average = l->shards[k].bytes / hf_slots_count(slots);
    char why[HF_WHY_BYTES] = "no voter is connected";
    redisContext *link = node ? hf_tool_connect_member(tool, node->address, why, sizeof why) : NULL;

    if (!link || !read_sizes(link, slots, untagged, use, why)) {
        hf_tool_error("warning: the data of shard %" PRIu32 " is assumed to be spread evenly over its slots: %s", k,
                      why);
        for (uint32_t slot = 0; slot < HF_KEY_SLOTS; slot++)
            if (hf_slots_have(slots, slot))
                use->bytes[slot] = average;
    }
    redisFree(link);
}

/* The counters are those of the leaders. */
static void measure_rates(struct hf_tool *tool, const struct hf_listing *before, struct rebalance_use *use)
{
    uint64_t began_ms = hf_tool_now_ms();
    struct hf_listing *now;
    int code;

    (void)poll(NULL, 0, RATE_MS);
    now = rebalance_list(tool, &code);
    for (uint32_t k = 0; now && k < before->n_shards; k++) {
        const struct hf_listed_shard *a = &before->shards[k], *b = &now->shards[k];

        if (strcmp(a->leader, b->leader) == 0 && b->writes + b->reads > a->writes + a->reads)
            use->rates[k] = (b->writes + b->reads - a->writes - a->reads) * 1000 / (hf_tool_now_ms() - began_ms + 1);
    }
    hf_free(now);
}

struct rebalance_use *rebalance_measure(struct hf_tool *tool, const struct hf_listing *l, enum hf_untagged untagged)
{
    struct rebalance_use *use = hf_calloc(1, sizeof *use);

    use->n_shards = l->n_shards;
    if (l->n_shards > 1)
        measure_rates(tool, l, use);
    for (uint32_t k = 0; k < l->n_shards; k++)
        measure_shard(tool, l, k, untagged, use);
    return use;
}
