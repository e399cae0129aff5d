/* triggers.c: see triggers.h. */
#include "database/triggers.h"

#include "tool/lost_triggers.h"
#include "tool/sql_database.h"

#include <inttypes.h>

#define DISMISS_BATCH 100u

struct notices {
    struct hf_tool *tool;
    bool selects_tenants;
    uint64_t n;
    struct hf_buf text;
    /* for dismissing */
    const char *trigger;
    struct hf_tool_request request;
    size_t n_pending;
    bool is_listed;
    int code;
};

static int visit(struct notices *all, const char *pattern, hf_tool_sql_database_cb cb)
{
    int code = all->selects_tenants ? hf_tool_list_tenant_databases(all->tool, pattern, cb, all)
                                    : hf_tool_list_sql_databases(all->tool, pattern, cb, all);

    if (code != HF_TOOL_OK && *all->tool->client.why)
        hf_tool_error("%s", all->tool->client.why);
    return code;
}

static void add_notices(void *data, const struct hf_tool_sql_database *database)
{
    struct notices *all = data;
    const char *name = all->selects_tenants ? all->tool->tenant : database->name;

    for (size_t i = 0; i < hf_tool_count(database->lost_triggers); i++, all->n++) {
        const redisReply *pair = hf_tool_at(database->lost_triggers, i);
        const struct hf_lost_trigger lost = {W(name), hf_tool_bytes(hf_tool_at(pair, 0)),
                                             hf_tool_bytes(hf_tool_at(pair, 1))};

        if (all->tool->style == HF_TOOL_JSON) {
            hf_buf_put(&all->text, ",", all->n != 0);
            hf_json_put(&all->text, hf_lost_trigger_json(&lost));
        } else {
            hf_buf_printf(&all->text, "%s: ", name);
            hf_lost_trigger_describe(&all->text, &lost);
            hf_buf_put_u8(&all->text, '\n');
        }
    }
}

int database_notices(struct hf_tool *tool, bool selects_tenants, const char *pattern)
{
    struct notices all = {.tool = tool, .selects_tenants = selects_tenants};
    int code = visit(&all, pattern, add_notices);

    hf_buf_put_u8(&all.text, 0);
    if (code == HF_TOOL_OK)
        printf(tool->style == HF_TOOL_JSON ? "[%s]\n" : "%s", (const char *)all.text.data);
    hf_buf_free(&all.text);
    return code;
}

static void send_pending(struct notices *all)
{
    size_t n = all->n_pending;

    all->n_pending = 0;
    if (n != 0 && hf_tool_send(all->tool, &all->request, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED) {
        hf_tool_fail_once(&all->code, all->request.exit, "%s; run the command again", all->tool->client.why);
        return;
    }
    for (size_t i = 0; i < n; i++) {
        const redisReply *reply = all->request.replies[i];

        if (!hf_tool_is_error(reply, NULL))
            all->n += (uint64_t)reply->integer;
        else if (!all->is_listed || !hf_tool_is_error(reply, "NODATABASE"))
            hf_tool_fail_once(&all->code, HF_TOOL_FAILED, "%s", reply->str);
    }
}

static void dismiss(void *data, const struct hf_tool_sql_database *database)
{
    struct notices *all = data;
    const struct hf_slice words[] = {W("SQL.DATABASE"), W("DISMISS"), W(database->name),
                                     W(all->trigger ? all->trigger : "")};

    if (all->code != HF_TOOL_OK || (all->is_listed && database->lost_triggers == NULL))
        return;
    hf_tool_add(&all->request, words, all->trigger ? 4 : 3);
    if (++all->n_pending == DISMISS_BATCH || all->selects_tenants)
        send_pending(all);
}

int database_dismiss(struct hf_tool *tool, bool selects_tenants, const char *pattern, const char *trigger)
{
    struct notices all = {.tool = tool,
                          .trigger = trigger,
                          .selects_tenants = selects_tenants,
                          .is_listed = selects_tenants || strpbrk(pattern, "*?[\\") != NULL};
    int code = HF_TOOL_OK;

    if (!hf_tool_open(tool))
        return HF_TOOL_NO_SERVER;
    if (all.is_listed)
        code = visit(&all, pattern, dismiss);
    else
        dismiss(&all, &(struct hf_tool_sql_database){.name = pattern});
    if (code == HF_TOOL_OK) {
        send_pending(&all);
        code = all.code;
    }
    hf_tool_request_free(&all.request);
    if (code == HF_TOOL_OK && tool->style == HF_TOOL_JSON)
        printf("{\"dismissed\":%" PRIu64 "}\n", all.n);
    else if (code == HF_TOOL_OK)
        printf("%" PRIu64 " notice%s dismissed\n", all.n, all.n == 1 ? "" : "s");
    return code;
}
