/* report.c: HF.TOP, HF.HOTKEYS and the metrics of the load. */
#include "load/internal.h"

#include "base/mem.h"
#include "base/series.h"
#include "map/slots.h"

#include <stdio.h>
#include <stdlib.h>

#define SERIES_MAX 10u /* of one metric */

#define METRICS(label, whom)                                                                                           \
    label,                                                                                                             \
    {                                                                                                                  \
        {"top_" label "_requests", "Requests in a minute, for the ten " whom " with the most"},                        \
            {"top_" label "_bytes", "Bytes in a minute, for the ten " whom " with the most"},                          \
            {"top_" label "_busy_us", "Run time in a minute, for the ten " whom " with the most"},                     \
    }

static const struct {
    const char *field, *label;
    struct {
        const char *name, *help;
    } metrics[HF_QUANTITIES];
} kinds[LOAD_KINDS] = {
    {"users", METRICS("user", "users")},       {"databases", METRICS("database", "SQL databases")},
    {"topics", METRICS("topic", "topics")},    {"keys", METRICS("slot", "slots of busy keys")},
    {"tenants", METRICS("tenant", "tenants")},
};

struct ranking {
    double seconds;
    uint32_t n;
    struct load_row rows[2 * LOAD_ROWS];
    struct rank {
        double amount;
        uint32_t row;
    } order[2 * LOAD_ROWS];
    char slots[2 * LOAD_ROWS][24];
};

static double seconds_of(const struct hf_load *load)
{
    return (double)(load->env->boot_ms(load->env) - load->before->began_ms + 1) / 1000;
}

/* The caller frees the result. */
static struct ranking *list_rows(const struct hf_load *load, int kind)
{
    struct ranking *r = hf_malloc(sizeof *r);

    r->seconds = seconds_of(load);
    r->n = load_table_join(&load->now->tables[kind], &load->before->tables[kind], r->rows);
    return r;
}

static int compare_ranks(const void *left, const void *right)
{
    const struct rank *a = left, *b = right;

    return a->amount < b->amount ? 1 : a->amount > b->amount ? -1 : (int)a->row - (int)b->row;
}

/* Fills r->order with the rows that have the most of a quantity, and returns their number. */
static uint32_t rank_by(struct ranking *r, int quantity, uint32_t n_max)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < r->n; i++)
        if (r->rows[i].sums.of[quantity] > 0)
            r->order[n++] = (struct rank){r->rows[i].sums.of[quantity], i};
    qsort(r->order, n, sizeof *r->order, compare_ranks);
    return n < n_max ? n : n_max;
}

uint32_t hf_load_busiest_tenants(const struct hf_load *load, struct hf_slice *names, uint32_t n_max)
{
    struct ranking *r = list_rows(load, LOAD_TENANTS);
    uint32_t n = rank_by(r, HF_QUANTITY_NS, n_max);

    for (uint32_t i = 0; i < n; i++)
        names[i] = r->rows[r->order[i].row].name;
    hf_free(r);
    return n;
}

/* ---- replies ------------------------------------------------------------------------------------- */

static void reply_int(struct hf_reply *out, const char *name, int64_t value)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, value);
}

static void reply_rate(struct hf_reply *out, const char *name, double rate, int decimals)
{
    char text[48];

    snprintf(text, sizeof text, "%.*f", decimals, rate > 0 ? rate : 0);
    hf_reply_bulk_str(out, name);
    hf_reply_double_text(out, hf_slice_str(text));
}

static void reply_requests(struct hf_reply *out, const struct load_sums *sums, double seconds, int decimals)
{
    reply_rate(out, "reads", (sums->of[HF_QUANTITY_REQUESTS] - sums->writes) / seconds, decimals);
    reply_rate(out, "writes", sums->writes / seconds, decimals);
}

static void reply_tenant(struct hf_reply *out, const struct load_row *row)
{
    if (row->tenant.len == 0)
        return;
    hf_reply_bulk_str(out, "tenant");
    hf_reply_bulk(out, row->tenant);
}

