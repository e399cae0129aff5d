/* process.c: starts and stops the processes of a `holdfast dev` cluster, and finds them by their pid files. */
#include "base/buf.h"
#include "base/err.h"
#include "base/mem.h"
#include "base/util.h"
#include "config/conceal.h"
#include "data/offline.h"
#include "dev/dev.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define WORDS_MAX        256  /* of a node's command line */
#define LAST_WORDS       15   /* lines */
#define LAST_WORDS_BYTES 8192 /* of the log, at most */

/* ---- the program -------------------------------------------------------------------------------------- */

/* The path of this program. */
static void find_self(char *out, size_t size)
{
    ssize_t n = readlink("/proc/self/exe", out, size - 1);

    out[n > 0 ? n : 0] = 0;
}

void hf_dev_find_server(struct hf_dev *d)
{
    const char *given = getenv("HOLDFASTD");
    char self[HF_DEV_PATH_BYTES], *slash;

    if (given && *given) {
        snprintf(d->server, sizeof d->server, "%s", given);
        return;
    }
    find_self(self, sizeof self);
    slash = strrchr(self, '/');
    snprintf(d->server, sizeof d->server, "%.*s/holdfastd", slash ? (int)(slash - self) : 0, self);
}

bool hf_dev_need_server(const struct hf_dev *d)
{
    return access(d->server, X_OK) == 0 ||
           hf_dev_fail(d, "cannot find the program %s; build it, or specify it with HOLDFASTD=...", d->server);
}

/* ---- /proc -------------------------------------------------------------------------------------------- */

size_t hf_dev_read(const char *path, char *out, size_t size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    size_t n = 0;

    while (fd >= 0 && n < size - 1) {
        ssize_t got = read(fd, out + n, size - 1 - n);

        if (got <= 0)
            break;
        n += (size_t)got;
    }
    if (fd >= 0)
        close(fd);
    out[n] = 0;
    return n;
}

/* The kernel's letter (R S D T Z ...); 0 = there is no such process. */
static char state_of(pid_t pid)
{
    char path[64], text[1024], *at;

    snprintf(path, sizeof path, "/proc/%d/status", (int)pid);
    hf_dev_read(path, text, sizeof text);
    at = strstr(text, "\nState:");
    if (!at)
        return 0;
    at += strlen("\nState:");
    return at[strspn(at, " \t")];
}

/* A number left over from before a reboot may belong to another process by now: only one that was started on this
 * node's directory counts. */
pid_t hf_dev_pid(const struct hf_dev *d, uint32_t n)
{
    char path[HF_DEV_PATH_BYTES], home[HF_DEV_PATH_BYTES], text[32], *words;
    size_t size = (size_t)1 << 17, len, at;
    int64_t pid = 0;
    bool is_ours = false;

    snprintf(path, sizeof path, "%.4000s/node%u/pid", d->dir, n);
    hf_dev_read(path, text, sizeof text);
    text[strcspn(text, "\n")] = 0;
    if (!hf_parse_int64(hf_slice_str(text), &pid) || pid < 1 || pid > INT32_MAX)
        return 0;
    snprintf(path, sizeof path, "/proc/%d/cmdline", (int)pid);
    snprintf(home, sizeof home, "%.4000s/node%u", d->dir, n);
    words = hf_malloc(size);
    len = hf_dev_read(path, words, size);
    for (at = 0; at < len && !is_ours; at += strlen(words + at) + 1) {
        const char *next = words + at + strlen(words + at) + 1;

        is_ours = strcmp(words + at, "--dir") == 0 && next < words + len && strcmp(next, home) == 0;
    }
    hf_free(words);
    return is_ours ? (pid_t)pid : 0;
}

/* A process that nobody has waited for yet (Z) holds nothing any more once its last thread is gone. */
bool hf_dev_is_alive(pid_t pid)
{
    char path[64], state = state_of(pid);
    uint32_t threads = 0;
    DIR *dir;

    if (state != 'Z')
        return state != 0;
    snprintf(path, sizeof path, "/proc/%d/task", (int)pid);
    dir = opendir(path);
    for (const struct dirent *e; dir && (e = readdir(dir));)
        threads += isdigit((unsigned char)e->d_name[0]) != 0;
    if (dir)
        closedir(dir);
    return threads > 1;
}

bool hf_dev_is_paused(pid_t pid)
{
    return state_of(pid) == 'T';
}

/* The ports that a node has only if they are free. Their addresses are the first variables of its environment. */
static const struct {
    enum hf_dev_port kind;
    const char *variable, *clients;
} optional_ports[] = {{HF_DEV_KAFKA, "HOLDFAST_KAFKA_LISTEN", "Kafka"}, {HF_DEV_SQL, "HOLDFAST_SQL_LISTEN", "SQL"}};
#define OPTIONAL_PORTS (sizeof optional_ports / sizeof optional_ports[0])
#define VARIABLE_BYTES 64

