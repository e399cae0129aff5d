/* hrana.c: `holdfast bench --hrana`, which sends the commands SQL.EXEC and SQL.QUERY as HTTP requests to the SQL port.
 * See bench.h. */
#include "base/address.h"
#include "bench/bench.h"
#include "tool/sql_database.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

bool hf_bench_hrana_can_send(const char *lines)
{
    for (const char *line = lines; line; line = strchr(line, '\n')) {
        struct hf_slice name;

        line += strspn(line, " \n");
        name = hf_slice(line, strcspn(line, " \n"));
        if (name.len > 0 && !hf_slice_is(name, "sql.exec") && !hf_slice_is(name, "sql.query"))
            return false;
    }
    return true;
}

/* Returns the port of the server's setting sql-listen, or 0 after an error message. */
static int ask_port(const struct hf_tool *tool, const char *server)
{
    char why[512];
    redisContext *link = hf_tool_connect(tool, server, tool->timeout_ms, why, sizeof why);
    redisReply *reply = link ? redisCommand(link, "CONFIG GET sql-listen") : NULL;
    int port = reply ? hf_address_port(hf_tool_text(reply, "sql-listen")) : 0;

    if (!reply)
        hf_tool_error("--hrana: %s", link ? hf_tool_trouble(link) : why);
    else if (reply->type == REDIS_REPLY_ERROR)
        hf_tool_error("--hrana: cannot read sql-listen of %s: %s", server, reply->str);
    else if (port <= 0)
        hf_tool_error("--hrana: sql-listen is not set on %s", server);
    freeReplyObject(reply);
    redisFree(link);
    return port > 0 ? port : 0;
}

static bool use_port(const struct hf_tool *tool, struct hf_bench_server *s)
{
    int port;

    if (s->address.ss_family == AF_UNIX)
        return hf_tool_fail(false, "--hrana needs the server as HOST:PORT");
    port = ask_port(tool, s->name);
    if (s->address.ss_family == AF_INET)
        ((struct sockaddr_in *)&s->address)->sin_port = htons((uint16_t)port);
    else
        ((struct sockaddr_in6 *)&s->address)->sin6_port = htons((uint16_t)port);
    return port > 0;
}

bool hf_bench_hrana_prepare(const struct hf_tool *tool, struct hf_bench_servers *servers, struct hf_bench_plan *plan,
                            const char *level)
{
    struct hf_buf *head = &plan->http_head;

    for (uint32_t i = 0; i < servers->n; i++)
        if (!use_port(tool, &servers->at[i]))
            return false;
    hf_buf_printf(head, "POST /");
    if (hf_tool_is_named_database(tool->sql_database))
        hf_buf_printf(head, "db/%s/", tool->sql_database);
    for (const char *p = level; p && *p; p++)
        hf_buf_put_u8(head, *p == ' ' ? '/' : (uint8_t)*p);
    hf_buf_printf(head, "%sv2/pipeline HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n",
                  level ? "/" : "");
    if (tool->password && *tool->password)
        hf_buf_printf(head, "Authorization: Bearer %s:%s\r\n", tool->user ? tool->user : "default", tool->password);
    return true;
}
