/* keys.c: the key distributions of `holdfast bench`. See bench.h.
 *
 * A distribution yields ranks, with 0 for the most popular key. Ranks are scattered over the key space so that popular
 * keys are not adjacent; otherwise an ordered store would keep them on one page. */
#include "bench/bench.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

__extension__ typedef unsigned __int128 wide;

#define EXPONENT_DEFAULT  0.99 /* that of YCSB, which many published figures use */
#define EXPONENT_MIN      0.01
#define EXPONENT_MAX      10.0
#define HOT_KEYS_DEFAULT  10.0 /* percent */
#define HOT_TIMES_DEFAULT 90.0

static const struct {
    const char *name;
    enum hf_bench_way way;
    uint32_t n_numbers;            /* that may follow it, each behind a colon */
    double number[2], least, most; /* what they are without that, and what they may be */
} ways[] = {
    {"uniform", HF_BENCH_UNIFORM, 0, {0, 0}, 0, 0},
    {"zipf", HF_BENCH_ZIPF, 1, {EXPONENT_DEFAULT, 0}, EXPONENT_MIN, EXPONENT_MAX},
    {"latest", HF_BENCH_LATEST, 1, {EXPONENT_DEFAULT, 0}, EXPONENT_MIN, EXPONENT_MAX},
    {"hot", HF_BENCH_HOT, 2, {HOT_KEYS_DEFAULT, HOT_TIMES_DEFAULT}, 0.0001, 100},
    {"sequential", HF_BENCH_SEQUENTIAL, 0, {0, 0}, 0, 0},
};
#define N_WAYS (sizeof ways / sizeof ways[0])

bool hf_bench_distribution_read(struct hf_bench_distribution *d, const char *text)
{
    size_t len = strcspn(text, ":"), i = 0;
    const char *at = text + len;

    while (i < N_WAYS && (strlen(ways[i].name) != len || strncasecmp(ways[i].name, text, len) != 0))
        i++;
    if (i == N_WAYS)
        return false;
    *d = (struct hf_bench_distribution){.way = ways[i].way, .number = {ways[i].number[0], ways[i].number[1]}};
    for (uint32_t k = 0; *at; k++) {
        char *end;

        if (k == ways[i].n_numbers)
            return false;
        d->number[k] = strtod(at + 1, &end);
        if (end == at + 1 || (*end && *end != ':') || !(d->number[k] >= ways[i].least) || d->number[k] > ways[i].most)
            return false;
        at = end;
    }
    return true;
}

void hf_bench_distribution_name(const struct hf_bench_distribution *d, char out[64])
{
    size_t i = 0;

    while (ways[i].way != d->way)
        i++;
    if (ways[i].n_numbers == 0)
        snprintf(out, 64, "%s", ways[i].name);
    else if (ways[i].n_numbers == 1)
        snprintf(out, 64, "%s:%g", ways[i].name, d->number[0]);
    else
        snprintf(out, 64, "%s:%g:%g", ways[i].name, d->number[0], d->number[1]);
}

/* ---- Zipf's law: rank k has the weight 1 / k^s, k from 1 ------------------------------------------------------- */

/* Rejection-inversion after W. Hörmann and G. Derflinger (1996), "Rejection-inversion to generate variates from
 * monotone discrete distributions". It is exact for every s > 0, and neither its time nor its memory grow with the
 * number of keys. The weights continue as h(x) = x^-s, whose integral H has a closed form, and so has the inverse of H.
 */

/* (e^x - 1) / x and log(1 + x) / x, which have a limit at 0: there s = 1 */
static double growth(double x)
{
    return fabs(x) > 1e-8 ? expm1(x) / x : 1 + x / 2;
}

static double decline(double x)
{
    return fabs(x) > 1e-8 ? log1p(x) / x : 1 - x / 2;
}

static double integral(double s, double x)
{
    double l = log(x);

    return growth((1 - s) * l) * l;
}

static double integral_inverse(double s, double y)
{
    double t = y * (1 - s);

    return exp(decline(t > -1 ? t : -1) * y);
}

static void prepare_zipf(struct hf_bench_zipf *z, double s, uint64_t n)
{
    z->s = s;
    z->n = n;
    z->low = integral(s, 1.5) - 1;
    z->high = integral(s, (double)n + 0.5);
    z->near = 2 - integral_inverse(s, integral(s, 2.5) - pow(2, -s));
}

/* 0 to n - 1 */
static uint64_t draw_zipf(const struct hf_bench_zipf *z, struct hf_prng *random)
{
    for (;;) {
        double y = z->high + (double)(hf_prng_next(random) >> 11) * 0x1p-53 * (z->low - z->high);
        double x = integral_inverse(z->s, y), k = floor(x + 0.5);

        if (k < 1)
            k = 1;
        else if (k > (double)z->n)
            k = (double)z->n;
        /* Near k, which is nearly always, the costly comparison could only say yes. */
        if (k - x <= z->near || y >= integral(z->s, k + 0.5) - pow(k, -z->s))
            return (uint64_t)k - 1;
    }
}

/* ---- numbers --------------------------------------------------------------------------------------------------- */

static uint64_t greatest_divisor(uint64_t a, uint64_t b)
{
    while (b != 0) {
        uint64_t rest = a % b;

        a = b;
        b = rest;
    }
    return a;
}

void hf_bench_keys_init(struct hf_bench_keys *k, uint64_t n, const struct hf_bench_distribution *d, uint64_t seed)
{
    *k = (struct hf_bench_keys){.n = n, .way = d->way};
    hf_prng_seed(&k->random, seed);
    /* Steps of the golden ratio's size, without a common divisor, meet every number once and never two neighbours. */
    k->stride = (uint64_t)((double)n * 0.6180339887498949);
    while (greatest_divisor(n, k->stride) != 1)
        k->stride++;
    if (d->way == HF_BENCH_ZIPF || d->way == HF_BENCH_LATEST)
        prepare_zipf(&k->zipf, d->number[0], n);
    if (d->way == HF_BENCH_HOT) {
        k->n_hot = (uint64_t)ceil((double)n * d->number[0] / 100);
        /* A key that is not hot must exist to be used. */
        k->hot_share = k->n_hot < n ? d->number[1] / 100 : 1;
    }
}

uint64_t hf_bench_keys_spread(const struct hf_bench_keys *k, uint64_t rank)
{
    return (uint64_t)((wide)rank * k->stride % k->n);
}

static uint64_t draw_hot(struct hf_bench_keys *k)
{
    if ((double)(hf_prng_next(&k->random) >> 11) * 0x1p-53 < k->hot_share)
        return hf_prng_below(&k->random, k->n_hot);
    return k->n_hot + hf_prng_below(&k->random, k->n - k->n_hot);
}

uint64_t hf_bench_keys_draw(struct hf_bench_keys *k)
{
    uint64_t n = 0;

    switch (k->way) {
    case HF_BENCH_UNIFORM:
        n = hf_prng_next(&k->random) % k->n;
        break;
    case HF_BENCH_ZIPF:
        n = hf_bench_keys_spread(k, draw_zipf(&k->zipf, &k->random));
        break;
    case HF_BENCH_LATEST: /* back from the number before the next one */
        n = (k->next + k->n - 1 - draw_zipf(&k->zipf, &k->random)) % k->n;
        break;
    case HF_BENCH_HOT:
        n = hf_bench_keys_spread(k, draw_hot(k));
        break;
    case HF_BENCH_SEQUENTIAL:
        n = k->turn;
        k->turn = n + 1 < k->n ? n + 1 : 0;
        break;
    }
    return n;
}
