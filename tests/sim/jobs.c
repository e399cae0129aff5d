/* jobs.c: executes runs in parallel, each in its own child process. An assertion failure, a sanitizer report or a hang
 * is therefore an ordinary outcome and does not affect other runs. Outcomes are delivered in request order.
 *
 * A child sends records over a pipe: the byte 'E' and a struct hf_sim_event for each fault, and finally 'R' and the
 * struct hf_sim_outcome. Its output goes to an in-memory file. */
#include "base/assert.h"
#include "base/buf.h"
#include "base/mem.h"
#include "sim/sim.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define TEXT_MAX_BYTES (64u << 10) /* of what a child prints */
#define REAL_FACTOR    10u         /* real time to processor time: the machine may have other work */
#define AHEAD_MAX      4096u       /* outcomes that wait for an earlier one */

struct child {
    pid_t pid;
    int pipe, text;
    struct hf_buf got;
    uint64_t deadline_ms;
    struct slot *slot;
    bool is_hung;
};

/* A run, from asking for it to giving out its outcome. */
struct slot {
    struct slot *next;
    struct hf_sim_job job;
    bool is_done;
};

struct pool {
    const struct hf_sim_jobs *jobs;
    struct child *children; /* pid 0 = free */
    struct slot *first, **last;
    size_t n_slots;
    bool is_exhausted;
};

static uint64_t real_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* ---- the child ---------------------------------------------------------------------------------------- */

static void send_record(int fd, char tag, const void *bytes, size_t n)
{
    uint8_t record[1 + sizeof(struct hf_sim_outcome)];
    size_t at = 0;

    record[0] = (uint8_t)tag;
    memcpy(record + 1, bytes, n);
    while (at < n + 1) {
        ssize_t rc = write(fd, record + at, n + 1 - at);

        if (rc < 0 && errno != EINTR)
            _exit(3);
        at += rc > 0 ? (size_t)rc : 0;
    }
}

static void on_event(void *data, const struct hf_sim_event *e)
{
    send_record(*(int *)data, 'E', e, sizeof *e);
}

[[noreturn]] static void be_child(const struct pool *p, const struct hf_sim_spec *asked, int fd, int text)
{
    struct rlimit limit = {.rlim_cur = p->jobs->timeout_s, .rlim_max = p->jobs->timeout_s + 5};
    struct rlimit no_core = {0, 0};
    struct hf_sim_spec spec = *asked;
    struct hf_sim_outcome out;

    dup2(text, STDOUT_FILENO);
    dup2(text, STDERR_FILENO);
    setrlimit(RLIMIT_CPU, &limit);
    setrlimit(RLIMIT_CORE, &no_core);
    if (p->jobs->wants_events) {
        spec.on_event = on_event;
        spec.data = &fd;
    }
    hf_sim_run_seed(&spec, &out);
    send_record(fd, 'R', &out, sizeof out);
    /* Not _exit: a sanitizer looks for leaks now. */
    exit(0);
}

static void start_child(struct pool *p, struct child *c, struct slot *slot)
{
    int ends[2];

    fflush(NULL);
    *c = (struct child){.slot = slot};
    c->text = memfd_create("sim", MFD_CLOEXEC);
    if (c->text < 0 || pipe(ends) < 0)
        hf_fatal("no pipe for a child");
    c->pid = fork();
    if (c->pid < 0)
        hf_fatal("no process for a run");
    if (c->pid == 0) {
        close(ends[0]);
        be_child(p, &slot->job.spec, ends[1], c->text);
    }
    close(ends[1]);
    c->pipe = ends[0];
    c->deadline_ms = real_ms() + (uint64_t)p->jobs->timeout_s * 1000 * REAL_FACTOR;
}

/* ---- what became of it -------------------------------------------------------------------------------- */

static char *read_text(int fd)
{
    off_t size = lseek(fd, 0, SEEK_END);
    size_t n = size > (off_t)TEXT_MAX_BYTES ? TEXT_MAX_BYTES : size > 0 ? (size_t)size : 0;
    char *text;

    if (n == 0)
        return NULL;
    text = hf_malloc(n + 1);
    /* The end is what tells. */
    if (pread(fd, text, n, size - (off_t)n) != (ssize_t)n)
        n = 0;
    text[n] = 0;
    return text;
}

