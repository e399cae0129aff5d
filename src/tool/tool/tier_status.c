/* tier_status.c: see tier_status.h. */
#include "tool/tier_status.h"

#include "base/names.h"

#include <inttypes.h>
#include <string.h>

static const redisReply *list_of(const redisReply *keys)
{
    const redisReply *list = keys ? hf_tool_field(keys, "keys") : NULL;

    return list && list->type == REDIS_REPLY_ARRAY ? list : NULL;
}

/* NULL if the node uploads nothing, and "" if it uploads clear text. */
static const char *node_key(const redisReply *keys)
{
    const redisReply *id = keys ? hf_tool_field(keys, "node-key") : NULL;

    return id && id->type == REDIS_REPLY_STRING ? id->str : NULL;
}

const char *hf_tier_status_error(const redisReply *keys)
{
    return keys ? hf_tool_text(keys, "node-error") : "";
}

void hf_tier_status_print(const redisReply *keys)
{
    const redisReply *list = list_of(keys);
    const char *current = node_key(keys);

    if (current && *current)
        printf("tier: new objects are encrypted with key %s\n", current);
    for (size_t i = 0; list && i < list->elements; i++) {
        uint64_t n = hf_tool_uint(list->element[i], "objects");
        uint64_t n_unused = hf_tool_uint(list->element[i], "unused-objects");

        printf("tier: key %s is needed by %" PRIu64 " object%s", hf_tool_text(list->element[i], "id"), n + n_unused,
               n + n_unused == 1 ? "" : "s");
        if (n_unused != 0)
            printf(", of which %" PRIu64 " only for backups", n_unused);
        printf("\n");
    }
}

void hf_tier_status_print_node(uint64_t id, const redisReply *keys, const redisReply *first)
{
    const char *own = node_key(keys), *other = node_key(first);

    if (*hf_tier_status_error(keys))
        printf("warning: node %s cannot use the tier: %s\n", HF_NODE_LABEL(id), hf_tier_status_error(keys));
    else if (own && other && strcmp(own, other) != 0 && !*hf_tier_status_error(first))
        printf("warning: as the leader, node %s would %s%s; give all nodes the same archive-key-file\n",
               HF_NODE_LABEL(id), *own ? "encrypt the tier with key " : "not encrypt the tier", own);
}

json_t *hf_tier_status_json(const redisReply *keys)
{
    const redisReply *list = list_of(keys);
    json_t *json = list ? json_array() : json_null();

    for (size_t i = 0; list && i < list->elements; i++)
        json_array_append_new(json,
                              HF_JSON_OBJECT(JSON("id", hf_tool_text(list->element[i], "id")),
                                             JSON("objects", hf_tool_uint(list->element[i], "objects")),
                                             JSON("unused_objects", hf_tool_uint(list->element[i], "unused-objects"))));
    return json;
}

void hf_tier_status_add_node_json(json_t *node, const redisReply *keys)
{
    HF_JSON_ADD(node, JSON("tier_key", node_key(keys) ? node_key(keys) : ""),
                JSON("tier_error", hf_tier_status_error(keys)));
}
