/* report.c: prints the results of `holdfast bench` as a table, JSON or CSV. See bench.h. */
#include "bench/bench.h"
#include "tool/json.h"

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

static json_t *second_json(const struct hf_bench_plan *plan, const struct hf_bench_result *r)
{
    const struct hf_bench_latency *l = &r->now.latency;

    return HF_JSON_OBJECT(JSON("test", plan->name), JSON("second", r->second), JSON("ok", r->now.n_ok),
                          JSON("errors", r->now.n_errors),
                          JSON("p50_ms", hf_json_fixed(hf_bench_latency_ms(l, 0.5), 3)),
                          JSON("p99_ms", hf_json_fixed(hf_bench_latency_ms(l, 0.99), 3)),
                          JSON("max_ms", hf_json_fixed((double)l->most / 1e6, 3)));
}

void hf_bench_print_second(const struct hf_bench_plan *plan, const struct hf_bench_result *r)
{
    struct hf_buf out = {0};

    if (plan->is_showing_seconds) {
        if (plan->style == HF_TOOL_JSON) {
            hf_json_put(&out, second_json(plan, r));
        } else {
            hf_buf_printf(&out, "%5" PRIu64, r->second);
            put_second(&out, r);
        }
        hf_buf_put_u8(&out, '\n');
        print(&out);
    } else if (plan->is_live) {
        put_live(&out, plan, r);
        fwrite(out.data, 1, out.len, stderr);
        hf_buf_free(&out);
    }
}

/* ---- for programs ---------------------------------------------------------------------------------------------- */

static json_t *add_latency(json_t *json, const struct hf_bench_latency *l)
{
    HF_JSON_ADD(json, JSON("min_ms", hf_json_fixed((double)l->least / 1e6, 3)),
                JSON("mean_ms", hf_json_fixed(hf_bench_latency_mean_ms(l), 3)));
    for (size_t i = 0; i < N_SHARES; i++)
        HF_JSON_ADD(json, JSON(shares[i].name, hf_json_fixed(hf_bench_latency_ms(l, shares[i].share), 3)));
    return HF_JSON_ADD(json, JSON("max_ms", hf_json_fixed((double)l->most / 1e6, 3)));
}

static json_t *part_json(const char *field, const char *name, const struct hf_bench_part *part, uint64_t ns)
{
    json_t *json = HF_JSON_OBJECT(JSON(field, name), JSON("ok", part->n_ok),
                                  JSON("per_s", hf_json_fixed(per_second(part->n_in_time, ns), 1)),
                                  JSON("errors", part->n_errors));

    return add_latency(json, &part->latency);
}

static void put_json(struct hf_buf *out, const struct hf_bench_plan *plan, const struct hf_bench_result *r,
                     const struct hf_bench_load *load, const struct hf_bench_servers *servers)
{
    json_t *errors = json_object(), *commands = json_array(), *nodes = json_array(), *json;
    char text[64];

    for (uint32_t i = 0; i < r->n_words; i++) {
        struct hf_buf word = {0}; /* a name must be UTF-8 */

        hf_tool_put_printable(&word, hf_slice_str(r->errors[i].word));
        hf_buf_put_u8(&word, 0);
        HF_JSON_ADD(errors, JSON((const char *)word.data, r->errors[i].n));
        hf_buf_free(&word);
    }
    for (uint32_t i = 0; r->kinds && i < r->n_kinds; i++)
        json_array_append_new(commands, part_json("command", load->requests[i].name, &r->kinds[i], r->ns));
    for (uint32_t i = 0; r->servers && i < r->n_servers; i++)
        json_array_append_new(nodes, part_json("node", servers->at[i].name, &r->servers[i], r->ns));
    hf_bench_distribution_name(&plan->distribution, text);
    json = HF_JSON_OBJECT(JSON("test", plan->name), JSON("clients", plan->clients), JSON("pipeline", plan->pipeline),
                          JSON("rate", plan->rate), JSON("keys", plan->keys), JSON("data_size", plan->data_size),
                          JSON("seconds", hf_json_fixed((double)r->ns / 1e9, 3)), JSON("ok", r->all.n_ok),
                          JSON("per_s", hf_json_fixed(per_second(r->all.n_in_time, r->ns), 1)));
    HF_JSON_ADD(add_latency(json, &r->all.latency), JSON("unanswered", r->n_unanswered), JSON("unsent", r->n_unsent),
                JSON("reconnects", r->n_reconnects), JSON("errors", errors), JSON("server", plan->server),
                JSON("distribution", text), JSON("seed", plan->seed), JSON("client_busy", hf_json_fixed(r->busy, 3)),
                JSON("commands", commands), JSON("nodes", nodes));
    hf_json_put(out, json);
    hf_buf_put_u8(out, '\n');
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
