/* sql_database.c: see sql_database.h. */
#include "tool/sql_database.h"

#include "store/pages.h"
#include "tool/tenants.h"

#include <string.h>

#define NAME_BYTES_MAX (HF_TOOL_SQL_DATABASE_SIZE - 1)
#define ALPHANUMERIC   "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

static bool is_name(const char *name)
{
    size_t n = strspn(name, ALPHANUMERIC "-_.");

    return strspn(name, ALPHANUMERIC) > 0 && name[n] == 0 && n <= NAME_BYTES_MAX;
}

bool hf_tool_check_sql_database(const char *name)
{
    if (is_name(name))
        return true;
    return hf_tool_fail(false,
                        "the name of a SQL database has 1 to %d letters, digits, '-', '_' or '.', and begins with a "
                        "letter or digit",
                        NAME_BYTES_MAX);
}

bool hf_tool_take_sql_database(const struct hf_option *option, char *name) // NOLINT(readability-non-const-parameter)
{
    (void)option;
    return hf_tool_check_sql_database(name);
}

bool hf_tool_is_named_database(const char *database)
{
    return database && strcmp(database, "default") != 0;
}

void hf_tool_add_sql(struct hf_tool_request *r, const char *database, const struct hf_slice *words, size_t n)
{
    bool is_named = hf_tool_is_named_database(database);

    hf_tool_begin(r, is_named ? n + 2 : n);
    hf_tool_put_word(&r->bytes, words[0]);
    if (is_named) {
        hf_tool_put_word(&r->bytes, W("DATABASE"));
        hf_tool_put_word(&r->bytes, W(database));
    }
    for (size_t i = 1; i < n; i++)
        hf_tool_put_word(&r->bytes, words[i]);
}

static unsigned options_of(const redisReply *map)
{
    return (strcmp(hf_tool_text(map, "commands"), "discard") == 0 ? HF_PAGES_DISCARDS_COMMANDS : 0u) |
           (strcmp(hf_tool_text(map, "commands"), "refuse") == 0 ? HF_PAGES_REFUSES_COMMANDS : 0u) |
           (strcmp(hf_tool_text(map, "recursive-triggers"), "on") == 0 ? HF_PAGES_RECURSIVE_TRIGGERS : 0u);
}

/* Copies the name after which the next page begins to `after`, which is empty after the last page. */
static int take_page(struct hf_tool *tool, const redisReply *reply, char *after, hf_tool_sql_database_cb cb, void *data)
{
    const redisReply *next = hf_tool_at(reply, 0), *page = hf_tool_at(reply, 1);

    if (reply->type != REDIS_REPLY_ARRAY) {
        snprintf(tool->client.why, sizeof tool->client.why, "%s",
                 hf_tool_is_error(reply, NULL) ? reply->str : "the reply is malformed");
        return HF_TOOL_FAILED;
    }
    snprintf(after, NAME_BYTES_MAX + 1, "%s", next->type == REDIS_REPLY_STRING ? next->str : "");
    for (size_t i = 0; i < hf_tool_count(page); i++) {
        const redisReply *map = hf_tool_at(page, i);
        const struct hf_tool_sql_database database = {hf_tool_text(map, "name"), hf_tool_uint(map, "bytes"),
                                                      hf_tool_uint(map, "max-bytes"), options_of(map),
                                                      hf_tool_field(map, "lost-triggers")};

        if (is_name(database.name))
            cb(data, &database);
    }
    return HF_TOOL_OK;
}

