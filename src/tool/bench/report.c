/* report.c: prints the results of `holdfast bench` as a table, JSON or CSV. See bench.h. */
#include "base/json.h"
#include "bench/bench.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* If this program waits less than the rest of the time for its servers, it measures itself. */
#define BUSY_MAX    0.9
#define BUSY_MIN_NS 200000000u /* a shorter run is over before anybody waits */

static const struct {
    const char *title, *name; /* of a column, of a field */
    double share;
} shares[] = {{"P50", "p50_ms", 0.5},  {"P90", "p90_ms", 0.9},       {NULL, "p95_ms", 0.95},
              {"P99", "p99_ms", 0.99}, {"P99.9", "p99.9_ms", 0.999}, {"P99.99", "p99.99_ms", 0.9999}};
#define N_SHARES (sizeof shares / sizeof shares[0])

static double per_second(uint64_t n, uint64_t ns)
{
    return ns > 0 ? (double)n * 1e9 / (double)ns : 0;
}

/* 1,234,567 */
static const char *with_commas(char out[32], uint64_t n)
{
    char digits[24];
    size_t len = (size_t)snprintf(digits, sizeof digits, "%" PRIu64, n), at = 0;

    for (size_t i = 0; i < len; i++) {
        if (i > 0 && (len - i) % 3 == 0)
            out[at++] = ',';
        out[at++] = digits[i];
    }
    out[at] = 0;
    return out;
}

static void print(struct hf_buf *out)
{
    fwrite(out->data, 1, out->len, stdout);
    fflush(stdout);
    hf_buf_free(out);
}

static void put_json_name(struct hf_buf *out, const char *field, const char *name)
{
    hf_buf_printf(out, "\"%s\":", field);
    hf_json_string(out, hf_slice_str(name), HF_JSON_TOOL);
}

/* ---- the table ------------------------------------------------------------------------------------------------- */

static void put_header(struct hf_buf *out, const struct hf_bench_plan *plan)
{
    hf_buf_printf(out, "%-*s  %10s  %8s", (int)plan->name_width, "TEST", "REQUESTS/S", "MEAN");
    for (size_t i = 0; i < N_SHARES; i++)
        if (shares[i].title)
            hf_buf_printf(out, "  %8s", shares[i].title);
    hf_buf_printf(out, "  %8s  %8s\n", "MAX MS", "ERRORS");
}

/* Three digits that matter, and no more: 0.123, 12.3, 1230. */
static void put_ms(struct hf_buf *out, double ms)
{
    hf_buf_printf(out, "  %8.*f", ms < 10 ? 3 : ms < 100 ? 2 : ms < 1000 ? 1 : 0, ms);
}

static void put_row(struct hf_buf *out, const struct hf_bench_plan *plan, int indent, const char *name,
                    const struct hf_bench_part *part, uint64_t ns)
{
    const struct hf_bench_latency *l = &part->latency;
    int width = (int)plan->name_width;
    char number[32];

    if ((size_t)indent + strlen(name) > plan->name_width)
        hf_buf_printf(out, "%*s%s\n%-*s", indent, "", name, width, "");
    else
        hf_buf_printf(out, "%*s%-*s", indent, "", width - indent, name);
    hf_buf_printf(out, "  %10s", with_commas(number, (uint64_t)per_second(part->n_in_time, ns)));
    put_ms(out, hf_bench_latency_mean_ms(l));
    for (size_t i = 0; i < N_SHARES; i++)
        if (shares[i].title)
            put_ms(out, hf_bench_latency_ms(l, shares[i].share));
    put_ms(out, (double)l->most / 1e6);
    hf_buf_printf(out, "  %8s\n", with_commas(number, part->n_errors));
}

