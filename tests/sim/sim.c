/* sim.c: simulates whole clusters in one process on virtual time. Consensus, journal, peer, propose, dispatch, proxy,
 * apply and store are real; time, streams and disks are simulated. The seed determines the whole run. First, faults are
 * injected while clients work; then all faults end and the cluster must serve again.
 *
 * Members join, leave, lose their disks, and lag far enough to need a copy of the state. Each seed enables a subset of
 * the fault kinds (faults.c).
 *
 * Each seed also selects workloads: registers (clients.c: plain, counter, versioned and expiring values), reads at
 * every level, sessions, transactions, locks, collections, streams and scripts (work_*.c). Clients send single or
 * pipelined commands. Journals are short, so they are trimmed constantly.
 *
 * The checks:
 * - Every register is linearizable and respects connection order, so no acknowledged write is lost and no read is
 *   stale.
 * - Every reply equals that of a model of the log, at an index that the read level allows (audit.c).
 * - No node leads while an earlier leader holds a read lease.
 * - A version identifies one value, and state digests are equal at equal applied indexes.
 * - No Raft id is used twice, and journals stay within their size limit.
 * - An archive equals the committed log, and has a gap only if no journal could be kept (archive.c).
 * - At the end, the members agree, non-members have stopped, writes and reads succeed, no command is still waiting, and
 *   no file, memory, timer, stream or file handle has leaked.
 *
 * This file parses the options and prints the results of many seeds. Seeds run in child processes (jobs.c) in any
 * order. Except for the progress line on a terminal, the output depends only on the seeds. */
#include "sim/sim.h"
#include "base/log.h"
#include "base/mem.h"
#include "local/local.h"
#include "store/store.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define MANY        20u /* seeds from which on all cores are used */
#define TIMEOUT_S   60u
#define TURNS_MAX   100000u
#define PROGRESS_MS 200u

static const char usage[] =
    "sim: simulated clusters; a seed decides everything that happens in one\n"
    "\n"
    "  sim --seed N [--trace] [--until MS]   one run, with every step; ends at that virtual time, and says how the\n"
    "                                        nodes stand\n"
    "  sim --seeds A..B [--jobs K]           many; a failing seed is printed with the command that repeats it\n"
    "  sim --minimise N [--jobs K]           leaves out of a failing seed what is not needed for its failure\n"
    "  sim --bench [--nodes N] [--rate R] [--seconds S] [--writes PERCENT]\n"
    "                                        how fast virtual time goes without faults: 3 nodes, 1000 commands a "
    "second,\n"
    "                                        60 seconds, half of them writes\n"
    "\n"
    "  --jobs K              processes (default: the number of cores, one for few seeds); 0 = all seeds in this one\n"
    "  --timeout S           processor time after which a seed has failed (60)\n"
    "  --only-faults T,...   of the faults only those of these turns happen, or `none`\n"
    "  --with KIND,...       these kinds are added to those that the seed picks\n"
    "  --without KIND,...    these kinds are left out:";

static const char usage_end[] = "\n"
                                "  --works WORK,...      what clients do, instead of what the seed picks:";

static const char usage_last[] =
    "\n"
    "  --faults-ms MS        how long faults go on (16000)\n"
    "  --salt K              the same choices with other delays\n"
    "  --hash                also prints a number for all that happened; the same seed gives the same one\n"
    "  --count               closes with `N passed, N failed`\n";

struct options {
    struct hf_sim_spec spec;
    uint64_t from, to;
    uint64_t only[TURNS_MAX];
    unsigned processes, timeout_s; /* processes: UINT_MAX = not told */
    bool is_counted, is_minimising, is_bench, has_range;
    struct hf_sim_bench bench;
};

static void print_usage(FILE *f)
{
    fputs(usage, f);
    for (unsigned i = 0; hf_sim_fault_name(i); i++)
        fprintf(f, " %s", hf_sim_fault_name(i));
    fputs(usage_end, f);
    for (unsigned i = 0; i < WORKS; i++)
        fprintf(f, " %s", hf_sim_work_name((enum work)i));
    fputs(usage_last, f);
}

/* ---- many seeds --------------------------------------------------------------------------------------- */

struct sweep {
    const struct options *o;
    uint64_t next, done, failed;
    uint64_t tally[TALLIES];
    uint64_t started_ms, shown_ms;
};

static uint64_t real_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

