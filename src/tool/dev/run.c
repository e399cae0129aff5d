/* run.c: the basic commands of `holdfast dev`, which start, stop and disrupt a local cluster. */
#include "base/err.h"
#include "base/mem.h"
#include "dev/dev.h"
#include "tool/tools.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define STOP_PATIENCE_S 20
#define LOG_LINES       "200"

/* ---- up, start, restart ---------------------------------------------------------------------------------- */

static void print_started(const struct hf_dev *d, uint32_t n)
{
    hf_dev_say(d, "node %u started: clients 127.0.0.1:%u, HTTP 127.0.0.1:%u", n, hf_dev_port(d, n, HF_DEV_CLIENT),
               hf_dev_port(d, n, HF_DEV_HTTP));
}

/* The nodes that another build of the server runs on, " 1 2"; "" = none. */
static void list_outdated(const struct hf_dev *d, char *out, size_t size)
{
    size_t at = 0;

    *out = 0;
    for (uint32_t n = 1; n <= hf_dev_nodes(d) && at < size; n++) {
        pid_t pid = hf_dev_pid(d, n);

        if (pid != 0 && hf_dev_is_outdated(d, pid))
            at += (size_t)snprintf(out + at, size - at, " %u", n);
    }
}

bool hf_dev_start_missing(const struct hf_dev *d, uint32_t first)
{
    bool is_wanted[HF_DEV_NODES_MAX + 1] = {false};

    /* All ports before the first start: a cluster that cannot be whole is not started. */
    for (uint32_t n = first; n <= hf_dev_nodes(d); n++) {
        if (hf_dev_pid(d, n) != 0)
            hf_dev_say(d, "node %u is already running", n);
        else if (hf_dev_is_removed(d, n))
            hf_dev_say(d, "node %u was removed from the cluster", n);
        else
            is_wanted[n] = true;
        if (is_wanted[n] && !hf_dev_check_free(d, n))
            return false;
    }
    if (!hf_dev_save(d))
        return false;
    for (uint32_t n = first; n <= hf_dev_nodes(d); n++) {
        if (!is_wanted[n])
            continue;
        if (!hf_dev_launch(d, n))
            return false;
        print_started(d, n);
    }
    for (uint32_t n = first; n <= hf_dev_nodes(d); n++) {
        pid_t pid = hf_dev_pid(d, n);

        if ((is_wanted[n] || pid != 0) && !(pid != 0 && hf_dev_is_paused(pid)) && !hf_dev_wait_for_node(d, n))
            return false;
    }
    return true;
}

static void print_addresses(const struct hf_dev *d, enum hf_dev_port kind, const char *first, const char *between)
{
    bool has_any = false;

    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        if (!hf_dev_serves(d, n, kind))
            continue;
        printf("%s127.0.0.1:%u", has_any ? between : first, hf_dev_port(d, n, kind));
        has_any = true;
    }
    if (has_any)
        printf("\n");
}

static void print_ready(const struct hf_dev *d, uint32_t leader)
{
    char outdated[HF_DEV_NODES_MAX * 4 + 1];

    if (d->shards == 0)
        printf("ready: node %u leads\n", leader);
    else
        printf("ready: holdfast status lists the shards\n");
    print_addresses(d, HF_DEV_KAFKA, "for Kafka clients: ", ",");
    print_addresses(d, HF_DEV_SQL, "for libSQL clients: http://", " http://");
    if (d->base_port != HF_DEV_PORT_DEFAULT) { /* where holdfast looks by itself */
        printf("for holdfast: export HOLDFAST_SERVER=");
        for (uint32_t n = 1; n <= hf_dev_nodes(d); n++)
            printf("%s127.0.0.1:%u", n > 1 ? "," : "", hf_dev_port(d, n, HF_DEV_CLIENT));
        printf("\n");
    }
    list_outdated(d, outdated, sizeof outdated);
    if (*outdated)
        printf("a build other than %s is running on node%s; run %s rolling-restart to update\n", d->server, outdated,
               d->called);
}

int hf_dev_up(struct hf_dev *d, bool is_new, bool splits)
{
    uint32_t leader;

    if (!hf_dev_start_missing(d, 1))
        return HF_TOOL_FAILED;
    leader = hf_dev_wait_for_leader(d);
    if (leader == 0) {
        hf_dev_fail(d, "no node became leader within a minute; see the logs in %s/node*/log", d->dir);
        return HF_TOOL_FAILED;
    }
    for (uint32_t n = 1; is_new && n <= d->formed; n++) {
        if (!hf_dev_wait_for_level(d, n)) {
            hf_dev_fail(d, "node %u did not reach the newest feature level; see %s/node%u/log", n, d->dir, n);
            return HF_TOOL_FAILED;
        }
    }
    if (splits && !hf_dev_split(d, leader))
        return HF_TOOL_FAILED;
    if (d->shards != 0 && !hf_dev_wait_for_all(d))
        return HF_TOOL_FAILED;
    if (!d->wants_json)
        print_ready(d, leader);
    return HF_TOOL_OK;
}

