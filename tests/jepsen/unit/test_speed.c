/* test_speed.c: tests that long histories of a correct implementation are found valid quickly. HJ_SPEED_OPS sets their
 * length (50000). The CPU time of each workload is printed. */
#include "jepsen/unit/unit.h"

#include "base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    PROCESSES = 50,
    STEP = 100000,   /* nanoseconds between operations */
    JITTER = 1000000 /* an operation begins and ends at most so long before and after it takes effect */
};

struct maker {
    struct hj_history *h;
    struct hf_prng r;
    uint32_t i; /* number of the operation */
    uint32_t op;
};

/* Operation number i takes effect at i steps. */
static uint32_t invoke(struct maker *m, enum hj_fn fn, uint32_t key, int64_t a, int64_t b, int64_t c)
{
    struct hj_history *h = m->h;
    int64_t in[3] = {a, b, c}, now = (int64_t)m->i * STEP + JITTER, begin = now - (int64_t)hf_prng_below(&m->r, JITTER);

    if (h->n && h->ops[h->n - 1].begin > begin)
        begin = h->ops[h->n - 1].begin;
    m->op = hj_invoke(h, begin, m->i % PROCESSES, 1 + m->i % 3, fn, key, in);
    return m->op;
}

static void answer(struct maker *m, int64_t a, int64_t b)
{
    int64_t out[2] = {a, b}, now = (int64_t)m->i * STEP + JITTER;

    hj_complete(m->h, m->op, now + (int64_t)hf_prng_below(&m->r, JITTER), HJ_OK, out, NULL);
    m->i++;
}

/* A key that is left behind after so many operations. */
static uint32_t key_of(struct maker *m, uint32_t ops, bool *is_new)
{
    char name[32];
    uint32_t n = m->h->keys.n;

    snprintf(name, sizeof name, "k%u", m->i / ops);
    n = hj_key(m->h, name);
    *is_new = n + 1 == m->h->keys.n && m->i % ops == 0;
    return n;
}

static void make_register(struct maker *m, uint32_t n)
{
    int64_t value = HJ_NIL, version = 0;

    while (m->i < n) {
        bool is_new;
        uint32_t key = key_of(m, 100, &is_new), dice = (uint32_t)hf_prng_below(&m->r, 4);

        if (is_new) {
            value = HJ_NIL;
            version = 0;
        }
        if (dice < 2) {
            invoke(m, HJ_READ, key, 0, 0, 0);
            answer(m, value, version);
        } else if (dice == 2 || value == HJ_NIL) {
            invoke(m, HJ_WRITE, key, m->i, 0, 0);
            value = m->i;
            version = m->i + 1;
            answer(m, HJ_NIL, HJ_NIL);
        } else {
            invoke(m, HJ_CAS, key, value, m->i, 0);
            value = m->i;
            version = m->i + 1;
            answer(m, 1, HJ_NIL);
        }
    }
}

/* Also bounded, with bounds for reads. */
static void make_session(struct maker *m, uint32_t n)
{
    int64_t values[6], versions[6] = {0};
    uint32_t keys[6];
    bool is_bounded = strcmp(m->h->workload, "bounded") == 0;

    for (unsigned k = 0; k < 6; k++) {
        char name[8];

        snprintf(name, sizeof name, "s%u", k);
        keys[k] = hj_key(m->h, name);
        values[k] = HJ_NIL;
    }
    while (m->i < n) {
        unsigned k = (unsigned)hf_prng_below(&m->r, 6);

        if (hf_prng_below(&m->r, 3) == 0) {
            invoke(m, HJ_WRITE, keys[k], m->i, 0, 0);
            values[k] = m->i;
            versions[k] = m->i + 1;
            answer(m, HJ_NIL, HJ_NIL);
        } else {
            invoke(m, is_bounded ? HJ_BREAD : HJ_READ, keys[k], 20, 0, 0);
            answer(m, values[k], versions[k]);
        }
    }
}

static void make_append(struct maker *m, uint32_t n)
{
    int64_t list[32];
    uint32_t length = 0;

    while (m->i < n) {
        bool is_new;
        uint32_t key = key_of(m, 24, &is_new);

        if (is_new)
            length = 0;
        invoke(m, HJ_TXN, HJ_NOKEY, 0, 0, 0);
        hj_invoke_mop(m->h, m->op, false, key, 0);
        hj_invoke_mop(m->h, m->op, true, key, m->i);
        hj_answer_mop(m->h, m->op, 0, list, length);
        list[length++] = m->i;
        answer(m, HJ_NIL, HJ_NIL);
    }
}

