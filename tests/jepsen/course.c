/* course.c: the phases of a run: cluster start, load with faults, recovery, final reads, a restore, verdict and output
 * files. */
#include "jepsen/application.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#define PATIENCE                                                                                                       \
    INT64_C(120000000000) /* with a cluster that does not begin to work: for hangs, not for slow machines */
#define RESTORED_S 2u     /* of load on a restored cluster */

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

/* Waits until the clients have performed the steps of so many seconds. */
static void let_clients_work(struct hj_load *l, unsigned seconds)
{
    unsigned long wanted = l->answered + (unsigned long)l->o->rate * seconds;
    int64_t end = hj_now() + (int64_t)(l->o->recover_s * 1e9);

    while (!hj_interrupted && hj_now() < end && l->answered < wanted) {
        hj_sleep_until(hj_now() + 20000000);
        hj_cluster_watch(l->cluster);
        hj_applications_watch(l);
    }
    hj_applications_await_commits(l);
}

/* Performs the final reads, and examines the nodes. */
static bool finish(struct hj_load *l)
{
    hj_load_stop(l);
    if (hj_interrupted)
        return false;
    hj_load_finish(l);
    if (l->o->shards)
        hj_shards_judge(l->cluster);
    hj_cluster_judge(l->cluster, l->o->recover_s);
    return true;
}

static bool course(const struct hj_options *o, struct hj_cluster *c, struct hj_load *l, struct hj_faults *f,
                   struct hj_points **points)
{
    if (!wait_for_leader(c)) {
        fprintf(stderr, "holdfast-jepsen: no leader within %d s\n", (int)(PATIENCE / 1000000000));
        return false;
    }
    wait_for_features(c);
    clock_gettime(CLOCK_MONOTONIC, &started);
    if (!hj_load_prepare(l) || (o->restore && (*points = hj_points_open(c)) == NULL) || !hj_load_start(l))
        return false;
    if (o->shards)
        f->shards = hj_shards_open(f, (int64_t)(o->seconds * 1e9));
    hj_faults_run(f, (int64_t)(o->seconds * 1e9));
    if (o->shards)
        hj_shards_finish(f->shards);
    hj_load_note(l, HJ_NOTE_POINT, "heal", "no more faults");
    let_clients_work(l, 1);
    if (*points && c->troubles.len == 0)
        hj_points_finish(*points);
    return finish(l);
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
    hj_applications_describe(f, out);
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

static void list_histories(struct hj_load *l, struct hj_outcome_of_run *r)
{
    for (unsigned w = 0; w < HJ_W_COUNT; w++)
        if (l->o->workloads >> w & 1)
            r->histories[r->n++] = &l->recorders[w].h;
}

/* ---- the restored cluster ---- */

/* It has a run of its own, without faults, in the directory `restored`. */
struct sequel {
    struct hj_options o;
    struct hj_cluster cluster;
    struct hj_load load;
    struct hj_faults faults;
    struct hj_outcome_of_run r;
    char *dir, setting[256];
};

static void judge_sequel(struct sequel *s, const struct hj_restored *point, bool is_archive)
{
    snprintf(s->setting, sizeof s->setting, "restored from %s: %u shard%s, between %.3f and %.3f s; one of %u points",
             is_archive ? "the archive" : "a backup", s->cluster.n, s->cluster.n == 1 ? "" : "s",
             (double)point->from / 1e9, (double)point->until / 1e9, point->n_points);
    hf_buf_put_u8(&s->cluster.troubles, 0);
    s->r = (struct hj_outcome_of_run){
        .o = &s->o, .faults = &s->faults, .troubles = (const char *)s->cluster.troubles.data, .setting = s->setting};
    list_histories(&s->load, &s->r);
    hj_judge(&s->r, s->o.recover_s);
    write_all(&s->o, &s->r);
}

/* Adds the result to the outcome and the troubles of the first run. Returns false if it was interrupted. */
static bool run_sequel(struct sequel *s, struct hj_points *points, struct hj_load *first, struct hj_outcome_of_run *r)
{
    struct hj_restored point;

    s->o = *first->o;
    s->o.dir = s->dir = hf_asprintf("%s/restored", first->o->dir);
    s->o.workloads &= HJ_RESTORABLE;
    s->o.faults = 0;
    s->o.json = false;
    hj_remove_tree(s->dir);
    if (!hj_points_restore(points, &s->o, &s->cluster, &point))
        return !hj_interrupted;
    hj_load_init(&s->load, &s->o, &s->cluster);
    if (!wait_for_leader(&s->cluster))
        hf_buf_printf(&s->cluster.troubles, "the restored cluster accepts no write\n");
    hj_load_resume(&s->load, first, point.from, point.until);
    if (!hj_load_start(&s->load))
        hf_buf_printf(&s->cluster.troubles, "the clients cannot be started\n");
    let_clients_work(&s->load, RESTORED_S);
    if (!finish(&s->load))
        return false;
    judge_sequel(s, &point, s->o.restore == HJ_RESTORE_ARCHIVE);
    r->restored = &s->r;
    if (s->r.is_undecided)
        r->doubt = "the restored cluster is undecided";
    else if (!s->r.is_valid)
        hf_buf_printf(&first->cluster->troubles, "the restored cluster is invalid: see restored/report.html\n");
    return true;
}

static void close_sequel(struct sequel *s)
{
    if (s->load.o)
        hj_load_free(&s->load);
    hj_cluster_close(&s->cluster);
    hj_outcome_free(&s->r);
    hf_free(s->dir);
}

int hj_run_course(const struct hj_options *o)
{
    struct hj_cluster cluster;
    struct hj_load load;
    struct hj_faults faults = {.cluster = &cluster, .load = &load, .o = o};
    struct hj_outcome_of_run r = {.o = o, .faults = &faults};
    struct hj_points *points = NULL;
    struct sequel sequel = {0};
    struct hf_buf setting = {0};
    char doubt[64];
    int code = HJ_EXIT_BROKEN;

    clock_gettime(CLOCK_MONOTONIC, &started);
    if (hj_cluster_open(&cluster, o)) {
        hj_load_init(&load, o, &cluster);
        list_histories(&load, &r);
        if (course(o, &cluster, &load, &faults, &points) &&
            (!points || cluster.troubles.len != 0 || run_sequel(&sequel, points, &load, &r))) {
            hf_buf_put_u8(&cluster.troubles, 0);
            r.troubles = (const char *)cluster.troubles.data;
            describe(o, &cluster, &faults, &setting);
            r.setting = (const char *)setting.data;
            doubt_faults(&cluster, &r, doubt, sizeof doubt);
            if (faults.shards && !r.doubt)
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
    close_sequel(&sequel);
    hj_points_close(points);
    hj_shards_close(faults.shards);
    hj_cluster_close(&cluster);
    hj_outcome_free(&r);
    hf_buf_free(&setting);
    return code;
}
