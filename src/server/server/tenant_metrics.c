/* tenant_metrics.c: see tenant_metrics.h. */
#include "server/tenant_metrics.h"

#include "acl/tenants.h"
#include "base/mem.h"
#include "base/series.h"
#include "load/load.h"
#include "quota/quota.h"
#include "tenant/census.h"

#define ROUND_MS   1000u
#define STEP_MS    5u
#define BUSIEST    10u
#define CHOSEN_MAX (BUSIEST + HF_CENSUS_ORDERS * HF_CENSUS_RANKS)

struct hf_tenant_metrics {
    struct hf_server *server;
    struct hf_rights *rights;
    struct hf_census *census; /* belongs to the state thread while is_reading */
    struct hf_counter *visits;
    struct hf_timer timer;
    struct hf_state_read read;
    bool is_reading, is_outdated, is_stopped;
};

struct chosen {
    size_t n;
    struct hf_sample bytes[CHOSEN_MAX], max_bytes[CHOSEN_MAX], near_limit[CHOSEN_MAX], shard[CHOSEN_MAX];
};

static void choose(const struct hf_tenant_metrics *m, const struct hf_rights_tenant *t, struct chosen *c)
{
    struct hf_census_sums sums;
    struct hf_slice name;

    if (t == NULL)
        return;
    sums = hf_census_of(m->census, t->realm);
    name = hf_tenants_name(t);
    if (sums.n_live == 0)
        return;
    for (size_t i = 0; i < c->n; i++)
        if (hf_slice_eq(c->bytes[i].label, name))
            return;
    c->bytes[c->n] = (struct hf_sample){name, (int64_t)sums.bytes};
    c->max_bytes[c->n] = (struct hf_sample){name, (int64_t)sums.max_bytes};
    c->near_limit[c->n] = (struct hf_sample){name, (int64_t)sums.n_near_limit};
    c->shard[c->n++] = (struct hf_sample){name, hf_state_shard(hf_replica_state(m->server->node))};
}

static void publish_series(struct hf_tenant_metrics *m)
{
    struct hf_stats *stats = m->server->stats;
    struct hf_slice names[BUSIEST];
    uint64_t realms[HF_CENSUS_RANKS];
    struct chosen c = {0};

    for (uint32_t i = 0, n = hf_load_busiest_tenants(m->server->load, names, BUSIEST); i < n; i++)
        choose(m, hf_tenants_find(m->rights, names[i]), &c);
    for (enum hf_census_order order = 0; order < HF_CENSUS_ORDERS; order++)
        for (uint32_t i = 0, n = hf_census_rank(m->census, order, realms); i < n; i++)
            choose(m, hf_tenants_of_realm(m->rights, realms[i]), &c);
    hf_stats_set_series(stats, "tenant_bytes", "tenant",
                        "Size of the shard's 10 busiest, 20 largest and 20 fullest tenants", c.bytes, c.n);
    hf_stats_set_series(stats, "tenant_max_bytes", "tenant", "Size limit of the tenants in tenant_bytes; 0 = none",
                        c.max_bytes, c.n);
    hf_stats_set_series(stats, "tenant_near_limit", "tenant",
                        "1 if a tenant in tenant_bytes uses 90% of its size limit, or 100% with an eviction policy",
                        c.near_limit, c.n);
    hf_stats_set_series(stats, "tenant_shard", "tenant", "Shard of the tenants in tenant_bytes", c.shard, c.n);
}

static void publish_space(struct hf_tenant_metrics *m, const struct hf_census_sums *all)
{
    struct hf_quota_tenants t = {.key_bytes = all->key_bytes, .sql_bytes = all->sql_bytes};

    t.n_largest = hf_census_rank(m->census, HF_CENSUS_LARGEST, t.realms);
    for (uint32_t i = 0; i < t.n_largest; i++)
        t.bytes[i] = hf_census_of(m->census, t.realms[i]).bytes;
    hf_quota_set_tenants(hf_replica_quota(m->server->node), &t);
}

