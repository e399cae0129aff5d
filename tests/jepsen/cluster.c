/* cluster.c: manages the nodes. Local nodes are child processes that die with the harness (PR_SET_PDEATHSIG refers to
 * the thread that started them, which is the main thread). The nodes of an external cluster are only addresses, and a
 * hook script injects their faults:
 *
 *     HOOK kill N | start N | pause N | resume N | clock N MILLISECONDS | cut FROM TO | join FROM TO */
#include "jepsen/run.h"

#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define ENDS_MAX 50u /* a node that ends by itself is started again so often */

/* ---- processes ---- */

static void no_signals(void)
{
    sigset_t none;

    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

static bool run_program(int netns, const char *const *argv, const char *input, bool is_quiet)
{
    int in[2], status = -1;
    pid_t pid;

    if (pipe2(in, O_CLOEXEC) != 0)
        return false;
    pid = fork();
    if (pid == 0) {
        no_signals();
        if (netns >= 0 && setns(netns, CLONE_NEWNET) != 0)
            _exit(126);
        dup2(in[0], 0);
        if (is_quiet)
            dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), 2);
        dup2(2, 1); /* our own output is the verdict */
        execvp(argv[0], (char *const *)argv);
        _exit(127);
    }
    close(in[0]);
    /* Our inputs fit into the pipe. */
    if (input && write(in[1], input, strlen(input)) < 0)
        status = -1;
    close(in[1]);
    while (pid > 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR)
        continue;
    return pid > 0 && WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

bool hj_run(int netns, const char *const *argv, const char *input)
{
    return run_program(netns, argv, input, false);
}

bool hj_run_quietly(int netns, const char *const *argv)
{
    return run_program(netns, argv, NULL, true);
}

static const char *const hook_words[] = {"kill", "start", "pause", "resume", "clock", "cut", "join"};

static bool hook(struct hj_cluster *c, const char *what, unsigned a, int64_t b, bool has_b)
{
    char first[24], second[24];
    const char *argv[] = {c->o->hook, what, first, has_b ? second : NULL, NULL};
    unsigned word = 0;
    bool ok;

    if (!c->o->hook)
        return false;
    while (strcmp(hook_words[word], what) != 0)
        word++;
    snprintf(first, sizeof first, "%u", a);
    snprintf(second, sizeof second, "%" PRId64, b);
    ok = hj_run(-1, argv, NULL);
    *(ok ? &c->hook_did : &c->hook_failed) |= 1u << word;
    if (!ok)
        fprintf(stderr, "holdfast-jepsen: the hook failed: %s %s%s%s\n", what, first, has_b ? " " : "",
                has_b ? second : "");
    return ok;
}

const char *hj_hook_cannot(const struct hj_cluster *c)
{
    for (unsigned i = 0; i < sizeof hook_words / sizeof hook_words[0]; i++)
        if ((c->hook_failed & ~c->hook_did) >> i & 1)
            return hook_words[i];
    return NULL;
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st;
    (void)type;
    (void)at;
    return remove(path);
}

