/* result.c: records the latencies and errors of `holdfast bench`. See bench.h. */
#include "base/mem.h"
#include "bench/bench.h"

#include <stdio.h>
#include <string.h>

/* ---- latencies ----------------------------------------------------------------------------------------------- */

/* Below 128 ns each has a bucket; above, each power of two has 128 of equal width. */
static uint32_t bucket_of(uint64_t ns)
{
    uint32_t shift;

    if (ns < 128)
        return (uint32_t)ns;
    shift = 56 - (uint32_t)__builtin_clzll(ns);
    return shift * 128 + (uint32_t)(ns >> shift);
}

static uint64_t greatest_of(uint32_t bucket)
{
    uint32_t shift = bucket < 256 ? 0 : bucket / 128 - 1;

    return ((uint64_t)(bucket - shift * 128 + 1) << shift) - 1;
}

void hf_bench_latency_add(struct hf_bench_latency *l, uint64_t ns, uint64_t times)
{
    l->bucket[bucket_of(ns)] += times;
    l->sum += ns * times;
    if (l->n == 0 || ns < l->least)
        l->least = ns;
    l->n += times;
    if (ns > l->most)
        l->most = ns;
}

void hf_bench_latency_merge(struct hf_bench_latency *l, const struct hf_bench_latency *other)
{
    if (other->n == 0)
        return;
    for (uint32_t i = 0; i < HF_BENCH_BUCKETS; i++)
        l->bucket[i] += other->bucket[i];
    l->sum += other->sum;
    l->least = l->n == 0 || other->least < l->least ? other->least : l->least;
    l->most = other->most > l->most ? other->most : l->most;
    l->n += other->n;
}

double hf_bench_latency_ms(const struct hf_bench_latency *l, double share)
{
    double want = share * (double)l->n;
    uint64_t seen = 0;

    for (uint32_t i = 0; i < HF_BENCH_BUCKETS && l->n > 0; i++) {
        seen += l->bucket[i];
        if (seen > 0 && (double)seen >= want)
            return (double)(greatest_of(i) < l->most ? greatest_of(i) : l->most) / 1e6;
    }
    return (double)l->most / 1e6;
}

double hf_bench_latency_mean_ms(const struct hf_bench_latency *l)
{
    return l->n > 0 ? (double)l->sum / (double)l->n / 1e6 : 0;
}

/* ---- outcomes ------------------------------------------------------------------------------------------------ */

struct hf_bench_result *hf_bench_result_new(uint32_t n_kinds, uint32_t n_servers)
{
    struct hf_bench_result *r = hf_calloc(1, sizeof *r);

    r->n_kinds = n_kinds;
    r->n_servers = n_servers;
    r->kinds = n_kinds > 1 ? hf_calloc(n_kinds, sizeof *r->kinds) : NULL;
    r->servers = n_servers > 1 ? hf_calloc(n_servers, sizeof *r->servers) : NULL;
    return r;
}

void hf_bench_result_free(struct hf_bench_result *r)
{
    hf_free(r->kinds);
    hf_free(r->servers);
    hf_free(r);
}

static void add_error(struct hf_bench_result *r, const char *text)
{
    size_t len = strcspn(text, " ");
    uint32_t i = 0;

    if (len >= sizeof r->errors[0].word)
        len = sizeof r->errors[0].word - 1;
    while (i < r->n_words && (strlen(r->errors[i].word) != len || memcmp(r->errors[i].word, text, len) != 0))
        i++;
    if (i == HF_BENCH_WORDS)
        i--; /* the last one takes the rest */
    if (i == r->n_words) {
        snprintf(r->errors[i].word, sizeof r->errors[i].word, "%.*s", (int)len, text);
        snprintf(r->errors[i].text, sizeof r->errors[i].text, "%s", text);
        r->n_words++;
    }
    r->errors[i].n++;
}

static void add_to(struct hf_bench_part *part, const struct hf_bench_outcome *outcome)
{
    if (outcome->error)
        part->n_errors++;
    else
        part->n_ok++;
    hf_bench_latency_add(&part->latency, outcome->ns, 1);
}

void hf_bench_result_add(struct hf_bench_result *r, const struct hf_bench_outcome *outcome)
{
    if (outcome->error)
        add_error(r, outcome->error);
    add_to(&r->all, outcome);
    add_to(&r->now, outcome);
    if (r->kinds)
        add_to(&r->kinds[outcome->kind], outcome);
    if (r->servers)
        add_to(&r->servers[outcome->server], outcome);
}

void hf_bench_result_stop(struct hf_bench_result *r, uint64_t ns)
{
    r->ns = ns;
    r->all.n_in_time = r->all.n_ok;
    for (uint32_t i = 0; r->kinds && i < r->n_kinds; i++)
        r->kinds[i].n_in_time = r->kinds[i].n_ok;
    for (uint32_t i = 0; r->servers && i < r->n_servers; i++)
        r->servers[i].n_in_time = r->servers[i].n_ok;
}
