/* first.c: the checks before the first split, which cannot be undone. See run.h. */
#include "base/util.h"
#include "rebalance/run.h"
#include "tool/client.h"
#include "tool/info.h"

#include <inttypes.h>
#include <stdlib.h>

#define COUNTER_PREFIX "\ncross_slot_"
#define COMMANDS_MAX   256

struct counts {
    struct {
        char name[48];
        uint64_t n;
    } at[COMMANDS_MAX];
    uint32_t n;
};

static void add_counts(struct counts *c, const char *info)
{
    for (const char *line = info; (line = strstr(line, COUNTER_PREFIX)) != NULL;) {
        char name[sizeof c->at[0].name];
        size_t len = strcspn(line += strlen(COUNTER_PREFIX), ":\r\n");
        uint64_t n = line[len] == ':' ? strtoull(line + len + 1, NULL, 10) : 0;
        uint32_t i = 0;

        snprintf(name, sizeof name, "%.*s", (int)len, line);
        while (i < c->n && strcmp(c->at[i].name, name) != 0)
            i++;
        if (n == 0 || i == COMMANDS_MAX)
            continue;
        memcpy(c->at[i].name, name, sizeof name);
        c->at[i].n += n;
        c->n += i == c->n;
    }
}

static bool count_on(const struct hf_tool *tool, const struct hf_listed_node *node, struct counts *c)
{
    char why[512];
    redisContext *link = hf_tool_connect_member(tool, node->address, why, sizeof why);
    redisReply *info = link ? redisCommand(link, "INFO shards") : NULL;
    bool ok = info && info->type == REDIS_REPLY_STRING;

    if (ok)
        add_counts(c, info->str);
    else
        hf_tool_error("cannot ask %s whether it has received commands on several slots: %s", node->name,
                      !link                                     ? why
                      : info && info->type == REDIS_REPLY_ERROR ? info->str
                                                                : hf_tool_trouble(link));
    freeReplyObject(info);
    redisFree(link);
    return ok;
}

static bool check_commands(const struct hf_tool *tool, const struct hf_listing *l, bool is_forced)
{
    struct counts c = {0};
    struct hf_buf list = {0};
    bool is_complete = true;

    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->role >= HF_LISTED_LEARNER && n->is_connected && !hf_names_have(l->shards[0].staged, n->name))
            is_complete &= count_on(tool, n, &c);
    for (uint32_t i = 0; i < c.n; i++) {
        hf_buf_printf(&list, "\n  ");
        hf_tool_put_printable(&list, hf_slice_str(c.at[i].name));
        hf_buf_printf(&list, ": %" PRIu64, c.at[i].n);
    }
    if (c.n != 0)
        hf_tool_error(
            "%sthe nodes have received commands on several slots, which fail with CROSSSLOT after a split:%.*s",
            is_forced ? "warning: " : "", (int)list.len, (const char *)list.data);
    hf_buf_free(&list);
    if (is_forced || (is_complete && c.n == 0))
        return true;
    return hf_tool_fail(false,
                        "shards cannot be merged again, so nothing was changed. Give the keys of each command the "
                        "same hash tag, such as {user1}, and clear the counts with CONFIG RESETSTAT on each node; "
                        "or use --force");
}

/* The cluster checks this too, but only after the copies have been made. */
static bool check_features(struct hf_tool *tool)
{
    struct hf_tool_request r = {0};
    const char *cause = NULL;

    hf_tool_add(&r, WORDS(W("INFO")));
    if (hf_tool_send(tool, &r, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED)
        cause = tool->client.why;
    else if (hf_info_field(r.replies[0], "followed0").len != 0)
        cause = "it follows a Redis server; finish that move first";
    hf_tool_request_free(&r);
    return !cause || hf_tool_fail(false, "the cluster cannot be split: %s", cause);
}

bool rebalance_may_split(struct hf_tool *tool, const struct hf_listing *l, bool is_forced)
{
    return check_features(tool) && check_commands(tool, l, is_forced);
}
