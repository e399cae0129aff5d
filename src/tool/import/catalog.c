/* catalog.c: imports function libraries, scripts, cluster settings and users. See internal.h. */
#include "import/internal.h"

#include "acl/binding.h"
#include "base/log.h"
#include "base/util.h"
#include "config/config.h"
#include "resp/resp.h"
#include "script/script.h"

#include <inttypes.h>
#include <unistd.h>

#define SETTING_PREFIX "config."

/* Asks whether an object exists, and decides as import_decide. The reply is nil, empty or 0 if it does not. */
static bool is_wanted(struct import *im, enum import_count kind, struct hf_slice name, const struct hf_slice *words,
                      size_t n)
{
    redisReply *reply = import_call(im, words, n);
    bool result = false;

    if (hf_tool_is_error(reply, NULL))
        import_fail(im, kind, name, reply->str);
    else if (reply)
        result = import_decide(im, kind, name, reply->elements != 0);
    freeReplyObject(reply);
    return result;
}

/* ---- functions and scripts ------------------------------------------------------------------------------- */

/* The first line is "#!lua name=NAME". */
static struct hf_slice library_name(struct hf_slice code)
{
    for (size_t at = 0; at + 5 < code.len && code.ptr[at] != '\n'; at++) {
        size_t end = at + 5;

        if (!hf_slice_is(hf_slice(code.ptr + at, 5), "name="))
            continue;
        while (end < code.len && code.ptr[end] > ' ')
            end++;
        return hf_slice(code.ptr + at + 5, end - at - 5);
    }
    return W("");
}

static void load_library(struct import *im, struct hf_slice name, struct hf_slice code)
{
    bool replaces = im->plan->existing == IMPORT_REPLACE;
    redisReply *reply = replaces ? import_call(im, WORDS(W("FUNCTION"), W("LOAD"), W("REPLACE"), code))
                                 : import_call(im, WORDS(W("FUNCTION"), W("LOAD"), code));

    if (reply && !replaces && hf_tool_is_error(reply, NULL) && strstr(reply->str, "Library '") &&
        strstr(reply->str, "already exists")) {
        (void)import_decide(im, IMPORT_LIBRARIES, name, true);
        freeReplyObject(reply);
    } else {
        (void)import_settle(im, IMPORT_LIBRARIES, name, reply);
    }
}

bool import_library(struct import *im, struct hf_reader *in)
{
    struct hf_buf room = {0};
    struct hf_slice code;

    if (hf_rdb_take_library(in, HF_RESP_BULK_BYTES_LIMIT, &room, &code) != HF_RDB_OK) {
        import_fail(im, IMPORT_LIBRARIES, W("?"), "it cannot be read");
        in->p = in->end;
    } else if (im->pass == IMPORT_WRITING) {
        load_library(im, library_name(code), code);
    } else {
        (void)is_wanted(im, IMPORT_LIBRARIES, library_name(code),
                        WORDS(W("FUNCTION"), W("LIST"), W("LIBRARYNAME"), library_name(code)));
    }
    hf_buf_free(&room);
    return im->exit == HF_TOOL_OK;
}

/* A script is named by its hash, so one that exists is the same. */
static bool take_script(void *data, struct hf_slice sha, struct hf_slice source)
{
    struct import *im = data;
    redisReply *reply = import_call(im, WORDS(W("SCRIPT"), W("EXISTS"), sha));

    if (reply && reply->elements == 1 && reply->element[0]->integer != 0)
        im->counts[IMPORT_KEPT]++;
    else if (reply && import_decide(im, IMPORT_SCRIPTS, sha, false))
        (void)import_settle(im, IMPORT_SCRIPTS, sha, import_call(im, WORDS(W("SCRIPT"), W("LOAD"), source)));
    freeReplyObject(reply);
    return im->exit == HF_TOOL_OK;
}

static void take_functions(struct import *im, struct hf_store *store)
{
    redisReply *dump = import_read(store, WORDS(W("FUNCTION"), W("DUMP")));
    struct hf_slice libraries = {0};
    struct hf_reader in;

    (void)hf_rdb_unseal(hf_tool_bytes(dump), &libraries);
    in = hf_reader(libraries);
    while (hf_reader_left(&in) != 0 && import_library(im, &in))
        continue;
    freeReplyObject(dump);
    hf_script_visit_loaded(store, take_script, im);
}

/* ---- settings -------------------------------------------------------------------------------------------- */