static void format_variable(char out[VARIABLE_BYTES], size_t i, uint32_t port)
{
    snprintf(out, VARIABLE_BYTES, "%s=127.0.0.1:%u", optional_ports[i].variable, port);
}

bool hf_dev_serves(const struct hf_dev *d, uint32_t n, enum hf_dev_port kind)
{
    uint32_t port = hf_dev_port(d, n, kind);
    char path[64], wanted[VARIABLE_BYTES], first[OPTIONAL_PORTS * VARIABLE_BYTES];

    snprintf(path, sizeof path, "/proc/%d/environ", (int)hf_dev_pid(d, n));
    format_variable(wanted, kind == optional_ports[0].kind ? 0 : 1, port);
    return memmem(first, hf_dev_read(path, first, sizeof first), wanted, strlen(wanted) + 1) != NULL &&
           !hf_dev_is_port_free(port);
}

bool hf_dev_is_outdated(const struct hf_dev *d, pid_t pid)
{
    struct stat running, built;
    char path[64];

    snprintf(path, sizeof path, "/proc/%d/exe", (int)pid);
    return stat(d->server, &built) == 0 && stat(path, &running) == 0 &&
           (running.st_dev != built.st_dev || running.st_ino != built.st_ino);
}

bool hf_dev_is_removed(const struct hf_dev *d, uint32_t n)
{
    struct hf_offline_summary s = {0};
    struct hf_tool_world world;
    char dir[HF_DEV_PATH_BYTES], path[HF_DEV_PATH_BYTES], why[HF_WHY_BYTES];
    int rc;

    snprintf(dir, sizeof dir, "%.4000s/node%u", d->dir, n);
    snprintf(path, sizeof path, "%.4080s/identity", dir);
    if (access(path, F_OK) != 0 || hf_dev_pid(d, n) != 0 || !hf_tool_world_open(&world))
        return false;
    rc = hf_offline_look(world.env, dir, &s, why, sizeof why);
    hf_tool_world_close(&world);
    return rc == 0 && s.is_removed;
}

/* ---- starting ------------------------------------------------------------------------------------------ */

/* The words of a command line, which belong to it. */
struct words {
    char *at[WORDS_MAX + 1];
    size_t n;
};

static void add_word(struct words *w, char *word)
{
    if (w->n < WORDS_MAX)
        w->at[w->n++] = word;
    else
        hf_free(word);
}

static void add_option(struct words *w, const char *name, char *value)
{
    add_word(w, hf_strdup(name));
    add_word(w, value);
}

static void add_address(struct words *w, const char *name, uint32_t port)
{
    add_option(w, name, hf_asprintf("127.0.0.1:%u", port));
}

static void free_words(struct words *w)
{
    for (size_t i = 0; i < w->n; i++)
        hf_free(w->at[i]);
}

/* The certificate of node n, or of its clients, of a cluster that has some: made if it is not there. */
static bool certify(const struct hf_dev *d, const char *home, const char *word)
{
    char path[HF_DEV_PATH_BYTES], tls[HF_DEV_PATH_BYTES];
    const char *node[] = {"certificates", tls, word, NULL};
    const char *client[] = {"certificates", tls, "--client", word, NULL};

    snprintf(tls, sizeof tls, "%.4000s/tls", d->dir);
    snprintf(path, sizeof path, "%.4000s/tls/%s", d->dir, home);
    return access(path, F_OK) == 0 || hf_dev_run_tool(d, strchr(word, '=') ? node : client) ||
           hf_dev_fail(d, "cannot create a certificate for %s", home);
}

static bool add_tls(const struct hf_dev *d, uint32_t n, struct words *w)
{
    const char *kind = hf_dev_name_prefix(d, n);
    char tls[HF_DEV_PATH_BYTES], home[32], word[64];

    snprintf(tls, sizeof tls, "%.4000s/tls", d->dir);
    if (access(tls, F_OK) != 0)
        return true;
    snprintf(home, sizeof home, "node-%s%u", kind, n);
    snprintf(word, sizeof word, "%s%u=127.0.0.1", kind, n);
    if (!certify(d, home, word) || !certify(d, "client-local", "local"))
        return false;
    add_option(w, "--tls-cert-file", hf_asprintf("%s/%s/node.crt", tls, home));
    add_option(w, "--tls-key-file", hf_asprintf("%s/%s/node.key", tls, home));
    add_option(w, "--tls-ca-cert-file", hf_asprintf("%s/%s/ca.crt", tls, home));
    add_option(w, "--tls-replication", hf_strdup("yes"));
    add_address(w, "--tls-listen", hf_dev_port(d, n, HF_DEV_TLS));
    return true;
}

