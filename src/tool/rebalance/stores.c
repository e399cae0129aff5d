/* stores.c: asks a learner whether it could use the archive and the tier as the leader. See run.h. */
#include "rebalance/run.h"
#include "tool/client.h"
#include "tool/info.h"

bool rebalance_can_use_stores(struct hf_tool *tool, const struct hf_listing *l, const struct hf_listed_node *learner,
                              char *why, size_t why_size)
{
    const struct hf_listed_node *voter = hf_listing_contact(l, learner->shard, NULL);
    redisContext *own = hf_tool_connect_member(tool, learner->address, why, why_size);
    redisContext *other = own && voter ? hf_tool_connect_member(tool, voter->address, why, why_size) : NULL;
    redisReply *wanted = other ? redisCommand(other, "CONFIG GET tier-url") : NULL;
    redisReply *url = wanted ? redisCommand(own, "CONFIG GET tier-url") : NULL;
    redisReply *info = url ? redisCommand(own, "INFO archive") : NULL;
    redisReply *tier = info ? redisCommand(own, "HF.TIER STATUS") : NULL;
    redisReply *keys = tier ? redisCommand(own, "HF.TIER KEYS") : NULL;
    struct hf_slice archive = tier ? hf_info_field(info, "archive_node_error") : hf_slice(NULL, 0);
    redisReply *replies[] = {wanted, url, info, tier};

    if (other)
        snprintf(why, why_size, "%s", tier ? "" : "it or a voter does not reply");
    else if (own && !voter)
        snprintf(why, why_size, "no voter of its shard is connected");
    if (archive.len != 0)
        snprintf(why, why_size, "it cannot use the archive: %.*s", (int)archive.len, (const char *)archive.ptr);
    else if (tier && strcmp(hf_tool_text(url, "tier-url"), hf_tool_text(wanted, "tier-url")) != 0 &&
             *hf_tool_text(wanted, "tier-url"))
        snprintf(why, why_size, "its tier-url differs from that of %s", voter->name);
    else if (keys && *hf_tool_text(keys, "node-error"))
        snprintf(why, why_size, "it cannot use the tier: %s", hf_tool_text(keys, "node-error"));
    else if (tier && *hf_tool_text(tier, "node-error"))
        snprintf(why, why_size, "it cannot use the tier: %s", hf_tool_text(tier, "node-error"));
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        if (tier && hf_tool_is_error(replies[i], NULL))
            snprintf(why, why_size, "its archive and tier cannot be checked: %s", replies[i]->str);
        freeReplyObject(replies[i]);
    }
    freeReplyObject(keys);
    redisFree(own);
    redisFree(other);
    return !*why;
}
