/* side.c: the connection to one side of a comparison, and the names of its keys. See side.h. */
#include "follow/side.h"

#include <inttypes.h>
#include <stdlib.h>

#define SCAN_COUNT "500"

bool side_refuse(struct side *s, const redisReply *reply)
{
    if (hf_tool_is_error(reply, "MOVED") || hf_tool_is_error(reply, "ASK"))
        return side_fail(s, HF_TOOL_FAILED, "%s no longer serves all its slots; run the command again",
                         s->tool.link_server);
    return side_fail(s, HF_TOOL_FAILED, "cannot read from %s: %s", s->tool.link_server,
                     reply->type == REDIS_REPLY_ERROR ? reply->str : "unexpected reply");
}

bool side_send(struct side *s, struct hf_tool_request *request)
{
    if (s->exit != HF_TOOL_OK)
        return false;
    if (hf_tool_send(&s->tool, request, s->is_source ? HF_TOOL_SAME_CONNECTION : HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED)
        return true;
    return side_fail(s, HF_TOOL_NO_ANSWER, "the %s is unavailable: %s", s->is_source ? "source" : "cluster",
                     s->tool.client.why);
}

static redisReply *call(struct side *s, const char *format, va_list args)
{
    struct hf_tool_request request = {0};

    if (s->exit != HF_TOOL_OK)
        return NULL;
    hf_tool_add_format(&request, format, args);
    (void)side_send(s, &request);
    return hf_tool_take_reply(&request);
}

redisReply *side_call(struct side *s, const char *format, ...)
{
    redisReply *reply;
    va_list args;

    va_start(args, format);
    reply = call(s, format, args);
    va_end(args);
    return reply;
}

redisReply *side_expect(struct side *s, int type, const char *format, ...)
{
    redisReply *reply;
    va_list args;

    va_start(args, format);
    reply = call(s, format, args);
    va_end(args);
    if (!reply || reply->type == type)
        return reply;
    side_refuse(s, reply);
    freeReplyObject(reply);
    return NULL;
}

/* Servers check the number of arguments before the user's permissions, so this needs none. */
static bool has_command(struct side *s, const char *name)
{
    redisReply *reply = side_call(s, "%s", name);
    bool has = reply && !hf_tool_is_error(reply, "ERR unknown command");

    freeReplyObject(reply);
    return has;
}

/* A comparison must not make keys look recently used. Older servers lack the command. */
static bool prepare(void *data)
{
    const struct side *s = data;

    freeReplyObject(redisCommand(s->tool.link, "CLIENT NO-TOUCH ON"));
    return true;
}

bool side_open_source(struct side *s, const struct hf_upstream *source, const char *server)
{
    char why[HF_WHY_BYTES];

    *s = (struct side){.is_source = true, .tool.link_server = server};
    s->tool.link = hf_upstream_connect(source, server, why, sizeof why);
    if (!s->tool.link)
        return side_fail(s, HF_TOOL_NO_SERVER, "%s", why);
    prepare(s);
    s->has_expire_time = has_command(s, "PEXPIRETIME");
    s->has_field_expiry = has_command(s, "HPEXPIRETIME");
    return s->exit == HF_TOOL_OK;
}

bool side_open_cluster(struct side *s, const struct hf_tool *tool)
{
    *s = (struct side){.has_expire_time = true, .has_field_expiry = true};
    hf_tool_copy(&s->tool, tool);
    s->tool.client.prepare = prepare;
    s->tool.client.data = s;
    s->exit = hf_tool_open(&s->tool) ? HF_TOOL_OK : HF_TOOL_NO_SERVER;
    return s->exit == HF_TOOL_OK;
}

bool side_list_databases(struct side *s, struct hf_buf *databases, uint64_t *n_keys)
{
    redisReply *info = side_expect(s, REDIS_REPLY_STRING, "INFO keyspace");

    if (!info)
        return false;
    for (char *at = info->str; (at = strstr(at, "\ndb"));) {
        hf_buf_put_u32(databases, (uint32_t)strtoul(at + 3, &at, 10));
        if (strncmp(at, ":keys=", 6) == 0)
            *n_keys += strtoull(at + 6, NULL, 10);
    }
    freeReplyObject(info);
    return true;
}

bool side_select(struct side *s, uint32_t database)
{
    redisReply *reply;

    if (database == s->database)
        return s->exit == HF_TOOL_OK;
    s->lacks_database = false;
    reply = database == SIDE_LIBRARIES ? NULL : side_call(s, "SELECT %" PRIu32, database);
    s->database = database;
    if (reply && reply->type == REDIS_REPLY_ERROR) {
        s->lacks_database = strstr(reply->str, "out of range") || strstr(reply->str, "in cluster mode");
        if (!s->lacks_database)
            side_refuse(s, reply);
    } else if (reply) {
        s->tool.client.database = s->tool.client.selected = database;
    }
    freeReplyObject(reply);
    return s->exit == HF_TOOL_OK;
}

static bool list_libraries(struct side *s, struct hf_buf *names)
{
    redisReply *list = side_call(s, "FUNCTION LIST");

    if (list && list->type == REDIS_REPLY_ARRAY) {
        for (size_t i = 0; i < list->elements; i++)
            hf_buf_put_slice(names, hf_tool_bytes(hf_tool_field(list->element[i], "library_name")));
    } else if (list && !hf_tool_is_error(list, "ERR unknown command")) {
        side_refuse(s, list);
    }
    freeReplyObject(list);
    return s->exit == HF_TOOL_OK;
}

bool side_scan(struct side *s, uint64_t *cursor, struct hf_buf *names)
{
    redisReply *page;

    if (s->lacks_database)
        return true;
    if (s->database == SIDE_LIBRARIES)
        return list_libraries(s, names);
    page = side_expect(s, REDIS_REPLY_ARRAY, "SCAN %" PRIu64 " COUNT " SCAN_COUNT, *cursor);
    if (page && page->elements == 2 && page->element[0]->str) {
        *cursor = strtoull(page->element[0]->str, NULL, 10);
        for (size_t i = 0; i < page->element[1]->elements; i++)
            hf_buf_put_slice(names, hf_tool_bytes(page->element[1]->element[i]));
    } else if (page) {
        side_refuse(s, page);
    }
    freeReplyObject(page);
    return s->exit == HF_TOOL_OK;
}

struct hf_slice *side_split_names(const struct hf_buf *names, size_t *n)
{
    struct hf_buf all = {0};

    *n = 0;
    for (struct hf_reader in = hf_reader(hf_buf_slice(names)); hf_reader_left(&in) != 0; (*n)++) {
        struct hf_slice name = hf_read_slice(&in);

        hf_buf_put(&all, &name, sizeof name);
    }
    return (void *)all.data;
}

void side_advance(struct hf_tool_progress *progress, uint64_t n)
{
    if (progress->total < progress->done + n)
        progress->total = progress->done + n;
    hf_tool_progress_step(progress, progress->done + n);
}
