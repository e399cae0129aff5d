/* report.c: finds what uses the space, and shows it in the metrics and in errors. */
#include "acl/acl.h"
#include "acl/tenants.h"
#include "apply/limit.h"
#include "base/mem.h"
#include "quota/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define SERIES_MAX       10u /* of topics, of tables and of SQL databases */
#define SHOWN_NAME_BYTES 48u /* in an error */

/* ---- gathering ----------------------------------------------------------------------------------- */

static bool may_read(const struct hf_rights_user *user, const char *before, struct hf_slice name, const char *after)
{
    char *key = hf_asprintf("%s%.*s%s", before, (int)name.len, (const char *)name.ptr, after);
    bool may = hf_acl_may_read_object(user->acl, hf_slice_str(key));

    hf_free(key);
    return may;
}

bool quota_may_see(const struct hf_rights_user *user, enum item item, struct hf_slice name)
{
    char *table;
    bool may;

    if (user == NULL || user->may_all)
        return true;
    if (user->acl == NULL || item == ITEM_TENANT)
        return false;
    if (item == ITEM_TOPIC)
        return may_read(user, "topic:", name, "");
    if (item == ITEM_DATABASE)
        return may_read(user, "database:", name, "") || may_read(user, "{", name, "}:database");
    table = hf_asprintf("%.*s", (int)name.len, (const char *)name.ptr);
    may = hf_acl_may_use_table(user->acl, hf_slice_str(HF_PAGES_DEFAULT), table, HF_SQL_ACCESS_READ);
    hf_free(table);
    return may;
}

static bool precedes(struct hf_sample a, struct hf_sample b)
{
    return a.value != b.value ? a.value > b.value : hf_slice_cmp(a.label, b.label) < 0;
}

static bool is_outranked(const struct ranking *r, struct hf_sample sample)
{
    return r->n == r->n_max && (r->n == 0 || !precedes(sample, r->at[r->n - 1]));
}

void quota_rank(struct ranking *r, struct hf_sample sample, const struct hf_rights_user *user, enum item item)
{
    size_t i;

    if (is_outranked(r, sample) || !quota_may_see(user, item, sample.label))
        return;
    r->n += r->n < r->n_max;
    for (i = r->n - 1; i > 0 && precedes(sample, r->at[i - 1]); i--)
        r->at[i] = r->at[i - 1];
    r->at[i] = sample;
}

struct topic_ranking {
    struct ranking *ranking;
    const struct hf_rights_user *user;
};

static bool rank_topic(void *data, const struct sized_topic *t)
{
    const struct topic_ranking *r = data;
    struct hf_sample sample = {t->name, (int64_t)t->bytes};

    if (is_outranked(r->ranking, sample))
        return false;
    quota_rank(r->ranking, sample, r->user, ITEM_TOPIC);
    return true;
}

static int64_t read_gauge(const struct hf_quota *q, const char *name, const char *help)
{
    return hf_gauge_get(hf_stats_gauge(q->parts.stats, name, NULL, help));
}

uint64_t hf_quota_topics_bytes(const struct hf_quota *q)
{
    return q->topics.bytes;
}

uint64_t hf_quota_tables_bytes(const struct hf_quota *q)
{
    struct hf_pages_totals totals = table_sizes_totals(q);

    return (totals.default_pages + totals.named_pages) * HF_PAGE_SIZE;
}

uint64_t hf_quota_tenants_bytes(const struct hf_quota *q)
{
    return q->tenants.key_bytes + q->tenants.sql_bytes;
}