struct settings {
    struct import *im;
    struct hf_config config; /* formats values as CONFIG GET does */
    struct hf_buf chosen;    /* names and values, each as by hf_buf_put_slice */
    uint32_t n;
};

static void copy_value(void *data, const char *name, const char *value)
{
    (void)name;
    hf_buf_printf(data, "%s", value);
}

static bool has_value(const struct hf_config *config, struct hf_slice name, struct hf_slice value)
{
    struct hf_buf own = {0};
    bool is_equal;

    hf_config_get(config, name, copy_value, &own);
    is_equal = hf_slice_eq(hf_buf_slice(&own), value);
    hf_buf_free(&own);
    return is_equal;
}

/* A setting exists if it does not have its default value. */
static void choose_setting(struct settings *s, struct hf_slice name, struct hf_slice value)
{
    redisReply *reply = import_call(s->im, WORDS(W("CONFIG"), W("GET"), name));
    struct hf_slice present = hf_tool_bytes(reply && reply->elements == 2 ? reply->element[1] : NULL);
    bool is_default = has_value(&s->config, name, present);
    char why[256];

    if (!reply)
        return;
    if (reply->elements != 2) {
        import_fail(s->im, IMPORT_SETTINGS, name, reply->str ? reply->str : "the cluster does not have it");
    } else if (hf_config_set_cluster(&s->config, name, value, why, sizeof why) &&
               has_value(&s->config, name, present)) {
        s->im->counts[IMPORT_KEPT]++;
    } else if (import_decide(s->im, IMPORT_SETTINGS, name, !is_default)) {
        hf_buf_put_slice(&s->chosen, name);
        hf_buf_put_slice(&s->chosen, value);
        s->n++;
    }
    freeReplyObject(reply);
}

static void take_setting(void *data, struct hf_slice stored, struct hf_slice value)
{
    struct settings *s = data;
    struct hf_slice name;

    if (!hf_has_prefix_str(stored, SETTING_PREFIX))
        return;
    name = hf_slice(stored.ptr + strlen(SETTING_PREFIX), stored.len - strlen(SETTING_PREFIX));
    if (hf_has_prefix_str(name, "archive"))
        import_leave_out(s->im, IMPORT_SETTINGS, name, "an import never changes the cluster's archive");
    else if (hf_slice_is(name, "cluster-requirepass"))
        import_leave_out(s->im, IMPORT_SETTINGS, name, "an import never changes the cluster's password");
    else
        choose_setting(s, name, value);
}

/* One command sets all, because some are valid only together. */
static void write_settings(struct settings *s)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&s->chosen));
    struct import *im = s->im;
    redisReply *reply;

    import_put_command(im, 2 + 2 * s->n, "CONFIG");
    hf_tool_put_word(&im->request.bytes, W("SET"));
    while (hf_reader_left(&in) != 0)
        hf_tool_put_word(&im->request.bytes, hf_read_slice(&in));
    reply = import_reply(im);
    for (in = hf_reader(hf_buf_slice(&s->chosen)); reply && hf_reader_left(&in) != 0; (void)hf_read_slice(&in)) {
        struct hf_slice name = hf_read_slice(&in);

        if (hf_tool_is_error(reply, NULL))
            import_fail(im, IMPORT_SETTINGS, name, reply->str);
        else
            im->counts[IMPORT_SETTINGS]++;
    }
    freeReplyObject(reply);
}

static void take_settings(struct import *im, struct hf_store *store)
{
    static char program[] = "holdfastd";
    char *words[] = {program}, *no_variables[] = {NULL}, **variables = environ, why[HF_WHY_BYTES];
    struct settings s = {.im = im};
    enum hf_config_want want;
    int rc;

    hf_log_silence(true);
    environ = no_variables;
    rc = hf_config_load(&s.config, 1, words, &want, why, sizeof why);
    environ = variables;
    if (rc == 0) {
        hf_store_setting_visit(store, take_setting, &s);
        hf_config_free(&s.config);
    } else {
        import_fail(im, IMPORT_SETTINGS, W("*"), why);
    }
    hf_log_silence(false);
    if (s.n != 0)
        write_settings(&s);
    hf_buf_free(&s.chosen);
}

/* ---- users ----------------------------------------------------------------------------------------------- */