static bool add_words(const struct hf_dev *d, uint32_t n, struct words *w)
{
    const char *flags = getenv("HOLDFASTD_FLAGS");
    struct hf_buf peers = {0};

    for (uint32_t i = 1; i <= d->formed; i++) {
        if (n <= d->formed)
            hf_buf_printf(&peers, "%s%u=127.0.0.1:%u", i > 1 ? "," : "", i, hf_dev_port(d, i, HF_DEV_PEER));
        else
            hf_buf_printf(&peers, "%s127.0.0.1:%u", i > 1 ? "," : "", hf_dev_port(d, i, HF_DEV_PEER));
    }
    hf_buf_put_u8(&peers, 0);
    add_word(w, hf_strdup(d->server));
    add_option(w, n <= d->formed ? "--id" : "--name", hf_asprintf("%s%u", hf_dev_name_prefix(d, n), n));
    add_option(w, n <= d->formed ? "--peers" : "--join", hf_strdup((const char *)peers.data));
    hf_buf_free(&peers);
    add_address(w, "--listen", hf_dev_port(d, n, HF_DEV_CLIENT));
    add_address(w, "--cluster-listen", hf_dev_port(d, n, HF_DEV_CLUSTER));
    add_address(w, "--peer-listen", hf_dev_port(d, n, HF_DEV_PEER));
    add_address(w, "--http-listen", hf_dev_port(d, n, HF_DEV_HTTP));
    add_option(w, "--dir", hf_asprintf("%s/node%u", d->dir, n));
    if (d->machines[n] != 0)
        add_option(w, "--machine", hf_asprintf("%s%u", hf_dev_name_prefix(d, d->machines[n]), d->machines[n]));
    if (d->is_learner[n])
        add_option(w, "--join-as-learner", hf_strdup("yes"));
    if (d->delays_ms[n] > 0)
        add_address(w, "--peer-advertise", hf_dev_port(d, n, HF_DEV_RELAY));
    if (!add_tls(d, n, w))
        return false;
    for (const char *p = flags ? flags + strspn(flags, " \t\n") : ""; *p; p += strspn(p, " \t\n")) {
        size_t len = strcspn(p, " \t\n");

        add_word(w, hf_asprintf("%.*s", (int)len, p));
        p += len;
    }
    return w->n < WORDS_MAX || hf_dev_fail(d, "HOLDFASTD_FLAGS has too many words");
}

/* The caller frees the array. */
static char **make_environment(const struct hf_dev *d, uint32_t n, char added[OPTIONAL_PORTS + 1][VARIABLE_BYTES])
{
    size_t count = 0, at = 0;
    char **all;

    while (environ[count])
        count++;
    all = hf_calloc(count + OPTIONAL_PORTS + 2, sizeof *all);
    for (size_t i = 0; i < OPTIONAL_PORTS; i++) {
        uint32_t port = hf_dev_port(d, n, optional_ports[i].kind);
        bool is_for_peers = !d->has_free_ports && port >= d->peer_port && port < d->peer_port + HF_DEV_NODES_MAX;

        if (getenv(optional_ports[i].variable))
            continue;
        format_variable(added[i], i, port);
        if (!is_for_peers && hf_dev_is_port_free(port))
            all[at++] = added[i];
        else
            fprintf(d->wants_json ? stderr : stdout, "node %u does not serve %s clients: port %u is in use\n", n,
                    optional_ports[i].clients, port);
    }
    memcpy(all + at, environ, count * sizeof *all);
    snprintf(added[OPTIONAL_PORTS], VARIABLE_BYTES, "HOLDFAST_STATE_MEMORY_SHARES=%u", hf_dev_nodes(d));
    all[at + count] = getenv("HOLDFAST_STATE_MEMORY_SHARES") ? NULL : added[OPTIONAL_PORTS];
    return all;
}

/* A process that has just begun to run a program shows no command line for a moment, by which hf_dev_pid knows it. */
static void wait_for_command_line(pid_t pid)
{
    char path[64], start[2];

    snprintf(path, sizeof path, "/proc/%d/cmdline", (int)pid);
    while (hf_dev_read(path, start, sizeof start) == 0 && state_of(pid) != 'Z' && state_of(pid) != 0)
        hf_dev_wait_a_moment();
}

/* Starts a program in a session of its own, with the signals as they are by default and without standard input. What it
 * prints goes to the file `out`, its errors as well if all_out. 0 = no process, and errno says why. */
