/* change.c: creates, limits and drops tenants, each with one command. See internal.h. */
#include "tenants/internal.h"

#include "tool/times.h"

#include <stdlib.h>

const char *const tenant_limit_names[LIMITS] = {"max-bytes",  "max-connections", "request-rate",
                                                "byte-rate",  "max-steps",       "max-partitions",
                                                "max-groups", "max-leases",      "max-sessions"};

/* ---- requests -------------------------------------------------------------------------------------------- */

/* Reports the failure of a request that has been sent. */
static int judge(const struct hf_tool *tool, const struct hf_tool_request *r)
{
    int code = HF_TOOL_OK;

    if (!r->replies[0] && !*tool->client.why)
        return r->exit;
    if (!r->replies[0])
        hf_tool_fail_once(&code, r->exit, "%s", tool->client.why);
    else if (hf_tool_is_error(r->replies[0], NULL))
        hf_tool_fail_once(&code, HF_TOOL_FAILED, "%s", r->replies[0]->str);
    return code;
}

/* While any shard is down, a repetition of a change would return the same UNKNOWN. */
static bool is_made_in_shard_0(const struct hf_tool *tool)
{
    return strstr(tool->client.why, "the change was made") && hf_tool_fail(true, "warning: %s", tool->client.why);
}

int tenant_ask(struct hf_tool *tool, uint64_t *result, const struct hf_slice *words, size_t n)
{
    struct hf_tool_outage outage = {0};
    struct hf_tool_request r = {0};
    bool is_uncertain = false, is_made = false;
    int code;

    do {
        hf_tool_add(&r, words, n);
        if (hf_tool_send(tool, &r, HF_TOOL_IF_NOT_EXECUTED) != HF_TOOL_MAYBE_EXECUTED)
            break;
        is_uncertain = true;
        is_made = !result && is_made_in_shard_0(tool);
    } while (!is_made && hf_tool_pause(tool, &outage));
    code = is_made ? HF_TOOL_OK : judge(tool, &r);
    if (code != HF_TOOL_OK && is_uncertain)
        code = HF_TOOL_NO_ANSWER;
    else if (result && r.replies[0])
        *result = (uint64_t)r.replies[0]->integer;
    hf_tool_request_free(&r);
    return code;
}

static int get_info(struct hf_tool *tool, const char *name, bool is_brief, struct hf_tool_request *r)
{
    const struct hf_slice words[] = {W("HF.TENANT"), W("INFO"), W(name), W("BRIEF")};
    int code;

    hf_tool_add(r, words, is_brief ? 4 : 3);
    (void)hf_tool_send(tool, r, HF_TOOL_ALWAYS);
    code = judge(tool, r);
    return code == HF_TOOL_NO_ANSWER ? HF_TOOL_FAILED : code;
}

int tenant_look_up(struct hf_tool *tool, const char *name, struct tenant_state *out)
{
    struct hf_tool_request r = {0};
    int code = get_info(tool, name, true, &r);

    *out = (struct tenant_state){0};
    if (r.replies[0])
        *out = (struct tenant_state){hf_tool_uint(r.replies[0], "realm"), hf_tool_uint(r.replies[0], "staged"),
                                     hf_tool_uint(r.replies[0], "max-bytes")};
    hf_tool_request_free(&r);
    return code;
}

int tenant_measure(struct hf_tool *tool, const char *name, uint64_t *bytes)
{
    struct hf_tool_request r = {0};
    int code = get_info(tool, name, false, &r);

    *bytes = r.replies[0] ? hf_tool_uint(r.replies[0], "bytes") : 0;
    hf_tool_request_free(&r);
    return code;
}

bool tenant_await_end_of_realm(struct hf_tool *tool, const char *name, uint64_t realm)
{
    struct hf_tool_outage outage = {0};
    bool is_answered, has_ended;

    do {
        struct hf_tool_request r = {0};

        is_answered = get_info(tool, name, false, &r) == HF_TOOL_OK && r.replies[0];
        has_ended = is_answered && hf_tool_uint(r.replies[0], "realm") != realm;
        hf_tool_request_free(&r);
        snprintf(tool->client.why, sizeof tool->client.why, "the shard of the tenant still has the old data");
    } while (is_answered && !has_ended && hf_tool_pause(tool, &outage));
    return has_ended;
}