static void take_user(void *data, struct hf_slice name, struct hf_slice rules)
{
    struct import *im = data;
    uint32_t n = 5;
    size_t start = 0;

    if (hf_slice_eq(name, W("default"))) {
        import_leave_out(im, IMPORT_USERS, name, "an import never changes the cluster's password");
        return;
    }
    if (hf_binding_tenant(rules).len != 0) {
        import_leave_out(im, IMPORT_USERS, name, "it belongs to a tenant");
        return;
    }
    if (!is_wanted(im, IMPORT_USERS, name, WORDS(W("ACL"), W("GETUSER"), name)))
        return;
    for (size_t at = 0; at < rules.len; at++)
        n += rules.ptr[at] == ' ';
    import_put_command(im, n, "ACL");
    hf_tool_put_word(&im->request.bytes, W("SETUSER"));
    hf_tool_put_word(&im->request.bytes, name);
    hf_tool_put_word(&im->request.bytes, W("reset"));
    for (size_t at = 0; at <= rules.len; at++) {
        if (at == rules.len || rules.ptr[at] == ' ') {
            hf_tool_put_word(&im->request.bytes, hf_slice(rules.ptr + start, at - start));
            start = at + 1;
        }
    }
    (void)import_settle(im, IMPORT_USERS, name, import_reply(im));
}

/* Users come last, because one of them may be the user of this connection. */
bool import_catalog(struct import *im, struct hf_store *store)
{
    if (im->plan->has_functions)
        take_functions(im, store);
    if (im->plan->has_settings)
        take_settings(im, store);
    if (im->plan->has_users)
        hf_store_user_visit(store, take_user, im);
    return im->exit == HF_TOOL_OK;
}

/* ---- what is not imported -------------------------------------------------------------------------------- */

static void count_user(void *data, struct hf_slice name, struct hf_slice rules)
{
    (void)rules;
    *(uint64_t *)data += !hf_slice_eq(name, W("default"));
}

static void count_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)value;
    *(uint64_t *)data += hf_has_prefix_str(name, SETTING_PREFIX) && !hf_has_prefix_str(name, SETTING_PREFIX "archive");
}

static bool count_script(void *data, struct hf_slice sha, struct hf_slice source)
{
    (void)sha;
    (void)source;
    ++*(uint64_t *)data;
    return true;
}

static uint64_t count_listed(struct hf_store *store, const char *command)
{
    redisReply *list = import_read(store, WORDS(W(command), W("LIST")));
    uint64_t n = list->elements;

    freeReplyObject(list);
    return n;
}

static void put_count(struct hf_buf *line, bool is_requested, uint64_t n, const char *what)
{
    if (n != 0 && !is_requested)
        hf_buf_printf(line, "%s%" PRIu64 " %s", line->len ? ", " : "", n, what);
}

bool import_check_omissions(const struct import *im, const struct import_source *s)
{
    const struct import_shard *tables = import_shard_of(s, hf_hash_slot(W(HF_PAGES_DEFAULT)));
    struct hf_store *store = s->store;
    uint64_t n_functions = count_listed(store, "FUNCTION"), n_users = 0, n_settings = 0, n_databases = 0;
    const struct import_plan *plan = im->plan;
    struct hf_buf line = {0};
    bool is_refused;

    for (uint32_t i = 0; i < s->n_shards; i++)
        n_databases += hf_pages_totals(hf_store_pages(s->shards[i].store)).n_named;
    hf_script_visit_loaded(store, count_script, &n_functions);
    hf_store_user_visit(store, count_user, &n_users);
    hf_store_setting_visit(store, count_setting, &n_settings);
    put_count(&line, plan->has_functions, n_functions, "libraries and scripts (--functions)");
    put_count(&line, plan->has_users, n_users, "users (--users)");
    put_count(&line, plan->has_settings, n_settings, "settings (--settings)");
    put_count(&line, plan->topic_patterns.len != 0, count_listed(store, "HF.TOPIC"), "topics (--topic)");
    put_count(&line, plan->table_patterns.len != 0, tables ? hf_store_pages_state(tables->store).n_pages : 0,
              "pages of SQL tables (--table)");
    put_count(&line, im->tool->sql_database != NULL, n_databases, "named SQL databases (--sql-database)");
    put_count(&line, plan->timer_patterns.len != 0, import_count_timers(s, "*"), "timers (--timer)");
    is_refused = line.len != 0 && plan->lacks_selection && !plan->allows_loss;
    put_count(&line, false, hf_store_lease_count(store), "leases");
    put_count(&line, false, hf_store_session_count(store), "sessions");
    if (line.len != 0 && (is_refused || !plan->is_quiet))
        hf_tool_error("the source also has %.*s", (int)line.len, (const char *)line.data);
    hf_buf_free(&line);
    return !is_refused || hf_tool_fail(false, "nothing was imported; select these too, or only the keys with --keys");
}