static void make_bank(struct maker *m, uint32_t n)
{
    int64_t balances[12];
    uint32_t keys[12];

    hj_param(m->h, "total", 1200);
    hj_param(m->h, "accounts", 12);
    for (unsigned k = 0; k < 12; k++) {
        char name[8];

        snprintf(name, sizeof name, "%u", k);
        keys[k] = hj_key(m->h, name);
        balances[k] = 100;
    }
    while (m->i < n) {
        unsigned from = (unsigned)hf_prng_below(&m->r, 12), to = (from + 1) % 12;

        if (hf_prng_below(&m->r, 2)) {
            invoke(m, HJ_TRANSFER, HJ_NOKEY, from, to, 5);
            if (balances[from] >= 5) {
                balances[from] -= 5;
                balances[to] += 5;
            }
            answer(m, 1, HJ_NIL);
        } else {
            invoke(m, HJ_BALANCES, HJ_NOKEY, 0, 0, 0);
            for (unsigned k = 0; k < 12; k++)
                hj_invoke_mop(m->h, m->op, false, keys[k], 0);
            for (unsigned k = 0; k < 12; k++)
                hj_answer_mop(m->h, m->op, k, &balances[k], 1);
            answer(m, HJ_NIL, HJ_NIL);
        }
    }
}

static void make_once(struct maker *m, uint32_t n)
{
    int64_t value = 0;

    while (m->i < n) {
        bool is_new;
        uint32_t key = key_of(m, 500, &is_new);

        value = is_new ? 0 : value;
        if (m->i % 50 == 49) {
            invoke(m, HJ_READ, key, 0, 0, 0);
            answer(m, value ? value : HJ_NIL, 0);
        } else {
            invoke(m, HJ_ADD, key, m->i % PROCESSES, m->i / PROCESSES, 1);
            answer(m, ++value, HJ_NIL);
        }
    }
}

static void make_lock(struct maker *m, uint32_t n)
{
    while (m->i < n) {
        bool is_new;
        uint32_t key = key_of(m, 400, &is_new);
        int64_t token = m->i;

        /* With room between them, so that nothing overlaps. */
        invoke(m, HJ_ACQUIRE, key, 1, 0, 0);
        m->i += 20;
        answer(m, token, HJ_NIL);
        invoke(m, HJ_FENCED, key, token, 0, 0);
        m->i += 20;
        answer(m, 1, HJ_NIL);
        invoke(m, HJ_RELEASE, key, token, 0, 0);
        m->i += 20;
        answer(m, 1, HJ_NIL);
    }
}

static void make_stream(struct maker *m, uint32_t n)
{
    int64_t log[512], none = HJ_NIL;
    uint32_t length = 0;

    while (m->i < n) {
        bool is_new;
        uint32_t key = key_of(m, 500, &is_new);

        length = is_new ? 0 : length;
        if (hf_prng_below(&m->r, 2)) {
            invoke(m, HJ_PRODUCE, key, m->i, 0, 0);
            log[length] = m->i;
            answer(m, length++, HJ_NIL);
        } else {
            uint32_t from = (uint32_t)hf_prng_below(&m->r, length + 1), count = length - from > 8 ? 8 : length - from;

            invoke(m, HJ_POLL, key, from, (int64_t)hf_prng_below(&m->r, 2), 0);
            hj_invoke_mop(m->h, m->op, false, key, 0);
            hj_answer_mop(m->h, m->op, 0, count ? log + from : &none, count ? count : 1);
            answer(m, HJ_NIL, HJ_NIL);
        }
    }
}

static void make_queue(struct maker *m, uint32_t n)
{
    while (m->i < n) {
        bool is_new;
        uint32_t key = key_of(m, 300, &is_new);
        int64_t value = m->i;

        invoke(m, HJ_ENQUEUE, key, value, 0, 0);
        answer(m, value, HJ_NIL); /* a place of its own */
        invoke(m, HJ_TAKE, key, value, 0, value + 1);
        answer(m, 1, HJ_NIL);
        invoke(m, HJ_ACK, key, value, value + 1, 0);
        answer(m, 1, HJ_NIL);
    }
}