static void put_notes(struct hf_buf *out, const struct hf_bench_result *r)
{
    char a[32];

    for (uint32_t i = 0; i < r->n_words; i++)
        hf_buf_printf(out, "  %s errors %s, the first: %s\n", with_commas(a, r->errors[i].n), r->errors[i].word,
                      r->errors[i].text);
    if (r->n_unsent > 0)
        hf_buf_printf(out, "  %s requests were due but never sent: the rate was too high for these clients\n",
                      with_commas(a, r->n_unsent));
    if (r->n_unanswered > 0)
        hf_buf_printf(out, "  %s requests were still unanswered at the end\n", with_commas(a, r->n_unanswered));
    if (r->n_reconnects > 0)
        hf_buf_printf(out, "  %s new connections\n", with_commas(a, r->n_reconnects));
    if (r->busy > BUSY_MAX && r->ns >= BUSY_MIN_NS)
        hf_buf_printf(out,
                      "  this program was the bottleneck: it was busy %.0f %% of the time. Run several instances to "
                      "increase the load\n",
                      r->busy * 100);
}

static void put_text(struct hf_buf *out, const struct hf_bench_plan *plan, const struct hf_bench_result *r,
                     const struct hf_bench_load *load, const struct hf_bench_servers *servers, bool is_first)
{
    int indent = plan->side > 0 ? 2 : 0;

    if (is_first || plan->is_showing_seconds)
        put_header(out, plan);
    if (plan->side == 1)
        hf_buf_printf(out, "%s\n", plan->name);
    put_row(out, plan, indent, plan->side > 0 ? plan->server : plan->name, &r->all, r->ns);
    for (uint32_t i = 0; r->kinds && i < r->n_kinds; i++)
        put_row(out, plan, indent + 2, load->requests[i].name, &r->kinds[i], r->ns);
    for (uint32_t i = 0; r->servers && i < r->n_servers; i++)
        put_row(out, plan, indent + 2, servers->at[i].name, &r->servers[i], r->ns);
    put_notes(out, r);
}

/* What all tests have in common. */
void hf_bench_print_plan(const struct hf_bench_plan *plan)
{
    struct hf_buf out = {0};
    char text[64], number[32];

    if (plan->style == HF_TOOL_JSON || plan->style == HF_TOOL_CSV)
        return;
    hf_bench_distribution_name(&plan->distribution, text);
    if (plan->side == 0)
        hf_buf_printf(&out, "%s: ", plan->server);
    hf_buf_printf(&out, "%u clients, pipeline %u, %s keys (%s), ", plan->clients, plan->pipeline,
                  with_commas(number, plan->keys), text);
    hf_buf_printf(&out, "values of %s bytes", with_commas(number, plan->data_size));
    if (plan->rate > 0)
        hf_buf_printf(&out, ", %s requests per second", with_commas(number, plan->rate));
    hf_buf_put(&out, "\n\n", 2);
    print(&out);
}

/* ---- while it runs --------------------------------------------------------------------------------------------- */

static void put_second(struct hf_buf *out, const struct hf_bench_result *r)
{
    const struct hf_bench_latency *l = &r->now.latency;
    char rate[32];

    hf_buf_printf(out, " s  %10s/s  p50 %.2f  p99 %.2f  max %.2f ms", with_commas(rate, r->now.n_ok),
                  hf_bench_latency_ms(l, 0.5), hf_bench_latency_ms(l, 0.99), (double)l->most / 1e6);
    if (r->now.n_errors > 0)
        hf_buf_printf(out, "  errors %" PRIu64, r->now.n_errors);
}

/* Takes the place of the one before. */
static void put_live(struct hf_buf *out, const struct hf_bench_plan *plan, const struct hf_bench_result *r)
{
    uint64_t n_done = r->all.n_ok + r->all.n_errors;

    hf_buf_printf(out, "\r%.*s: ", HF_BENCH_NAME_WIDTH_MAX, plan->name);
    if (plan->requests > 0)
        hf_buf_printf(out, "%.0f %%, ", (double)n_done * 100 / (double)plan->requests);
    hf_buf_printf(out, "%" PRIu64, r->second);
    if (plan->ns > 0)
        hf_buf_printf(out, " of %.0f", (double)plan->ns / 1e9);
    put_second(out, r);
    hf_buf_printf(out, "\033[K");
}

