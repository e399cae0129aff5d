/* tenants.c: see tenants.h. */
#include "tool/tenants.h"

#include "acl/tenant_record.h"
#include "base/util.h"

#include <inttypes.h>
#include <string.h>

#define PAGE_TENANTS 1000

bool hf_tool_check_tenant(const char *name)
{
    return hf_tenant_is_name(W(name)) ||
           hf_tool_fail(false,
                        "the name of a tenant has 1 to %u letters, digits, '-', '_' or '.', begins with a letter or "
                        "digit, and is not `default`",
                        HF_TENANT_NAME_MAX);
}

bool hf_tool_refuses_tenant(const struct hf_tool *tool, const char *what)
{
    return tool->tenant && hf_tool_fail(true, "--tenant does not apply to %s", what);
}

bool hf_tool_would_leave_tenant(const struct hf_tool *tool, struct hf_slice command, size_t n)
{
    return tool->tenant && (hf_slice_is(command, "reset") || hf_slice_is(command, "auth") ||
                            hf_slice_is(command, "hf.tenant") || (hf_slice_is(command, "hello") && n > 4));
}

static const char *error_of(const redisReply *reply)
{
    return hf_tool_is_error(reply, NULL) ? reply->str : "the reply is malformed";
}

bool hf_tool_bind_tenant(const struct hf_tool *tool, redisContext *link, char *why, size_t why_size)
{
    redisReply *reply;
    bool is_bound;

    if (!tool->tenant)
        return true;
    reply = tool->realm != 0 ? redisCommand(link, "HF.TENANT USE %s REALM %" PRIu64, tool->tenant, tool->realm)
                             : redisCommand(link, "HF.TENANT USE %s", tool->tenant);
    is_bound = reply && reply->type == REDIS_REPLY_STATUS && strcmp(reply->str, "OK") == 0;
    if (!is_bound)
        snprintf(why, why_size, "cannot use the tenant %s: %s", tool->tenant,
                 reply ? error_of(reply) : hf_tool_trouble(link));
    freeReplyObject(reply);
    return is_bound;
}

void hf_tool_use_tenant(struct hf_tool *tool, const char *name, uint64_t realm)
{
    hf_tool_disconnect(tool);
    tool->tenant = name;
    tool->realm = realm;
    tool->client.database = 0;
    tool->client.keeps_server = true;
}

int hf_tool_list_tenants(struct hf_tool *tool, const char *pattern, bool is_brief,
                         void (*cb)(void *data, const char *name, const redisReply *map), void *data)
{
    struct hf_tool_request r = {0};
    char after[HF_TENANT_NAME_MAX + 1] = "";
    int code = HF_TOOL_OK;

    do {
        const struct hf_slice words[] = {W("HF.TENANT"),       W("LIST"), W("AFTER"), W(after), W("COUNT"),
                                         NUMBER(PAGE_TENANTS), W("BRIEF")};

        hf_tool_add(&r, words, is_brief ? 7 : 6);
        if (hf_tool_send(tool, &r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED && r.replies[0]->type != REDIS_REPLY_ARRAY)
            hf_tool_fail_once(&code, HF_TOOL_FAILED, "%s", error_of(r.replies[0]));
        else if (!r.replies[0] && *tool->client.why)
            hf_tool_fail_once(&code, HF_TOOL_FAILED, "%s", tool->client.why);
        else
            code = r.exit;
        for (size_t i = 0; i < hf_tool_count(r.replies[0]); i++) {
            const redisReply *map = hf_tool_at(r.replies[0], i);

            snprintf(after, sizeof after, "%s", hf_tool_text(map, "name"));
            if (hf_tenant_is_name(W(after)) && hf_glob_match(W(pattern), W(after), false) &&
                (!is_brief || hf_tool_uint(map, "realm") != 0))
                cb(data, after, map);
        }
    } while (hf_tool_count(r.replies[0]) >= PAGE_TENANTS);
    hf_tool_request_free(&r);
    return code;
}