int hf_dev_start(const struct hf_dev *d, uint32_t n)
{
    if (hf_dev_pid(d, n) != 0) {
        hf_dev_fail(d, "node %u is already running", n);
        return HF_TOOL_FAILED;
    }
    if (!hf_dev_launch(d, n) || !hf_dev_wait_for_node(d, n))
        return HF_TOOL_FAILED;
    printf("node %u started\n", n);
    return HF_TOOL_OK;
}

int hf_dev_restart(const struct hf_dev *d, uint32_t n)
{
    pid_t pid = hf_dev_pid(d, n);

    if (pid != 0) {
        hf_dev_stop(pid);
        if (!hf_dev_wait_until_gone(pid, STOP_PATIENCE_S)) {
            hf_dev_fail(d, "node %u did not stop; use %s kill %u", n, d->called, n);
            return HF_TOOL_FAILED;
        }
        hf_dev_forget_pid(d, n);
    }
    return hf_dev_start(d, n);
}

/* ---- down, wipe -------------------------------------------------------------------------------------------- */

int hf_dev_down(const struct hf_dev *d)
{
    pid_t pids[HF_DEV_NODES_MAX + 1] = {0};
    int code = HF_TOOL_OK;
    bool was_running = false;

    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        pids[n] = hf_dev_pid(d, n);
        if (pids[n] != 0)
            hf_dev_stop(pids[n]);
    }
    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        if (pids[n] == 0)
            continue;
        was_running = true;
        if (hf_dev_wait_until_gone(pids[n], STOP_PATIENCE_S)) {
            printf("node %u stopped\n", n);
        } else {
            (void)kill(pids[n], SIGKILL);
            (void)hf_dev_wait_until_gone(pids[n], STOP_PATIENCE_S);
            fprintf(stderr, "node %u did not stop in %d s and was killed\n", n, STOP_PATIENCE_S);
            code = HF_TOOL_FAILED;
        }
        hf_dev_forget_pid(d, n);
    }
    if (!was_running)
        printf("nothing was running in %s\n", d->dir);
    return code;
}

int hf_dev_wipe(const struct hf_dev *d)
{
    char path[HF_DEV_PATH_BYTES];

    (void)hf_dev_down(d);
    for (uint32_t n = 1; n <= hf_dev_nodes(d) + 1; n++) { /* and what an add that failed left */
        snprintf(path, sizeof path, "%.4000s/node%u", d->dir, n);
        if (!hf_dev_delete_dir(d, path))
            return HF_TOOL_FAILED;
    }
    snprintf(path, sizeof path, "%.4000s/tls", d->dir);
    if (!hf_dev_delete_dir(d, path))
        return HF_TOOL_FAILED;
    hf_dev_release_ports(d);
    snprintf(path, sizeof path, "%.4000s/cluster.conf", d->dir);
    (void)unlink(path);
    hf_dev_leave(d);
    printf("the cluster in %s was deleted\n", d->dir);
    return HF_TOOL_OK;
}

/* ---- kill, pause, resume, logs --------------------------------------------------------------------------------- */

/* Sends a signal to node n, which must run. */
static pid_t send_signal(const struct hf_dev *d, uint32_t n, int number)
{
    pid_t pid = hf_dev_pid(d, n);

    if (pid == 0) {
        hf_dev_fail(d, "node %u is not running", n);
    } else if (kill(pid, number) != 0) {
        hf_dev_fail(d, "cannot signal process %d: %s", (int)pid, hf_strerror(hf_err_from_errno(errno)));
        pid = 0;
    }
    return pid;
}

int hf_dev_kill(const struct hf_dev *d, uint32_t n)
{
    pid_t pid = send_signal(d, n, SIGKILL);

    if (pid == 0)
        return HF_TOOL_FAILED;
    if (!hf_dev_wait_until_gone(pid, STOP_PATIENCE_S)) {
        hf_dev_fail(d, "process %d did not exit", (int)pid);
        return HF_TOOL_FAILED;
    }
    hf_dev_forget_pid(d, n);
    printf("node %u killed\n", n);
    return HF_TOOL_OK;
}

int hf_dev_pause(const struct hf_dev *d, uint32_t n)
{
    if (send_signal(d, n, SIGSTOP) == 0)
        return HF_TOOL_FAILED;
    printf("node %u paused\n", n);
    return HF_TOOL_OK;
}

int hf_dev_resume(const struct hf_dev *d, uint32_t n)
{
    if (send_signal(d, n, SIGCONT) == 0)
        return HF_TOOL_FAILED;
    printf("node %u resumed\n", n);
    return HF_TOOL_OK;
}

int hf_dev_logs(const struct hf_dev *d, uint32_t n, bool follow)
{
    char path[HF_DEV_PATH_BYTES];

    snprintf(path, sizeof path, "%.4000s/node%u/log", d->dir, n);
    if (access(path, F_OK) != 0) {
        hf_dev_fail(d, "node %u has no log yet", n);
        return HF_TOOL_FAILED;
    }
    execlp("tail", "tail", "-n", LOG_LINES, follow ? "-f" : "--", path, (char *)NULL);
    hf_dev_fail(d, "cannot run tail: %s", hf_strerror(hf_err_from_errno(errno)));
    return HF_TOOL_FAILED;
}
