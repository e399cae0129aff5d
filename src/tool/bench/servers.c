/* servers.c: finds the servers for `holdfast bench` and queries their capabilities. See bench.h. */
#include "bench/bench.h"
#include "tool/cli.h"

#include <netdb.h>
#include <stdio.h>
#include <string.h>

static void add_server(struct hf_bench_servers *servers, const redisContext *link, const char *server)
{
    static const struct addrinfo number = {
        .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    struct hf_bench_server *s = &servers->at[servers->n];
    struct addrinfo *found;
    char port[16];

    if (server[0] == '/') {
        s->size = sizeof s->address;
        if (getpeername(link->fd, (struct sockaddr *)&s->address, &s->size) != 0)
            return;
    } else {
        /* Not that of the socket: with TLS a thread stands between. */
        snprintf(port, sizeof port, "%d", link->tcp.port);
        if (getaddrinfo(link->tcp.host, port, &number, &found) != 0)
            return;
        memcpy(&s->address, found->ai_addr, found->ai_addrlen);
        s->size = found->ai_addrlen;
        freeaddrinfo(found);
        hf_reach_split_server(server, s->host, sizeof s->host, &(int){0});
    }
    snprintf(s->name, sizeof s->name, "%s", server);
    servers->n++;
}

/* Adds another server if it answers. */
static void try_server(struct hf_tool *tool, struct hf_bench_servers *servers, const char *server, bool is_quiet)
{
    char why[512];
    redisContext *link;

    if (servers->n == HF_TOOL_SERVERS_MAX || strcmp(server, tool->link_server) == 0)
        return;
    link = hf_tool_connect(tool, server, tool->timeout_ms, why, sizeof why);
    if (link) {
        add_server(servers, link, server);
        redisFree(link);
    } else if (!is_quiet) {
        hf_tool_error("skipping a server: %s", why);
    }
}

/* The other members, as the server that answered lists them. False: it is no node of a cluster. */
static bool add_members(struct hf_tool *tool, struct hf_bench_servers *servers, bool is_quiet)
{
    redisReply *list = redisCommand(tool->link, "HF.MEMBER LIST");
    bool is_list = list && list->type == REDIS_REPLY_ARRAY;

    for (size_t k = 0; is_list && k < list->elements; k++)
        if (*hf_tool_text(list->element[k], "client-address"))
            try_server(tool, servers, hf_tool_text(list->element[k], "client-address"), is_quiet);
    if (list)
        freeReplyObject(list);
    return is_list;
}

int hf_bench_find_servers(struct hf_tool *tool, struct hf_bench_servers *servers, bool is_all)
{
    uint32_t i = 0;

    if (!hf_tool_connect_any(tool))
        return HF_TOOL_NO_SERVER;
    add_server(servers, tool->link, tool->link_server);
    if (tool->is_default || is_all) {
        if (add_members(tool, servers, !is_all) || !is_all)
            return HF_TOOL_OK;
        return hf_tool_fail(HF_TOOL_USAGE, "--all: %s does not list the other nodes; specify them and use --spread",
                            tool->link_server);
    }
    while (i < tool->n_servers && tool->servers[i] != tool->link_server)
        i++; /* these did not answer, which was said */
    for (i++; i < tool->n_servers; i++)
        try_server(tool, servers, tool->servers[i], false);
    return HF_TOOL_OK;
}

bool hf_bench_ask_version(struct hf_tool *tool, struct hf_bench_plan *plan)
{
    static const char *const names[] = {"holdfast", "valkey", "redis"};
    redisReply *info = redisCommand(tool->link, "INFO server");
    bool is_refused = !info || (info->type == REDIS_REPLY_ERROR &&
                                (hf_tool_is_error(info, "NOAUTH") || strstr(info->str, HF_REACH_NEEDS_TLS)));

    if (is_refused)
        hf_tool_error("%s: %s", tool->link_server, info ? info->str : hf_tool_trouble(tool->link));
    snprintf(plan->server, sizeof plan->server, "a server");
    for (size_t i = 0; info && info->type == REDIS_REPLY_STRING && i < sizeof names / sizeof names[0]; i++) {
        char field[32];
        const char *at;

        snprintf(field, sizeof field, "\n%s_version:", names[i]);
        at = strstr(info->str, field);
        if (!at)
            continue;
        at += strlen(field);
        snprintf(plan->server, sizeof plan->server, "%s %.*s", names[i], (int)strcspn(at, "\r\n"), at);
        break;
    }
    if (info)
        freeReplyObject(info);
    return !is_refused;
}

int hf_bench_choose_level(struct hf_tool *tool, struct hf_bench_plan *plan, const char *level)
{
    struct hf_cli_words words = {0};
    redisReply *answer;
    char *command;
    long long n;
    int code = HF_TOOL_OK;

    if (!level)
        return HF_TOOL_OK;
    hf_cli_words_add(&words, "HF.CONSISTENCY", 14);
    if (!hf_cli_words_split(&words, hf_slice_str(level)) || words.n == 1) {
        hf_tool_error("--level must be a read level, not '%s'", level);
        hf_cli_words_free(&words);
        return HF_TOOL_USAGE;
    }
    answer = redisCommandArgv(tool->link, (int)words.n, (const char **)(uintptr_t)words.at, words.len);
    if (!answer || answer->type == REDIS_REPLY_ERROR) {
        hf_tool_error("--level: %s", answer ? answer->str : hf_tool_trouble(tool->link));
        code = answer ? HF_TOOL_USAGE : HF_TOOL_NO_ANSWER;
    }
    if (answer)
        freeReplyObject(answer);
    n = redisFormatCommandArgv(&command, (int)words.n, (const char **)(uintptr_t)words.at, words.len);
    if (n > 0) {
        hf_buf_put(&plan->level, command, (size_t)n);
        redisFreeCommand(command);
    }
    hf_cli_words_free(&words);
    return code;
}