void hj_remove_tree(const char *path)
{
    nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* ---- starting ---- */

/* Words of a text, appended to argv. */
static void add_words(char **argv, unsigned *n, unsigned max, char *text)
{
    char *save = NULL;

    for (char *word = strtok_r(text, " ", &save); word && *n < max; word = strtok_r(NULL, " ", &save))
        argv[(*n)++] = word;
}

/* So short that who was away for a few seconds needs a copy of the state, or at least on a small disk. */
static void add_journal_limits(const struct hj_cluster *c, const struct hj_node *node, char **argv, unsigned *n)
{
    static char *const limits[] = {"--journal-segment-bytes", "--snapshot-journal-bytes", "--journal-retain-bytes"};

    for (unsigned i = 0; i < (hj_has_short_journals(c->o) ? 3 : node->is_mounted); i++) {
        argv[(*n)++] = limits[i];
        argv[(*n)++] = hj_has_short_journals(c->o) ? "256kb" : "1mb";
    }
}

/* Another for each process, so that a later one replays the entry correctly. */
void hj_node_wrong_text(const struct hj_node *node, char *text, size_t size)
{
    snprintf(text, size, "wrong-on-%u-%u.", node->number, node->starts);
}

#define VARIABLES_MAX 13u /* that the harness sets for a node */

/* Puts NAME=VALUE, which it takes over, in the place of an inherited variable or at the end. */
static void set_variable(char **env, char *variable)
{
    size_t name_len = strcspn(variable, "=") + 1;

    while (*env && strncmp(*env, variable, name_len) != 0)
        env++;
    hf_free(*env);
    *env = variable;
}

/* The shims are loaded before the sanitizers' runtime, which would refuse that order. */
static void add_shims(char **env, const struct hj_cluster *c, const struct hj_node *node)
{
    const char *asan = getenv("ASAN_OPTIONS");
    bool has_clock = c->o->faults >> HJ_F_CLOCK & 1, has_disk = c->o->faults >> HJ_F_DISK & 1;
    char text[3 * PATH_MAX];

    if (!has_clock && !has_disk)
        return;
    snprintf(text, sizeof text, "%s%s%s", has_clock ? c->o->shims : "", has_clock ? "/libholdfast_clock.so" : "",
             has_clock && has_disk ? ":" : "");
    if (has_disk)
        snprintf(text + strlen(text), sizeof text - strlen(text), "%s/libholdfast_disk.so:%s/libholdfast_undo.so",
                 c->o->shims, c->o->shims);
    set_variable(env, hf_asprintf("LD_PRELOAD=%s", text));
    set_variable(env, hf_asprintf("HOLDFAST_CLOCK_FILE=%s", node->clock_file));
    set_variable(env, hf_asprintf("HOLDFAST_UNDO_DIR=%s", node->dir));
    set_variable(env, hf_asprintf("HOLDFAST_UNDO_LOG=%s.undo", node->dir));
    set_variable(env, hf_asprintf("HF_SHIM_CONTROL=%s.rules", node->dir));
    set_variable(env, hf_asprintf("ASAN_OPTIONS=%s:verify_asan_link_order=0", asan ? asan : ""));
}

/* The environment is complete before the fork. The child must not allocate: ASan does not release the locks of its
 * allocator that the threads of the clients held at that moment, and the child would wait forever. */
static char **make_environment(const struct hj_cluster *c, const struct hj_node *node)
{
    const char *io_threads = getenv("HF_TEST_IO_THREADS");
    char text[64], **env;
    size_t inherited = 0, n = 0;

    while (environ[inherited])
        inherited++;
    env = hf_calloc(inherited + VARIABLES_MAX + 1, sizeof *env);
    for (size_t i = 0; i < inherited; i++)
        if (strncmp(environ[i], "HOLDFAST_CRASH_AT=", strlen("HOLDFAST_CRASH_AT=")) != 0)
            env[n++] = hf_strdup(environ[i]);
    if (node->crash_at)
        set_variable(env, hf_asprintf("HOLDFAST_CRASH_AT=%s", node->crash_at));
    hj_node_wrong_text(node, text, sizeof text);
    if (c->o->faults >> HJ_F_DAMAGE & 1)
        set_variable(env, hf_asprintf("HOLDFAST_WRONG_APPLY=%s", text));
    if (!getenv("HOLDFAST_PEER_SECRET")) /* the nodes listen on more than loopback */
        set_variable(env, hf_strdup("HOLDFAST_PEER_SECRET=known to the nodes of this run"));
    if (!getenv("HOLDFAST_PROTECTED_MODE")) /* not an option, which earlier releases would refuse */
        set_variable(env, hf_strdup("HOLDFAST_PROTECTED_MODE=no"));
    if (c->o->shards)
        set_variable(env, hf_asprintf("HOLDFAST_HOLD_DIR=%s", c->dir));
    if (io_threads && *io_threads)
        set_variable(env, hf_asprintf("HOLDFAST_IO_THREADS=%s", io_threads));
    add_shims(env, c, node);
    return env;
}

/* Returns the id of the process, or 0. */
static pid_t spawn_node(const struct hj_cluster *c, const struct hj_node *node, char *const *argv)
{
    char **env = make_environment(c, node), *failure = hf_asprintf("cannot run %s\n", argv[0]);
    int log = open(node->log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    pid_t pid = fork();

    if (pid == 0) {
        no_signals();
        signal(SIGINT, SIG_IGN); /* from the terminal it is for the harness */
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (node->netns >= 0 && setns(node->netns, CLONE_NEWNET) != 0)
            _exit(126);
        dup2(log, 1);
        dup2(log, 2);
        execvpe(argv[0], argv, env);
        _exit(write(2, failure, strlen(failure)) < 0 ? 126 : 127);
    }
    close(log);
    for (size_t i = 0; env[i]; i++)
        hf_free(env[i]);
    hf_free(env);
    hf_free(failure);
    return pid > 0 ? pid : 0;
}

bool hj_has_short_journals(const struct hj_options *o)
{
    return o->faults && o->seed % 3 != 0;
}

static void add_shard_options(const struct hj_node *node, char address[96], char **argv, unsigned *n)
{
    snprintf(address, 96, "%s:%d", node->host, node->cluster_port);
    argv[(*n)++] = "--cluster-listen";
    argv[(*n)++] = address;
    if (node->is_joined) { /* with this option, it is idle */
        argv[(*n)++] = "--machine";
        argv[(*n)++] = node->name;
    }
}

bool hj_node_start(struct hj_cluster *c, struct hj_node *node)
{
    char listen[96], peer_listen[96], kafka_listen[96], id[16], *extra = NULL, *argv[64], join[512] = "";
    char cluster_listen[96];
    unsigned n = 0;

    if (c->mode == HJ_MODE_FOREIGN)
        return hook(c, "start", node->number, 0, false);
    if (node->pid)
        return true;
    snprintf(id, sizeof id, "%u", node->number);
    snprintf(listen, sizeof listen, "%s:%d", node->host, node->port);
    snprintf(peer_listen, sizeof peer_listen, "%s:%d", node->host, node->peer_port);
    argv[n++] = (char *)c->o->server;
    if (node->is_joined) {
        for (unsigned i = 0; i < c->n; i++)
            if (&c->nodes[i] != node)
                snprintf(join + strlen(join), sizeof join - strlen(join), "%s%s:%d", *join ? "," : "", c->nodes[i].host,
                         c->nodes[i].peer_port);
        argv[n++] = "--name";
        argv[n++] = node->name;
        argv[n++] = "--join";
        argv[n++] = join;
    } else {
        argv[n++] = "--id";
        argv[n++] = id;
    }
    if (!node->is_joined && c->peers) {
        argv[n++] = "--peers";
        argv[n++] = c->peers;
    }
    argv[n++] = "--listen";
    argv[n++] = listen;
    argv[n++] = "--peer-listen";
    argv[n++] = peer_listen;
    if (c->o->workloads & HJ_WITH_KAFKA) {
        snprintf(kafka_listen, sizeof kafka_listen, "%s:%d", node->host, node->kafka_port);
        argv[n++] = "--kafka-listen";
        argv[n++] = kafka_listen;
    }
    if (c->o->shards)
        add_shard_options(node, cluster_listen, argv, &n);
    argv[n++] = "--http-listen";
    argv[n++] = "";
    argv[n++] = "--dir";
    argv[n++] = node->dir;
    /* On a small disk, so that it can be filled. */
    if (node->is_mounted) {
        argv[n++] = "--min-free-disk";
        argv[n++] = "32mb";
    }
    add_journal_limits(c, node, argv, &n);
    if (c->o->faults >> HJ_F_DAMAGE & 1) {
        argv[n++] = "--scrub-period";
        argv[n++] = "1";
        argv[n++] = "--auto-repair-limit";
        argv[n++] = "0";
    }
    if (c->o->server_args) {
        extra = hf_strdup(c->o->server_args);
        add_words(argv, &n, 60, extra);
    }
    argv[n] = NULL;
    node->starts++;
    node->pid = spawn_node(c, node, argv);
    node->is_hurt = false;
    node->is_armed = node->crash_at != NULL;
    node->crash_at = NULL;
    hf_free(extra);
    return node->pid != 0;
}

static void reap(struct hj_node *node)
{
    int status;

    while (node->pid && waitpid(node->pid, &status, 0) < 0 && errno == EINTR)
        continue;
    node->pid = 0;
    node->is_paused = false;
}

void hj_node_kill(struct hj_cluster *c, struct hj_node *node, int signal)
{
    if (c->mode == HJ_MODE_FOREIGN) {
        hook(c, "kill", node->number, 0, false);
        return;
    }
    if (!node->pid)
        return;
    kill(node->pid, signal);
    if (signal != SIGKILL)
        for (unsigned i = 0; i < 300; i++) {
            int status;
            struct timespec wait = {0, 10000000};

            if (waitpid(node->pid, &status, WNOHANG) == node->pid) {
                node->pid = 0;
                return;
            }
            nanosleep(&wait, NULL);
        }
    if (node->pid)
        kill(node->pid, SIGKILL);
    reap(node);
}

bool hj_node_runs(struct hj_cluster *c, const struct hj_node *node)
{
    hj_cluster_watch(c);
    return node->pid != 0;
}

void hj_node_pause(struct hj_cluster *c, struct hj_node *node, bool pause)
{
    if (c->mode == HJ_MODE_FOREIGN)
        hook(c, pause ? "pause" : "resume", node->number, 0, false);
    else if (node->pid)
        kill(node->pid, pause ? SIGSTOP : SIGCONT);
    node->is_paused = pause;
}

void hj_node_clock(struct hj_cluster *c, struct hj_node *node, int64_t offset_ns)
{
    if (c->mode == HJ_MODE_FOREIGN)
        hook(c, "clock", node->number, offset_ns / 1000000, true);
    else if (node->clock_ns)
        __atomic_store_n(node->clock_ns, offset_ns, __ATOMIC_RELAXED);
}

bool hj_node_rejoin(struct hj_cluster *c, struct hj_node *node)
{
    hj_node_kill(c, node, SIGKILL);
    hj_remove_tree(node->dir);
    hf_free(node->name);
    node->name = hf_asprintf("n%u-%u", node->number, ++node->generation);
    node->is_joined = true;
    node->is_leaving = false;
    return hj_node_start(c, node);
}

void hj_cluster_links(struct hj_cluster *c)
{
    static bool have[HJ_NODES_MAX][HJ_NODES_MAX];

    for (unsigned from = 0; from < c->n; from++)
        for (unsigned to = 0; to < c->n; to++) {
            if (have[from][to] == c->cut[from][to])
                continue;
            have[from][to] = c->cut[from][to];
            if (c->mode == HJ_MODE_NETWORK)
                hj_network_link(c, from, to, c->cut[from][to]);
            else if (c->mode == HJ_MODE_RELAY)
                hj_relays_link(c, from, to, c->cut[from][to]);
            else
                hook(c, c->cut[from][to] ? "cut" : "join", c->nodes[from].number, c->nodes[to].number, true);
        }
}

/* ---- watching ---- */

void hj_read_end(const char *path, char *end, size_t size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = -1;

    if (fd >= 0) {
        if (lseek(fd, -(off_t)size + 1, SEEK_END) < 0)
            lseek(fd, 0, SEEK_SET);
        n = read(fd, end, size - 1);
        close(fd);
    }
    end[n > 0 ? n : 0] = 0;
}

static bool was_removed(const struct hj_node *node)
{
    char end[4096];

    hj_read_end(node->log, end, sizeof end);
    return node->is_leaving && strstr(end, "removed from") != NULL;
}

static void judge_end(struct hj_cluster *c, struct hj_node *node, int status)
{
    bool is_crash = WIFSIGNALED(status) && WTERMSIG(status) != SIGKILL;

    if (WIFEXITED(status) && was_removed(node)) {
        hj_node_rejoin(c, node);
        return;
    }
    /* Whatever was done to it, it may stop, but not crash. */
    if (is_crash || (!node->is_expected_dead && !node->is_armed && !(node->is_hurt && WIFEXITED(status))))
        hf_buf_printf(&c->troubles, "node %u exited unexpectedly (%s %d)\n", node->number,
                      WIFSIGNALED(status) ? "signal" : "status",
                      WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    c->crashes += node->is_armed && !is_crash && WIFSIGNALED(status);
    if (!node->is_expected_dead && node->ends++ < ENDS_MAX)
        hj_node_start(c, node);
}

void hj_cluster_watch(struct hj_cluster *c)
{
    for (unsigned i = 0; i < c->n; i++) {
        struct hj_node *node = &c->nodes[i];
        int status;

        if (!node->pid || waitpid(node->pid, &status, WNOHANG) != node->pid)
            continue;
        node->pid = 0;
        node->is_paused = false;
        judge_end(c, node, status);
    }
}

static bool field(const char *text, const char *name, char *out, size_t size)
{
    const char *at = strstr(text, name);
    size_t len;

    if (!at)
        return false;
    at += strlen(name);
    len = strcspn(at, "\r\n");
    snprintf(out, size, "%.*s", (int)len, at);
    return true;
}

int64_t hj_node_number(const struct hj_cluster *c, const struct hj_node *node, const char *command, const char *name)
{
    char *text = hj_ask_node(node, c->o->password, 1000, command), digits[32];
    int64_t number = text && field(text, name, digits, sizeof digits) ? strtoll(digits, NULL, 10) : -1;

    hf_free(text);
    return number;
}

int64_t hj_node_applied(const struct hj_cluster *c, const struct hj_node *node)
{
    return hj_node_number(c, node, "INFO raft", "raft_applied_index:");
}

/* Returns the node's INFO if it is a replica of this shard, or NULL. */
static char *info_in_shard(const struct hj_cluster *c, unsigned i, unsigned shard)
{
    const char *command = c->o->shards ? "INFO raft shards" : "INFO raft";
    char *text = c->held >> i & 1 ? NULL : hj_ask_node(&c->nodes[i], c->o->password, 300, command), own[32];

    if (text && field(text, "\nshard:", own, sizeof own) && strtoul(own, NULL, 10) != shard) {
        hf_free(text);
        return NULL;
    }
    return text;
}

struct hj_node *hj_cluster_leader(struct hj_cluster *c)
{
    return hj_shard_leader(c, c->shard);
}

struct hj_node *hj_shard_leader(struct hj_cluster *c, unsigned shard)
{
    struct hj_node *best = NULL;
    int64_t best_term = -1;

    for (unsigned i = 0; i < c->n; i++) {
        char *text = info_in_shard(c, i, shard), state[32], term[32];

        if (text && field(text, "raft_state:", state, sizeof state) && strcmp(state, "leader") == 0 &&
            field(text, "raft_term:", term, sizeof term) && strtoll(term, NULL, 10) > best_term) {
            best = &c->nodes[i];
            best_term = strtoll(term, NULL, 10);
        }
        hf_free(text);
    }
    return best;
}

int64_t hj_cluster_term(struct hj_cluster *c)
{
    int64_t highest = 0;

    for (unsigned i = 0; i < c->n; i++) {
        char *text = hj_ask_node(&c->nodes[i], c->o->password, 300, "INFO raft"), term[32];

        if (text && field(text, "raft_term:", term, sizeof term) && strtoll(term, NULL, 10) > highest)
            highest = strtoll(term, NULL, 10);
        hf_free(text);
    }
    return highest;
}

/* A healthy node is undecided while it hears only the one that differs. */
static bool is_alarm(const char *line)
{
    return strstr(line, "fault detected") && !strstr(line, "kind=undecided");
}

unsigned hj_node_alarms(const struct hj_node *node)
{
    FILE *f = fopen(node->log, "r");
    char line[1024];
    unsigned n = 0;

    while (f && fgets(line, sizeof line, f))
        n += is_alarm(line);
    if (f)
        fclose(f);
    return n;
}

static void read_log(struct hj_cluster *c, const struct hj_node *node)
{
    FILE *f = fopen(node->log, "r");
    char line[1024];
    unsigned found = 0;

    while (f && fgets(line, sizeof line, f) && found < 5)
        if (strstr(line, "Sanitizer") || strstr(line, "runtime error:") || strstr(line, " FATAL ") ||
            strstr(line, "ssertion") || (is_alarm(line) && !node->was_damaged)) {
            hf_buf_printf(&c->troubles, "log of node %u: %s", node->number, line);
            found++;
        }
    if (f)
        fclose(f);
}

static unsigned first_of_shard(const struct hj_cluster *c, unsigned i)
{
    unsigned first = 0;

    while (c->nodes[first].shard != c->nodes[i].shard)
        first++;
    return first;
}

void hj_cluster_judge(struct hj_cluster *c, double seconds)
{
    char index[HJ_NODES_MAX][32] = {""}, digest[HJ_NODES_MAX][80] = {""}, why[256] = "";
    int64_t end = hj_now() + (int64_t)(seconds * 1e9);
    const struct hj_node *silent = NULL;
    bool is_same = false;

    while (!is_same && hj_now() < end && !hj_interrupted) {
        struct timespec wait = {0, 50000000};
        bool is_complete = true;

        hj_cluster_watch(c);
        for (unsigned i = 0; i < c->n && is_complete; i++) {
            char *text;

            if (c->nodes[i].shard == HJ_NO_SHARD)
                continue;
            text = hj_ask_node(&c->nodes[i], c->o->password, 2000, "INFO raft");
            is_complete = text && field(text, "raft_applied_index:", index[i], sizeof index[i]) &&
                          field(text, "raft_digest:", digest[i], sizeof digest[i]);
            silent = is_complete ? NULL : &c->nodes[i];
            if (!is_complete)
                snprintf(why, sizeof why, "node %u does not answer", c->nodes[i].number);
            hf_free(text);
        }
        is_same = is_complete;
        for (unsigned i = 1; i < c->n && is_same; i++) {
            unsigned first = first_of_shard(c, i);

            is_same = strcmp(index[i], index[first]) == 0;
            if (!is_same)
                snprintf(why, sizeof why, "node %u is at index %.31s, node %u at %.31s", c->nodes[i].number, index[i],
                         c->nodes[first].number, index[first]);
        }
        for (unsigned i = 1; i < c->n && is_same; i++)
            if (strcmp(digest[i], digest[first_of_shard(c, i)]) != 0) {
                hf_buf_printf(&c->troubles, "at index %s the digests of nodes %u and %u differ\n", index[i],
                              c->nodes[first_of_shard(c, i)].number, c->nodes[i].number);
                end = 0;
            }
        nanosleep(&wait, NULL);
    }
    if (!is_same && !hj_interrupted)
        hf_buf_printf(&c->troubles, "the nodes did not reach the same index: %s\n", why);
    if (silent && !hj_interrupted && c->mode != HJ_MODE_FOREIGN) {
        char last[1024];

        hj_read_end(silent->log, last, sizeof last);
        hf_buf_printf(&c->troubles, "it was started %u times, and its log ends with:\n%s", silent->starts, last);
    }
    for (unsigned i = 0; i < c->n && c->mode != HJ_MODE_FOREIGN; i++)
        read_log(c, &c->nodes[i]);
}

/* ---- opening ---- */

static bool parse_addresses(struct hj_cluster *c)
{
    char *copy = hf_strdup(c->o->cluster), *save = NULL;

    c->n = 0;
    for (char *one = strtok_r(copy, ",", &save); one && c->n < HJ_NODES_MAX; one = strtok_r(NULL, ",", &save)) {
        struct hj_node *node = &c->nodes[c->n];
        char *colon = strrchr(one, ':');

        if (!colon) {
            fprintf(stderr, "holdfast-jepsen: %s is not HOST:PORT\n", one);
            hf_free(copy);
            return false;
        }
        *colon = 0;
        node->number = ++c->n;
        node->netns = -1;
        snprintf(node->host, sizeof node->host, "%s", one);
        node->port = (int)strtol(colon + 1, NULL, 10);
    }
    hf_free(copy);
    return c->n > 0;
}

static bool make_files(struct hj_cluster *c, struct hj_node *node)
{
    int fd;
    void *at;

    node->dir = hf_asprintf("%s/node%u", c->dir, node->number);
    node->log = hf_asprintf("%s/node%u.log", c->dir, node->number);
    node->clock_file = hf_asprintf("%s/node%u.clock", c->dir, node->number);
    node->name = hf_asprintf("%s%u", node->is_joined ? "n" : "", node->number);
    hj_remove_tree(node->dir);
    unlink(node->log);
    fd = open(node->clock_file, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (fd < 0 || ftruncate(fd, sizeof *node->clock_ns) != 0)
        return false;
    at = mmap(NULL, sizeof *node->clock_ns, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    if (at == MAP_FAILED)
        return false;
    node->clock_ns = at;
    return true;
}

bool hj_cluster_open(struct hj_cluster *c, const struct hj_options *o)
{
    struct hf_buf peers = {0};

    memset(c, 0, sizeof *c);
    c->o = o;
    if (o->cluster) {
        c->mode = HJ_MODE_FOREIGN;
        return parse_addresses(c);
    }
    c->dir = hf_strdup(o->dir);
    c->n = o->shards ? o->shards * o->nodes + 1 : o->nodes; /* a move needs one more */
    for (unsigned i = 0; i < c->n; i++) {
        c->nodes[i].number = i + 1;
        c->nodes[i].netns = -1;
        c->nodes[i].is_joined = i >= o->nodes;
        if (!make_files(c, &c->nodes[i])) {
            fprintf(stderr, "holdfast-jepsen: cannot write to %s\n", c->dir);
            return false;
        }
    }
    if (o->use_relay || !hj_network_open(c)) {
        if (!o->use_relay && o->shards)
            fprintf(stderr, "holdfast-jepsen: network namespaces are not available; using loopback instead, without "
                            "the faults partition, net, member and damage\n");
        else if (!o->use_relay)
            fprintf(
                stderr, "holdfast-jepsen: network namespaces are not available; using relays on loopback instead%s\n",
                o->faults & (1u << HJ_F_MEMBER | 1u << HJ_F_DAMAGE) ? ", without the faults member and damage" : "");
        c->mode = HJ_MODE_RELAY;
        if (!hj_relays_open(c))
            return false;
    } else {
        for (unsigned i = 0; i < o->nodes; i++)
            hf_buf_printf(&peers, "%s%u=%s:%d", i ? "," : "", i + 1, c->nodes[i].host, c->nodes[i].peer_port);
        hf_buf_put_u8(&peers, 0);
        c->peers = hf_strdup((char *)peers.data);
        hf_buf_free(&peers);
    }
    if ((o->faults >> HJ_F_DISK & 1) && c->mode == HJ_MODE_NETWORK && !o->keep && !hj_disks_open(c))
        fprintf(stderr, "holdfast-jepsen: mounting is not allowed here; disks are not filled\n");
    for (unsigned i = 0; i < c->n; i++)
        if (!hj_node_start(c, &c->nodes[i]))
            return false;
    return true;
}

bool hj_cluster_replace(struct hj_cluster *c, struct hj_cluster *to, const struct hj_options *o, unsigned n)
{
    for (unsigned i = 0; i < c->n; i++)
        hj_node_kill(c, &c->nodes[i], SIGKILL);
    *to = (struct hj_cluster){.o = o, .mode = c->mode, .dir = hf_strdup(o->dir)};
    mkdir(to->dir, 0755);
    while (to->n < n) {
        const struct hj_node *old = &c->nodes[to->n];
        struct hj_node *node = &to->nodes[to->n];

        node->shard = to->n++;
        node->number = old->number;
        node->is_joined = node->shard != 0;
        node->netns = old->netns >= 0 ? fcntl(old->netns, F_DUPFD_CLOEXEC, 0) : -1;
        memcpy(node->host, old->host, sizeof node->host);
        node->port = old->port;
        node->peer_port = old->peer_port;
        node->kafka_port = old->kafka_port;
        node->cluster_port = old->cluster_port;
        if (!make_files(to, node))
            return false;
    }
    return true;
}

void hj_cluster_close(struct hj_cluster *c)
{
    for (unsigned i = 0; i < c->n; i++) {
        struct hj_node *node = &c->nodes[i];

        if (c->mode != HJ_MODE_FOREIGN)
            hj_node_kill(c, node, SIGKILL);
        hj_disk_close(node);
        if (!c->o->keep && node->dir)
            hj_remove_tree(node->dir);
        if (node->clock_file)
            unlink(node->clock_file);
        if (node->clock_ns)
            munmap(node->clock_ns, sizeof *node->clock_ns);
        if (node->netns >= 0)
            close(node->netns);
        hf_free(node->dir);
        hf_free(node->log);
        hf_free(node->name);
        hf_free(node->clock_file);
    }
    if (c->relays)
        hj_relays_close(c);
    hf_free(c->peers);
    hf_free(c->dir);
    hf_buf_free(&c->troubles);
}
