/* apply_link.c: see apply_link.h. */
#include "follow/apply_link.h"

bool follow_link_open(struct follow_link *l, const struct hf_tool *tool, uint64_t patience_ms)
{
    l->execute = NULL;
    hf_tool_copy(&l->tool, tool);
    l->tool.client.patience_ms = patience_ms;
    l->exit = hf_tool_open(&l->tool) ? HF_TOOL_OK : HF_TOOL_NO_SERVER;
    return l->exit == HF_TOOL_OK;
}

bool follow_link_give_up(struct follow_link *l)
{
    return follow_link_fail(l, HF_TOOL_NO_ANSWER, "the cluster is unavailable: %s", l->tool.client.why);
}

redisReply *follow_link_call(struct follow_link *l, uint32_t database, int n, const char **words)
{
    struct hf_tool_request request = {0};

    if (l->exit != HF_TOOL_OK)
        return NULL;
    hf_tool_begin(&request, (size_t)n);
    for (int i = 0; i < n; i++)
        hf_tool_put_word(&request.bytes, W(words[i]));
    if (l->execute) {
        redisReply *reply = l->execute(l->data, hf_buf_slice(&request.bytes));

        hf_tool_request_free(&request);
        return reply;
    }
    l->tool.client.database = database;
    if (hf_tool_send(&l->tool, &request, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED)
        follow_link_give_up(l);
    return hf_tool_take_reply(&request);
}

redisReply *follow_link_list(struct follow_link *l)
{
    redisReply *reply = follow_link_call(l, 0, 2, (const char *[]){"HF.FOLLOW", "LIST"});

    if (!reply || reply->type == REDIS_REPLY_ARRAY)
        return reply;
    follow_link_fail(l, HF_TOOL_FAILED, "%s", reply->str ? reply->str : "unexpected reply to HF.FOLLOW LIST");
    freeReplyObject(reply);
    return NULL;
}

const redisReply *follow_link_find(const redisReply *list, const char *name)
{
    for (size_t i = 0; i < list->elements; i++)
        if (strcmp(hf_tool_text(list->element[i], "name"), name) == 0)
            return list->element[i];
    return NULL;
}
