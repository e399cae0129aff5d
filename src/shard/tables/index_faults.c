/* index_faults.c: reports what the leader's writers have found in computed indexes. */
#include "base/log.h"
#include "base/mem.h"
#include "tables/writer.h"

/* At this interval, the faults of dropped databases are forgotten. */
#define SWEEP_MS 1000u

struct index_fault {
    struct hf_table_link link; /* the hash is that of the name */
    uint64_t epoch;
    size_t len;
    char database[];
};

static void forget(struct hf_sql_writers *all, struct index_fault *f)
{
    hf_table_remove(&all->index_faults.by_name, &f->link);
    hf_gauge_add(all->index_faults.gauge, -1);
    hf_free(f);
}

static void sweep(struct hf_timer *timer)
{
    struct hf_sql_writers *all = timer->data;
    const struct hf_table *faults = &all->index_faults.by_name;

    for (struct index_fault *f = hf_table_first(faults), *next; f != NULL; f = next) {
        struct hf_pages_snapshot *snapshot = NULL;
        int rc = hf_pages_open(hf_state_pages(all->parts.state), hf_slice(f->database, f->len), false, &snapshot);

        next = hf_table_next(faults, &f->link);
        if (rc == HF_E_NOENT || (rc == 0 && snapshot->epoch != f->epoch))
            forget(all, f);
        hf_pages_release(snapshot);
    }
    if (faults->n != 0)
        all->parts.env->timer_start(all->parts.env, timer, SWEEP_MS);
}

static void add(const struct hf_sql_writer *s, uint64_t hash, char *text)
{
    struct hf_index_faults *faults = &s->all->index_faults;
    struct index_fault *f = hf_malloc(sizeof *f + s->database.len);

    f->epoch = s->epoch;
    f->len = s->database.len;
    memcpy(f->database, s->name, f->len);
    hf_table_add(&faults->by_name, &f->link, hash);
    hf_gauge_add(faults->gauge, 1);
    if (!hf_timer_is_active(&faults->timer))
        s->all->parts.env->timer_start(s->all->parts.env, &faults->timer, SWEEP_MS);
    for (char *c = text; *c != '\0'; c++) /* it contains names that users have chosen */
        if ((unsigned char)*c < ' ' || *c == '"' || *c == '\\')
            *c = '?';
    HF_LOG_WARN("sql", "an index needs attention", "database=%.*s fault=\"%s\"", (int)f->len, f->database, text);
}

void hf_index_faults_update(const struct hf_sql_writer *s)
{
    struct hf_index_faults *faults = &s->all->index_faults;
    struct hf_engine_indexes report;
    struct index_fault *f;
    uint64_t hash;

    if (s->all->term == 0 || !hf_engine_report_indexes(s->job.engine, &report))
        return;
    hf_counter_add(faults->verified_total, report.n_verified);
    hf_counter_add(faults->rebuilt_total, report.n_rebuilt);
    if (report.n_verified != 0 && report.n_rebuilt != 0)
        HF_LOG_INFO("sql", "indexes were rebuilt for the SQLite of this node", "database=%.*s tables=%u",
                    (int)s->database.len, s->name, report.n_rebuilt);
    hash = hf_crc32c(0, s->name, s->database.len);
    f = hf_table_find(&faults->by_name, hash);
    while (f != NULL && !hf_slice_eq(hf_slice(f->database, f->len), s->database))
        f = hf_table_find_next(&f->link);
    if (f != NULL && (report.fault[0] == '\0' || f->epoch != s->epoch)) {
        forget(s->all, f);
        f = NULL;
    }
    if (f == NULL && report.fault[0] != '\0')
        add(s, hash, report.fault);
}

void hf_index_faults_clear(struct hf_sql_writers *all)
{
    struct hf_table *faults = &all->index_faults.by_name;

    for (struct index_fault *f = hf_table_first(faults), *next; f != NULL; f = next) {
        next = hf_table_next(faults, &f->link);
        forget(all, f);
    }
    hf_table_free(faults);
    all->parts.env->timer_stop(all->parts.env, &all->index_faults.timer);
}

void hf_index_faults_init(struct hf_sql_writers *all)
{
    struct hf_index_faults *faults = &all->index_faults;
    struct hf_stats *stats = all->parts.stats;

    faults->timer = (struct hf_timer){.data = all, .cb = sweep};
    faults->verified_total = hf_stats_counter(stats, "sql_index_verifications_total", NULL,
                                              "SQL tables whose computed indexes the leader has verified");
    faults->rebuilt_total = hf_stats_counter(stats, "sql_index_rebuilds_total", NULL,
                                             "SQL tables whose computed indexes the leader has rebuilt");
    faults->gauge =
        hf_stats_gauge(stats, "sql_index_faults", NULL,
                       "SQL databases with duplicates in a unique index, or with an index that cannot be rebuilt");
}
