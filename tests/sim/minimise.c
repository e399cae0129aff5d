/* minimise.c: shrinks a failing run. Smaller runs are tried in child processes (jobs.c) and kept if their first failure
 * is of the same kind. The candidates have no faults, one fault kind less, a single workload, a subset of the faults
 * (Zeller and Hildebrandt's delta debugging), long journals, or earlier healing. This repeats until nothing more can be
 * removed.
 *
 * Removing a fault shifts later events by microseconds, which can hide a race. Each candidate is therefore tried with
 * several sequences of delays (--salt). */
#include "base/assert.h"
#include "base/mem.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SALTS         4u
#define HEAL_AFTER_MS 300u /* the last fault */
#define TURN_MS       5u
#define FORM_MS       4000u

struct candidate {
    struct hf_sim_spec spec;
    uint64_t *only;
};

struct shrink {
    struct hf_sim_jobs jobs;
    struct hf_sim_job best;  /* its events are the faults that are left */
    struct candidate *list;  /* to be tried, in this order */
    size_t n, cap, next, at; /* given to a process; judged */
    size_t accepted;         /* of the list, SIZE_MAX = none */
    uint64_t runs, smaller;
};

/* ---- candidates --------------------------------------------------------------------------------------- */

static struct candidate *add(struct shrink *m)
{
    struct candidate *c;

    if (m->n == m->cap) {
        m->cap = m->cap ? 2 * m->cap : 16;
        m->list = hf_realloc(m->list, m->cap * sizeof *m->list);
    }
    c = &m->list[m->n++];
    c->spec = m->best.spec;
    c->spec.has_only = true;
    c->only = hf_calloc(m->best.n_events + 1, sizeof *c->only);
    c->spec.n_only = 0;
    return c;
}

static void keep(struct candidate *c, uint64_t turn)
{
    if (c->spec.n_only == 0 || c->only[c->spec.n_only - 1] != turn)
        c->only[c->spec.n_only++] = turn;
}

static struct candidate *add_whole(struct shrink *m)
{
    struct candidate *c = add(m);

    for (size_t i = 0; i < m->best.n_events; i++)
        keep(c, m->best.events[i].turn);
    return c;
}

static size_t count_turns(const struct hf_sim_job *job)
{
    size_t n = 0;

    for (size_t i = 0; i < job->n_events; i++)
        n += i == 0 || job->events[i].turn != job->events[i - 1].turn;
    return n;
}

/* The last candidate was meant to have fewer faults: it goes if it has not (several may happen in one turn). */
static void drop_if_whole(struct shrink *m)
{
    if (m->list[m->n - 1].spec.n_only == count_turns(&m->best))
        hf_free(m->list[--m->n].only);
}

static void add_without_kinds(struct shrink *m)
{
    for (unsigned bit = 0; hf_sim_fault_name(bit); bit++) {
        struct candidate *c = add(m);

        for (size_t i = 0; i < m->best.n_events; i++)
            if (m->best.events[i].kind != 1u << bit)
                keep(c, m->best.events[i].turn);
        drop_if_whole(m);
    }
}

/* All but one of `parts` parts of the faults. */
static void add_parts(struct shrink *m, size_t parts)
{
    for (size_t part = 0; part < parts; part++) {
        struct candidate *c = add(m);

        for (size_t i = 0; i < m->best.n_events; i++)
            if (i * parts / m->best.n_events != part)
                keep(c, m->best.events[i].turn);
        drop_if_whole(m);
    }
}

static void add_works(struct shrink *m)
{
    unsigned works = m->best.outcome.works;

    for (unsigned w = 0; w < WORKS && (works & (works - 1)); w++)
        if (works >> w & 1)
            add_whole(m)->spec.works = 1u << w;
    for (unsigned w = 0; w < WORKS && (works & (works - 1)); w++)
        if (works >> w & 1)
            add_whole(m)->spec.works = works & ~(1u << w);
}

static void add_settings(struct shrink *m)
{
    static const unsigned settings[] = {FAULT_SHORT, FAULT_LONG};

    for (unsigned i = 0; i < sizeof settings / sizeof settings[0]; i++)
        if (m->best.outcome.faults & settings[i])
            add_whole(m)->spec.without |= settings[i];
}

static void add_earlier_end(struct shrink *m)
{
    uint64_t last = m->best.n_events > 0 ? m->best.events[m->best.n_events - 1].turn * TURN_MS : FORM_MS;
    uint64_t ms = (last > FORM_MS ? last - FORM_MS : 0) + HEAL_AFTER_MS;
    uint64_t now = m->best.spec.faults_ms ? m->best.spec.faults_ms : FAULT_MS;

    /* Only what fails after the healing asks for it. */
    if (ms < now && m->best.outcome.end_ms > FORM_MS + now)
        add_whole(m)->spec.faults_ms = ms;
}

