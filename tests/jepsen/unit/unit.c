/* unit.c: runs the checkers' test suite, and builds histories from a short notation. */
#include "jepsen/unit/unit.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct line {
    int64_t time;
    int rank; /* completions before invocations at the same time, but not of the same operation */
    uint32_t order;
    char *text;
};

static int compare_lines(const void *x, const void *y)
{
    const struct line *a = x, *b = y;

    if (a->time != b->time)
        return a->time < b->time ? -1 : 1;
    if (a->rank != b->rank)
        return a->rank - b->rank;
    return a->order < b->order ? -1 : 1;
}

/* The body without what only the completion knows. */
static char *invocation_of(const char *body)
{
    struct hf_buf out = {0};
    const char *p = body;
    char *text;

    while (*p && strncmp(p, " =>", 3) != 0 && strncmp(p, " !", 2) != 0) {
        if (strncmp(p, " r:", 3) == 0) {
            const char *stop = strchr(p + 1, ' ');
            size_t len = stop ? (size_t)(stop - p) : strlen(p);
            const char *colon = memrchr(p, ':', len);

            hf_buf_printf(&out, "%.*s?", (int)(colon - p) + 1, p);
            p += len;
        } else {
            hf_buf_put_u8(&out, (uint8_t)*p++);
        }
    }
    hf_buf_put_u8(&out, 0);
    text = hf_strdup((char *)out.data);
    hf_buf_free(&out);
    return text;
}

void given(struct hj_history *h, const char *workload, const char *lines)
{
    struct line all[512];
    uint32_t n = 0;
    struct hf_buf text = {0};
    char *copy = hf_strdup(lines), *rest = copy, *line, *problem;

    hf_buf_printf(&text, "# workload %s\n", workload);
    while ((line = strsep(&rest, "\n"))) {
        long long begin, end = 0;
        char word[32];
        int process, used = 0;
        const char *kind = "ok";

        if (!*line)
            continue;
        if (strncmp(line, "param ", 6) == 0 || strncmp(line, "note ", 5) == 0) {
            hf_buf_printf(&text, "%s%s\n", *line == 'p' ? "# " : "", line);
            continue;
        }
        ck_assert_int_eq(sscanf(line, "%lld %31s %d %n", &begin, word, &process, &used), 3);
        if (strcmp(word, "info") == 0 || strcmp(word, "fail") == 0) {
            kind = word;
            end = begin + 1;
        } else {
            end = strtoll(word, NULL, 10);
        }
        {
            char *invocation = invocation_of(line + used);

            ck_assert_uint_lt(n + 2, 512);
            all[n] = (struct line){begin, 1, n, hf_asprintf("invoke %lld %d n1 %s", begin, process, invocation)};
            n++;
            all[n] = (struct line){
                end, end == begin ? 2 : 0, n,
                hf_asprintf("%s %lld %d n1 %s", kind, end, process, *kind == 'o' ? line + used : invocation)};
            n++;
            hf_free(invocation);
        }
    }
    qsort(all, n, sizeof *all, compare_lines);
    for (uint32_t i = 0; i < n; i++) {
        hf_buf_printf(&text, "%s\n", all[i].text);
        hf_free(all[i].text);
    }
    hj_history_init(h, workload);
    if (!hj_read_text(h, (char *)text.data, text.len, &problem))
        ck_abort_msg("%s in\n%.*s", problem, (int)text.len, (char *)text.data);
    hf_buf_free(&text);
    hf_free(copy);
}

void judge(struct hj_history *h, struct hj_verdict *v)
{
    memset(v, 0, sizeof *v);
    ck_assert(hj_check(h, v));
}

const char *verdict_of(const char *workload, const char *lines)
{
    static char name[64];
    struct hj_history h;
    struct hj_verdict v;

    given(&h, workload, lines);
    judge(&h, &v);
    ck_assert_uint_eq(v.n_anomalies != 0, v.result == HJ_INVALID);
    snprintf(name, sizeof name, "%s", v.n_anomalies ? v.anomalies[0].name : "");
    hj_verdict_free(&v);
    hj_history_free(&h);
    return name;
}

bool finds(const char *workload, const char *lines, const char *name)
{
    struct hj_history h;
    struct hj_verdict v;
    bool found;

    given(&h, workload, lines);
    judge(&h, &v);
    found = hj_found(&v, name);
    if (!found)
        for (uint32_t i = 0; i < v.n_anomalies; i++)
            fprintf(stderr, "found: %s: %s\n", v.anomalies[i].name, v.anomalies[i].text);
    hj_verdict_free(&v);
    hj_history_free(&h);
    return found;
}

int main(void)
{
    Suite *s = suite_create("jepsen");
    SRunner *runner;
    int failed;

    add_history_tests(s);
    add_register_tests(s);
    add_append_tests(s);
    add_session_tests(s);
    add_small_tests(s);
    add_stream_tests(s);
    add_pop_tests(s);
    add_set_tests(s);
    add_news_tests(s);
    add_broker_tests(s);
    add_copy_tests(s);
    add_tenants_tests(s);
    add_calls_tests(s);
    add_speed_tests(s);
    runner = srunner_create(s);
    srunner_run_all(runner, CK_NORMAL);
    failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed ? 1 : 0;
}
