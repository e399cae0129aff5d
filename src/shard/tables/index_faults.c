/* index_faults.c: reports what the leader's writers have found in computed indexes, and the duplicates that the
 * records of databases without a writer show. */
#include "acl/tenants.h"
#include "base/log.h"
#include "base/mem.h"
#include "dialect/computed.h"
#include "tables/writer.h"

/* At this interval, the faults of dropped databases are forgotten. */
#define SWEEP_MS 1000u
/* The records are read in steps, with a pause after the last database. */
#define SCAN_DATABASES 256u
#define SCAN_STEP_MS   1000u
#define SCAN_PAUSE_MS  60000u

struct index_fault {
    struct hf_table_link link; /* the hash is that of the name */
    uint64_t epoch;
    bool is_scanned; /* no writer has confirmed it */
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

static struct index_fault *find(const struct hf_sql_writers *all, struct hf_slice database)
{
    struct index_fault *f = hf_table_find(&all->index_faults.by_name, hf_crc32c(0, database.ptr, database.len));

    while (f != NULL && !hf_slice_eq(hf_slice(f->database, f->len), database))
        f = hf_table_find_next(&f->link);
    return f;
}

/* Returns the field of the log that identifies the database. The caller frees it. */
static char *field_of(const struct hf_sql_writers *all, struct hf_slice database)
{
    uint64_t realm = hf_realm_of_database(database);
    const struct hf_rights_tenant *tenant =
        realm != 0 && all->parts.rights != NULL ? hf_tenants_of_realm(all->parts.rights, realm) : NULL;
    struct hf_slice name = tenant != NULL ? hf_tenants_name(tenant) : database;

    return hf_asprintf("%s=%.*s", tenant != NULL ? "tenant" : "database", (int)name.len, (const char *)name.ptr);
}

static struct index_fault *add(struct hf_sql_writers *all, struct hf_slice database, uint64_t epoch, char *text)
{
    struct hf_index_faults *faults = &all->index_faults;
    struct index_fault *f = hf_calloc(1, sizeof *f + database.len);
    char *field = field_of(all, database);