struct usage quota_gather(const struct hf_quota *q, const struct hf_rights_user *user, size_t n_max)
{
    const struct database_list *databases = &q->databases.known.largest;
    struct hf_pages_totals totals = table_sizes_totals(q);
    int64_t tables_bytes = (int64_t)hf_quota_tables_bytes(q);
    int64_t free_bytes = (int64_t)q->tables.known.free_bytes;
    struct usage u = {
        .kinds = {{hf_slice_str("keys"), (int64_t)(hf_state_size(q->parts.state).bytes + q->tenants.key_bytes)},
                  {hf_slice_str("topics"), (int64_t)q->topics.bytes},
                  {hf_slice_str("tables"), tables_bytes + (int64_t)q->tenants.sql_bytes},
                  {hf_slice_str("journal"), read_gauge(q, "journal_disk_bytes", "Bytes of the log's files")}},
        .tables_free_bytes = free_bytes < tables_bytes ? free_bytes : 0,
        .database_free_bytes = read_gauge(q, "store_reusable_bytes", HF_STORE_REUSABLE_HELP),
        .topics = {.at = hf_calloc(n_max + 1, sizeof *u.topics.at), .n_max = n_max},
        .tables = {.at = hf_calloc(n_max + 1, sizeof *u.tables.at), .n_max = n_max},
        .n_databases = totals.n_named + 1,
        .databases = {.at = hf_calloc(n_max + 1, sizeof *u.databases.at), .n_max = n_max},
        .tenants = {.at = hf_calloc(n_max + 1, sizeof *u.tenants.at), .n_max = n_max},
        .refused = {.at = hf_calloc(n_max + 1, sizeof *u.refused.at), .n_max = n_max},
    };

    holders_rank_refused(q, &u.refused);
    for (uint32_t i = 0; i < q->tenants.n_largest; i++) {
        const struct hf_rights_tenant *t = hf_tenants_of_realm(q->parts.rights, q->tenants.realms[i]);

        if (t != NULL)
            quota_rank(&u.tenants, (struct hf_sample){hf_tenants_name(t), (int64_t)q->tenants.bytes[i]}, user,
                       ITEM_TENANT);
    }
    u.largest_topic_bytes = topic_sizes_largest(&q->topics);
    topic_sizes_walk(&q->topics, false, rank_topic, &(struct topic_ranking){&u.topics, user});
    for (size_t i = 0; i < q->tables.known.n; i++)
        quota_rank(&u.tables, q->tables.known.tables[i], user, ITEM_TABLE);
    if (totals.n_named == 0)
        return u;
    quota_rank(&u.databases,
               (struct hf_sample){hf_slice_str(HF_PAGES_DEFAULT), (int64_t)(totals.default_pages * HF_PAGE_SIZE)}, user,
               ITEM_DATABASE);
    for (size_t i = 0; i < databases->n; i++)
        quota_rank(&u.databases,
                   (struct hf_sample){hf_slice_str(databases->at[i].name), (int64_t)databases->at[i].bytes}, user,
                   ITEM_DATABASE);
    return u;
}

void quota_free_usage(struct usage *u)
{
    hf_free(u->topics.at);
    hf_free(u->tables.at);
    hf_free(u->databases.at);
    hf_free(u->tenants.at);
    hf_free(u->refused.at);
}

static uint64_t limited_table_bytes(const struct hf_quota *q, const struct usage *u)
{
    return hf_quota_tables_bytes(q) - (uint64_t)u->tables_free_bytes + q->shards.n_pages * HF_PAGE_SIZE;
}

bool quota_are_tables_full(const struct hf_quota *q, const struct usage *u)
{
    return quota_is_nearly_reached(limited_table_bytes(q, u), q->limits.sql_bytes);
}

/* ---- errors and metrics -------------------------------------------------------------------------- */

void quota_put_bytes(struct hf_buf *to, uint64_t bytes)
{
    static const char *const units[] = {"KiB", "MiB", "GiB", "TiB"};
    double n = (double)bytes / 1024;
    size_t unit = 0;

    for (; n >= 1024 && unit < 3; unit++)
        n /= 1024;
    if (bytes < 1024)
        hf_buf_printf(to, "%" PRIu64 " bytes", bytes);
    else
        hf_buf_printf(to, "%.1f %s", n, units[unit]);
}

