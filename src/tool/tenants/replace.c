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
    bool revives;      /* an absent tenant gets the limits and users that it had in the source */
    bool is_overtaken; /* the live realm has changed while the source was opened */
    struct tenant_state before;
    uint64_t realm; /* the staged one; 0 = none yet */
    /* R866: the switch creates a user with all permissions. If that must get other rules, nobody can log in before. */
    struct hf_buf rules;
    char unknown_password[2 * TENANT_PASSWORD_BYTES + 1];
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
    to->values[LIMIT_STEPS] = note->max_steps;
    to->values[LIMIT_PARTITIONS] = note->counts[HF_COUNT_PARTITIONS];
    to->values[LIMIT_GROUPS] = note->counts[HF_COUNT_GROUPS];
    to->values[LIMIT_LEASES] = note->counts[HF_COUNT_LEASES];
    to->values[LIMIT_SESSIONS] = note->counts[HF_COUNT_SESSIONS];
    for (int i = 0; i < LIMITS; i++)
        to->is_given[i] = true;
    to->eviction = limits->eviction <= HF_POLICY_VOLATILE_TTL ? hf_policy_names[limits->eviction] : NULL;
}

/* R652: the source is a past state of this tenant, which a limit no higher than the present one has admitted. */
static bool was_admitted(const struct tenant_call *c, const struct hf_tenant_limits *past, uint64_t max_bytes)
{
    return past && past->max_bytes != 0 && past->max_bytes <= max_bytes &&
           (!c->import.other || strcmp(c->import.other, c->name) == 0);
}

