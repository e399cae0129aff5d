/* neighbour.c: failover for a local `holdfast dev` cluster. If no server is given, the tool connects to the first node.
 * If that node is down, it uses a node on one of the following ports, but only if that node lists the first one as a
 * member. A command therefore never reaches an unintended cluster. */
#include "base/address.h"
#include "reach/reach.h"
#include "tool/tenants.h"
#include "tool/tools.h"

#include <stdio.h>
#include <string.h>

/* holdfast dev gives its nodes, up to five and those added, ports behind each other. */
#define NEIGHBOURS      8
#define PORT_DEFAULT    7379
#define LOOK_TIMEOUT_MS 2000u

static bool is_default_node(const char *address)
{
    return hf_address_port(address) == PORT_DEFAULT && hf_reach_is_local(address);
}

static bool has_default_member(const redisReply *list)
{
    for (size_t i = 0; list && list->type == REDIS_REPLY_ARRAY && i < list->elements; i++)
        if (is_default_node(hf_tool_text(list->element[i], "client-address")))
            return true;
    return false;
}

static redisContext *search(const struct hf_tool *tool, char server[HF_TOOL_SERVER_SIZE], bool is_quiet)
{
    for (int port = PORT_DEFAULT + 1; port <= PORT_DEFAULT + NEIGHBOURS; port++) {
        char why[512];
        redisContext *link;
        redisReply *list;
        bool is_meant;

        snprintf(server, HF_TOOL_SERVER_SIZE, "%s:%d", HF_TOOL_HOST_DEFAULT, port);
        link = hf_tool_connect_root(tool, server, LOOK_TIMEOUT_MS, why, sizeof why);
        if (!link)
            continue;
        list = redisCommand(link, "HF.MEMBER LIST");
        is_meant = has_default_member(list);
        if (list && !is_quiet && !is_meant && list->type == REDIS_REPLY_ARRAY)
            hf_tool_error("%s responds, but its cluster has no member %s: to use it anyway, specify it with --server",
                          server, HF_TOOL_SERVER_DEFAULT);
        else if (!is_quiet && hf_tool_is_error(list, "NOAUTH"))
            hf_tool_error("%s responds, but requires a password to list its members", server);
        if (list)
            freeReplyObject(list);
        if (is_meant && hf_tool_is_alive(tool, link))
            return link;
        redisFree(link);
    }
    *server = 0;
    return NULL;
}

redisContext *hf_tool_find_neighbour(struct hf_tool *tool)
{
    redisContext *link;

    if (hf_tool_has_local_credentials(tool) || strcmp(tool->servers[0], HF_TOOL_SERVER_DEFAULT) != 0)
        return NULL;
    link = search(tool, tool->neighbour, false);
    if (link)
        hf_tool_error("asking %s, a node of the same cluster", tool->neighbour);
    return link;
}

bool hf_tool_is_default_in_use(const struct hf_tool *tool)
{
    static const struct hf_tool anonymous;
    char server[HF_TOOL_SERVER_SIZE], why[512];
    redisContext *link = hf_tool_connect(&anonymous, HF_TOOL_SERVER_DEFAULT, LOOK_TIMEOUT_MS, why, sizeof why);

    if (!link)
        link = search(tool, server, true);
    if (!link)
        return false;
    redisFree(link);
    return true;
}