static void reply_kind(const struct hf_load *load, int kind, uint32_t n_max, struct hf_reply *out)
{
    struct ranking *r = list_rows(load, kind);
    bool is_chosen[2 * LOAD_ROWS] = {0};
    uint32_t chosen[2 * LOAD_ROWS] = {0}, n = 0;

    for (int q = 0; q < HF_QUANTITIES; q++) {
        for (uint32_t i = 0, end = rank_by(r, q, n_max); i < end; i++) {
            if (!is_chosen[r->order[i].row])
                chosen[n++] = r->order[i].row;
            is_chosen[r->order[i].row] = true;
        }
    }
    hf_reply_bulk_str(out, kinds[kind].field);
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++) {
        const struct load_row *row = &r->rows[chosen[i]];

        hf_reply_map(out, 5u + (kind == LOAD_KEYS) + (row->tenant.len != 0));
        hf_reply_bulk_str(out, "name");
        hf_reply_bulk(out, row->name);
        if (kind == LOAD_KEYS)
            reply_int(out, "database", row->database);
        reply_requests(out, &row->sums, r->seconds, 3);
        reply_rate(out, "bytes", row->sums.of[HF_QUANTITY_BYTES] / r->seconds, 1);
        reply_rate(out, "busy", row->sums.of[HF_QUANTITY_NS] / 1e9 / r->seconds, 6);
        reply_tenant(out, row);
    }
    hf_free(r);
}

void hf_load_reply_top(const struct hf_load *load, uint32_t n_max, uint32_t n_more, struct hf_reply *out)
{
    hf_reply_map(out, 1 + LOAD_KINDS + n_more);
    reply_int(out, "seconds", (int64_t)seconds_of(load));
    for (int kind = 0; kind < LOAD_KINDS; kind++)
        reply_kind(load, kind, n_max, out);
}

void hf_load_reply_hot_keys(const struct hf_load *load, uint32_t n_max, struct hf_reply *out)
{
    struct ranking *r = list_rows(load, LOAD_KEYS);
    uint32_t n = rank_by(r, HF_QUANTITY_REQUESTS, n_max);

    hf_reply_map(out, 3);
    reply_int(out, "seconds", (int64_t)r->seconds);
    reply_int(out, "commands", (int64_t)(load->now->n_commands + load->before->n_commands));
    hf_reply_bulk_str(out, "keys");
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++) {
        const struct load_row *row = &r->rows[r->order[i].row];

        hf_reply_map(out, 4u + (row->tenant.len != 0));
        hf_reply_bulk_str(out, "key");
        hf_reply_bulk(out, row->name);
        reply_int(out, "database", row->database);
        reply_requests(out, &row->sums, r->seconds, 1);
        reply_tenant(out, row);
    }
    hf_free(r);
}

/* ---- metrics ------------------------------------------------------------------------------------- */

static int compare_names(const void *left, const void *right)
{
    const struct load_row *a = left, *b = right;

    return hf_slice_cmp(a->name, b->name);
}

/* The metrics need no login, and a key can contain a secret such as the token of a session. */
static void replace_keys_with_slots(struct ranking *r)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < r->n; i++) {
        struct load_row *row = &r->rows[i];
        uint32_t slot = hf_hash_slot(row->tenant.len != 0 ? row->tenant : row->name);

        row->name = hf_slice(r->slots[i], hf_format_int64(r->slots[i], slot));
    }
    qsort(r->rows, r->n, sizeof *r->rows, compare_names);
    for (uint32_t i = 0; i < r->n; i++) {
        if (n != 0 && hf_slice_eq(r->rows[n - 1].name, r->rows[i].name))
            load_sums_add(&r->rows[n - 1].sums, &r->rows[i].sums);
        else
            r->rows[n++] = r->rows[i];
    }
    r->n = n;
}

/* Drops the rows of tenants: a monitoring system must not receive the names that they have chosen (R671). */
static void keep_root(struct ranking *r)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < r->n; i++)
        if (r->rows[i].tenant.len == 0)
            r->rows[n++] = r->rows[i];
    r->n = n;
}

void hf_load_measure(const struct hf_load *load, struct hf_stats *stats)
{
    for (int kind = 0; kind < LOAD_KINDS; kind++) {
        struct ranking *r = list_rows(load, kind);

        if (kind == LOAD_KEYS)
            replace_keys_with_slots(r);
        else
            keep_root(r);
        for (int q = 0; q < HF_QUANTITIES; q++) {
            double scale = 60 / r->seconds / (q == HF_QUANTITY_NS ? 1000 : 1);
            uint32_t n = rank_by(r, q, SERIES_MAX);
            struct hf_sample samples[SERIES_MAX] = {0};

            for (uint32_t i = 0; i < n; i++)
                samples[i] = (struct hf_sample){r->rows[r->order[i].row].name, (int64_t)(r->order[i].amount * scale)};
            hf_stats_set_series(stats, kinds[kind].metrics[q].name, kinds[kind].label, kinds[kind].metrics[q].help,
                                samples, n);
        }
        hf_free(r);
    }
}