/* The line that says why a process died, without what differs from run to run; "" = none. */
static void find_reason(const char *text, char *out, size_t cap)
{
    static const char *const words[] = {"assertion failed", "stopping", "runtime error", "ERROR: "};
    const char *at = NULL;
    size_t n = 0;

    for (unsigned i = 0; text && !at && i < sizeof words / sizeof words[0]; i++)
        at = strstr(text, words[i]);
    /* The only number that is kept is that of a source line, which follows a colon. */
    for (; at && *at && *at != '\n' && n + 1 < cap; at++)
        if (!isdigit((unsigned char)*at) || (n > 0 && (out[n - 1] == ':' || isdigit((unsigned char)out[n - 1]))))
            out[n++] = *at;
    out[n] = 0;
}

static void judge(const struct pool *p, const struct child *c, struct hf_sim_job *job, int status, bool has_outcome)
{
    struct hf_sim_outcome *o = &job->outcome;
    bool is_hung = c->is_hung || (WIFSIGNALED(status) && (WTERMSIG(status) == SIGXCPU || WTERMSIG(status) == SIGKILL));
    char reason[64];

    if (has_outcome && WIFEXITED(status) && WEXITSTATUS(status) == 0)
        return;
    o->is_ok = false;
    find_reason(job->text, reason, sizeof reason);
    if (is_hung) {
        snprintf(o->kind, sizeof o->kind, "does not end");
        snprintf(o->complaint, sizeof o->complaint, "does not end within %u s", p->jobs->timeout_s);
    } else if (WIFSIGNALED(status)) {
        snprintf(o->kind, sizeof o->kind, "died: %s %.60s", strsignal(WTERMSIG(status)), reason);
        snprintf(o->complaint, sizeof o->complaint, "died: %s; %s", strsignal(WTERMSIG(status)), reason);
    } else {
        snprintf(o->kind, sizeof o->kind, "ended with status %d %.60s", WEXITSTATUS(status), reason);
        snprintf(o->complaint, sizeof o->complaint, "ended with status %d; %s", WEXITSTATUS(status), reason);
    }
}

static void finish_child(const struct pool *p, struct child *c)
{
    struct hf_sim_job *job = &c->slot->job;
    bool has_outcome = false;
    size_t at = 0;
    int status;

    while (waitpid(c->pid, &status, 0) < 0 && errno == EINTR)
        ;
    while (at < c->got.len) {
        size_t n = c->got.data[at] == 'E' ? sizeof(struct hf_sim_event) : sizeof(struct hf_sim_outcome);

        if (at + 1 + n > c->got.len)
            break;
        if (c->got.data[at] == 'E') {
            job->events = hf_realloc(job->events, (job->n_events + 1) * sizeof *job->events);
            memcpy(&job->events[job->n_events++], c->got.data + at + 1, n);
        } else {
            memcpy(&job->outcome, c->got.data + at + 1, n);
            has_outcome = true;
        }
        at += 1 + n;
    }
    job->text = read_text(c->text);
    judge(p, c, job, status, has_outcome);
    c->slot->is_done = true;
    hf_buf_free(&c->got);
    close(c->pipe);
    close(c->text);
    c->pid = 0;
}

/* ---- the pool ----------------------------------------------------------------------------------------- */

static void start_more(struct pool *p)
{
    for (unsigned i = 0; i < p->jobs->processes && !p->is_exhausted && p->n_slots < AHEAD_MAX; i++) {
        struct slot *slot;

        if (p->children[i].pid != 0)
            continue;
        slot = hf_calloc(1, sizeof *slot);
        if (!p->jobs->next(p->jobs->data, &slot->job.spec)) {
            p->is_exhausted = true;
            hf_free(slot);
            return;
        }
        *p->last = slot;
        p->last = &slot->next;
        p->n_slots++;
        start_child(p, &p->children[i], slot);
    }
}