static void show_progress(struct sweep *w)
{
    uint64_t all = w->o->to - w->o->from + 1, now = real_ms();
    double rate = now > w->started_ms ? (double)w->done * 1000 / (double)(now - w->started_ms) : 0;
    uint64_t left_s = rate > 0 ? (uint64_t)((double)(all - w->done) / rate) : 0;

    if (!isatty(STDOUT_FILENO) || (now < w->shown_ms + PROGRESS_MS && w->done < all))
        return;
    w->shown_ms = now;
    printf("\r%" PRIu64 " of %" PRIu64 " seeds, %.1f/s, %" PRIu64 " failed, %" PRIu64 ":%02u:%02u left \033[K", w->done,
           all, rate, w->failed, left_s / 3600, (unsigned)(left_s / 60 % 60), (unsigned)(left_s % 60));
    fflush(stdout);
}

static bool next_seed(void *data, struct hf_sim_spec *spec)
{
    struct sweep *w = data;

    if (w->next > w->o->to)
        return false;
    *spec = w->o->spec;
    spec->seed = w->next++;
    return true;
}

static void tell_failure(const struct hf_sim_job *job)
{
    char *command = hf_sim_command(&job->spec);

    printf("seed %" PRIu64 " FAILED: %s\n  repeat: %s --trace\n", job->spec.seed, job->outcome.complaint, command);
    if (job->text)
        printf("  it printed:\n%s\n", job->text);
    hf_free(command);
}

static bool on_seed(void *data, struct hf_sim_job *job)
{
    struct sweep *w = data;

    w->done++;
    w->failed += !job->outcome.is_ok;
    for (unsigned i = 0; i < TALLIES; i++)
        w->tally[i] += job->outcome.tally[i];
    if (isatty(STDOUT_FILENO) && !job->outcome.is_ok)
        printf("\r\033[K");
    if (!job->outcome.is_ok)
        tell_failure(job);
    if (w->o->spec.is_hashed)
        printf("seed %" PRIu64 " hash %016" PRIx64 "\n", job->spec.seed, job->outcome.hash);
    show_progress(w);
    fflush(stdout);
    return true;
}

/* One after the other in this process. */
static void run_here(struct sweep *w)
{
    struct hf_sim_job job = {0};

    while (next_seed(w, &job.spec)) {
        hf_sim_run_seed(&job.spec, &job.outcome);
        on_seed(w, &job);
    }
}

static uint64_t run_many(const struct options *o)
{
    struct sweep w = {.o = o, .next = o->from, .started_ms = real_ms()};
    struct hf_sim_jobs jobs = {.processes = o->processes, .timeout_s = o->timeout_s, .data = &w};

    jobs.next = next_seed;
    jobs.done = on_seed;
    if (o->processes > 0)
        hf_sim_jobs_run(&jobs);
    else
        run_here(&w);
    if (isatty(STDOUT_FILENO))
        printf("\n");
    if (!o->is_counted)
        hf_sim_print_tally(w.tally);
    if (!o->is_counted)
        printf("%" PRIu64 " seeds run, %" PRIu64 " failed\n", w.done, w.failed);
    else
        printf("%" PRIu64 " passed, %" PRIu64 " failed\n", w.done - w.failed, w.failed);
    return w.failed;
}

/* In this process, for a debugger. */
static uint64_t run_one(const struct options *o)
{
    struct hf_sim_job job = {.spec = o->spec};

    hf_sim_run_seed(&job.spec, &job.outcome);
    if (!job.outcome.is_ok)
        tell_failure(&job);
    if (o->spec.is_hashed)
        printf("seed %" PRIu64 " hash %016" PRIx64 "\n", job.spec.seed, job.outcome.hash);
    if (o->is_counted)
        printf("%d passed, %d failed\n", job.outcome.is_ok, !job.outcome.is_ok);
    else
        printf("1 seeds run, %d failed\n", !job.outcome.is_ok);
    return !job.outcome.is_ok;
}

/* ---- options ------------------------------------------------------------------------------------------ */

static bool parse_number(const char *text, uint64_t *out)
{
    char *end;

    if (text[0] < '0' || text[0] > '9')
        return false;
    *out = strtoull(text, &end, 10);
    return *end == 0;
}

static bool parse_range(char *text, struct options *o)
{
    char *dots = strstr(text, "..");

    if (dots)
        *dots = 0;
    o->has_range = true;
    return parse_number(text, &o->from) && parse_number(dots ? dots + 2 : text, &o->to) && o->from <= o->to;
}

static const char *work_name(unsigned i)
{
    return i < WORKS ? hf_sim_work_name((enum work)i) : NULL;
}

static bool parse_names(char *text, const char *(*name)(unsigned), unsigned *bits)
{
    char *save = NULL;

    for (char *word = strtok_r(text, ",", &save); word; word = strtok_r(NULL, ",", &save)) {
        unsigned i = 0;

        while (name(i) && strcmp(name(i), word) != 0)
            i++;
        if (!name(i))
            return false;
        *bits |= 1u << i;
    }
    return *bits != 0;
}

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

