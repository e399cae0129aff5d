/* tenant.c: finds a tenant in the source of an import, and fills a staged realm. See tenant.h and request.h. */
#include "import/tenant.h"

#include "acl/tenant_record.h"
#include "command/realm.h"
#include "command/stored_map.h"
#include "export/tenant.h"
#include "import/request.h"
#include "local/local.h"
#include "store/realm_pages.h"
#include "tool/sql_database.h"
#include "tool/tenants.h"

/* ---- a tenant in a state --------------------------------------------------------------------------------- */

/* Returns 0 if the source lacks the tenant. The record in its own shard is the one that agrees with the data. */
static uint64_t find_realm(const struct import_source *s, const char *name)
{
    const struct import_shard *shard = import_shard_of(s, hf_hash_slot(W(name)));
    struct hf_tenant_record record;

    return shard && hf_tenant_record_get(shard->store, W(name), &record) ? record.realm : 0;
}

static int enter_tenant(struct import *im, struct import_source *s, const char *name, const char *advice)
{
    uint64_t realm = find_realm(s, name);

    if (realm == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the source has no tenant '%s'%s", name, advice);
    import_keep_shard(s, import_shard_of(s, hf_realm_slot(realm)));
    if (hf_realm_refusal(s->store, realm, false) != NULL)
        return hf_tool_fail(HF_TOOL_FAILED, "the data of the tenant '%s' is incomplete in the source", name);
    (void)hf_store_enter(s->store, realm);
    im->source_database = (const char *)hf_realm_database(realm, &s->realm_database).ptr;
    return HF_TOOL_OK;
}

int import_open_for_tenant(struct import *im, struct request *r, struct import_source *source)
{
    const char *name = r->plan.tenant = im->tool->tenant;
    int code;

    hf_tool_use_tenant(im->tool, NULL, 0);
    code = import_open_source(im, r, source);
    hf_tool_use_tenant(im->tool, name, 0);
    if (code != HF_TOOL_OK || !source->store || hf_export_is_of_tenant(source->store))
        return code;
    return enter_tenant(im, source, name,
                        "; `holdfast tenant import` can import the data of the root or of another tenant");
}

static bool note_tenant(void *data, struct hf_slice name, const struct hf_tenant_record *record)
{
    (void)name;
    *(bool *)data = record->realm != 0;
    return record->realm == 0;
}

enum owner { OWNER_TENANT, OWNER_ROOT, OWNER_UNCLEAR };

/* R648: a wrong guess would give the root's data to a tenant. An empty tenant was probably created for this import. */
static enum owner choose_owner(const struct hf_import_tenant *t, const struct import_source *s)
{
    uint64_t realm = find_realm(s, t->name);
    const struct import_shard *shard = import_shard_of(s, hf_hash_slot(W(t->name)));
    bool has_tenants = false;

    if (t->other)
        return OWNER_TENANT;
    if (realm != 0 && hf_store_realm_size(shard->store, realm).bytes != 0)
        return hf_import_is_selective(&t->selection) ? OWNER_UNCLEAR : OWNER_TENANT;
    hf_tenant_record_visit(s->store, W(""), note_tenant, &has_tenants);
    return !has_tenants || (shard && hf_import_is_selective(&t->selection)) ? OWNER_ROOT : OWNER_UNCLEAR;
}

/* The source has been opened for the slot of the tenant. */
static int choose_data(struct import *im, const struct hf_import_tenant *t, struct request *r, struct import_source *s)
{
    enum owner owner = choose_owner(t, s);

    if (owner == OWNER_UNCLEAR)
        return hf_tool_fail(HF_TOOL_USAGE,
                            "the source has tenants; specify whose data to import, with --from TENANT or --from-root");
    if (owner == OWNER_TENANT && hf_tool_is_named_database(t->selection.sql_database))
        return hf_tool_fail(HF_TOOL_USAGE, "a tenant has only one SQL database, which --tables selects");
    if (owner == OWNER_TENANT)
        return enter_tenant(im, s, r->plan.tenant, r->kind == SOURCE_ARCHIVE ? " at that moment" : "");
    if (!r->plan.is_quiet)
        hf_tool_error("importing from the root of the source");
    r->plan.tenant = NULL;
    if (r->kind == SOURCE_BACKUP && !hf_stored_is_sharded(s->store))
        return HF_TOOL_OK;
    import_close(s, r->kind == SOURCE_ARCHIVE && !hf_stored_is_sharded(s->store));
    *s = (struct import_source){0};
    return import_open_source(im, r, s);
}

/* ---- the source ------------------------------------------------------------------------------------------ */

static bool selects_keys(const struct hf_import_selection *s)
{
    return s->has_keys || s->has_database || s->key_patterns.len != 0;
}

static bool needs_state(const struct hf_import_selection *s)
{
    return s->has_tables || s->sql_database || s->table_patterns.len != 0 || s->topic_patterns.len != 0 ||
           s->timer_patterns.len != 0;
}

bool hf_import_is_selective(const struct hf_import_selection *s)
{
    return selects_keys(s) || s->has_functions || needs_state(s);
}

/* The plan borrows the patterns. */
static struct import_plan make_plan(const struct hf_import_tenant *t, const struct hf_buf *everything)
{
    const struct hf_import_selection *s = &t->selection;
    bool is_whole = !hf_import_is_selective(s);

    return (struct import_plan){.existing = IMPORT_REPLACE,
                                .key_patterns = s->key_patterns,
                                .topic_patterns = is_whole ? *everything : s->topic_patterns,
                                .timer_patterns = is_whole ? *everything : s->timer_patterns,
                                .table_patterns = s->table_patterns,
                                .database = s->has_database ? s->database : UINT64_MAX,
                                .topic_prefix = "",
                                .table_prefix = "",
                                .has_keys = is_whole || selects_keys(s),
                                .has_functions = is_whole || s->has_functions,
                                .has_tables =
                                    is_whole || ((s->has_tables || s->sql_database) && s->table_patterns.len == 0),
                                .is_quiet = t->from.is_quiet,
                                .allows_loss = t->allows_loss,
                                .is_staged = true,
                                .is_whole = is_whole,
                                .tenant = t->is_root ? NULL
                                          : t->other ? t->other
                                                     : t->name};
}

/* Returns NULL, or why the options do not fit the kind of the source. */
static const char *check_kind(const struct hf_import_tenant *t, enum source_kind kind)
{
    if (kind != SOURCE_ARCHIVE && (hf_moment_is_given(&t->from) || t->from.history))
        return "--at, --index, --before and --history need an archive, and the source is not one";
    if (t->selection.has_tables && t->selection.table_patterns.len != 0)
        return "--tables and --table exclude each other";
    if (kind == SOURCE_ARCHIVE || kind == SOURCE_BACKUP)
        return NULL;
    if (kind == SOURCE_CSV)
        return "a CSV file cannot replace a tenant; `holdfast import --tenant NAME` adds its rows";
    if (t->other || t->is_root ||
        (kind == SOURCE_RDB ? needs_state(&t->selection) : hf_import_is_selective(&t->selection)))
        return "these options need a backup or an archive, and the source is neither";
    return NULL;
}

static int open_data(struct import *im, const struct hf_import_tenant *t, struct request *r, struct import_source *s)
{
    const char *error;
    int code;

    if (!t->from.archive && !hf_moment_is_given(&t->from))
        return import_open_current(s, im->tool, t->other, t->replay.tmp, &r->plan);
    if (!import_identify(&r->operand, r->from.archive, &r->plan, &r->kind))
        return HF_TOOL_FAILED;
    error = check_kind(t, r->kind);
    if (error)
        return hf_tool_fail(HF_TOOL_USAGE, "%s", error);
    if (r->kind == SOURCE_SQLITE && t->exists && import_is_empty_file(r->operand.input.name))
        return hf_tool_fail(HF_TOOL_FAILED, "the tenant exists, and a file of zero bytes never replaces its data");
    code = import_open_source(im, r, s);
    if (code != HF_TOOL_OK)
        return code;
    if (r->files.n_commands != 0)
        return import_open_aof(im, &r->files, &r->replay, s) ? HF_TOOL_OK : HF_TOOL_FAILED;
    if (!s->store || t->is_root || (hf_export_is_of_tenant(s->store) && !t->other))
        return HF_TOOL_OK;
    return choose_data(im, t, r, s);
}

/* ---- the realm ------------------------------------------------------------------------------------------- */

static int stage(struct hf_import_tenant *t, const char *name, const struct import_source *s)
{
    struct hf_tenant_record record;
    struct hf_realm_note note;
    struct hf_slice text;

    if (s->store && hf_export_is_of_tenant(s->store) && hf_store_setting_get(s->store, W(HF_EXPORT_EVENTS), &text))
        snprintf(t->events, sizeof t->events, "%.*s", (int)text.len, (const char *)text.ptr);
    if (!s->store || hf_store_entered(s->store) == 0 || !hf_tenant_record_get(s->store, W(name), &record))
        return t->stage(t->data, NULL, NULL);
    snprintf(t->events, sizeof t->events, "%s", record.limits.events);
    for (struct hf_reader in = hf_reader(record.users); hf_reader_left(&in) != 0 && !in.failed;) {
        struct hf_slice user = hf_read_slice(&in);

        if (hf_store_user_get(s->store, user, &text)) {
            hf_buf_put_slice(&t->users, user);
            hf_buf_put_slice(&t->users, text);
        }
    }
    (void)hf_realm_note(s->store, record.realm, &note);
    return t->stage(t->data, &record.limits, &note);
}

static int copy_options(struct import *im, unsigned options)
{
    struct hf_slice words[7] = {W("SQL.DATABASE"), W("ALTER"), W(HF_PAGES_DEFAULT)};
    redisReply *reply = import_call(im, words, 3 + hf_tool_sql_option_words(options, 0, words + 3));

    if (hf_tool_is_error(reply, NULL))
        hf_tool_fail_once(&im->exit, HF_TOOL_FAILED, "%s", reply->str);
    freeReplyObject(reply);
    return im->exit;
}

static int copy_database(struct import *im, const struct import_source *s)
{
    uint64_t realm = hf_store_entered(s->store);
    struct hf_store *store = realm != 0 ? s->store : import_find_database(im, s);
    struct hf_pages_snapshot *snapshot = NULL;
    int code;

    if (!store)
        return im->exit;
    code = realm != 0 ? hf_pages_open_realm(hf_store_pages(store), realm, true, &snapshot)
                      : hf_pages_open(hf_store_pages(store), W(import_source_database(im)), true, &snapshot);
    if (code != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot read the source: %s", hf_pages_strerror(code));
    if (snapshot->state.n_pages != 0)
        code = import_snapshot(im, snapshot);
    if (code == HF_TOOL_OK && snapshot->options != 0)
        code = copy_options(im, snapshot->options);
    hf_pages_release(snapshot);
    return code;
}

static bool check_named_databases(const struct import *im, const struct import_source *s)
{
    uint64_t n = 0;

    for (uint32_t i = 0; i < s->n_shards; i++)
        n += hf_pages_totals(hf_store_pages(s->shards[i].store)).n_named;
    return n == 0 || im->source_database || hf_store_entered(s->store) != 0 ||
           hf_tool_fail(im->plan->allows_loss || !im->plan->is_whole,
                        "the named SQL databases of the source are left out; --sql-database selects one, "
                        "and " IMPORT_ALLOW_LOSS);
}

static int fill(struct import *im, const struct request *r, const struct import_source *s)
{
    int code = HF_TOOL_OK;
    bool is_ok;

    if (r->operand.database)
        return import_sqlite_file(im, r->operand.database, r->operand.input.name, r->replay.tmp);
    if (s->store && r->plan.has_tables)
        code = check_named_databases(im, s) ? copy_database(im, s) : HF_TOOL_FAILED;
    if (code != HF_TOOL_OK)
        return code;
    is_ok = s->store ? import_state(im, s) : import_rdb(im, s);
    if (im->exit != HF_TOOL_OK)
        return im->exit;
    return is_ok && im->counts[IMPORT_FAILED] + im->counts[IMPORT_ELSEWHERE] + im->counts[IMPORT_ORPHANS] == 0
               ? HF_TOOL_OK
               : HF_TOOL_FAILED;
}

static void take_counts(struct hf_import_tenant *t, const struct import *im)
{
    t->n_keys = im->counts[IMPORT_KEYS];
    t->n_libraries = im->counts[IMPORT_LIBRARIES];
    t->n_topics = im->counts[IMPORT_TOPICS];
    t->n_records = im->counts[IMPORT_RECORDS];
    t->n_offsets = im->counts[IMPORT_OFFSETS];
    t->n_rows = im->counts[IMPORT_ROWS];
    t->n_timers = im->counts[IMPORT_TIMERS];
    t->sql_bytes = im->sql_bytes;
}

/* A mistyped selection must not empty the tenant. Topics, tables and SQL databases are checked where they are read. */
static int check_selection(const struct hf_import_selection *s, const struct import *im)
{
    uint64_t n = im->sql_bytes;

    for (int kind = 0; kind < IMPORT_RECORDS; kind++)
        n += im->counts[kind];
    if (s->key_patterns.len != 0 && im->counts[IMPORT_KEYS] == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the source has no key that --match selects");
    if (hf_import_is_selective(s) && n == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "the source has nothing that the options select");
    return HF_TOOL_OK;
}

int hf_import_tenant(struct hf_tool *tool, struct hf_import_tenant *t)
{
    struct request r = {.from = t->from, .replay = t->replay, .operand.input.tmp = t->replay.tmp};
    struct import im = {
        .tool = tool, .plan = &r.plan, .refused = UINT64_MAX, .source_database = t->selection.sql_database};
    struct import_source source = {0};
    struct hf_buf everything = {0};
    int code;

    hf_commands_init();
    hf_buf_put_slice(&everything, W("*"));
    r.plan = make_plan(t, &everything);
    r.replay.is_quiet = r.plan.is_quiet;
    r.replay.needs_records = r.plan.topic_patterns.len != 0;
    code = open_data(&im, t, &r, &source);
    hf_tool_catch_signals();
    if (code == HF_TOOL_OK)
        code = stage(t, r.plan.tenant, &source);
    if (code == HF_TOOL_OK)
        code = fill(&im, &r, &source);
    if (code == HF_TOOL_OK)
        code = check_selection(&t->selection, &im);
    if (im.exit != HF_TOOL_OK && *r.again && r.from.at)
        hf_tool_error("to repeat this for the same moment, select it with %s", r.again);
    take_counts(t, &im);
    import_close(&source, false);
    import_close_files(&r.files);
    import_close_operand(&r.operand);
    hf_tool_request_free(&im.request);
    hf_buf_free(&im.keys);
    hf_buf_free(&everything);
    return code;
}