/* Reads what children have to say, waits for the first of them if need be. */
static void hear_children(struct pool *p)
{
    struct pollfd *fds = hf_calloc(p->jobs->processes, sizeof *fds);

    for (unsigned i = 0; i < p->jobs->processes; i++) {
        fds[i].fd = p->children[i].pid ? p->children[i].pipe : -1;
        fds[i].events = POLLIN;
    }
    if (poll(fds, p->jobs->processes, 1000) < 0 && errno != EINTR)
        hf_fatal("poll");
    for (unsigned i = 0; i < p->jobs->processes; i++) {
        struct child *c = &p->children[i];
        uint8_t bytes[16384];
        ssize_t n;

        if (c->pid == 0)
            continue;
        if (real_ms() > c->deadline_ms && !c->is_hung) {
            c->is_hung = true;
            kill(c->pid, SIGKILL);
        }
        if (!(fds[i].revents & (POLLIN | POLLHUP | POLLERR)))
            continue;
        n = read(c->pipe, bytes, sizeof bytes);
        if (n > 0)
            hf_buf_put(&c->got, bytes, (size_t)n);
        else if (n == 0 || errno != EINTR)
            finish_child(p, c);
    }
    hf_free(fds);
}

/* False: nobody wants to hear more. */
static bool give_out(struct pool *p, bool is_wanted)
{
    struct slot *slot;

    while ((slot = p->first) != NULL && slot->is_done) {
        is_wanted = is_wanted && p->jobs->done(p->jobs->data, &slot->job);
        p->first = slot->next;
        if (!p->first)
            p->last = &p->first;
        p->n_slots--;
        hf_free(slot->job.events);
        hf_free(slot->job.text);
        hf_free(slot);
    }
    return is_wanted;
}

void hf_sim_jobs_run(const struct hf_sim_jobs *jobs)
{
    struct pool p = {.jobs = jobs};
    bool is_wanted = true;

    p.last = &p.first;
    p.children = hf_calloc(jobs->processes, sizeof *p.children);
    start_more(&p);
    while (p.first) {
        hear_children(&p);
        is_wanted = give_out(&p, is_wanted);
        if (!is_wanted && !p.is_exhausted) {
            p.is_exhausted = true;
            for (unsigned i = 0; i < jobs->processes; i++)
                if (p.children[i].pid != 0)
                    kill(p.children[i].pid, SIGKILL);
        }
        start_more(&p);
    }
    hf_free(p.children);
}

/* ---- commands ----------------------------------------------------------------------------------------- */

static void put_names(struct hf_buf *b, const char *option, unsigned bits, bool is_works)
{
    bool is_first = true;

    for (unsigned i = 0; i < 32; i++) {
        const char *name = is_works ? (i < WORKS ? hf_sim_work_name((enum work)i) : NULL) : hf_sim_fault_name(i);

        if (!(bits >> i & 1) || !name)
            continue;
        hf_buf_printf(b, "%s%s", is_first ? option : ",", name);
        is_first = false;
    }
}

char *hf_sim_command(const struct hf_sim_spec *spec)
{
    struct hf_buf b = {0};
    char *text;

    hf_buf_printf(&b, "sim --seed %" PRIu64, spec->seed);
    if (spec->salt != 0)
        hf_buf_printf(&b, " --salt %" PRIu64, spec->salt);
    put_names(&b, " --with ", spec->with, false);
    put_names(&b, " --without ", spec->without, false);
    put_names(&b, " --works ", spec->works, true);
    if (spec->faults_ms != 0)
        hf_buf_printf(&b, " --faults-ms %" PRIu64, spec->faults_ms);
    for (size_t i = 0; spec->has_only && i < spec->n_only; i++)
        hf_buf_printf(&b, "%s%" PRIu64, i ? "," : " --only-faults ", spec->only[i]);
    if (spec->has_only && spec->n_only == 0)
        hf_buf_printf(&b, " --only-faults none");
    text = hf_malloc(b.len + 1);
    memcpy(text, b.data, b.len);
    text[b.len] = 0;
    hf_buf_free(&b);
    return text;
}
