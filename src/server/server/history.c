/* history.c: samples the node's metrics. Counters and histograms only grow, so a row holds their change since the
 * previous row. */
#include "server/history.h"

#include "base/mem.h"
#include "command/metrics.h"
#include "command/status.h"

#include <string.h>

#define NOTHING INT64_MIN /* a figure that was not measured */

enum column {
    READS,
    WRITES,
    ERRORS,
    CLIENTS,
    MEMORY,
    JOURNAL,
    DISK_FREE,
    LAG,
    CLOCK,
    STAGES, /* from here on p50 and p99 of each stage by turns */
};

enum stage { REQUEST, COMMIT, SYNC, APPLY, FLUSH, N_STAGES };

#define N_COLUMNS (STAGES + 2 * N_STAGES)

static const char *const names[N_COLUMNS] = {
    "reads",    "writes",    "errors",      "clients",     "memory_bytes", "journal_bytes", "disk_free_bytes",
    "lag",      "clock_ms",  "request_p50", "request_p99", "commit_p50",   "commit_p99",    "sync_p50",
    "sync_p99", "apply_p50", "apply_p99",   "flush_p50",   "flush_p99"};

/* NULL: the sum over commands, see add_command. */
static const char *const histograms[N_STAGES] = {NULL, "propose_commit_us", "journal_sync_us", "propose_apply_us",
                                                 "store_commit_us"};

/* What only grows, at the last row. */
struct totals {
    uint64_t reads, writes, errors;
    struct hf_histogram stages[N_STAGES];
};

struct hf_history {
    struct hf_env *env;
    struct hf_stats *stats;
    struct hf_node_status *(*status)(void *data);
    void *data;
    struct hf_timer timer;
    struct totals before, now;
    uint64_t row_ms; /* of the last row: boot clock, and wall clock */
    int64_t end_ms;
    uint32_t n, next;
    int64_t rows[HF_HISTORY_ROWS][N_COLUMNS];
};

/* ---- totals -------------------------------------------------------------------------------------- */

static void add_histogram(void *arg, const char *labels, const struct hf_histogram *h)
{
    struct hf_histogram *sum = arg;

    (void)labels;
    for (size_t i = 0; i < HF_HISTOGRAM_BUCKETS; i++)
        sum->bucket[i] += h->bucket[i];
    sum->max_us = h->max_us > sum->max_us ? h->max_us : sum->max_us;
}

/* Commands about keys; those that may wait for one as long as they like say nothing about latency. */
static void add_command(void *arg, const char *labels, const struct hf_histogram *h)
{
    struct totals *t = arg;
    const char *name = strchr(labels, '"') + 1;
    const struct hf_command *row = hf_command_find_full(hf_slice(name, strlen(name) - 1));

    if (row == NULL || row->flags & HF_CMD_NOGATE)
        return;
    if (row->flags & HF_CMD_READ || row->special == HF_SPECIAL_READ)
        t->reads += h->count;
    else if (row->flags & HF_CMD_WRITE || row->special == HF_SPECIAL_EXEC || row->special == HF_SPECIAL_IMPORT)
        t->writes += h->count;
    else
        return;
    if (row->waits == NULL)
        add_histogram(&t->stages[REQUEST], labels, h);
}

static void find_totals(struct hf_history *h, struct totals *t)
{
    memset(t, 0, sizeof *t);
    hf_stats_histograms(h->stats, "command_duration_us", add_command, t);
    for (int i = 0; i < N_STAGES; i++)
        if (histograms[i] != NULL)
            hf_stats_histograms(h->stats, histograms[i], add_histogram, &t->stages[i]);
    t->errors = hf_counter_get(hf_stats_counter(h->stats, HF_METRIC_ERRORS, NULL, "Error replies to clients"));
}

/* ---- rows ---------------------------------------------------------------------------------------- */

static int64_t *new_row(struct hf_history *h)
{
    int64_t *row = h->rows[h->next];

    h->next = (h->next + 1) % HF_HISTORY_ROWS;
    h->n += h->n < HF_HISTORY_ROWS;
    for (int i = 0; i < N_COLUMNS; i++)
        row[i] = NOTHING;
    return row;
}

static int64_t rate(uint64_t now, uint64_t before, uint64_t ms)
{
    return (int64_t)(((now - before) * 1000 + ms / 2) / ms);
}