static bool parse_turns(char *text, struct options *o)
{
    char *save = NULL;

    o->spec.has_only = true;
    o->spec.only = o->only;
    if (strcmp(text, "none") == 0)
        return true;
    for (char *word = strtok_r(text, ",", &save); word; word = strtok_r(NULL, ",", &save))
        if (o->spec.n_only == TURNS_MAX || !parse_number(word, &o->only[o->spec.n_only++]))
            return false;
    qsort(o->only, o->spec.n_only, sizeof o->only[0], compare);
    return o->spec.n_only > 0;
}

static bool parse_value(const char *name, char *value, struct options *o)
{
    uint64_t n = 0;
    bool is_number = parse_number(value, &n);

    if (strcmp(name, "--seeds") == 0)
        return parse_range(value, o);
    if (strcmp(name, "--only-faults") == 0)
        return parse_turns(value, o);
    if (strcmp(name, "--with") == 0)
        return parse_names(value, hf_sim_fault_name, &o->spec.with);
    if (strcmp(name, "--without") == 0)
        return parse_names(value, hf_sim_fault_name, &o->spec.without);
    if (strcmp(name, "--works") == 0)
        return parse_names(value, work_name, &o->spec.works);
    if (strcmp(name, "--seed") == 0 || strcmp(name, "--minimise") == 0) {
        o->from = o->to = n;
        o->is_minimising |= strcmp(name, "--minimise") == 0;
    } else if (strcmp(name, "--jobs") == 0 && n <= 1024) {
        o->processes = (unsigned)n;
    } else if (strcmp(name, "--timeout") == 0 && n > 0 && n <= 1000000) {
        o->timeout_s = (unsigned)n;
    } else if (strcmp(name, "--until") == 0 && n > 0) {
        o->spec.until_ms = n;
    } else if (strcmp(name, "--faults-ms") == 0 && n > 0) {
        o->spec.faults_ms = n;
    } else if (strcmp(name, "--nodes") == 0 && n > 0 && n <= NODES_MAX) {
        o->bench.nodes = (unsigned)n;
    } else if (strcmp(name, "--rate") == 0 && n > 0 && n <= 1000000) {
        o->bench.rate = n;
    } else if (strcmp(name, "--seconds") == 0 && n > 0 && n <= 100000) {
        o->bench.seconds = (unsigned)n;
    } else if (strcmp(name, "--writes") == 0 && n <= 100) {
        o->bench.writes = (unsigned)n;
    } else if (strcmp(name, "--salt") == 0) {
        o->spec.salt = n;
    } else {
        return false;
    }
    return is_number;
}

static bool parse(int argc, char **argv, struct options *o)
{
    long cores = sysconf(_SC_NPROCESSORS_ONLN);

    o->from = o->to = 1;
    o->bench = (struct hf_sim_bench){.nodes = 3, .rate = 1000, .seconds = 60, .writes = 50};
    o->processes = UINT_MAX;
    o->timeout_s = TIMEOUT_S;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--trace") == 0)
            o->spec.is_traced = true;
        else if (strcmp(argv[i], "--count") == 0)
            o->is_counted = true;
        else if (strcmp(argv[i], "--bench") == 0)
            o->is_bench = true;
        else if (strcmp(argv[i], "--hash") == 0)
            o->spec.is_hashed = true;
        else if (i + 1 == argc || !parse_value(argv[i], argv[i + 1], o))
            return false;
        else
            i++;
    }
    o->spec.seed = o->from;
    if (o->processes == UINT_MAX && (o->is_minimising || o->to - o->from >= MANY))
        o->processes = cores > 0 ? (unsigned)cores : 1;
    if (o->processes == UINT_MAX || (o->is_minimising && o->processes == 0))
        o->processes = 1;
    return !(o->has_range && (o->spec.is_traced || o->is_minimising));
}

int main(int argc, char **argv)
{
    static struct options o;

    if (argc == 2 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0)) {
        print_usage(stdout);
        return 0;
    }
    if (!parse(argc, argv, &o)) {
        fprintf(stderr, "sim: these options do not make sense (sim --help)\n");
        return 2;
    }
    hf_commands_init();
    hf_store_setup();
    hf_log_silence(!o.spec.is_traced);
    if (o.is_bench)
        return hf_sim_bench(&o.bench) ? 0 : 1;
    if (o.is_minimising)
        return hf_sim_minimise(&o.spec, o.processes, o.timeout_s) ? 0 : 1;
    return (o.has_range ? run_many(&o) : run_one(&o)) > 0;
}
