/* report.c: shows what uses the space: in the reply of HF.SPACE, in the metrics, and in errors. */
#include "acl/acl.h"
#include "apply/limit.h"
#include "base/mem.h"
#include "quota/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define SERIES_MAX       10u /* of topics, of tables and of SQL databases */
#define SHOWN_NAME_BYTES 48u /* in an error */

enum kind { KIND_KEYS, KIND_TOPICS, KIND_TABLES, KIND_JOURNAL, KINDS };

/* The largest topics, tables or SQL databases, in descending order. */
struct ranking {
    struct hf_sample *at;
    size_t n, n_max;
};

struct usage {
    struct hf_sample kinds[KINDS];
    int64_t tables_free_bytes;
    uint64_t n_databases;
    struct ranking topics, tables, databases;
};

/* ---- gathering ----------------------------------------------------------------------------------- */

enum item { ITEM_TOPIC, ITEM_TABLE, ITEM_DATABASE };

static bool may_read(const struct hf_rights_user *user, const char *before, struct hf_slice name, const char *after)
{
    char *key = hf_asprintf("%s%.*s%s", before, (int)name.len, (const char *)name.ptr, after);
    bool may = hf_acl_may_read(user->acl, hf_slice_str(key));

    hf_free(key);
    return may;
}

static bool may_see(const struct hf_rights_user *user, enum item item, struct hf_slice name)
{
    char *table;
    bool may;

    if (user == NULL || user->may_all)
        return true;
    if (user->acl == NULL)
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

static void rank(struct ranking *r, struct hf_sample sample, const struct hf_rights_user *user, enum item item)
{
    size_t i;

    if ((r->n == r->n_max && (r->n == 0 || !precedes(sample, r->at[r->n - 1]))) || !may_see(user, item, sample.label))
        return;
    r->n += r->n < r->n_max;
    for (i = r->n - 1; i > 0 && precedes(sample, r->at[i - 1]); i--)
        r->at[i] = r->at[i - 1];
    r->at[i] = sample;
}

static int64_t read_gauge(const struct hf_quota *q, const char *name, const char *help)
{
    return hf_gauge_get(hf_stats_gauge(q->parts.stats, name, NULL, help));
}

static struct usage gather(const struct hf_quota *q, const struct hf_rights_user *user, size_t n_max)
{
    const struct hf_table *topics = &q->topics.table;
    const struct database_list *databases = &q->databases.known.largest;
    struct hf_pages_totals totals = table_sizes_totals(q);
    int64_t tables_bytes = (int64_t)((totals.default_pages + totals.named_pages) * HF_PAGE_SIZE);
    int64_t free_bytes = (int64_t)q->tables.known.free_bytes;
    struct usage u = {
        .kinds = {{hf_slice_str("keys"), (int64_t)hf_state_size(q->parts.state).bytes},
                  {hf_slice_str("topics"), (int64_t)q->topics.bytes},
                  {hf_slice_str("tables"), tables_bytes},
                  {hf_slice_str("journal"), read_gauge(q, "journal_disk_bytes", "Bytes of the log's files")}},
        .tables_free_bytes = free_bytes < tables_bytes ? free_bytes : 0,
        .topics = {.at = hf_calloc(n_max + 1, sizeof *u.topics.at), .n_max = n_max},
        .tables = {.at = hf_calloc(n_max + 1, sizeof *u.tables.at), .n_max = n_max},
        .n_databases = totals.n_named + 1,
        .databases = {.at = hf_calloc(n_max + 1, sizeof *u.databases.at), .n_max = n_max},
    };

    for (const struct sized_topic *t = hf_table_first(topics); t != NULL; t = hf_table_next(topics, &t->link))
        rank(&u.topics, (struct hf_sample){t->name, (int64_t)t->bytes}, user, ITEM_TOPIC);
    for (size_t i = 0; i < q->tables.known.n; i++)
        rank(&u.tables, q->tables.known.tables[i], user, ITEM_TABLE);
    if (totals.n_named == 0)
        return u;
    rank(&u.databases,
         (struct hf_sample){hf_slice_str(HF_PAGES_DEFAULT), (int64_t)(totals.default_pages * HF_PAGE_SIZE)}, user,
         ITEM_DATABASE);
    for (size_t i = 0; i < databases->n; i++)
        rank(&u.databases, (struct hf_sample){hf_slice_str(databases->at[i].name), (int64_t)databases->at[i].bytes},
             user, ITEM_DATABASE);
    return u;
}

static void free_usage(struct usage *u)
{
    hf_free(u->topics.at);
    hf_free(u->tables.at);
    hf_free(u->databases.at);
}

static bool are_tables_full(const struct hf_quota *q, const struct usage *u)
{
    return quota_is_nearly_reached((uint64_t)(u->kinds[KIND_TABLES].value - u->tables_free_bytes), q->limits.sql_bytes);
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
    snprintf(q->usage[1], sizeof q->usage[1], "%.*s", (int)text.len, (const char *)text.data);
    hf_buf_free(&text);
}

static void update_metrics(const struct hf_quota *q, const struct usage *u)
{
    struct hf_stats *stats = q->parts.stats;
    const struct hf_sample limits[] = {{hf_slice_str("topic-max-bytes"), (int64_t)q->limits.topic_bytes},
                                       {hf_slice_str("topic-total-max-bytes"), (int64_t)q->limits.topics_bytes},
                                       {hf_slice_str("sql-max-bytes"), (int64_t)q->limits.sql_bytes}};
    int64_t largest = u->topics.n != 0 ? u->topics.at->value : 0;
    const struct hf_sample limited[] = {{limits[0].label, largest},
                                        {limits[1].label, u->kinds[KIND_TOPICS].value},
                                        {limits[2].label, u->kinds[KIND_TABLES].value - u->tables_free_bytes}};

    hf_stats_set_series(stats, "space_used_bytes", "kind", "Size of the keys, topics, tables and journal of this node",
                        u->kinds, KINDS);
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
}

void quota_update_reports(struct hf_quota *q)
{
    struct usage u = gather(q, NULL, SERIES_MAX);

    update_summaries(q, &u);
    update_metrics(q, &u);
    free_usage(&u);
}

/* ---- HF.SPACE ------------------------------------------------------------------------------------ */

static void reply_field(struct hf_reply *out, struct hf_sample sample)
{
    hf_reply_bulk(out, sample.label);
    hf_reply_int(out, sample.value);
}

static void reply_ranking(struct hf_reply *out, const char *name, const struct ranking *r)
{
    hf_reply_bulk_str(out, name);
    hf_reply_array(out, (uint32_t)r->n);
    for (size_t i = 0; i < r->n; i++) {
        hf_reply_array(out, 2);
        reply_field(out, r->at[i]);
    }
}

static uint32_t reply_reason(const struct hf_quota *q, enum reason reason, struct hf_slice topic, struct hf_reply *out)
{
    struct hf_buf text = {0};

    quota_put_reason(q, reason, topic, &text);
    hf_reply_bulk(out, hf_buf_slice(&text));
    hf_buf_free(&text);
    return 1;
}

static uint32_t reply_full_databases(const struct hf_quota *q, const struct hf_rights_user *user, size_t n_max,
                                     struct hf_reply *out)
{
    const struct database_list *full = &q->databases.known.full;
    struct hf_buf text = {0};
    uint32_t n = 0;

    for (size_t i = 0; i < full->n && n < n_max; i++) {
        if (!may_see(user, ITEM_DATABASE, hf_slice_str(full->at[i].name)))
            continue;
        text.len = 0;
        hf_buf_printf(&text, "SQL database '%s' cannot grow beyond its MAXBYTES (", full->at[i].name);
        quota_put_bytes(&text, full->at[i].max_bytes);
        hf_buf_printf(&text, "): delete rows or drop a table, or raise the limit with SQL.DATABASE ALTER");
        hf_reply_bulk(out, hf_buf_slice(&text));
        n++;
    }
    hf_buf_free(&text);
    return n;
}

static void reply_refusals(const struct hf_quota *q, const struct hf_rights_user *user, const struct usage *u,
                           struct hf_reply *out)
{
    const bool applies[] = {
        [REASON_DISK] = q->disks.low != 0,
        [REASON_TOPICS_RESERVE] = q->disks.low == 0 && q->disks.topics != 0,
        [REASON_TABLES_RESERVE] = q->disks.low == 0 && q->disks.tables != 0,
        [REASON_TOPICS] = quota_are_topics_full(q),
        [REASON_TABLES] = are_tables_full(q, u),
    };
    uint32_t n = 0;
    size_t mark;

    hf_reply_bulk_str(out, "refusals");
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    for (enum reason reason = REASON_DISK; reason <= REASON_TABLES; reason++)
        if (applies[reason])
            n += reply_reason(q, reason, hf_slice_str(""), out);
    for (size_t i = 0; i < u->topics.n; i++)
        if (quota_is_topic_full(q, topic_sizes_find(&q->topics, u->topics.at[i].label)))
            n += reply_reason(q, REASON_TOPIC, u->topics.at[i].label, out);
    hf_reply_end(out, mark, n + reply_full_databases(q, user, u->databases.n_max, out));
}

/* The command's handler has checked the arguments, and returned the count. */
bool quota_on_space_command(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    const struct hf_quota *q = hook->data;
    struct hf_reply *out = &req->reply;
    struct hf_reader in = hf_reader(hf_buf_slice(&out->buf));
    struct usage u;

    if (q->is_stopped || hf_read_u8(&in) != HF_REPLY_INT)
        return false;
    u = gather(q, req->user, (size_t)hf_read_u64(&in));
    out->buf.len = 0;
    hf_reply_map(out, KINDS + 7);
    for (int i = 0; i < KINDS; i++)
        reply_field(out, u.kinds[i]);
    reply_field(out, (struct hf_sample){hf_slice_str("free-in-tables"), u.tables_free_bytes});
    reply_field(out, (struct hf_sample){hf_slice_str("free-in-database"),
                                        read_gauge(q, "store_reusable_bytes", HF_STORE_REUSABLE_HELP)});
    reply_ranking(out, "largest-topics", &u.topics);
    reply_ranking(out, "largest-tables", &u.tables);
    reply_refusals(q, req->user, &u, out);
    reply_field(out, (struct hf_sample){hf_slice_str("sql-databases"), (int64_t)u.n_databases});
    reply_ranking(out, "largest-sql-databases", &u.databases);
    free_usage(&u);
    return false;
}