static void put_largest(struct hf_buf *to, const char *kind, const struct ranking *r)
{
    if (r->n == 0)
        return;
    hf_buf_printf(to, "; largest %s '", kind);
    for (size_t i = 0; i < r->at->label.len && i < SHOWN_NAME_BYTES; i++) {
        uint8_t c = r->at->label.ptr[i];

        hf_buf_put_u8(to, c >= ' ' && c <= '~' ? c : '?');
    }
    hf_buf_printf(to, "%s' ", r->at->label.len > SHOWN_NAME_BYTES ? "..." : "");
    quota_put_bytes(to, (uint64_t)r->at->value);
}

static void update_summaries(struct hf_quota *q, const struct usage *u)
{
    struct hf_buf text = {0};

    for (int i = 0; i < KINDS; i++) {
        hf_buf_printf(&text, "%s%s ", i == 0 ? "Space used: " : ", ", (const char *)u->kinds[i].label.ptr);
        quota_put_bytes(&text, (uint64_t)u->kinds[i].value);
    }
    snprintf(q->usage[0], sizeof q->usage[0], "%.*s", (int)text.len, (const char *)text.data);
    put_largest(&text, "topic", &u->topics);
    if (u->databases.n != 0)
        put_largest(&text, "SQL database", &u->databases);
    else
        put_largest(&text, "table", &u->tables);
    put_largest(&text, "tenant", &u->tenants);
    snprintf(q->usage[1], sizeof q->usage[1], "%.*s", (int)text.len, (const char *)text.data);
    hf_buf_free(&text);
}

static void update_metrics(const struct hf_quota *q, const struct usage *u)
{
    struct hf_stats *stats = q->parts.stats;
    const struct hf_sample limits[] = {{hf_slice_str("topic-max-bytes"), (int64_t)q->limits.topic_bytes},
                                       {hf_slice_str("topic-total-max-bytes"), (int64_t)q->limits.topics_bytes},
                                       {hf_slice_str("sql-max-bytes"), (int64_t)q->limits.sql_bytes}};
    const struct hf_sample limited[] = {{limits[0].label, (int64_t)u->largest_topic_bytes},
                                        {limits[1].label, (int64_t)(q->topics.bytes + q->shards.topics_bytes)},
                                        {limits[2].label, (int64_t)limited_table_bytes(q, u)}};

    hf_stats_set_series(stats, "space_used_bytes", "kind",
                        "Size of this node's keys, topics, tables and journal, with tenants", u->kinds, KINDS);
    hf_stats_set_series(stats, "space_topic_bytes", "topic", "Size of the ten largest topics, without the tier",
                        u->topics.at, u->topics.n);
    hf_stats_set_series(stats, "space_table_bytes", "table",
                        "Estimated size of the ten largest tables, with their indexes", u->tables.at, u->tables.n);
    hf_stats_set_series(stats, "space_sql_database_bytes", "database",
                        "Size of the ten largest SQL databases, if there are named ones", u->databases.at,
                        u->databases.n);
    hf_gauge_set(hf_stats_gauge(stats, "space_full_sql_databases", NULL,
                                "SQL databases that use 95% of their MAXBYTES or more; at most 1,000 are counted"),
                 (int64_t)q->databases.known.full.n);
    hf_stats_set_series(stats, "space_limit_bytes", "setting", "Limits on topics and tables; 0 = none", limits, 3);
    hf_stats_set_series(stats, "space_limited_bytes", "setting", "The size that counts towards each limit", limited, 3);
    hf_gauge_set(hf_stats_gauge(stats, "space_reserve_reached", NULL,
                                "1 while topics or tables cannot grow because of disk-reserve-for-keys"),
                 (q->disks.topics | q->disks.tables) != 0);
    hf_gauge_set(hf_stats_gauge(stats, "space_holder_limit_bytes", NULL,
                                "Size above which a low disk refuses new data of a tenant or the root; -1 = none"),
                 q->holders.is_divided && q->disks.step != 0 ? (int64_t)q->holders.max_bytes : -1);
}

void quota_update_reports(struct hf_quota *q)
{
    struct usage u = quota_gather(q, NULL, SERIES_MAX);

    update_summaries(q, &u);
    update_metrics(q, &u);
    quota_free_usage(&u);
}