static void put_json_second(struct hf_buf *out, const struct hf_bench_plan *plan, const struct hf_bench_result *r)
{
    const struct hf_bench_latency *l = &r->now.latency;

    hf_buf_put_u8(out, '{');
    put_json_name(out, "test", plan->name);
    hf_buf_printf(out,
                  ",\"second\":%" PRIu64 ",\"ok\":%" PRIu64 ",\"errors\":%" PRIu64
                  ",\"p50_ms\":%.3f,\"p99_ms\":%.3f,\"max_ms\":%.3f}\n",
                  r->second, r->now.n_ok, r->now.n_errors, hf_bench_latency_ms(l, 0.5), hf_bench_latency_ms(l, 0.99),
                  (double)l->most / 1e6);
}

void hf_bench_print_second(const struct hf_bench_plan *plan, const struct hf_bench_result *r)
{
    struct hf_buf out = {0};

    if (plan->is_showing_seconds) {
        if (plan->style == HF_TOOL_JSON) {
            put_json_second(&out, plan, r);
        } else {
            hf_buf_printf(&out, "%5" PRIu64, r->second);
            put_second(&out, r);
            hf_buf_put_u8(&out, '\n');
        }
        print(&out);
    } else if (plan->is_live) {
        put_live(&out, plan, r);
        fwrite(out.data, 1, out.len, stderr);
        hf_buf_free(&out);
    }
}

/* ---- for programs ---------------------------------------------------------------------------------------------- */

static void put_json_latency(struct hf_buf *out, const struct hf_bench_latency *l)
{
    hf_buf_printf(out, ",\"min_ms\":%.3f,\"mean_ms\":%.3f", (double)l->least / 1e6, hf_bench_latency_mean_ms(l));
    for (size_t i = 0; i < N_SHARES; i++)
        hf_buf_printf(out, ",\"%s\":%.3f", shares[i].name, hf_bench_latency_ms(l, shares[i].share));
    hf_buf_printf(out, ",\"max_ms\":%.3f", (double)l->most / 1e6);
}

static void put_json_part(struct hf_buf *out, const char *field, const char *name, const struct hf_bench_part *part,
                          uint64_t ns)
{
    hf_buf_put_u8(out, '{');
    put_json_name(out, field, name);
    hf_buf_printf(out, ",\"ok\":%" PRIu64 ",\"per_s\":%.1f,\"errors\":%" PRIu64, part->n_ok,
                  per_second(part->n_in_time, ns), part->n_errors);
    put_json_latency(out, &part->latency);
    hf_buf_put_u8(out, '}');
}