/* ---- trying ------------------------------------------------------------------------------------------- */

static bool next_run(void *data, struct hf_sim_spec *spec)
{
    struct shrink *m = data;
    size_t i = m->next % m->n;

    if (m->next >= SALTS * m->n)
        return false;
    m->list[i].spec.only = m->list[i].only;
    *spec = m->list[i].spec;
    spec->salt = (m->best.spec.salt + m->next / m->n) % SALTS;
    m->next++;
    return true;
}

static void take(struct shrink *m, struct hf_sim_job *job)
{
    hf_free(m->best.events);
    hf_free(m->best.text);
    m->best = *job;
    m->best.spec.on_event = NULL;
    m->best.spec.only = NULL; /* it is what the events say */
    job->events = NULL;
    job->text = NULL;
}

static bool on_run(void *data, struct hf_sim_job *job)
{
    struct shrink *m = data;

    m->runs++;
    if (isatty(STDOUT_FILENO)) {
        printf("\r%" PRIu64 " runs, %zu faults are left \033[K", m->runs, m->best.n_events);
        fflush(stdout);
    }
    m->at++;
    if (job->outcome.is_ok || strcmp(job->outcome.kind, m->best.outcome.kind) != 0)
        return true;
    m->accepted = (m->at - 1) % m->n;
    m->smaller++;
    take(m, job);
    return false;
}

/* Tries the list; is one of them it? */
static bool try_list(struct shrink *m)
{
    bool is_it;

    m->next = m->at = 0;
    m->accepted = SIZE_MAX;
    if (m->n > 0)
        hf_sim_jobs_run(&m->jobs);
    is_it = m->accepted != SIZE_MAX;
    for (size_t i = 0; i < m->n; i++)
        hf_free(m->list[i].only);
    m->n = 0;
    return is_it;
}

static void shrink_faults(struct shrink *m)
{
    size_t parts = 2;

    while (m->best.n_events >= 1) {
        if (parts > m->best.n_events)
            parts = m->best.n_events;
        add_parts(m, parts);
        if (try_list(m))
            parts = parts > 2 ? parts - 1 : 2;
        else if (parts >= m->best.n_events)
            return;
        else
            parts *= 2;
    }
}

static void shrink(struct shrink *m)
{
    uint64_t before;

    do {
        before = m->smaller;
        if (m->best.n_events > 0) {
            add(m);
            try_list(m);
        }
        do
            add_without_kinds(m);
        while (try_list(m));
        shrink_faults(m);
        do
            add_works(m);
        while (try_list(m));
        do
            add_settings(m);
        while (try_list(m));
        add_earlier_end(m);
        try_list(m);
    } while (m->smaller != before && m->best.n_events > 0);
}

static bool first_run(void *data, struct hf_sim_spec *spec)
{
    struct shrink *m = data;

    *spec = m->best.spec;
    return m->next++ == 0;
}

static bool on_first_run(void *data, struct hf_sim_job *job)
{
    take(data, job);
    return true;
}

static void tell(struct shrink *m, size_t n_before)
{
    struct candidate *c = add_whole(m);
    char *command;

    c->spec.only = c->only;
    command = hf_sim_command(&c->spec);
    printf("seed %" PRIu64 " fails with %zu faults of %zu, at %" PRIu64 " ms: %s\n", c->spec.seed, m->best.n_events,
           n_before, m->best.outcome.end_ms, m->best.outcome.complaint);
    for (size_t i = 0; i < m->best.n_events; i++)
        printf("%8" PRIu64 " fault @%" PRIu64 " %s\n", m->best.events[i].turn * TURN_MS, m->best.events[i].turn,
               m->best.events[i].text);
    printf("  repeat: %s --trace\n  (%" PRIu64 " runs)\n", command, m->runs);
    hf_free(command);
    hf_free(c->only);
    m->n = 0;
}

bool hf_sim_minimise(const struct hf_sim_spec *spec, unsigned processes, unsigned timeout_s)
{
    struct shrink m = {.best.spec = *spec};
    bool is_failing;
    size_t n_before;

    m.jobs = (struct hf_sim_jobs){.processes = processes, .timeout_s = timeout_s, .wants_events = true, .data = &m};
    m.jobs.next = first_run;
    m.jobs.done = on_first_run;
    hf_sim_jobs_run(&m.jobs);
    is_failing = !m.best.outcome.is_ok;
    n_before = m.best.n_events;
    m.jobs.next = next_run;
    m.jobs.done = on_run;
    if (is_failing) {
        shrink(&m);
        if (isatty(STDOUT_FILENO))
            printf("\r\033[K");
        tell(&m, n_before);
    } else {
        printf("seed %" PRIu64 " does not fail\n", spec->seed);
    }
    hf_free(m.best.events);
    hf_free(m.best.text);
    hf_free(m.list);
    return is_failing;
}