/* A queue that grows, and is read now and then. */
static void make_list(struct maker *m, uint32_t n)
{
    int64_t list[400];
    uint32_t first = 0, last = 0;

    while (m->i < n) {
        bool is_new;
        uint32_t key = key_of(m, 300, &is_new);
        uint64_t dice = hf_prng_below(&m->r, 20);

        if (is_new)
            first = last = 0;
        if (dice < 11) {
            list[last++] = m->i;
            invoke(m, HJ_PUSH, key, m->i, HJ_NIL, 0);
            answer(m, HJ_NIL, HJ_NIL);
        } else if (dice < 19) {
            invoke(m, HJ_POP, key, 0, 0, 0);
            answer(m, first < last ? list[first] : HJ_NIL, HJ_NIL);
            first += first < last;
        } else {
            invoke(m, HJ_ELEMENTS, key, 0, 0, 0);
            hj_invoke_mop(m->h, m->op, false, key, 0);
            hj_answer_mop(m->h, m->op, 0, list + first, last - first);
            answer(m, HJ_NIL, HJ_NIL);
        }
    }
}

static void make_set(struct maker *m, uint32_t n)
{
    int64_t list[256];
    uint32_t length = 0;

    while (m->i < n) {
        bool is_new;
        uint32_t key = key_of(m, 200, &is_new);

        length = is_new ? 0 : length;
        if (hf_prng_below(&m->r, 10)) {
            invoke(m, HJ_INSERT, key, m->i, 0, 0);
            list[length++] = m->i;
        } else {
            invoke(m, HJ_ELEMENTS, key, 0, 0, 0);
            hj_invoke_mop(m->h, m->op, false, key, 0);
            hj_answer_mop(m->h, m->op, 0, list, length);
        }
        answer(m, HJ_NIL, HJ_NIL);
    }
}

static void make_counter(struct maker *m, uint32_t n)
{
    int64_t value = 0;

    while (m->i < n) {
        bool is_new;
        uint32_t key = key_of(m, 1000, &is_new);

        value = is_new ? 0 : value;
        if (hf_prng_below(&m->r, 2)) {
            invoke(m, HJ_INCR, key, 3, 0, 0);
            value += 3;
        } else {
            invoke(m, HJ_READ, key, 0, 0, 0);
        }
        answer(m, value, HJ_NIL);
    }
}

START_TEST(test_long_histories)
{
    static const struct {
        const char *name;
        void (*make)(struct maker *, uint32_t);
    } all[] = {{"register", make_register}, {"append", make_append},   {"bank", make_bank},
               {"session", make_session},   {"bounded", make_session}, {"once", make_once},
               {"lock", make_lock},         {"stream", make_stream},   {"queue", make_queue},
               {"set", make_set},           {"counter", make_counter}, {"list", make_list}};
    const char *wanted = getenv("HJ_SPEED_OPS");
    uint32_t n = wanted ? (uint32_t)strtoul(wanted, NULL, 10) : 50000;

    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        struct hj_history h;
        struct hj_verdict v;
        struct maker m = {.h = &h};
        clock_t before;
        double took;

        hj_history_init(&h, all[i].name);
        hf_prng_seed(&m.r, 8);
        all[i].make(&m, n);
        before = clock();
        judge(&h, &v);
        took = (double)(clock() - before) / CLOCKS_PER_SEC;
        fprintf(stderr, "%-9s %u operations in %.2f s: %.*s\n", all[i].name, h.n, took, (int)v.summary.len,
                (const char *)v.summary.data);
        ck_assert_msg(v.result == HJ_VALID, "%s: %s %s", all[i].name, v.anomalies[0].name, v.anomalies[0].text);
        /* Nothing quadratic: even with sanitizers and a busy machine this is far away. */
        ck_assert_msg(took < 5 + n * 50e-6, "%s: %.2f s", all[i].name, took);
        hj_verdict_free(&v);
        hj_history_free(&h);
    }
}
END_TEST

void add_speed_tests(Suite *s)
{
    TCase *t = tcase_create("speed");

    tcase_set_timeout(t, 600);
    tcase_add_test(t, test_long_histories);
    suite_add_tcase(s, t);
}
