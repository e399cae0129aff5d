/* course.c: the phases of a run: cluster start, load with faults, recovery, final reads, verdict and output files. */
#include "jepsen/run.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#define PATIENCE                                                                                                       \
    INT64_C(120000000000) /* with a cluster that does not begin to work: for hangs, not for slow machines */

atomic_bool hj_interrupted;
static struct timespec started;

int64_t hj_now(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)(now.tv_sec - started.tv_sec) * 1000000000 + (now.tv_nsec - started.tv_nsec);
}

bool hj_sleep_until(int64_t time)
{
    while (!hj_interrupted) {
        int64_t left = time - hj_now();
        struct timespec wait;

        if (left <= 0)
            return true;
        /* In steps, so that an interruption is noticed by every thread. */
        if (left > 100000000)
            left = 100000000;
        wait = (struct timespec){0, left};
        nanosleep(&wait, NULL);
    }
    return false;
}

static bool write_file(const char *dir, const char *name, const struct hf_buf *text)
{
    char *path = hf_asprintf("%s/%s", dir, name);
    FILE *f = fopen(path, "w");
    bool ok = f && fwrite(text->data, 1, text->len, f) == text->len;

    ok = (f ? fclose(f) == 0 : false) && ok;
    if (!ok)
        fprintf(stderr, "holdfast-jepsen: cannot write %s\n", path);
    hf_free(path);
    return ok;
}

static void write_histories(const struct hj_options *o, const struct hj_outcome_of_run *r)
{
    struct hf_buf text = {0};

    for (uint32_t i = 0; i < r->n; i++) {
        char *name = hf_asprintf("%s.history", r->histories[i]->workload);

        text.len = 0;
        hj_write_text(r->histories[i], &text);
        write_file(o->dir, name, &text);
        hf_free(name);
    }
    hf_buf_free(&text);
}

static void write_all(const struct hj_options *o, const struct hj_outcome_of_run *r)
{
    struct hf_buf text = {0};

    write_histories(o, r);
    hj_report_html(r, &text);
    write_file(o->dir, "report.html", &text);
    text.len = 0;
    hj_report_json(r, &text);
    write_file(o->dir, "verdict.json", &text);
    if (o->json)
        fwrite(text.data, 1, text.len, stdout);
    hf_buf_free(&text);
}

static bool wait_for_leader(struct hj_cluster *c)
{
    int64_t end = hj_now() + PATIENCE, told = hj_now() + 10000000000;

    while (hj_now() < end && !hj_interrupted) {
        struct hj_node *leader = hj_cluster_leader(c);
        char *answer = leader ? hj_ask_node(leader, c->o->password, 2000, "SET holdfast-jepsen ready") : NULL;
        bool is_ready = answer != NULL;

        hf_free(answer);
        if (is_ready)
            return true;
        if (hj_now() > told) {
            fprintf(stderr, "holdfast-jepsen: no leader yet\n");
            told = end;
        }
        hj_sleep_until(hj_now() + 50000000);
        hj_cluster_watch(c);
    }
    return false;
}

/* A new cluster allows sessions, locks and transactions once all members have said that they know them. */
static void wait_for_features(struct hj_cluster *c)
{
    int64_t end = hj_now() + PATIENCE;
    char *answer = NULL;

    if (c->mode == HJ_MODE_FOREIGN || c->o->workloads == 1u << HJ_W_REGISTER)
        return;
    while (!answer && hj_now() < end && !hj_interrupted) {
        struct hj_node *leader = hj_cluster_leader(c);

        answer = leader ? hj_ask_node(leader, c->o->password, 2000, "HF.SESSION OPEN 1000") : NULL;
        if (!answer)
            hj_sleep_until(hj_now() + 50000000);
    }
    hf_free(answer);
}

/* Load and faults; then peace, the last reads, and a look at the nodes. */
static bool course(const struct hj_options *o, struct hj_cluster *c, struct hj_load *l, struct hj_faults *f)
{
    unsigned long before;
    int64_t end;

    if (!wait_for_leader(c)) {
        fprintf(stderr, "holdfast-jepsen: no leader within %d s\n", (int)(PATIENCE / 1000000000));
        return false;
    }
    wait_for_features(c);
    clock_gettime(CLOCK_MONOTONIC, &started);
    if (!hj_load_start(l))
        return false;
    if (o->shards)
        f->shards = hj_shards_open(f, (int64_t)(o->seconds * 1e9));
    hj_faults_run(f, (int64_t)(o->seconds * 1e9));
    if (o->shards)
        hj_shards_finish(f->shards);
    hj_load_note(l, HJ_NOTE_POINT, "heal", "no more faults");
    before = l->answered;
    end = hj_now() + (int64_t)(o->recover_s * 1e9);
    while (!hj_interrupted && hj_now() < end && l->answered < before + (unsigned long)o->rate) {
        hj_sleep_until(hj_now() + 20000000);
        hj_cluster_watch(c);
    }
    hj_load_stop(l);
    if (hj_interrupted)
        return false;
    hj_load_finish(l);
    if (o->shards)
        hj_shards_judge(f->shards);
    hj_cluster_judge(c, o->recover_s);
    return true;
}

