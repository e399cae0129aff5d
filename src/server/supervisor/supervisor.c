/* supervisor.c: starts, restarts and stops the processes of the nodes. See supervisor.h. */
#include "supervisor/supervisor.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "config/processes.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#define RESTART_FIRST_MS 100u
#define RESTART_MAX_MS   10000u
/* The pause before a restart begins again at RESTART_FIRST_MS after a node has run for this long. */
#define STABLE_MS 30000u
/* Nodes are killed this long after the request to stop. Their own limit is 10 s, and that of the unit is 30 s. */
#define STOP_MS 20000u
#define NEVER   UINT64_MAX

struct child {
    pid_t pid; /* 0 = not running */
    uint64_t started_ms;
    uint64_t due_ms; /* of its next start; NEVER while it runs, and after a configuration error */
    struct hf_backoff backoff;
};

struct supervisor {
    const struct hf_config *config;
    struct child children[HF_PROCESSES_MAX];
    unsigned n;
    char **argv;    /* of a node; the array is owned */
    char index[12]; /* the last of these arguments */
    sigset_t signals;
    bool is_stopping, has_stop_failed;
    uint64_t kill_ms;
};

static uint64_t now_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* After fork, so only async-signal-safe calls are allowed. */
[[noreturn]] static void execute_node(const struct supervisor *s, pid_t parent)
{
    static const char failure[] = "holdfastd: cannot execute the program for a node\n";

    /* A node that outlived its supervisor would keep its ports and its directory from the next one. */
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
        _exit(EX_SOFTWARE);
    signal(SIGHUP, SIG_IGN); /* until the node has installed its handler */
    sigprocmask(SIG_UNBLOCK, &s->signals, NULL);
    execv((const char *)getauxval(AT_EXECFN), s->argv);
    (void)!write(STDERR_FILENO, failure, sizeof failure - 1);
    _exit(EX_SOFTWARE);
}

static uint64_t schedule_restart(struct child *child)
{
    uint64_t now = now_ms();

    if (now - child->started_ms >= STABLE_MS)
        hf_backoff_reset(&child->backoff);
    child->due_ms = now + hf_backoff_next(&child->backoff, RESTART_FIRST_MS, RESTART_MAX_MS);
    return child->backoff.pause_ms;
}

static void start_node(struct supervisor *s, unsigned i)
{
    struct child *child = &s->children[i];
    pid_t parent = getpid(), pid;

    snprintf(s->index, sizeof s->index, "%u", i);
    child->started_ms = now_ms();
    pid = fork();
    if (pid == 0)
        execute_node(s, parent);
    if (pid < 0) {
        int err = hf_err_from_errno(errno);

        schedule_restart(child);
        HF_LOG_ERROR("supervisor", "cannot start a node", "process=%u error=\"%s\"", i, hf_strerror(err));
        return;
    }
    child->pid = pid;
    child->due_ms = NEVER;
    HF_LOG_INFO("supervisor", "started a node", "process=%u pid=%d", i, (int)pid);
}

static void on_exit_of(struct supervisor *s, unsigned i, int status)
{
    const char *how = WIFEXITED(status) ? "code" : "signal";
    int number = WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status);

    s->children[i].pid = 0;
    if (s->is_stopping) {
        /* A node that is still starting has no handler for SIGTERM. */
        if (WIFEXITED(status) ? number == 0 || number == EX_CONFIG : number == SIGTERM || number == SIGINT)
            return;
        s->has_stop_failed = true;
        HF_LOG_ERROR("supervisor", "a node did not stop cleanly", "process=%u %s=%d", i, how, number);
    } else if (WIFEXITED(status) && number == EX_CONFIG) {
        HF_LOG_ERROR("supervisor", "a node has a configuration error and is not restarted until SIGHUP",
                     "process=%u code=%d", i, number);
    } else {
        uint64_t pause_ms = schedule_restart(&s->children[i]);

        HF_LOG_WARN("supervisor", "a node has exited and will be restarted", "process=%u %s=%d pause_ms=%" PRIu64, i,
                    how, number, pause_ms);
    }
}

/* As process 1 of a container, the supervisor also receives orphans. */
static void reap(struct supervisor *s)
{
    int status;
    pid_t pid;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
        for (unsigned i = 0; i < s->n; i++)
            if (s->children[i].pid == pid)
                on_exit_of(s, i, status);
}

static void signal_nodes(const struct supervisor *s, int signum)
{
    for (unsigned i = 0; i < s->n; i++)
        if (s->children[i].pid != 0)
            kill(s->children[i].pid, signum);
}

static void stop(struct supervisor *s, int signum)
{
    if (s->is_stopping)
        return;
    HF_LOG_INFO("supervisor", "stopping all nodes", "signal=%d", signum);
    s->is_stopping = true;
    s->kill_ms = now_ms() + STOP_MS;
    for (unsigned i = 0; i < s->n; i++)
        s->children[i].due_ms = NEVER;
    signal_nodes(s, SIGCONT); /* first: it would cancel the SIGSTOP that LeakSanitizer awaits at a node's exit */
    signal_nodes(s, SIGTERM);
}