/* ---- create and limit ------------------------------------------------------------------------------------ */

size_t tenant_count_limits(const struct tenant_limits *limits)
{
    size_t n = limits->eviction != NULL;

    for (int i = 0; i < LIMITS; i++)
        n += limits->is_given[i];
    return n;
}

struct words {
    size_t n;
    struct hf_slice at[4 + 2 * (LIMITS + 1)];
    char numbers[LIMITS][24];
};

static void add_limits(struct words *w, const struct tenant_limits *limits)
{
    for (int i = 0; i < LIMITS; i++) {
        if (limits->is_given[i]) {
            w->at[w->n++] = W(tenant_limit_names[i]);
            w->at[w->n++] = hf_tool_number(w->numbers[i], (int64_t)limits->values[i]);
        }
    }
    if (limits->eviction) {
        w->at[w->n++] = W("eviction");
        w->at[w->n++] = W(limits->eviction);
    }
}

int tenant_stage(const struct tenant_call *c, bool is_oversized, uint64_t *realm)
{
    struct words w = {.n = is_oversized ? 4 : 3, .at = {W("HF.TENANT"), W("STAGE"), W(c->name), W("OVERSIZE")}};

    add_limits(&w, &c->limits);
    return tenant_ask(c->tool, realm, w.at, w.n);
}

static int set_limits(const struct tenant_call *c)
{
    struct words w = {.n = 3, .at = {W("HF.TENANT"), W("LIMIT"), W(c->name)}};

    add_limits(&w, &c->limits);
    return tenant_ask(c->tool, NULL, w.at, w.n);
}

int tenant_limit(struct tenant_call *c)
{
    int code = set_limits(c);

    if (code == HF_TOOL_OK)
        printf(c->tool->style == HF_TOOL_JSON ? "\"OK\"\n" : "OK\n");
    else if (code == HF_TOOL_NO_ANSWER)
        hf_tool_error("the limits may have been changed; run the command again");
    return code;
}

/* R650: if a repetition finds the tenant, the password shows whether the first attempt has created it. */
static int send_create(const struct tenant_call *c)
{
    struct hf_tool_request r = {0};
    struct words w = {.n = 4, .at = {W("HF.TENANT"), W("CREATE"), W(c->name), W(c->password)}};
    int code = HF_TOOL_OK;

    add_limits(&w, &c->limits);
    hf_tool_add(&r, w.at, w.n);
    (void)hf_tool_send(c->tool, &r, HF_TOOL_ALWAYS);
    if (!r.is_uncertain[0] || !hf_tool_is_error(r.replies[0], "ERR tenant") || !tenant_accepts_password(c))
        code = judge(c->tool, &r);
    if (code != HF_TOOL_OK && r.is_uncertain[0]) {
        code = hf_tool_fail(HF_TOOL_NO_ANSWER, "this command may have created the tenant");
        tenant_report_password(c);
    } else if (code != HF_TOOL_OK && hf_tool_is_error(r.replies[0], "ERR tenant")) {
        hf_tool_error("if its password is lost, set another with: holdfast cli ACL SETUSER %s resetpass '>PASSWORD'",
                      c->name);
    }
    hf_tool_request_free(&r);
    return code;
}

int tenant_create_empty(struct tenant_call *c)
{
    int code = tenant_choose_password(c);
    json_t *json;

    if (code == HF_TOOL_OK)
        code = send_create(c);
    if (code != HF_TOOL_OK)
        return code;
    json = c->tool->style == HF_TOOL_JSON ? HF_JSON_OBJECT(JSON("name", c->name)) : NULL;
    if (!json)
        printf("Created the tenant %s.\n", c->name);
    tenant_report_login(c, json);
    if (json)
        hf_json_print(json);
    return HF_TOOL_OK;
}

/* ---- drop ------------------------------------------------------------------------------------------------ */

