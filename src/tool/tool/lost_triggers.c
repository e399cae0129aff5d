/* lost_triggers.c: see lost_triggers.h. */
#include "tool/lost_triggers.h"

#include "base/json.h"
#include "base/util.h"

#include <inttypes.h>

void hf_lost_trigger_describe(struct hf_buf *out, const struct hf_lost_trigger *lost)
{
    hf_buf_printf(out, "the table ");
    hf_tool_put_printable(out, lost->table);
    hf_buf_printf(out, " was rebuilt without its trigger ");
    hf_tool_put_printable(out, lost->trigger);
}

void hf_lost_trigger_put_json(struct hf_buf *out, const struct hf_lost_trigger *lost)
{
    hf_buf_printf(out, "{\"database\":");
    hf_json_string(out, lost->database, HF_JSON_TOOL);
    hf_buf_printf(out, ",\"table\":");
    hf_json_string(out, lost->table, HF_JSON_TOOL);
    hf_buf_printf(out, ",\"trigger\":");
    hf_json_string(out, lost->trigger, HF_JSON_TOOL);
    hf_buf_put_u8(out, '}');
}

static struct hf_lost_trigger lost_at(const redisReply *list, size_t i)
{
    const redisReply *names = hf_tool_at(list, i);

    return (struct hf_lost_trigger){hf_tool_bytes(hf_tool_at(names, 0)), hf_tool_bytes(hf_tool_at(names, 1)),
                                    hf_tool_bytes(hf_tool_at(names, 2))};
}

void hf_lost_triggers_print(const redisReply *space)
{
    const redisReply *first = space != NULL ? hf_tool_field(space, "first-lost-triggers") : NULL;
    size_t n = hf_tool_count(first);
    bool has_tenant = false;

    if (n == 0)
        return;
    for (size_t i = 0; i < n; i++) {
        struct hf_lost_trigger lost = lost_at(first, i);
        struct hf_buf text = {0};

        has_tenant |= hf_has_prefix_str(lost.database, "tenant:");
        hf_lost_trigger_describe(&text, &lost);
        printf("warning: SQL database %.*s: %.*s\n", (int)lost.database.len, (const char *)lost.database.ptr,
               (int)text.len, (const char *)text.data);
        hf_buf_free(&text);
    }
    if (hf_tool_uint(space, "lost-triggers") > n)
        printf("warning: at least %" PRIu64 " triggers were lost; `holdfast database notices` lists them\n",
               hf_tool_uint(space, "lost-triggers"));
    printf("note: create each lost trigger again, or run `holdfast database dismiss`%s\n",
           has_tenant ? ", for tenants with --tenants" : "");
}

void hf_lost_triggers_put_json(struct hf_buf *out, const redisReply *space)
{
    const redisReply *first = space != NULL ? hf_tool_field(space, "first-lost-triggers") : NULL;

    hf_buf_printf(out, ",\"lost_triggers\":%" PRIu64 ",\"first_lost_triggers\":[",
                  first != NULL ? hf_tool_uint(space, "lost-triggers") : 0);
    for (size_t i = 0; i < hf_tool_count(first); i++) {
        struct hf_lost_trigger lost = lost_at(first, i);

        hf_buf_put(out, ",", i != 0);
        hf_lost_trigger_put_json(out, &lost);
    }
    hf_buf_put_u8(out, ']');
}
