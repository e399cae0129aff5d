/* applications.c: the processes that use the extension. See application.h.
 *
 * There are three applications, so several clients share a cache and a session. One prefers the leader, and the
 * others use any node. Connections differ in their timeouts, of which some are shorter than a commit. A client runs
 * two thirds of its SQL transactions through the extension, and the others on the server. */
#include "jepsen/application.h"
#include "jepsen/faults.h"

#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define SELF    "/proc/self/exe"
#define EXIT_MS 60000 /* for hangs */

static void name_log(const struct hj_load *l, const struct hj_application *a, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/application%u.log", l->o->dir, a->number);
}

/* Each application lists another node first. */
static void list_servers(const struct hj_cluster *c, unsigned first, struct hf_buf *out)
{
    for (unsigned i = 0; i < c->n; i++) {
        const struct hj_node *node = &c->nodes[(first + i) % c->n];

        hf_buf_printf(out, "%s%s:%d", i ? "," : "", node->host, node->port);
    }
    hf_buf_put_u8(out, 0);
}

static void spawn(struct hj_load *l, struct hj_application *a, int log_flags)
{
    struct hf_buf servers = {0};
    char path[PATH_MAX];
    pid_t pid;

    list_servers(l->cluster, a->number, &servers);
    name_log(l, a, path);
    pid = fork();
    if (pid == 0) {
        int log = open(path, O_WRONLY | O_CREAT | O_APPEND | log_flags, 0644);

        signal(SIGINT, SIG_IGN);
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (log < 0 || dup2(a->input[0], 0) < 0 || dup2(log, 1) < 0 || dup2(log, 2) < 0)
            _exit(126);
        closefrom(3); /* the sockets of hiredis would be inherited */
        execl(SELF, "holdfast-jepsen", HJ_APPLICATION_COMMAND, l->o->library, (char *)servers.data, (char *)NULL);
        _exit(127);
    }
    a->pid = pid > 0 ? pid : 0;
    hf_buf_free(&servers);
}

/* The first client of the tenants is their operator. */
static bool needs_application(const struct hj_worker *worker)
{
    return (HJ_WITH_EXTENSION >> worker->workload & 1) && !(worker->workload == HJ_W_TENANTS && worker->rank == 0);
}

bool hj_applications_start(struct hj_load *l)
{
    if (!l->o->uses_extension)
        return true;
    /* Without clients, the process only loads the library. */
    if (!hj_run(-1, (const char *[]){SELF, HJ_APPLICATION_COMMAND, l->o->library, "-", NULL}, NULL))
        return false;
    l->applications = hf_calloc(HJ_APPLICATIONS, sizeof *l->applications);
    while (l->n_applications < HJ_APPLICATIONS) {
        struct hj_application *a = &l->applications[l->n_applications];

        if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, a->input) != 0) {
            perror("holdfast-jepsen: cannot start an application");
            return false;
        }
        a->number = ++l->n_applications;
        spawn(l, a, O_TRUNC);
    }
    for (struct hj_worker *w = l->workers; w < l->workers + l->n_threads; w++) {
        w->client.sqlite.is_reader = w->workload == HJ_W_SQL && w->rank % 4 == 2;
        if (needs_application(w))
            w->client.sqlite.application = &l->applications[(w->rank + w->workload) % HJ_APPLICATIONS];
    }
    return true;
}

/* Returns whether the process has ended. Any wait status except `expected` is a trouble. */
static bool reap(struct hj_load *l, struct hj_application *a, int options, int expected)
{
    char path[PATH_MAX], end[2048];
    int status = expected;

    while (a->pid != 0) {
        pid_t pid = waitpid(a->pid, &status, options);

        if (pid == 0)
            return false;
        if (pid > 0 || errno != EINTR)
            a->pid = 0;
    }
    if (status != expected) {
        name_log(l, a, path);
        hj_read_end(path, end, sizeof end);
        hf_buf_printf(&l->cluster->troubles, "application %u exited unexpectedly (%s %d); its log ends with:\n%s",
                      a->number, WIFSIGNALED(status) ? "signal" : "status",
                      WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status), end);
    }
    return true;
}

static void terminate(struct hj_load *l, struct hj_application *a)
{
    if (a->pid != 0)
        kill(a->pid, SIGKILL);
    (void)reap(l, a, 0, W_EXITCODE(0, SIGKILL));
}

void hj_application_replace(struct hj_load *l, struct hj_application *a)
{
    terminate(l, a);
    spawn(l, a, 0);
}

void hj_applications_watch(struct hj_load *l)
{
    for (unsigned i = 0; i < l->n_applications; i++)
        if (reap(l, &l->applications[i], WNOHANG, -1))
            spawn(l, &l->applications[i], 0);
}

void hj_applications_await_commits(struct hj_load *l)
{
    int64_t until = hj_now() + (int64_t)(l->o->recover_s * 1e9);

    for (struct hj_worker *w = l->workers; w < l->workers + l->n_threads; w++)
        w->client.sqlite.must_commit = true;
    for (const struct hj_worker *w = l->workers; w < l->workers + l->n_threads; w++) {
        const struct hj_sqlite *s = &w->client.sqlite;

        while (s->application && s->must_commit) {
            if (hj_now() > until || !hj_sleep_until(hj_now() + 20 * HJ_MS)) {
                hf_buf_printf(&l->cluster->troubles,
                              "application %u: a client of %s has committed nothing since the last fault\n",
                              s->application->number, hj_workload_names[w->workload]);
                return;
            }
            hj_cluster_watch(l->cluster);
            hj_applications_watch(l);
        }
    }
}

static void stop(struct hj_load *l, struct hj_application *a)
{
    int64_t until = hj_now() + EXIT_MS * HJ_MS;

    close(a->input[0]);
    close(a->input[1]);
    while (!reap(l, a, WNOHANG, 0)) {
        if (hj_now() > until || !hj_sleep_until(hj_now() + 10 * HJ_MS)) {
            hf_buf_printf(&l->cluster->troubles, "application %u does not exit\n", a->number);
            terminate(l, a);
        }
    }
    if (a->has_trouble)
        hf_buf_printf(&l->cluster->troubles, "application %u: %s\n", a->number, a->trouble);
}

void hj_applications_stop(struct hj_load *l)
{
    for (struct hj_worker *w = l->workers; w < l->workers + l->n_threads; w++) {
        hj_application_leave(&w->client);
        w->client.sqlite.application = NULL;
    }
    while (l->n_applications != 0)
        stop(l, &l->applications[--l->n_applications]);
}

void hj_applications_describe(const struct hj_faults *f, struct hf_buf *out)
{
    const struct hj_load *l = f->load;
    unsigned n[HJ_FATE_UNKNOWN + 1] = {0};

    if (!l->o->uses_extension)
        return;
    for (unsigned i = 0; i < l->n_threads; i++)
        for (unsigned fate = 0; fate <= HJ_FATE_UNKNOWN; fate++)
            n[fate] += l->workers[i].client.sqlite.n_commits[fate];
    hf_buf_printf(out, "; extension: %u commits, %u refused, %u unknown", n[HJ_FATE_REPLY], n[HJ_FATE_FAILED],
                  n[HJ_FATE_UNKNOWN]);
    if (f->fired[HJ_F_CLIENT])
        hf_buf_printf(out, "; in transactions: %u kills, %u pauses, %u disconnections", f->client_kills,
                      f->client_pauses, f->client_disconnections);
}