/* R650: after an unknown outcome, the command is repeated only while the tenant has the same realms. */
static int send_drop(const struct tenant_call *c, const struct tenant_state *before)
{
    struct hf_tool_outage outage = {0};
    struct hf_tool_request r = {0};
    struct tenant_state now;
    int code = HF_TOOL_NO_ANSWER;

    do {
        hf_tool_add(&r, WORDS(W("HF.TENANT"), W("DROP"), W(c->name)));
        if (hf_tool_send(c->tool, &r, HF_TOOL_IF_NOT_EXECUTED) != HF_TOOL_MAYBE_EXECUTED) {
            code = judge(c->tool, &r);
            break;
        }
        hf_tool_error("warning: %s", c->tool->client.why); /* it may name a shard that still serves the tenant */
        if (tenant_look_up(c->tool, c->name, &now) == HF_TOOL_OK && now.realm == 0 && now.staged == 0)
            code = HF_TOOL_OK;
        else if (now.realm != before->realm || now.staged != before->staged)
            break;
    } while (code == HF_TOOL_NO_ANSWER && hf_tool_pause(c->tool, &outage));
    hf_tool_request_free(&r);
    if (code == HF_TOOL_NO_ANSWER)
        hf_tool_error("the tenant may have been dropped; see holdfast tenant list");
    return code;
}

/* Returns -1 if the setting cannot be read. */
static int64_t get_duration_ms(struct hf_tool *tool, const char *name)
{
    char text[HF_TOOL_SERVER_SIZE];
    int64_t seconds;

    tenant_get_setting(tool, name, text);
    return hf_parse_int64(W(text), &seconds) && seconds >= 0 && seconds <= UINT32_MAX ? seconds * 1000 : -1;
}

static bool is_set(struct hf_tool *tool, const char *name)
{
    char text[HF_TOOL_SERVER_SIZE];

    tenant_get_setting(tool, name, text);
    return *text != 0;
}

/* The archive also keeps the last base before its retention period. */
static void print_archive(const struct tenant_call *c, int64_t last_ms, bool is_json)
{
    int64_t retention_ms = get_duration_ms(c->tool, "archive-retention");
    int64_t interval_ms = get_duration_ms(c->tool, "archive-base-interval");
    char restorable[HF_TIME_SIZE], kept[HF_TIME_SIZE];

    if (retention_ms < 0 || interval_ms < 0) {
        printf(is_json ? ",\"archived\":null"
                       : "An archive, if the cluster has one, keeps the data for archive-retention.\n");
    } else if (!is_set(c->tool, "archive")) {
        printf(is_json ? ",\"archived\":false"
                       : "The cluster has no archive, so only a backup or an export can bring it back.\n");
    } else if (retention_ms == 0) {
        printf(is_json ? ",\"archived\":true,\"restorable_until\":null,\"archived_until\":null"
                       : "The archive keeps the data indefinitely, because archive-retention is 0.\n");
    } else {
        printf(
            is_json
                ? ",\"archived\":true,\"restorable_until\":\"%s\",\"archived_until\":\"%s\""
                : "`holdfast tenant restore` can bring it back until %s.\nThe archive keeps the data until about %s.\n",
            hf_time_format(last_ms + retention_ms, restorable),
            hf_time_format(hf_time_now() + retention_ms + interval_ms, kept));
    }
}

int tenant_drop(struct tenant_call *c)
{
    bool is_json = c->tool->style == HF_TOOL_JSON;
    struct tenant_state state;
    int code = tenant_look_up(c->tool, c->name, &state);
    int64_t last_ms;

    if (code != HF_TOOL_OK)
        return code;
    if (state.realm == 0 && state.staged == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "no such tenant '%s'", c->name);
    if (!c->is_confirmed &&
        !hf_tool_confirm("All keys, tables, topics and users of the tenant will be deleted. Type its name:", c->name))
        return HF_TOOL_USAGE;
    last_ms = hf_time_now();
    code = send_drop(c, &state);
    if (code != HF_TOOL_OK)
        return code;
    printf(is_json ? "{\"name\":\"%s\"" : "Dropped the tenant %s.\n", c->name);
    print_archive(c, last_ms, is_json);
    if (!is_json && is_set(c->tool, "tier-url"))
        printf("The tier keeps its records for tier-grace.\n");
    printf(is_json ? "}\n"
                   : "`holdfast compact` erases the data from the disks of the nodes. Backups and exports keep it.\n");
    return HF_TOOL_OK;
}