static void publish(struct hf_tenant_metrics *m)
{
    struct hf_census_sums all = hf_census_totals(m->census);
    const struct {
        const char *name, *help;
        uint64_t value;
    } gauges[] = {
        {"tenants", "Tenants in the cluster, including those that are being imported", hf_tenants_count(m->rights)},
        {"tenants_in_shard", "Tenants whose data is in this node's shard", all.n_live},
        {"tenants_keys", "Keys of the shard's tenants", all.keys},
        {"tenants_bytes", "Size of the keys, tables and topics of the shard's tenants", all.bytes},
        {"tenants_sql_bytes", "Size of the SQL databases of the shard's tenants", all.sql_bytes},
        {"tenants_near_limit", "Tenants of the shard that use 90% of their size limit, or 100% with an eviction policy",
         all.n_near_limit},
        {"tenants_staged_bytes", "Size of the shard's unfinished imports of tenants", all.staged_bytes},
        {"tenants_garbage_bytes", "Dropped, replaced, moved or flushed data of tenants that is not deleted yet",
         all.garbage_bytes},
    };

    for (size_t i = 0; i < sizeof gauges / sizeof *gauges; i++)
        hf_gauge_set(hf_stats_gauge(m->server->stats, gauges[i].name, NULL, gauges[i].help), (int64_t)gauges[i].value);
    publish_series(m);
    publish_space(m, &all);
}

static void wake_in(struct hf_tenant_metrics *m, uint64_t delay_ms)
{
    m->timer.is_lax = delay_ms == ROUND_MS;
    m->server->env->timer_start(m->server->env, &m->timer, delay_ms);
}

static void read_step(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_tenant_metrics *m = HF_CONTAINER_OF(args, struct hf_tenant_metrics, read.args);

    (void)out;
    hf_counter_add(m->visits, hf_census_step(m->census, cx->store));
}

static void on_read(struct hf_state_read *read)
{
    struct hf_tenant_metrics *m = read->data;

    m->is_reading = false;
    hf_reply_free(&read->reply);
    if (m->is_stopped)
        return;
    if (read->is_failed || !hf_census_is_complete(m->census)) {
        wake_in(m, read->is_failed ? ROUND_MS : STEP_MS);
        return;
    }
    publish(m);
    if (m->is_outdated || hf_tenants_count(m->rights) != 0 || hf_census_totals(m->census).n_realms != 0)
        wake_in(m, ROUND_MS);
    m->is_outdated = false;
}

static void on_timer(struct hf_timer *timer)
{
    static const struct hf_command row = {.name = "_census", .flags = HF_CMD_READ, .read = read_step};
    struct hf_tenant_metrics *m = timer->data;

    m->is_reading = true;
    m->read = (struct hf_state_read){.data = m, .cb = on_read, .command = &row, .is_bounded = true};
    hf_state_read(hf_replica_state(m->server->node), &m->read);
}

static void on_tenant(void *data, struct hf_rights_tenant *t, uint64_t old_realm)
{
    struct hf_tenant_metrics *m = data;

    (void)t, (void)old_realm;
    m->is_outdated = true;
    if (!m->is_reading && !hf_timer_is_active(&m->timer))
        wake_in(m, 0);
}

struct hf_tenant_metrics *hf_tenant_metrics_open(struct hf_server *s)
{
    struct hf_tenant_metrics *m = hf_calloc(1, sizeof *m);

    m->server = s;
    m->rights = hf_replica_rights(s->node);
    m->census = hf_census_open();
    m->visits = hf_stats_counter(s->stats, "tenant_measurements_total", NULL,
                                 "Times that this node has read the size of a tenant for its metrics");
    m->timer = (struct hf_timer){.data = m, .cb = on_timer};
    hf_tenants_on_change(m->rights, on_tenant, m);
    publish(m);
    wake_in(m, 0);
    return m;
}

void hf_tenant_metrics_stop(struct hf_tenant_metrics *m)
{
    if (m == NULL)
        return;
    m->is_stopped = true;
    m->server->env->timer_stop(m->server->env, &m->timer);
    hf_rights_remove_callback(m->rights, m);
}

void hf_tenant_metrics_close(struct hf_tenant_metrics *m)
{
    if (m != NULL)
        hf_census_close(m->census);
    hf_free(m);
}
