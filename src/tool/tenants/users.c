/* users.c: gives a new tenant the users and the setting that it had in the source. No password returns, because any
 * may have been revoked since. See internal.h. */
#include "tenants/internal.h"

#include "acl/tenant_record.h"
#include "base/crashpoint.h"
#include "base/event_letters.h"
#include "export/tenant.h"

/* Replaces the user with one that has these rules, and no password other than the given one. */
static int set_user(struct hf_tool *tool, struct hf_slice name, struct hf_slice rules, const char *password)
{
    struct hf_buf words = {0};
    char hash[1 + HF_ACL_HASH_CHARS + 1] = "#";
    int code;

    hf_buf_put(&words, (struct hf_slice[]){W("ACL"), W("SETUSER"), name, W("reset")}, 4 * sizeof name);
    for (size_t at = 0, start = 0; at <= rules.len; at++) {
        if (at == rules.len || rules.ptr[at] == ' ') {
            hf_buf_put(&words, &(struct hf_slice){rules.ptr + start, at - start}, sizeof name);
            start = at + 1;
        }
    }
    if (password)
        hf_acl_hash(W(password), hash + 1);
    hf_buf_put(&words, (struct hf_slice[]){W("resetpass"), W(hash)}, (password ? 2 : 1) * sizeof name);
    code = tenant_ask(tool, NULL, (const struct hf_slice *)(const void *)words.data, words.len / sizeof name);
    hf_buf_free(&words);
    return code;
}

static bool belongs_to_another(const struct tenant_call *c, struct hf_slice name)
{
    struct hf_tool_request r = {0};
    bool is_taken;

    hf_tool_add(&r, WORDS(W("ACL"), W("GETUSER"), name));
    is_taken = hf_tool_send(c->tool, &r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED && hf_tool_count(r.replies[0]) != 0 &&
               strcmp(hf_tool_text(r.replies[0], "tenant"), c->name) != 0;
    hf_tool_request_free(&r);
    return is_taken;
}

int tenant_restore_other_users(const struct tenant_call *c)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&c->import.users));
    int code = HF_TOOL_OK;

    while (hf_reader_left(&in) != 0 && code == HF_TOOL_OK) {
        struct hf_slice name = hf_read_slice(&in), rules = hf_read_slice(&in);
        struct hf_buf quoted = {0};
        bool is_taken;

        if (hf_slice_eq(name, W(c->name)))
            continue;
        is_taken = belongs_to_another(c, name);
        if (!is_taken)
            code = set_user(c->tool, name, rules, NULL);
        hf_tool_print_quoted(&quoted, (const char *)name.ptr, name.len);
        if (is_taken && !c->import.allows_loss)
            code = hf_tool_fail(HF_TOOL_FAILED, "another user has the name %.*s now; --allow-loss leaves it out",
                                (int)quoted.len, (const char *)quoted.data);
        if (code == HF_TOOL_OK)
            hf_tool_error(is_taken ? "warning: the user %.*s is left out, because another user has that name now"
                                   : "the user %.*s returns without a password; set one with ACL SETUSER",
                          (int)quoted.len, (const char *)quoted.data);
        hf_buf_free(&quoted);
    }
    return code;
}

void tenant_find_rules(const struct tenant_call *c, struct hf_buf *out)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&c->import.users));

    while (hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in), rules = hf_read_slice(&in);

        if (!hf_slice_eq(name, W(c->name)))
            continue;
        if (!hf_has_prefix_str(rules, "on "))
            hf_tool_error("warning: the user %s was off, and stays so", c->name);
        if (!hf_export_is_owner(c->name, rules))
            hf_buf_put(out, rules.ptr, rules.len);
        return;
    }
    hf_tool_error("warning: the tenant had no user %s, so that one gets no permissions", c->name);
    hf_buf_printf(out, "on tenant=%s", c->name);
}

int tenant_settle(const struct tenant_call *c, struct hf_slice rules)
{
    char events[HF_EVENTS_BYTES];
    int code = HF_TOOL_OK;

    hf_crash_point("tenant-switched");
    if (hf_events_read(c->import.events, events, sizeof events) && *events) {
        hf_tool_use_tenant(c->tool, c->name, 0);
        code = tenant_ask(c->tool, NULL, WORDS(W("CONFIG"), W("SET"), W("notify-keyspace-events"), W(events)));
        hf_tool_use_tenant(c->tool, NULL, 0);
    }
    if (code == HF_TOOL_OK && rules.len != 0)
        code = set_user(c->tool, W(c->name), rules, c->password);
    if (code == HF_TOOL_OK)
        return code;
    hf_tool_error("the tenant %s has its data, but may lack its notify-keyspace-events%s; drop it, and repeat the "
                  "command",
                  c->name, rules.len != 0 ? " and its login" : "");
    return HF_TOOL_NO_ANSWER;
}
