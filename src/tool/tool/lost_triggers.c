/* lost_triggers.c: see lost_triggers.h. */
#include "tool/lost_triggers.h"

#include "base/util.h"

#include <inttypes.h>

void hf_lost_trigger_describe(struct hf_buf *out, const struct hf_lost_trigger *lost)
{
    hf_buf_printf(out, "the table ");
    hf_tool_put_printable(out, lost->table);
    hf_buf_printf(out, " was rebuilt without its trigger ");
    hf_tool_put_printable(out, lost->trigger);
}

json_t *hf_lost_trigger_json(const struct hf_lost_trigger *lost)
{
    return HF_JSON_OBJECT(JSON("database", lost->database), JSON("table", lost->table), JSON("trigger", lost->trigger));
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

void hf_lost_triggers_add_json(json_t *status, const redisReply *space)
{
    const redisReply *first = space != NULL ? hf_tool_field(space, "first-lost-triggers") : NULL;
    json_t *list = json_array();

    for (size_t i = 0; i < hf_tool_count(first); i++) {
        struct hf_lost_trigger lost = lost_at(first, i);

        json_array_append_new(list, hf_lost_trigger_json(&lost));
    }
    HF_JSON_ADD(status, JSON("lost_triggers", first != NULL ? hf_tool_uint(space, "lost-triggers") : 0),
                JSON("first_lost_triggers", list));
}
