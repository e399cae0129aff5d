/* replace.c: copies, imports and restores a tenant. Each stages a hidden realm, fills it, marks it as complete, and
 * switches the tenant to it, which also creates an absent tenant (R649). See internal.h. */
#include "tenants/internal.h"

#include "acl/tenant_record.h"
#include "base/crashpoint.h"
#include "command/limit.h"
#include "command/realm.h"

#define DISCARD_PATIENCE_MS 5000u

struct replacement {
    struct tenant_call *c;
    const char *verb;
    bool revives; /* an absent tenant gets the limits that it had in the source */
    struct tenant_state before;
    uint64_t realm; /* the staged one; 0 = none yet */
};

/* The server checks this too, but only after the source has been opened. */
static int check_user(const struct tenant_call *c)
{
    struct hf_tool_request r = {0};
    bool exists;

    hf_tool_add(&r, WORDS(W("ACL"), W("GETUSER"), W(c->name)));
    exists = hf_tool_send(c->tool, &r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED && hf_tool_count(r.replies[0]) != 0;
    hf_tool_request_free(&r);
    return exists ? hf_tool_fail(HF_TOOL_FAILED, "user '%s' already exists", c->name) : HF_TOOL_OK;
}

static void take_limits(struct tenant_limits *to, const struct hf_tenant_limits *limits,
                        const struct hf_realm_note *note)
{
    to->values[LIMIT_BYTES] = limits->max_bytes;
    to->values[LIMIT_CONNECTIONS] = limits->rates.connections;
    to->values[LIMIT_REQUEST_RATE] = limits->rates.requests;
    to->values[LIMIT_BYTE_RATE] = limits->rates.bytes;
    to->values[LIMIT_PARTITIONS] = note->counts[HF_COUNT_PARTITIONS];
    to->values[LIMIT_GROUPS] = note->counts[HF_COUNT_GROUPS];
    to->values[LIMIT_LEASES] = note->counts[HF_COUNT_LEASES];
    to->values[LIMIT_SESSIONS] = note->counts[HF_COUNT_SESSIONS];
    for (int i = 0; i < LIMITS; i++)
        to->is_given[i] = true;
    to->eviction = limits->eviction <= HF_POLICY_VOLATILE_TTL ? hf_policy_names[limits->eviction] : NULL;
}

/* Does nothing if the realm is no longer staged. */
static int discard(const struct tenant_call *c, uint64_t realm)
{
    return tenant_ask(c->tool, NULL, WORDS(W("HF.TENANT"), W("DROP"), W(c->name), W("REALM"), NUMBER(realm)));
}

/* Opening the source may have taken long, so the tenant is looked up again. An interrupted creation has left a record,
 * whose limits must not apply. */
static int stage(void *data, const struct hf_tenant_limits *limits, const struct hf_realm_note *note)
{
    struct replacement *r = data;
    struct tenant_call *c = r->c;
    struct tenant_state now;
    int code;

    hf_tool_use_tenant(c->tool, NULL, 0);
    code = tenant_look_up(c->tool, c->name, &now);
    if (code == HF_TOOL_OK && now.realm != r->before.realm)
        return hf_tool_fail(HF_TOOL_FAILED, "another client has created, restored or dropped the tenant meanwhile");
    if (code == HF_TOOL_OK && now.realm == 0 && now.staged != 0)
        code = discard(c, now.staged);
    if (code == HF_TOOL_OK)
        code = tenant_ask(c->tool, &r->realm, WORDS(W("HF.TENANT"), W("STAGE"), W(c->name)));
    if (code != HF_TOOL_OK)
        return code;
    if (r->realm == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the reply to HF.TENANT STAGE is malformed");
    if (r->revives && now.realm == 0 && limits)
        take_limits(&c->limits, limits, note);
    if (tenant_count_limits(&c->limits) != 0)
        code = tenant_set_limits(c);
    hf_tool_use_tenant(c->tool, c->name, r->realm);
    hf_crash_point("tenant-staged");
    return code;
}

static void give_up(const struct replacement *r)
{
    r->c->tool->client.patience_ms = DISCARD_PATIENCE_MS;
    if (discard(r->c, r->realm) != HF_TOOL_OK)
        hf_tool_error("the cluster deletes an unfinished import after an hour, or when the command is repeated");
}

static int switch_realm(const struct replacement *r, uint64_t receipt)
{
    const struct tenant_call *c = r->c;
    bool is_new = r->before.realm == 0;
    const struct hf_slice words[] = {W("HF.TENANT"),
                                     W("SWITCH"),
                                     W(c->name),
                                     NUMBER(r->before.realm),
                                     NUMBER(r->realm),
                                     NUMBER(receipt),
                                     W(is_new ? c->password : "")};
    struct tenant_state now;

    hf_crash_point("tenant-complete");
    if (tenant_ask(c->tool, NULL, words, is_new ? 7 : 6) == HF_TOOL_OK)
        return HF_TOOL_OK;
    give_up(r); /* a delayed switch then fails */
    if (tenant_look_up(c->tool, c->name, &now) == HF_TOOL_OK && now.staged != r->realm)
        return now.realm == r->realm ? HF_TOOL_OK : HF_TOOL_FAILED;
    hf_tool_error(
        "the tenant may have the new data: see whether `holdfast tenant list --json` shows the realm %" PRIu64,
        r->realm);
    tenant_report_password(c);
    return HF_TOOL_NO_ANSWER;
}

static void print_result(const struct replacement *r)
{
    const struct hf_import_tenant *t = &r->c->import;
    bool is_json = r->c->tool->style == HF_TOOL_JSON;
    struct hf_buf out = {0};
    char size[32];

    hf_tool_format_bytes(size, sizeof size, t->sql_bytes);
    if (t->n_rows != 0)
        snprintf(size, sizeof size, "%" PRIu64 " rows", t->n_rows);
    if (is_json)
        hf_buf_printf(&out,
                      "{\"name\":\"%s\",\"keys\":%" PRIu64 ",\"function_libraries\":%" PRIu64 ",\"sql_bytes\":%" PRIu64
                      ",\"rows\":%" PRIu64 ",\"topics\":%" PRIu64 ",\"records\":%" PRIu64 ",\"group_offsets\":%" PRIu64,
                      t->name, t->n_keys, t->n_libraries, t->sql_bytes, t->n_rows, t->n_topics, t->n_records,
                      t->n_offsets);
    else
        hf_buf_printf(&out,
                      "%s the tenant %s: %" PRIu64 " keys, %s of tables, %" PRIu64 " records in %" PRIu64 " topics.\n",
                      r->verb, t->name, t->n_keys, size, t->n_records, t->n_topics);
    if (r->before.realm == 0)
        tenant_put_login(r->c, &out);
    printf("%.*s%s", (int)out.len, (const char *)out.data, is_json ? "}\n" : "");
    hf_buf_free(&out);
}

static int replace(struct replacement *r)
{
    struct tenant_call *c = r->c;
    uint64_t receipt = 0;
    int code = r->before.realm == 0 ? check_user(c) : HF_TOOL_OK;

    c->import.name = c->name;
    c->import.stage = stage;
    c->import.data = r;
    if (code == HF_TOOL_OK && r->before.realm == 0)
        code = tenant_choose_password(c);
    if (code == HF_TOOL_OK)
        code = hf_import_tenant(c->tool, &c->import);
    if (code == HF_TOOL_OK)
        code = tenant_ask(c->tool, &receipt, WORDS(W("HF.TENANT"), W("COMPLETE")));
    if (code == HF_TOOL_NO_ANSWER || hf_tool_is_stopped()) /* only the switch has a visible effect */
        code = HF_TOOL_FAILED;
    hf_tool_use_tenant(c->tool, NULL, 0);
    if (code == HF_TOOL_OK)
        code = switch_realm(r, receipt);
    else if (r->realm != 0)
        give_up(r);
    if (code == HF_TOOL_OK)
        print_result(r);
    else if (code != HF_TOOL_NO_ANSWER)
        hf_tool_error("the tenant %s %s", c->name, r->before.realm != 0 ? "is unchanged" : "was not created");
    return code;
}

int tenant_copy(struct tenant_call *c)
{
    struct replacement r = {.c = c, .verb = "Created"};
    int code = tenant_look_up(c->tool, c->name, &r.before);

    if (r.before.realm != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "tenant '%s' already exists", c->name);
    return code == HF_TOOL_OK ? replace(&r) : code;
}

static bool is_confirmed(const struct replacement *r)
{
    return r->c->is_confirmed ||
           hf_tool_confirm(r->before.realm != 0
                               ? "All keys, tables and topics of the tenant will be replaced, including what it writes "
                                 "meanwhile. Type its name:"
                               : "The tenant does not exist, and will be created with a new password. Type its name:",
                           r->c->name);
}

int tenant_import(struct tenant_call *c)
{
    struct replacement r = {.c = c, .verb = "Imported"};
    uint64_t bytes = 0;
    int code = tenant_look_up(c->tool, c->name, &r.before);

    if (r.before.realm != 0)
        code = tenant_measure(c->tool, c->name, &bytes);
    if (code != HF_TOOL_OK)
        return code;
    return bytes == 0 || is_confirmed(&r) ? replace(&r) : HF_TOOL_USAGE;
}

int tenant_restore(struct tenant_call *c)
{
    struct replacement r = {.c = c, .verb = "Restored", .revives = true};
    int code = tenant_look_up(c->tool, c->name, &r.before);

    c->import.other = c->name;
    if (code != HF_TOOL_OK)
        return code;
    return is_confirmed(&r) ? replace(&r) : HF_TOOL_USAGE;
}