static pid_t spawn(const char *program, char **words, char **environment, const char *out, bool all_out)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t how;
    sigset_t all, none;
    pid_t pid = 0;
    int rc;

    sigfillset(&all);
    sigemptyset(&none);
    posix_spawn_file_actions_init(&files);
    posix_spawnattr_init(&how);
    rc = posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    if (rc == 0)
        rc = posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, out, O_WRONLY | O_CREAT | O_APPEND, 0640);
    if (rc == 0 && all_out)
        rc = posix_spawn_file_actions_adddup2(&files, STDOUT_FILENO, STDERR_FILENO);
    if (rc == 0)
        rc = posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK |
                                                (short)(all_out ? POSIX_SPAWN_SETSID : 0));
    if (rc == 0)
        rc = posix_spawnattr_setsigdefault(&how, &all);
    if (rc == 0)
        rc = posix_spawnattr_setsigmask(&how, &none);
    if (rc == 0)
        rc = posix_spawn(&pid, program, &files, &how, words, environment);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&how);
    if (rc == 0)
        wait_for_command_line(pid);
    errno = rc;
    return rc == 0 ? pid : 0;
}

bool hf_dev_launch(const struct hf_dev *d, uint32_t n)
{
    char path[HF_DEV_PATH_BYTES];
    struct words w = {0};
    pid_t pid = 0;
    int lifeline = -1;
    bool ok;
    FILE *f;

    snprintf(path, sizeof path, "%.4000s/node%u", d->dir, n);
    ok = hf_dev_check_free(d, n) && hf_dev_make_dir(d, path) && add_words(d, n, &w);
    if (ok && d->delays_ms[n] > 0) {
        lifeline = hf_dev_start_relay(d, n);
        ok = lifeline >= 0;
    }
    if (ok) {
        int n_words = (int)w.n;
        char **words = hf_config_move_secrets(w.at, &n_words); /* those of HOLDFASTD_FLAGS */
        char added[OPTIONAL_PORTS + 1][VARIABLE_BYTES], **environment = make_environment(d, n, added);

        snprintf(path, sizeof path, "%.4000s/node%u/log", d->dir, n);
        pid = spawn(d->server, words, environment, path, true);
        ok = pid != 0 || hf_dev_fail(d, "cannot start %s: %s", d->server, hf_strerror(hf_err_from_errno(errno)));
        hf_free(environment);
        hf_free(words);
    }
    if (lifeline >= 0)
        close(lifeline);
    free_words(&w);
    if (!ok)
        return false;
    snprintf(path, sizeof path, "%.4000s/node%u/pid", d->dir, n);
    f = fopen(path, "we");
    ok = f && fprintf(f, "%d\n", (int)pid) > 0;
    if (f && fclose(f) == 0 && ok)
        return true;
    kill(pid, SIGKILL); /* nobody would find it again */
    return hf_dev_fail(d, "cannot write %s", path);
}

bool hf_dev_run_tool(const struct hf_dev *d, const char *const *words)
{
    char self[HF_DEV_PATH_BYTES];
    struct words w = {0};
    int status = 0;
    pid_t pid;

    find_self(self, sizeof self);
    add_word(&w, hf_strdup("holdfast"));
    for (size_t i = 0; words[i]; i++)
        add_word(&w, hf_strdup(words[i]));
    pid = spawn(self, w.at, environ, "/dev/null", false);
    free_words(&w);
    if (pid == 0)
        return hf_dev_fail(d, "cannot start %s: %s", self, hf_strerror(hf_err_from_errno(errno)));
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
        ;
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* ---- ending -------------------------------------------------------------------------------------------- */

void hf_dev_forget_pid(const struct hf_dev *d, uint32_t n)
{
    char path[HF_DEV_PATH_BYTES];

    snprintf(path, sizeof path, "%.4000s/node%u/pid", d->dir, n);
    (void)unlink(path);
}

void hf_dev_stop(pid_t pid)
{
    (void)kill(pid, SIGCONT); /* first, as in the supervisor */
    (void)kill(pid, SIGTERM);
}

bool hf_dev_wait_until_gone(pid_t pid, uint32_t seconds)
{
    uint64_t end = hf_tool_now_ms() + seconds * 1000u;

    while (hf_dev_is_alive(pid)) {
        if (hf_tool_now_ms() > end)
            return false;
        hf_dev_wait_a_moment();
    }
    return true;
}

void hf_dev_print_last_words(const struct hf_dev *d, uint32_t n)
{
    char path[HF_DEV_PATH_BYTES], text[LAST_WORDS_BYTES + 1];
    size_t len, at;
    FILE *f;

    snprintf(path, sizeof path, "%.4000s/node%u/log", d->dir, n);
    fprintf(stderr, "--- the last lines of %s:\n", path);
    f = fopen(path, "re");
    if (!f)
        return;
    if (fseek(f, -LAST_WORDS_BYTES, SEEK_END) != 0)
        (void)fseek(f, 0, SEEK_SET);
    len = fread(text, 1, LAST_WORDS_BYTES, f);
    fclose(f);
    at = len;
    for (uint32_t lines = 0; at > 0; at--)
        if (text[at - 1] == '\n' && at < len && ++lines == LAST_WORDS)
            break;
    fwrite(text + at, 1, len - at, stderr);
}
