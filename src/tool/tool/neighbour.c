/* neighbour.c: failover for a local `holdfast dev` cluster. If no server is given, the tool connects to the first node.
 * If that node is down, it uses a node on one of the following ports, but only if that node lists the first one as a
 * member. A command therefore never reaches an unintended cluster. Any program may listen on those ports, so the search
 * sends no password, and does not find a cluster that requires one. */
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

/* Sets *is_locked if a server requires a password. */
static redisContext *search(const struct hf_tool *tool, char server[HF_TOOL_SERVER_SIZE], bool is_quiet,
                            bool *is_locked)
{
    struct hf_tool stranger;

    hf_tool_copy(&stranger, tool);
    stranger.password = NULL;
    for (int port = PORT_DEFAULT + 1; port <= PORT_DEFAULT + NEIGHBOURS; port++) {
        char why[512];
        redisContext *link;
        redisReply *list;
        bool is_meant;

        snprintf(server, HF_TOOL_SERVER_SIZE, "%s:%d", HF_TOOL_HOST_DEFAULT, port);
        link = hf_tool_connect_root(&stranger, server, LOOK_TIMEOUT_MS, why, sizeof why);
        if (!link)
            continue;
        list = redisCommand(link, "HF.MEMBER LIST");
        is_meant = has_default_member(list);
        *is_locked |= hf_tool_is_error(list, "NOAUTH");
        if (list && !is_quiet && !is_meant && list->type == REDIS_REPLY_ARRAY)
            hf_tool_error("%s responds, but its cluster has no member %s: to use it anyway, specify it with --server",
                          server, HF_TOOL_SERVER_DEFAULT);
        else if (!is_quiet && hf_tool_is_error(list, "NOAUTH"))
            hf_tool_error("%s responds, but requires a password: to use it, specify it with --server", server);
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
    bool is_locked = false;
    char why[512];

    if (hf_tool_has_local_credentials(tool) || strcmp(tool->servers[0], HF_TOOL_SERVER_DEFAULT) != 0)
        return NULL;
    link = search(tool, tool->neighbour, false, &is_locked);
    if (!link)
        return NULL;
    hf_tool_error("asking %s, a node of the same cluster", tool->neighbour);
    if (!tool->password || !*tool->password)
        return link;
    /* Now that the node is known, the login selects the user, who may be that of a tenant. */
    redisFree(link);
    link = hf_tool_connect_root(tool, tool->neighbour, LOOK_TIMEOUT_MS, why, sizeof why);
    if (!link)
        hf_tool_error("%s", why);
    return link;
}

bool hf_tool_is_default_in_use(const struct hf_tool *tool, int service_port)
{
    static const struct hf_tool anonymous;
    char server[HF_TOOL_SERVER_SIZE], why[512];
    redisContext *link = hf_tool_connect(&anonymous, HF_TOOL_SERVER_DEFAULT, LOOK_TIMEOUT_MS, why, sizeof why);
    bool is_locked = false, may_be_service = service_port > PORT_DEFAULT && service_port <= PORT_DEFAULT + NEIGHBOURS;

    if (!link)
        link = search(tool, server, true, &is_locked);
    if (!link) /* a given password may be meant for the server that requires one */
        return is_locked && tool->password && *tool->password && !may_be_service;
    redisFree(link);
    return true;
}
