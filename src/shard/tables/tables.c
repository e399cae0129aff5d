/* tables.c: connects the writers and the readers to dispatch. */
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/budget.h"
#include "command/point.h"
#include "sql/pages.h"
#include "tables/call_stats.h"
#include "tables/marks.h"
#include "tables/page_readers.h"
#include "tables/readers.h"
#include "tables/versions.h"
#include "tables/writer.h"

struct hf_tables {
    struct hf_sql_limits limits;
    struct hf_budget_settings budget;
    int64_t script_steps;
    struct hf_versions *versions;
    struct hf_call_stats *call_stats;
    struct hf_sql_writers *writers;
    struct hf_readers *readers;
    struct hf_page_readers *page_readers;
};

static void on_write(void *data, struct hf_dispatch_req *req, struct hf_plan *plan, uint64_t term)
{
    hf_sql_writers_write(((struct hf_tables *)data)->writers, req, plan, term);
}

static void on_read(void *data, struct hf_dispatch_req *req)
{
    struct hf_tables *t = data;

    if (hf_sql_is_pages(&req->args))
        hf_page_readers_read(t->page_readers, req);
    else
        hf_readers_read(t->readers, req);
}

static void on_leave(void *data, const struct hf_lane *lane)
{
    struct hf_tables *t = data;

    hf_sql_writers_leave(t->writers, lane);
    hf_readers_leave(t->readers, lane);
    hf_page_readers_leave(t->page_readers, lane);
}

static bool defers(void *data)
{
    return hf_readers_defers(((struct hf_tables *)data)->readers);
}

static bool has_deferred(void *data, const struct hf_lane *lane, uint64_t id)
{
    return hf_readers_has_deferred(((struct hf_tables *)data)->readers, lane, id);
}

static void on_forward(void *data, struct hf_dispatch_req *req)
{
    hf_readers_forward(((struct hf_tables *)data)->readers, req);
}

static void list_activities(void *data, struct hf_buf *out)
{
    const struct hf_tables *t = data;

    hf_readers_list(t->readers, out);
    HF_LIST_EACH (const struct hf_sql_writer, s, &t->writers->active, in_all)
        hf_open_list(s, out);
}

void hf_tables_setup(void)
{
    if (!hf_engine_enable_preemption())
        HF_LOG_WARN("sql", "with this build of SQLite, a single call of a function can exceed sql-statement-timeout",
                    "needed=%s", "\"a shared library without SQLITE_ENABLE_MEMORY_MANAGEMENT\"");
}

struct hf_tables *hf_tables_open(const struct hf_tables_parts *parts, const struct hf_sql_limits *limits)
{
    struct hf_tables *t = hf_calloc(1, sizeof *t);

    t->limits = limits->statement_ms != 0 ? *limits : HF_SQL_LIMITS_DEFAULT;
    t->versions = hf_versions_open(parts->env, parts->consensus);
    t->call_stats = hf_call_stats_open(parts, list_activities, t);
    t->readers = hf_readers_open(&(struct hf_readers_config){.env = parts->env,
                                                             .state = parts->state,
                                                             .proposer = parts->proposer,
                                                             .versions = t->versions,
                                                             .holders = parts->holders,
                                                             .stats = parts->stats,
                                                             .call_stats = t->call_stats,
                                                             .limits = &t->limits,
                                                             .temp_dir = parts->temp_dir,
                                                             .node_id = parts->node_id,
                                                             .seed = ~parts->seed});
    t->page_readers = hf_page_readers_open(parts, &t->limits);
    t->writers = hf_sql_writers_open(parts, &t->limits, t->versions, t->readers, t->call_stats);
    hf_dispatcher_set_sql(parts->dispatcher, &(struct hf_dispatch_sql){t, on_write, on_read, defers, has_deferred,
                                                                       on_forward, on_leave, hf_write_resolve});
    return t;
}

static void follow_settings(struct hf_tables *t)
{
    t->limits.apply_bytes = t->budget.bytes;
    t->limits.tenant_steps = t->budget.steps;
    t->limits.script_steps = (uint64_t)t->script_steps;
}

void hf_tables_set_limits(struct hf_tables *t, const struct hf_sql_limits *limits)
{
    t->limits = *limits;
    follow_settings(t);
}

void hf_tables_mark_stats(struct hf_tables *t)
{
    hf_call_stats_mark(t->call_stats);
}

void hf_tables_measure(const struct hf_tables *t)
{
    hf_call_stats_measure(t->call_stats);
}

void hf_tables_reply_top(const struct hf_tables *t, uint32_t n_max, struct hf_reply *out)
{
    hf_call_stats_reply_top(t->call_stats, n_max, out);
}

void hf_tables_on_role(void *data, uint64_t led_term)
{
    struct hf_tables *t = data;

    hf_versions_exchange(t->versions);
    hf_sql_writers_on_role(t->writers, led_term);
    hf_readers_check_state(t->readers);
}

void hf_tables_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    struct hf_tables *t = data;

    hf_budget_follow(&t->budget, name, value);
    if (hf_slice_is(name, "config.script-steps") && !hf_parse_int64(value, &t->script_steps))
        t->script_steps = 0;
    follow_settings(t);
    /* A writer that has waited for a restore point would otherwise continue only at its next poll. */
    if (hf_slice_is(name, HF_SETTING_OWN_POINT) && hf_point_parse(value).until_ms == 0)
        hf_sql_writers_wake(t->writers);
}

void hf_tables_on_link_up(struct hf_tables *t, uint64_t member)
{
    if (t)
        hf_versions_on_link_up(t->versions, member);
}

void hf_tables_on_message(struct hf_tables *t, uint64_t member, struct hf_slice payload)
{
    if (t)
        hf_versions_on_message(t->versions, member, payload);
}

uint32_t hf_tables_sqlite_version(const struct hf_tables *t, uint64_t member)
{
    if (member == 0)
        return hf_dialect_version();
    return t ? hf_versions_of(t->versions, member) : 0;
}

void hf_tables_stop(struct hf_tables *t)
{
    if (!t)
        return;
    hf_sql_writers_stop(t->writers);
    hf_readers_stop(t->readers);
    hf_page_readers_stop(t->page_readers);
    hf_versions_stop(t->versions);
}

void hf_tables_close(struct hf_tables *t)
{
    if (!t)
        return;
    hf_sql_writers_close(t->writers);
    hf_readers_close(t->readers);
    hf_page_readers_close(t->page_readers);
    hf_versions_close(t->versions);
    hf_call_stats_close(t->call_stats);
    hf_free(t);
}
