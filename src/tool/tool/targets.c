/* targets.c: see targets.h. */
#include "tool/targets.h"

#include "base/mem.h"
#include "tool/shards.h"

#include <stdio.h>
#include <string.h>

#define BAR_MS  200u  /* between two updates of the progress on a terminal */
#define LINE_MS 5000u /* and elsewhere */

static void add(struct hf_targets *all, const char *name, const char *address)
{
    struct hf_target *t = &all->at[all->n++];

    snprintf(t->name, sizeof t->name, "%s", name);
    snprintf(t->address, sizeof t->address, "%s", address);
}

/* An unreachable shard is listed with the nodes that the map names, so they are reported too. */
static int list_all_shards(struct hf_tool *tool, struct hf_targets *all)
{
    struct hf_listing *l = hf_listing_ask(tool->link);

    if (!l)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot list the shards; check that the user has +hf.shard|list");
    all->at = hf_calloc(l->n_nodes + 1, sizeof *all->at);
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->role == HF_LISTED_VOTER || n->role == HF_LISTED_LEARNER)
            add(all, n->name, n->address);
    hf_free(l);
    return HF_TOOL_OK;
}

/* Returns the exit code. */
static int list_members(struct hf_tool *tool, bool is_self_only, struct hf_targets *all)
{
    int code;
    redisReply *list = hf_tool_list_members(tool, &code);

    if (!list)
        return code == HF_TOOL_NO_SERVER ? code : HF_TOOL_FAILED;
    if (!is_self_only && hf_tool_has_shards(tool)) {
        freeReplyObject(list);
        return list_all_shards(tool, all);
    }
    all->at = hf_calloc(list->elements + 1, sizeof *all->at);
    for (size_t i = 0; i < list->elements; i++) {
        const redisReply *m = list->element[i];

        if (hf_tool_uint(m, "self") != 0)
            add(all, hf_tool_text(m, "name"), tool->link_server);
        else if (!is_self_only)
            add(all, hf_tool_text(m, "name"), hf_tool_text(m, "client-address"));
    }
    if (all->n == 0) /* the node is not a member yet */
        add(all, "-", tool->link_server);
    freeReplyObject(list);
    return HF_TOOL_OK;
}

bool hf_targets_select(struct hf_tool *tool, int argc, char **argv, void (*help)(void), const struct hf_option *extra,
                       struct hf_targets *out, int *code)
{
    const char *node = NULL;
    const struct hf_option options[] = {
        {"--node", .text = &node}, {"--quiet", .flag = &out->is_quiet}, extra ? *extra : (struct hf_option){0}, {0}};

    *out = (struct hf_targets){0};
    if (!hf_options_parse(tool, options, argc, argv, help, NULL, 0, code))
        return false;
    out->is_one_node = node != NULL;
    if (node)
        hf_tool_change_server(tool, node);
    *code = hf_tool_default_server(tool) ? list_members(tool, node != NULL, out) : HF_TOOL_USAGE;
    return *code == HF_TOOL_OK;
}

bool hf_targets_are_ok(const struct hf_targets *all)
{
    for (size_t i = 0; i < all->n; i++)
        if (strcmp(all->at[i].result, "ok") != 0)
            return false;
    return true;
}

void hf_target_finish(struct hf_target *t, const char *result, const char *detail)
{
    snprintf(t->result, sizeof t->result, "%s", result);
    snprintf(t->detail, sizeof t->detail, "%s", detail);
    if (t->link)
        redisFree(t->link);
    t->link = NULL;
}

bool hf_target_connect(const struct hf_tool *tool, struct hf_target *t)
{
    char why[sizeof t->detail] = "its client address is not known";

    t->link = *t->address ? hf_tool_connect(tool, t->address, tool->timeout_ms, why, sizeof why) : NULL;
    if (!t->link)
        hf_target_finish(t, "unreachable", why);
    return t->link != NULL;
}

redisReply *hf_target_ask(struct hf_target *t, const char *command, int type)
{
    redisReply *reply = redisCommand(t->link, command);
    char why[sizeof t->detail];

    if (reply && reply->type == type)
        return reply;
    if (!reply)
        snprintf(why, sizeof why, "no answer (%s); if the node has stopped, its log has the reason",
                 hf_tool_trouble(t->link));
    else if (reply->type != REDIS_REPLY_ERROR)
        snprintf(why, sizeof why, "unexpected reply to %s", command);
    else
        snprintf(why, sizeof why, "%s", reply->str);
    if (reply)
        freeReplyObject(reply);
    hf_target_finish(t, "failed", why);
    return NULL;
}

json_t *hf_target_json(const struct hf_target *t)
{
    return HF_JSON_OBJECT(JSON("name", t->name), JSON("address", t->address), JSON("result", t->result),
                          JSON("detail", t->detail));
}

bool hf_target_is_progress_due(struct hf_tool_progress *clock)
{
    if (clock->is_quiet || hf_tool_now_ms() - clock->shown_ms < (clock->is_terminal ? BAR_MS : LINE_MS))
        return false;
    clock->shown_ms = hf_tool_now_ms();
    return true;
}
