/* audit_lines.c: writes an audit log as directed by test_lines.py, which sends commands on stdin and controls the
 * clock. Numbers are u32 in native byte order; a text is its length and its bytes.
 *
 *   E   an event: kind, client id, 6 texts (user, address, certificate, command, error, reason), step, n texts
 *   T   advance the clock by so many ms; the timer fires if it is due
 *   R   reopen the file
 *   M   report the metrics: lines written, lines lost */
#include "audit/audit.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WORDS_MAX 4096u

static uint64_t now_ms = 1000;
static struct hf_timer *pending;

static uint64_t boot_ms(struct hf_env *env)
{
    (void)env;
    return now_ms;
}

static void timer_start(struct hf_env *env, struct hf_timer *timer, uint64_t delay_ms)
{
    (void)env;
    timer->due_ms = now_ms + delay_ms;
    timer->heap_pos = 1;
    pending = timer;
}

static void timer_stop(struct hf_env *env, struct hf_timer *timer)
{
    (void)env;
    timer->heap_pos = 0;
    pending = NULL;
}

static uint32_t number(void)
{
    uint32_t n = 0;

    if (fread(&n, sizeof n, 1, stdin) != 1)
        exit(3);
    return n;
}

static struct hf_slice text(void)
{
    uint32_t n = number();
    char *p = hf_malloc(n + 1);

    if (fread(p, 1, n, stdin) != n)
        exit(3);
    p[n] = 0;
    return hf_slice(p, n);
}

static void drop(struct hf_slice *texts, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        hf_free((void *)(uintptr_t)texts[i].ptr);
}

static const char *word(struct hf_slice s)
{
    return s.len != 0 ? (const char *)s.ptr : NULL;
}

static void write_event(void)
{
    struct hf_slice words[6], objects[WORDS_MAX];
    struct hf_audit_event e = {.kind = (enum hf_audit_kind)number()};
    uint32_t n;

    e.client.id = number();
    for (size_t i = 0; i < 6; i++)
        words[i] = text();
    e.client.user = words[0];
    e.client.address = word(words[1]);
    e.client.certificate = words[2];
    e.command = word(words[3]);
    e.error = words[4];
    e.reason = word(words[5]);
    e.step = number();
    n = number();
    if (e.step == 0 || n > WORDS_MAX)
        exit(3);
    for (uint32_t i = 0; i < n; i++)
        objects[i] = text();
    e.objects = objects;
    e.n_objects = (n + e.step - 1) / e.step;
    hf_audit_write(&e);
    drop(words, 6);
    drop(objects, n);
}

static void pass(uint32_t ms)
{
    struct hf_timer *timer = pending;

    now_ms += ms;
    if (timer == NULL || timer->due_ms > now_ms)
        return;
    timer->heap_pos = 0;
    pending = NULL;
    timer->cb(timer);
}

int main(int argc, char **argv)
{
    struct hf_env env = {.boot_ms = boot_ms, .timer_start = timer_start, .timer_stop = timer_stop};
    struct hf_stats *stats = hf_stats_new();
    struct hf_audit_config config = {.file = argc > 1 ? argv[1] : "", .connections = argc > 2};
    int what;

    signal(SIGXFSZ, SIG_IGN); /* the test limits the size of files */
    if (!hf_log_open(NULL, HF_LOG_INFO_LEVEL, false, "n1") || !hf_audit_open(&env, &config, stats))
        return 2;
    while ((what = getchar()) != EOF) {
        if (what == 'E') {
            write_event();
        } else if (what == 'T') {
            pass(number());
        } else if (what == 'R') {
            hf_audit_reopen();
        } else if (what == 'M') {
            hf_audit_count();
            printf("%" PRIu64 " %" PRIu64 "\n", hf_counter_get(hf_stats_counter(stats, "audit_lines_total", NULL, "")),
                   hf_counter_get(hf_stats_counter(stats, "audit_lines_lost_total", NULL, "")));
            fflush(stdout);
        } else {
            return 3;
        }
    }
    hf_audit_close();
    hf_stats_free(stats);
    return 0;
}