/* Like a node, the supervisor ends with its terminal unless it has a log file. */
static void on_hangup(struct supervisor *s, bool is_in_terminal)
{
    if (is_in_terminal && !*s->config->log_file && !*s->config->audit_log) {
        stop(s, SIGHUP);
        return;
    }
    hf_log_reopen();
    signal_nodes(s, SIGHUP);
    for (unsigned i = 0; i < s->n && !s->is_stopping; i++)
        if (s->children[i].pid == 0)
            s->children[i].due_ms = 0;
}

/* Does what is due, and sets *next_ms to the time of the next step. Returns false if no node runs or will run. */
static bool step(struct supervisor *s, uint64_t *next_ms)
{
    uint64_t now = now_ms();
    bool has_nodes = false;

    if (s->kill_ms <= now) {
        signal_nodes(s, SIGKILL);
        s->kill_ms = NEVER;
    }
    *next_ms = s->kill_ms;
    for (unsigned i = 0; i < s->n; i++) {
        const struct child *child = &s->children[i];

        if (child->due_ms <= now)
            start_node(s, i);
        if (child->due_ms < *next_ms)
            *next_ms = child->due_ms;
        has_nodes = has_nodes || child->pid != 0 || child->due_ms != NEVER;
    }
    return has_nodes;
}

/* Returns -1 at the deadline. */
static int wait_for_signal(const struct supervisor *s, uint64_t until_ms)
{
    uint64_t now = now_ms(), left_ms = until_ms > now ? until_ms - now : 0;
    struct timespec left = {.tv_sec = (time_t)(left_ms / 1000), .tv_nsec = (long)(left_ms % 1000) * 1000000};

    return sigtimedwait(&s->signals, NULL, until_ms == NEVER ? NULL : &left);
}

static int supervise(struct supervisor *s)
{
    bool is_in_terminal = isatty(STDERR_FILENO);
    uint64_t next_ms;

    while (step(s, &next_ms)) {
        int signum = wait_for_signal(s, next_ms);

        if (signum == SIGTERM || signum == SIGINT)
            stop(s, signum);
        reap(s);
        if (signum == SIGHUP)
            on_hangup(s, is_in_terminal);
    }
    if (s->is_stopping)
        return s->has_stop_failed ? EX_SOFTWARE : 0;
    hf_log_tell("holdfastd: every node has a configuration error");
    return EX_CONFIG;
}

/* Without this lock, the nodes of a second supervisor would be restarted forever. Returns 0 or an exit code. */
static int lock_directory(const char *dir, int *fd)
{
    char *above = hf_asprintf("%s/..", dir);
    struct hf_fs fs;
    int rc;

    hf_uv_fs_init(&fs);
    rc = fs.mkdir(&fs, dir);
    if (rc == 0)
        rc = fs.sync_dir(&fs, above);
    hf_free(above);
    if (rc == 0 || rc == HF_E_EXISTS) {
        *fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        rc = *fd < 0 ? hf_err_from_errno(errno) : 0;
    }
    if (rc != 0) {
        hf_log_tell("holdfastd: dir must be a directory, or a new name in an existing directory: cannot use %s: %s",
                    dir, hf_strerror(rc));
        return rc == HF_E_NOSPC ? EX_SOFTWARE : EX_CONFIG;
    }
    if (flock(*fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        hf_log_tell("holdfastd: %s is in use by another supervisor, or by holdfast restore", dir);
        return EX_SOFTWARE;
    }
    return 0;
}

int hf_supervisor_run(const struct hf_config *c, char **argv)
{
    static const int handled[] = {SIGTERM, SIGINT, SIGHUP, SIGCHLD};
    static char option[] = "--process";
    struct supervisor s = {.config = c, .n = (unsigned)c->processes, .kill_ms = NEVER};
    int lock = -1, code;
    size_t argc = 0;

    sigemptyset(&s.signals);
    for (size_t i = 0; i < sizeof handled / sizeof handled[0]; i++)
        sigaddset(&s.signals, handled[i]);
    sigprocmask(SIG_BLOCK, &s.signals, NULL);
    signal(SIGCHLD, SIG_DFL); /* an inherited SIG_IGN would discard the exit codes */
    signal(SIGPIPE, SIG_IGN);
    if (!hf_log_start())
        HF_LOG_WARN("supervisor", "cannot start the log thread: a slow disk or log reader will delay restarts", "%s",
                    "");
    while (argv[argc] != NULL)
        argc++;
    s.argv = hf_calloc(argc + 3, sizeof *s.argv);
    memcpy(s.argv, argv, argc * sizeof *argv);
    s.argv[argc] = option;
    s.argv[argc + 1] = s.index;
    code = lock_directory(c->dir, &lock);
    if (code == 0) {
        code = supervise(&s);
        HF_LOG_INFO("supervisor", "stopped", "code=%d", code);
    }
    if (lock >= 0)
        close(lock);
    hf_free(s.argv);
    return code;
}