static void put_json(struct hf_buf *out, const struct hf_bench_plan *plan, const struct hf_bench_result *r,
                     const struct hf_bench_load *load, const struct hf_bench_servers *servers)
{
    char text[64];

    hf_buf_put_u8(out, '{');
    put_json_name(out, "test", plan->name);
    hf_buf_printf(out,
                  ",\"clients\":%u,\"pipeline\":%u,\"rate\":%" PRIu64 ",\"keys\":%" PRIu64 ",\"data_size\":%" PRIu64
                  ",\"seconds\":%.3f,\"ok\":%" PRIu64 ",\"per_s\":%.1f",
                  plan->clients, plan->pipeline, plan->rate, plan->keys, plan->data_size, (double)r->ns / 1e9,
                  r->all.n_ok, per_second(r->all.n_in_time, r->ns));
    put_json_latency(out, &r->all.latency);
    hf_buf_printf(out, ",\"unanswered\":%" PRIu64 ",\"unsent\":%" PRIu64 ",\"reconnects\":%" PRIu64 ",\"errors\":{",
                  r->n_unanswered, r->n_unsent, r->n_reconnects);
    for (uint32_t i = 0; i < r->n_words; i++) {
        if (i > 0)
            hf_buf_put_u8(out, ',');
        hf_json_string(out, hf_slice_str(r->errors[i].word), HF_JSON_TOOL);
        hf_buf_printf(out, ":%" PRIu64, r->errors[i].n);
    }
    hf_buf_put(out, "},", 2);
    put_json_name(out, "server", plan->server);
    hf_bench_distribution_name(&plan->distribution, text);
    hf_buf_printf(out, ",\"distribution\":\"%s\",\"seed\":%" PRIu64 ",\"client_busy\":%.3f,\"commands\":[", text,
                  plan->seed, r->busy);
    for (uint32_t i = 0; r->kinds && i < r->n_kinds; i++) {
        if (i > 0)
            hf_buf_put_u8(out, ',');
        put_json_part(out, "command", load->requests[i].name, &r->kinds[i], r->ns);
    }
    hf_buf_printf(out, "],\"nodes\":[");
    for (uint32_t i = 0; r->servers && i < r->n_servers; i++) {
        if (i > 0)
            hf_buf_put_u8(out, ',');
        put_json_part(out, "node", servers->at[i].name, &r->servers[i], r->ns);
    }
    hf_buf_put(out, "]}\n", 3);
}

static void put_csv_row(struct hf_buf *out, const struct hf_bench_plan *plan, const char *kind,
                        const struct hf_bench_part *part, uint64_t ns)
{
    const struct hf_bench_latency *l = &part->latency;
    const char *texts[] = {plan->name, plan->side > 0 ? " " : "", plan->side > 0 ? plan->server : "", *kind ? " " : "",
                           kind};

    hf_buf_put_u8(out, '"');
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        for (const char *p = texts[i]; *p; p++) {
            if (*p == '"')
                hf_buf_put_u8(out, '"');
            hf_buf_put_u8(out, (uint8_t)*p);
        }
    hf_buf_printf(out, "\",\"%.2f\",\"%.3f\",\"%.3f\",\"%.3f\",\"%.3f\",\"%.3f\",\"%.3f\",\"%" PRIu64 "\"\n",
                  per_second(part->n_in_time, ns), hf_bench_latency_mean_ms(l), (double)l->least / 1e6,
                  hf_bench_latency_ms(l, 0.5), hf_bench_latency_ms(l, 0.95), hf_bench_latency_ms(l, 0.99),
                  (double)l->most / 1e6, part->n_errors);
}

/* The columns of redis-benchmark, and the errors. */
static void put_csv(struct hf_buf *out, const struct hf_bench_plan *plan, const struct hf_bench_result *r,
                    const struct hf_bench_load *load, bool is_first)
{
    if (is_first)
        hf_buf_printf(out, "\"test\",\"rps\",\"avg_latency_ms\",\"min_latency_ms\",\"p50_latency_ms\","
                           "\"p95_latency_ms\",\"p99_latency_ms\",\"max_latency_ms\",\"errors\"\n");
    put_csv_row(out, plan, "", &r->all, r->ns);
    for (uint32_t i = 0; r->kinds && i < r->n_kinds; i++)
        put_csv_row(out, plan, load->requests[i].name, &r->kinds[i], r->ns);
}

void hf_bench_print_result(const struct hf_bench_plan *plan, const struct hf_bench_result *r,
                           const struct hf_bench_load *load, const struct hf_bench_servers *servers, bool is_first)
{
    struct hf_buf out = {0};

    if (plan->is_live)
        fprintf(stderr, "\r\033[K");
    if (plan->style == HF_TOOL_JSON)
        put_json(&out, plan, r, load, servers);
    else if (plan->style == HF_TOOL_CSV)
        put_csv(&out, plan, r, load, is_first);
    else
        put_text(&out, plan, r, load, servers, is_first);
    print(&out);
}