static void describe(const struct hj_options *o, const struct hj_cluster *c, const struct hj_faults *f,
                     struct hf_buf *out)
{
    static const char *const modes[] = {"network namespaces", "relays on loopback", "a running cluster"};

    hf_buf_printf(out, "%u nodes (%s), %u clients, %.0f operations/s, %.0f s, seed %" PRIu64 "; faults:", c->n,
                  modes[c->mode], o->clients, o->rate, o->seconds, o->seed);
    for (unsigned i = 0; i < HJ_F_COUNT; i++)
        if (o->faults >> i & 1)
            hf_buf_printf(out, " %s %u", hj_fault_names[i], f->fired[i]);
    if (o->faults >> HJ_F_DISK & 1)
        hf_buf_printf(out, " (%u unsynced writes lost, %u nodes stopped by their disk)", f->lost_writes, f->stopped);
    if (f->fired[HJ_F_DAMAGE])
        hf_buf_printf(out,
                      " (detected and repaired: %u of %u damaged files, %u of %u wrong applies, %u of %u lost disks)",
                      f->repaired[HJ_DAMAGE_FILE], f->damaged[HJ_DAMAGE_FILE], f->repaired[HJ_DAMAGE_APPLY],
                      f->damaged[HJ_DAMAGE_APPLY], f->repaired[HJ_DAMAGE_DISK], f->damaged[HJ_DAMAGE_DISK]);
    if (c->crashes)
        hf_buf_printf(out, " (%u crashes at crash points)", c->crashes);
    if (!o->faults)
        hf_buf_printf(out, " none");
    if (hj_has_short_journals(o) && c->mode != HJ_MODE_FOREIGN)
        hf_buf_printf(out, "; short journals");
    if (f->shards)
        hj_shards_describe(f->shards, out);
    hf_buf_put_u8(out, 0);
}

/* Faults that were asked for and never happened prove nothing. */
static void doubt_faults(const struct hj_cluster *c, struct hj_outcome_of_run *r, char *text, size_t size)
{
    const char *word = hj_hook_cannot(c);

    if (!word)
        return;
    snprintf(text, size, "the hook never performed: %s", word);
    r->doubt = text;
}

int hj_run_course(const struct hj_options *o)
{
    struct hj_cluster cluster;
    struct hj_load load;
    struct hj_faults faults = {.cluster = &cluster, .load = &load, .o = o};
    struct hj_outcome_of_run r = {.o = o, .faults = &faults};
    struct hf_buf setting = {0};
    char doubt[64];
    int code = HJ_EXIT_BROKEN;

    clock_gettime(CLOCK_MONOTONIC, &started);
    if (hj_cluster_open(&cluster, o)) {
        hj_load_init(&load, o, &cluster);
        for (unsigned w = 0; w < HJ_W_COUNT; w++)
            if (o->workloads >> w & 1)
                r.histories[r.n++] = &load.recorders[w].h;
        if (course(o, &cluster, &load, &faults)) {
            hf_buf_put_u8(&cluster.troubles, 0);
            r.troubles = (const char *)cluster.troubles.data;
            describe(o, &cluster, &faults, &setting);
            r.setting = (const char *)setting.data;
            doubt_faults(&cluster, &r, doubt, sizeof doubt);
            if (faults.shards)
                r.doubt = hj_shards_doubt(faults.shards);
            hj_judge(&r, o->recover_s);
            write_all(o, &r);
            code = hj_tell(&r);
        } else {
            hj_load_stop(&load);
            fprintf(stderr, "holdfast-jepsen: not finished%s\n", hj_interrupted ? ": interrupted" : "");
            /* What was seen until then can be judged by itself. */
            if (hj_interrupted) {
                write_histories(o, &r);
                fprintf(stderr, "holdfast-jepsen: the histories so far are in %s\n", o->dir);
            }
        }
        hj_load_free(&load);
    }
    hj_shards_close(faults.shards);
    hj_cluster_close(&cluster);
    hj_outcome_free(&r);
    hf_buf_free(&setting);
    return code;
}