    f->epoch = epoch;
    f->len = database.len;
    memcpy(f->database, database.ptr, f->len);
    hf_table_add(&faults->by_name, &f->link, hf_crc32c(0, database.ptr, database.len));
    hf_gauge_add(faults->gauge, 1);
    if (!hf_timer_is_active(&faults->timer))
        all->parts.env->timer_start(all->parts.env, &faults->timer, SWEEP_MS);
    for (char *c = text; *c != '\0'; c++) /* it contains names that users have chosen */
        if ((unsigned char)*c < ' ' || *c == '"' || *c == '\\')
            *c = '?';
    HF_LOG_WARN("sql", "an index needs attention", "%s fault=\"%s\"", field, text);
    hf_free(field);
    return f;
}

struct scanned_record {
    char name[HF_PAGES_NAME_MAX + 1];
    uint64_t epoch;
    bool is_read, has_duplicates;
};

struct record_scan {
    struct hf_job job;
    struct hf_sql_writers *all;
    struct hf_pages *pages;
    uint64_t term;
    bool has_names; /* those of the faults, instead of the next ones in the catalog */
    char from[HF_PAGES_NAME_MAX + 1], next[HF_PAGES_NAME_MAX + 1];
    size_t n;
    struct scanned_record records[SCAN_DATABASES];
};

static bool add_name(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    struct record_scan *scan = data;

    (void)info;
    memcpy(scan->n < SCAN_DATABASES ? scan->records[scan->n++].name : scan->next, name.ptr, name.len);
    return scan->next[0] == '\0';
}

static void run_scan(struct hf_job *job)
{
    struct record_scan *scan = job->data;
    uint8_t page[HF_PAGE_BYTES];

    if (!scan->has_names && hf_pages_visit_with_realms(scan->pages, hf_slice_str(scan->from), add_name, scan) != 0)
        return;
    for (struct scanned_record *r = scan->records; r < scan->records + scan->n; r++) {
        struct hf_pages_snapshot *snapshot = NULL;

        r->is_read = hf_pages_open(scan->pages, hf_slice_str(r->name), true, &snapshot) == 0 &&
                     hf_pages_read(snapshot, 1, page) == 0;
        if (r->is_read) {
            r->epoch = snapshot->epoch;
            r->has_duplicates = (hf_computed_load(page).flags & HF_COMPUTED_DUPLICATES) != 0;
        }
        hf_pages_release(snapshot);
    }
}

/* A record may have been outdated when it was read, so each pass rechecks it, and a writer's result wins. */
static void on_scanned(struct hf_job *job)
{
    struct record_scan *scan = job->data;
    struct hf_sql_writers *all = scan->all;
    char text[] = "rows have become equal in a unique index; holdfast check names the table";

    for (const struct scanned_record *r = scan->records; r < scan->records + scan->n && scan->term == all->term; r++) {
        struct hf_slice name = hf_slice_str(r->name);
        struct index_fault *f = find(all, name);

        if (f == NULL && r->has_duplicates && hf_sql_writers_find(all, name) == NULL)
            add(all, name, r->epoch, text)->is_scanned = true;
        else if (f != NULL && f->is_scanned && r->is_read && !r->has_duplicates)
            forget(all, f);
    }
    /* Of a large catalog, only the databases with faults are read again, so idle ones cause no lasting work. */
    if (scan->term == all->term) {
        all->index_faults.has_scanned_all |= scan->from[0] != '\0' && scan->next[0] == '\0';
        memcpy(all->index_faults.scan_from, scan->next, sizeof scan->next);
        all->parts.env->timer_start(all->parts.env, &all->index_faults.scan_timer,
                                    scan->next[0] != '\0' ? SCAN_STEP_MS : SCAN_PAUSE_MS);
    }
    hf_free(scan);
}

/* With more faults than fit, it takes a random part. */
static void add_faults(struct record_scan *scan)
{
    const struct hf_table *faults = &scan->all->index_faults.by_name;
    uint64_t n_left = faults->n;

    scan->has_names = true;
    for (struct index_fault *f = hf_table_first(faults); f != NULL && n_left != 0; f = hf_table_next(faults, &f->link))
        if (hf_prng_next(&scan->all->prng) % n_left-- < SCAN_DATABASES - scan->n)
            (void)add_name(scan, hf_slice(f->database, f->len), NULL);
}

static void start_scan(struct hf_timer *timer)
{
    struct hf_sql_writers *all = timer->data;
    struct hf_pages_totals totals = hf_pages_totals(hf_state_pages(all->parts.state));
    struct record_scan *scan;

    if (totals.default_pages == 0 && totals.version == 0) {
        all->parts.env->timer_start(all->parts.env, timer, SCAN_PAUSE_MS);
        return;
    }
    scan = hf_calloc(1, sizeof *scan);
    scan->job = (struct hf_job){.data = scan, .run = run_scan, .done = on_scanned, .payer = HF_PAYER_NODE};
    scan->all = all;
    scan->pages = hf_state_pages(all->parts.state);
    scan->term = all->term;
    memcpy(scan->from, all->index_faults.scan_from, sizeof scan->from);
    (void)add_name(scan, hf_slice_str(HF_PAGES_DEFAULT), NULL);
    if (all->index_faults.has_scanned_all)
        add_faults(scan);
    hf_worker_submit(all->parts.env, &all->closer, &scan->job);
}

void hf_index_faults_update(const struct hf_sql_writer *s)
{
    struct hf_index_faults *faults = &s->all->index_faults;
    struct hf_engine_indexes report;
    struct index_fault *f;

    if (s->all->term == 0 || !hf_engine_report_indexes(s->job.engine, &report))
        return;
    hf_counter_add(faults->verified_total, report.n_verified);
    hf_counter_add(faults->rebuilt_total, report.n_rebuilt);
    if (report.n_verified != 0 && report.n_rebuilt != 0) {
        char *field = field_of(s->all, s->database);

        HF_LOG_INFO("sql", "indexes were rebuilt for the SQLite of this node", "%s tables=%u", field, report.n_rebuilt);
        hf_free(field);
    }
    f = find(s->all, s->database);
    if (f != NULL && (report.fault[0] == '\0' || f->is_scanned || f->epoch != s->epoch)) {
        forget(s->all, f);
        f = NULL;
    }
    if (f == NULL && report.fault[0] != '\0')
        (void)add(s->all, s->database, s->epoch, report.fault);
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
    all->parts.env->timer_stop(all->parts.env, &all->index_faults.scan_timer);
    all->index_faults.scan_from[0] = '\0';
    all->index_faults.has_scanned_all = false;
    if (all->term != 0)
        all->parts.env->timer_start(all->parts.env, &all->index_faults.scan_timer, SCAN_STEP_MS);
}

void hf_index_faults_init(struct hf_sql_writers *all)
{
    struct hf_index_faults *faults = &all->index_faults;
    struct hf_stats *stats = all->parts.stats;

    faults->timer = (struct hf_timer){.data = all, .cb = sweep};
    faults->scan_timer = (struct hf_timer){.data = all, .cb = start_scan};
    faults->verified_total = hf_stats_counter(stats, "sql_index_verifications_total", NULL,
                                              "SQL tables whose computed indexes the leader has verified");
    faults->rebuilt_total = hf_stats_counter(stats, "sql_index_rebuilds_total", NULL,
                                             "SQL tables whose computed indexes the leader has rebuilt");
    faults->gauge =
        hf_stats_gauge(stats, "sql_index_faults", NULL,
                       "SQL databases with duplicates in a unique index, or with an index that cannot be rebuilt");
}