static void put_stage(int64_t *row, const struct hf_histogram *now, const struct hf_histogram *before)
{
    struct hf_histogram since = {.max_us = now->max_us};
    bool is_empty = true;

    for (size_t i = 0; i < HF_HISTOGRAM_BUCKETS; i++) {
        since.bucket[i] = now->bucket[i] - before->bucket[i];
        is_empty = is_empty && since.bucket[i] == 0;
    }
    if (is_empty)
        return;
    row[0] = (int64_t)hf_histogram_quantile(&since, 0.5);
    row[1] = (int64_t)hf_histogram_quantile(&since, 0.99);
}

static void put_row(struct hf_history *h, uint64_t ms)
{
    int64_t *row = new_row(h);
    struct hf_node_status *st = h->status(h->data);

    find_totals(h, &h->now);
    row[READS] = rate(h->now.reads, h->before.reads, ms);
    row[WRITES] = rate(h->now.writes, h->before.writes, ms);
    row[ERRORS] = rate(h->now.errors, h->before.errors, ms);
    row[CLIENTS] = (int64_t)st->connected_clients;
    row[MEMORY] = (int64_t)st->rss_bytes;
    row[JOURNAL] = (int64_t)st->journal_bytes;
    if (st->disk_free_bytes != 0) /* not looked at yet */
        row[DISK_FREE] = (int64_t)st->disk_free_bytes;
    row[LAG] = st->commit_index > st->applied_index ? (int64_t)(st->commit_index - st->applied_index) : 0;
    row[CLOCK] = hf_gauge_get(hf_stats_gauge(h->stats, HF_METRIC_CLOCK, NULL, HF_METRIC_CLOCK_HELP));
    hf_free(st);
    for (int i = 0; i < N_STAGES; i++)
        put_stage(row + STAGES + 2 * i, &h->now.stages[i], &h->before.stages[i]);
    h->before = h->now;
}

/* A machine that slept, or a node that was stopped, has rows without figures for that time. */
static void on_timer(struct hf_timer *timer)
{
    struct hf_history *h = timer->data;
    uint64_t now_ms = h->env->boot_ms(h->env), ms = now_ms - h->row_ms;

    for (uint64_t i = 1; i < ms / HF_HISTORY_STEP_MS && i <= HF_HISTORY_ROWS; i++)
        (void)new_row(h);
    put_row(h, ms);
    h->row_ms = now_ms;
    h->end_ms = h->env->wall_ms(h->env);
    h->env->timer_start(h->env, timer, HF_HISTORY_STEP_MS);
}

void hf_history_reply(const struct hf_history *h, uint32_t seconds, struct hf_reply *out)
{
    uint32_t n = (seconds * 1000 + HF_HISTORY_STEP_MS - 1) / HF_HISTORY_STEP_MS;

    if (n > h->n)
        n = h->n;
    hf_reply_map(out, 4);
    hf_reply_bulk_str(out, "step");
    hf_reply_int(out, HF_HISTORY_STEP_MS / 1000);
    hf_reply_bulk_str(out, "end");
    hf_reply_int(out, h->end_ms);
    hf_reply_bulk_str(out, "columns");
    hf_reply_array(out, N_COLUMNS);
    for (int i = 0; i < N_COLUMNS; i++)
        hf_reply_bulk_str(out, names[i]);
    hf_reply_bulk_str(out, "rows");
    hf_reply_array(out, n);
    for (uint32_t left = n; left > 0; left--) {
        const int64_t *row = h->rows[(h->next + HF_HISTORY_ROWS - left) % HF_HISTORY_ROWS];

        hf_reply_array(out, N_COLUMNS);
        for (int i = 0; i < N_COLUMNS; i++) {
            if (row[i] == NOTHING)
                hf_reply_null(out);
            else
                hf_reply_int(out, row[i]);
        }
    }
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct hf_history *hf_history_open(struct hf_env *env, struct hf_stats *stats,
                                   struct hf_node_status *(*status)(void *data), void *data)
{
    struct hf_history *h = hf_calloc(1, sizeof *h);

    h->env = env;
    h->stats = stats;
    h->status = status;
    h->data = data;
    h->timer = (struct hf_timer){.data = h, .cb = on_timer};
    h->row_ms = env->boot_ms(env);
    h->end_ms = env->wall_ms(env);
    find_totals(h, &h->before);
    env->timer_start(env, &h->timer, HF_HISTORY_STEP_MS);
    return h;
}

void hf_history_close(struct hf_history *h)
{
    if (h == NULL)
        return;
    h->env->timer_stop(h->env, &h->timer);
    hf_free(h);
}