int hf_tool_list_sql_databases(struct hf_tool *tool, const char *pattern, hf_tool_sql_database_cb cb, void *data)
{
    struct hf_tool_request r = {0};
    char after[NAME_BYTES_MAX + 1] = "";
    int code;

    do {
        const struct hf_slice words[] = {W("SQL.DATABASE"), W("LIST"), W("MATCH"), W(pattern), W("AFTER"), W(after)};

        hf_tool_add(&r, words, *after ? 6 : 4);
        if (hf_tool_send(tool, &r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED)
            code = take_page(tool, r.replies[0], after, cb, data);
        else
            code = r.exit == HF_TOOL_NO_SERVER ? HF_TOOL_NO_SERVER : HF_TOOL_FAILED;
    } while (code == HF_TOOL_OK && *after);
    hf_tool_request_free(&r);
    return code;
}

enum hf_tool_entry hf_tool_enter_tenant(struct hf_tool *tool, const char *name)
{
    enum hf_tool_entry result = HF_TOOL_ENTERED;
    struct hf_tool_request r = {0};

    tool->tenant = NULL; /* a new connection must not depend on the previous tenant */
    hf_tool_add(&r, WORDS(W("HF.TENANT"), W("USE"), W(name)));
    if (hf_tool_send(tool, &r, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED) {
        result = HF_TOOL_ENTRY_UNANSWERED;
    } else if (hf_tool_is_error(r.replies[0], NULL)) {
        result = hf_tool_is_error(r.replies[0], "ERR no such tenant") ? HF_TOOL_NO_TENANT : HF_TOOL_ENTRY_REFUSED;
        snprintf(tool->client.why, sizeof tool->client.why, "%s", r.replies[0]->str);
    }
    if (result == HF_TOOL_ENTERED)
        tool->tenant = name;
    else
        hf_tool_use_tenant(tool, NULL, 0);
    hf_tool_request_free(&r);
    return result;
}

static void add_name(void *data, const char *name, const redisReply *map)
{
    (void)map;
    hf_buf_put(data, name, strlen(name) + 1);
}

int hf_tool_visit_tenants(struct hf_tool *tool, const char *pattern, int (*cb)(void *data), void *data)
{
    struct hf_buf names = {0};
    int code = hf_tool_list_tenants(tool, pattern, true, add_name, &names);

    tool->client.why[0] = 0;
    for (size_t at = 0; at < names.len && code == HF_TOOL_OK; at += strlen((const char *)names.data + at) + 1) {
        enum hf_tool_entry entry = hf_tool_enter_tenant(tool, (const char *)names.data + at);

        if (entry == HF_TOOL_ENTERED)
            code = cb(data);
        else if (entry != HF_TOOL_NO_TENANT)
            code = HF_TOOL_FAILED;
    }
    if (tool->tenant)
        hf_tool_use_tenant(tool, NULL, 0);
    hf_buf_free(&names);
    return code;
}

struct listing {
    struct hf_tool *tool;
    hf_tool_sql_database_cb cb;
    void *data;
};

static int list_in_tenant(void *data)
{
    const struct listing *l = data;

    return hf_tool_list_sql_databases(l->tool, HF_PAGES_DEFAULT, l->cb, l->data);
}

int hf_tool_list_tenant_databases(struct hf_tool *tool, const char *pattern, hf_tool_sql_database_cb cb, void *data)
{
    return hf_tool_visit_tenants(tool, pattern, list_in_tenant, &(struct listing){tool, cb, data});
}

static void take_options(void *data, const struct hf_tool_sql_database *database)
{
    *(int *)data = (int)database->options;
}

bool hf_tool_get_sql_options(struct hf_tool *tool, const char *database, unsigned *options)
{
    int found = -1;

    (void)hf_tool_list_sql_databases(tool, database, take_options, &found);
    *options = found < 0 ? 0 : (unsigned)found;
    return found >= 0;
}

size_t hf_tool_sql_option_words(unsigned on, unsigned off, struct hf_slice *words)
{
    size_t n = 0;

    if ((on | off) & HF_PAGES_COMMANDS) {
        words[n++] = W("COMMANDS");
        words[n++] = W((on & HF_PAGES_DISCARDS_COMMANDS)  ? "DISCARD"
                       : (on & HF_PAGES_REFUSES_COMMANDS) ? "REFUSE"
                                                          : "RUN");
    }
    if ((on | off) & HF_PAGES_RECURSIVE_TRIGGERS) {
        words[n++] = W("RECURSIVETRIGGERS");
        words[n++] = W((on & HF_PAGES_RECURSIVE_TRIGGERS) ? "ON" : "OFF");
    }
    return n;
}

int hf_tool_change_sql_database(struct hf_tool *tool, const struct hf_slice *words, size_t n)
{
    struct hf_tool_request r = {0};
    int code;

    hf_tool_add(&r, words, n);
    code = hf_tool_ask(tool, &r, HF_TOOL_IF_NOT_EXECUTED);
    hf_tool_request_free(&r);
    return code;
}