/* Opening the source may have taken long, so the tenant is looked up again. */
static int stage(void *data, const struct hf_tenant_limits *limits, const struct hf_realm_note *note)
{
    struct replacement *r = data;
    struct tenant_call *c = r->c;
    struct tenant_state now;
    int code;

    hf_tool_use_tenant(c->tool, NULL, 0);
    code = tenant_look_up(c->tool, c->name, &now);
    r->is_overtaken = code == HF_TOOL_OK && now.realm != r->before.realm;
    if (r->is_overtaken)
        return HF_TOOL_FAILED;
    if (now.staged != 0)
        hf_tool_error("discarding an unfinished import of the tenant; if that is still running, it will fail");
    if (r->revives && now.realm == 0 && limits)
        take_limits(&c->limits, limits, note);
    if (now.realm == 0)
        now.max_bytes = c->limits.values[LIMIT_BYTES];
    if (code == HF_TOOL_OK)
        code = tenant_stage(c, was_admitted(c, limits, now.max_bytes), &r->realm);
    if (code != HF_TOOL_OK)
        return code;
    if (r->realm == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the reply to HF.TENANT STAGE is malformed");
    if (r->revives && now.realm == 0 && limits) {
        tenant_find_rules(c, &r->rules);
        code = tenant_generate_password(r->unknown_password);
        code = code == HF_TOOL_OK ? tenant_restore_other_users(c) : code;
    }
    hf_tool_use_tenant(c->tool, c->name, r->realm);
    hf_crash_point("tenant-staged");
    return code;
}

/* Changes nothing if the realm is no longer staged. */
static void give_up(const struct replacement *r)
{
    const struct tenant_call *c = r->c;

    c->tool->client.patience_ms = DISCARD_PATIENCE_MS;
    if (tenant_ask(c->tool, NULL, WORDS(W("HF.TENANT"), W("DROP"), W(c->name), W("REALM"), NUMBER(r->realm))) !=
        HF_TOOL_OK)
        hf_tool_error("the cluster deletes an unfinished import after an hour, or when the command is repeated");
}

static void report_failure(const struct replacement *r)
{
    const struct tenant_call *c = r->c;
    struct tenant_state now;

    if (r->is_overtaken || (r->realm != 0 && tenant_look_up(c->tool, c->name, &now) == HF_TOOL_OK &&
                            (now.realm != r->before.realm || (now.staged != 0 && now.staged != r->realm))))
        hf_tool_error("another client has created, imported, restored or dropped the tenant %s meanwhile; this command "
                      "has changed nothing",
                      c->name);
    else
        hf_tool_error("the tenant %s %s", c->name, r->before.realm != 0 ? "is unchanged" : "was not created");
}

static int switch_realm(const struct replacement *r, uint64_t receipt)
{
    const struct tenant_call *c = r->c;
    const char *password = r->rules.len != 0 ? r->unknown_password : c->password;
    bool is_new = r->before.realm == 0;
    const struct hf_slice words[] = {W("HF.TENANT"),           W("SWITCH"),      W(c->name),
                                     NUMBER(r->before.realm),  NUMBER(r->realm), NUMBER(receipt),
                                     W(is_new ? password : "")};
    struct tenant_state now;
    int code;

    hf_crash_point("tenant-complete");
    code = tenant_ask(c->tool, NULL, words, is_new ? 7 : 6);
    if (code == HF_TOOL_OK)
        return HF_TOOL_OK;
    give_up(r); /* a delayed switch then fails */
    if (tenant_look_up(c->tool, c->name, &now) == HF_TOOL_OK && now.staged != r->realm) {
        if (now.realm == r->realm)
            return HF_TOOL_OK;
        if (code != HF_TOOL_NO_ANSWER || now.realm == r->before.realm)
            return HF_TOOL_FAILED;
        return hf_tool_fail(
            HF_TOOL_NO_ANSWER,
            "the tenant may have had the new data, but another client has replaced or dropped it since");
    }
    hf_tool_error(
        "the tenant may have the new data: see whether `holdfast tenant list --json` shows the realm %" PRIu64,
        r->realm);
    if (r->rules.len != 0 || (is_new && *c->import.events))
        hf_tool_error("if so, it is incomplete: drop it, and repeat the command");
    else
        tenant_report_password(c);
    return HF_TOOL_NO_ANSWER;
}

/* R654. The commands of a new tenant wait for its shard (R584). */
static int confirm_switch(const struct replacement *r)
{
    const struct tenant_call *c = r->c;

    if (tenant_await_end_of_realm(c->tool, c->name, r->before.realm))
        return HF_TOOL_OK;
    return hf_tool_fail(HF_TOOL_NO_ANSWER,
                        "the shard of the tenant may still serve the old data, and will discard it with all further "
                        "writes: wait until `holdfast cli HF.TENANT INFO %s` shows the realm %" PRIu64,
                        c->name, r->realm);
}

static const char *plural(uint64_t n)
{
    return n == 1 ? "" : "s";
}

static void print_result(const struct replacement *r)
{
    const struct hf_import_tenant *t = &r->c->import;
    json_t *json = NULL;
    char size[32];

    hf_tool_format_bytes(size, sizeof size, t->sql_bytes);
    if (t->n_rows != 0)
        snprintf(size, sizeof size, "%" PRIu64 " row%s", t->n_rows, plural(t->n_rows));
    if (r->c->tool->style == HF_TOOL_JSON)
        json = HF_JSON_OBJECT(JSON("name", t->name), JSON("keys", t->n_keys),
                              JSON("function_libraries", t->n_libraries), JSON("sql_bytes", t->sql_bytes),
                              JSON("rows", t->n_rows), JSON("topics", t->n_topics), JSON("records", t->n_records),
                              JSON("group_offsets", t->n_offsets), JSON("timers", t->n_timers));
    else
        printf("%s the tenant %s: %" PRIu64 " key%s, %s of tables, %" PRIu64 " record%s in %" PRIu64 " topic%s.\n",
               r->verb, t->name, t->n_keys, plural(t->n_keys), size, t->n_records, plural(t->n_records), t->n_topics,
               plural(t->n_topics));
    if (r->before.realm == 0)
        tenant_report_login(r->c, json);
    if (json)
        hf_json_print(json);
    hf_import_report_held(t->n_timers, t->name);
}

static int replace(struct replacement *r)
{
    struct tenant_call *c = r->c;
    uint64_t receipt = 0;
    int code = r->before.realm == 0 ? check_user(c) : HF_TOOL_OK;

    c->import.name = c->name;
    c->import.exists = r->before.realm != 0;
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
        code = r->before.realm != 0 ? confirm_switch(r) : tenant_settle(c, hf_buf_slice(&r->rules));
    if (code == HF_TOOL_OK)
        print_result(r);
    else if (code != HF_TOOL_NO_ANSWER)
        report_failure(r);
    hf_buf_free(&r->rules);
    hf_buf_free(&c->import.users);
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

/* The users of an existing tenant stay as they are. The repetition of a command finds its own password. */
static int look_up(struct replacement *r)
{
    const struct tenant_call *c = r->c;
    int code = tenant_look_up(c->tool, c->name, &r->before);

    if (r->before.realm == 0 || !c->password || tenant_accepts_password(c))
        return code;
    return hf_tool_fail(HF_TOOL_USAGE,
                        "--password is for a tenant that this command creates, and the tenant %s exists; ACL SETUSER "
                        "changes its password, and -a gives your own",
                        c->name);
}

static bool is_confirmed(const struct replacement *r)
{
    return r->c->is_confirmed ||
           hf_tool_confirm(
               r->before.realm != 0
                   ? "All keys, tables, topics and timers of the tenant will be replaced, including what it writes "
                     "meanwhile. Type its name:"
                   : "The tenant does not exist, and will be created with a new password. Type its name:",
               r->c->name);
}

int tenant_import(struct tenant_call *c)
{
    struct replacement r = {.c = c, .verb = "Imported"};
    uint64_t bytes = 0;
    int code = look_up(&r);

    if (code == HF_TOOL_OK && r.before.realm != 0)
        code = tenant_measure(c->tool, c->name, &bytes);
    if (code != HF_TOOL_OK)
        return code;
    return bytes == 0 || is_confirmed(&r) ? replace(&r) : HF_TOOL_USAGE;
}

int tenant_restore(struct tenant_call *c)
{
    struct replacement r = {.c = c, .verb = "Restored", .revives = true};
    int code = look_up(&r);

    c->import.other = c->name;
    if (code != HF_TOOL_OK)
        return code;
    return is_confirmed(&r) ? replace(&r) : HF_TOOL_USAGE;
}
