/* main.c: holdfast-jepsen. Starts a cluster (or uses an existing one), runs clients while it injects faults, and checks
 * the clients' observations against the guarantees. Exit codes: 0 valid, 1 invalid, 2 undecided, 64 usage error, 70 the
 * run could not be performed. The manual is docs/internals/jepsen.md. */
#include "jepsen/application.h"

#include "base/mem.h"
#include "base/secret.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static void on_signal(int signal)
{
    (void)signal;
    hj_interrupted = true;
}

/* clang-format off */
static const char help[] =
    "usage: holdfast-jepsen [option ...]              run workloads under faults and check the results\n"
    "       holdfast-jepsen check HISTORY ...         check histories again\n"
    "       holdfast-jepsen report HISTORY ...        print the HTML report of a run\n"
    "       holdfast-jepsen edn HISTORY [KEY]         print a history for Knossos or Elle\n"
    "\n"
    "  --workload LIST   workloads, separated by commas, or all (register)\n"
    "      register      read, write and compare-and-set single keys; must be linearizable\n"
    "      append        transactions that read and append to lists; must be strictly serializable\n"
    "      bank          transfers between accounts; every read must have the same total\n"
    "      session       reads of level session by clients that move between nodes\n"
    "      bounded       reads that may be stale by at most a given time\n"
    "      cache         clients cache values until they receive an invalidation\n"
    "      once          writes that are retried until they are answered; each must take effect once\n"
    "      lock          locks, leases, and writes under the tokens of former holders\n"
    "      stream        topics with offsets, and consumer groups\n"
    "      queue         elements that are claimed and acknowledged\n"
    "      list, zset    lists and sorted sets as queues: nothing is lost, popped twice or out of order\n"
    "      wait          blocking pops: no element is lost or returned twice\n"
    "      group, topic  Redis streams, read by a consumer group or with XREAD\n"
    "      broker        Kafka's producers, transactions and consumers; records together with keys\n"
    "      copy          Kafka's transactions copy one topic to another; each record must be copied once\n"
    "      sql, ledger   transactions on rows, and transfers between rows, keys and records\n"
    "      tenants       tenants are restored, dropped and created again; their keys, rows and records must agree\n"
    "      calls         a bank of functions and timers; each call and each timer must take effect once\n"
    "      news          messages and key changes arrive in order\n"
    "      set, counter, unique, ttl\n"
    "                    a growing set; a sum; unique numbers; values that expire\n"
    "  --faults LIST     faults to inject, separated by commas, or all (none)\n"
    "      kill, pause   processes are killed and restarted, or stopped and continued\n"
    "      partition     nodes are cut off from each other, in one direction or both\n"
    "      clock         wall clocks jump\n"
    "      member        members are removed, join again, lose their vote; leadership is transferred\n"
    "      disk          power is lost, calls fail or hang, disks are full\n"
    "      damage        a file is damaged, a disk is lost or an entry is misapplied; the node must repair itself\n"
    "      net           networks are slow, delay packets or lose them\n"
    "      client        with --extension: its processes lose their connections, are stopped, and are killed\n"
    "  --extension       bank, sql, ledger and tenants also use SQLite with the extension, in separate processes\n"
    "  --shards N        split the cluster into N shards and move replicas with holdfast rebalance; kill the tool\n"
    "                    and the leader of shard 0 in each step. It needs a server that was built with\n"
    "                    crash_points\n"
    "  --restore KIND    archive or backup: make restore points during the run, restore one of them afterwards,\n"
    "                    and continue append, bank, set, counter, sql, ledger and copy on the restored cluster\n"
    "  --time S          duration of the load (60); extended until every fault has occurred\n"
    "  --rate N          operations per second of all clients together (1000)\n"
    "  --nodes N         1 to 9 nodes (3); with --shards, the voters of each shard\n"
    "  --clients N       clients, each with one operation in flight (24)\n"
    "  --seed N          seed of the random choices (1)\n"
    "  --level LEVEL     read level in place of the workload's own: linearizable, session, eventual or\n"
    "                    \"bounded MS\"; register is still checked for linearizability. With eventual,\n"
    "                    broker reads uncommitted records\n"
    "  --no-atomic       ledger omits HF.ATOMIC, so that the checker must find partial transactions\n"
    "  --timeout MS      timeout of a client; half of the clients use a shorter one (3000)\n"
    "  --quiet S         longest time between two faults (3)\n"
    "  --recover S       time allowed for the first success after the last fault (20)\n"
    "  --out DIR         histories, report.html and logs (a new folder holdfast-jepsen-SEED)\n"
    "  --keep            keep the nodes' data\n"
    "  --json            print the verdict as JSON\n"
    "  --verbose         print each fault as it happens\n"
    "  --server PATH     holdfastd (default: next to this program, else from $PATH)\n"
    "  --tool PATH       holdfast, for --shards and --restore (default: found in the same way)\n"
    "  --library PATH    libholdfast-sqlite.so (default: that of this build or installation)\n"
    "  --server-args TEXT  additional arguments for the server\n"
    "  --shims DIR       the libraries that inject clock and disk faults (default: next to this program, else\n"
    "                    their installed location)\n"
    "  --relay           relays on loopback instead of network namespaces\n"
    "\n"
    "An existing cluster:\n"
    "  --cluster LIST    HOST:PORT of each node\n"
    "  --hook PROGRAM    injects the faults kill, pause, clock and partition. It is called with kill|start N,\n"
    "                    pause|resume N, clock N MS, cut|join FROM TO; nodes are numbered from 1\n"
    "  --password WORD   password of the cluster\n"
    "\n"
    "The last line is the verdict. Exit code: 0 valid, 1 invalid, 2 undecided, 64 usage error, 70 failed to run.\n"
    "\n"
    "  holdfast-jepsen --workload all --faults all --seed 7\n"
    "  holdfast-jepsen --cluster 10.0.0.1:7379,10.0.0.2:7379,10.0.0.3:7379 --workload register,append\n";
/* clang-format on */

static int usage(const char *what, const char *word)
{
    fprintf(stderr, "holdfast-jepsen: %s%s (try --help)\n", what, word);
    return HJ_EXIT_USE;
}

/* ---- options ---- */

static bool parse_bits(const char *text, const char *const *names, unsigned n, unsigned *out)
{
    char *copy = hf_strdup(text), *save = NULL;
    bool ok = true;

    *out = 0;
    for (char *word = strtok_r(copy, ",", &save); word && ok; word = strtok_r(NULL, ",", &save)) {
        unsigned i;

        if (strcmp(word, "all") == 0) {
            *out = (1u << n) - 1;
            continue;
        }
        if (strcmp(word, "none") == 0)
            continue;
        for (i = 0; i < n && strcmp(word, names[i]) != 0; i++)
            continue;
        ok = i < n;
        if (ok)
            *out |= 1u << i;
    }
    hf_free(copy);
    return ok;
}

static bool parse_number(const char *text, double low, double high, double *out)
{
    char *end;

    errno = 0;
    *out = strtod(text, &end);
    return errno == 0 && end != text && *end == 0 && *out >= low && *out <= high;
}

/* A file beside this program, or where the build has it from here; NULL. */
static char *beside(const char *const *places, unsigned n)
{
    char self[PATH_MAX], *dir;
    ssize_t len = readlink("/proc/self/exe", self, sizeof self - 1);

    if (len <= 0)
        return NULL;
    self[len] = 0;
    dir = dirname(self);
    for (unsigned i = 0; i < n; i++) {
        char *path = hf_asprintf("%s/%s", dir, places[i]);

        if (access(path, R_OK) == 0)
            return path;
        hf_free(path);
    }
    return NULL;
}

/* Returns the given path, that in this installation or build, or else the name, for the system to search. */
static char *locate(const char *given, const char *installed_in, const char *name)
{
    char *installed = hf_asprintf("%s/%s", installed_in, name), *built = hf_asprintf("../../%s", name);
    char *path = given ? hf_strdup(given) : beside((const char *[]){installed, built}, 2);

    hf_free(installed);
    hf_free(built);
    return path ? path : hf_strdup(name);
}

static const struct option long_options[] = {
    {"workload", required_argument, NULL, 'w'},
    {"faults", required_argument, NULL, 'f'},
    {"time", required_argument, NULL, 't'},
    {"rate", required_argument, NULL, 'r'},
    {"nodes", required_argument, NULL, 'n'},
    {"shards", required_argument, NULL, 'D'},
    {"restore", required_argument, NULL, 'B'},
    {"tool", required_argument, NULL, 'O'},
    {"extension", no_argument, NULL, 'E'},
    {"library", required_argument, NULL, 'L'},
    {"clients", required_argument, NULL, 'c'},
    {"seed", required_argument, NULL, 's'},
    {"level", required_argument, NULL, 'l'},
    {"no-atomic", no_argument, NULL, 'N'},
    {"timeout", required_argument, NULL, 'T'},
    {"quiet", required_argument, NULL, 'q'},
    {"recover", required_argument, NULL, 'R'},
    {"out", required_argument, NULL, 'o'},
    {"keep", no_argument, NULL, 'k'},
    {"json", no_argument, NULL, 'j'},
    {"verbose", no_argument, NULL, 'v'},
    {"server", required_argument, NULL, 'S'},
    {"server-args", required_argument, NULL, 'A'},
    {"shims", required_argument, NULL, 'C'},
    {"relay", no_argument, NULL, 'y'},
    {"cluster", required_argument, NULL, 'X'},
    {"hook", required_argument, NULL, 'H'},
    {"password", required_argument, NULL, 'P'},
    {"help", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0},
};

static bool take_level(struct hj_options *o, char *text)
{
    char *blank = strchr(text, ' ');

    if (blank) {
        *blank = 0;
        o->level_ms = blank + 1;
    }
    o->level = strcmp(text, "linearizable") == 0 ? NULL : text;
    return strcmp(text, "linearizable") == 0 || strcmp(text, "session") == 0 || strcmp(text, "eventual") == 0 ||
           (strcmp(text, "bounded") == 0 && o->level_ms);
}

/* Returns -1, or the exit code. */
static int check_shards(struct hj_options *o)
{
    if (o->cluster)
        return usage("--shards cannot be used with --cluster", "");
    if (o->use_relay && o->faults & (1u << HJ_F_PARTITION | 1u << HJ_F_NET | 1u << HJ_F_MEMBER | 1u << HJ_F_DAMAGE))
        return usage("with --shards, the faults partition, net, member and damage cannot be used with --relay", "");
    if (o->nodes < 3 || o->shards * o->nodes >= HJ_NODES_MAX)
        return usage("--shards requires at least 3 voters in each shard, and at most 15 in all", "");
    snprintf(o->tag, sizeof o->tag, "{" HJ_SHARD_TAG "}");
    return -1;
}

/* Likewise. It removes what `all` cannot include. */
static int check_restore(struct hj_options *o, bool has_all_faults)
{
    if (o->cluster)
        return usage("--restore cannot be used with --cluster", "");
    if (!(o->workloads & HJ_RESTORABLE))
        return usage("--restore requires append, bank, set, counter, sql, ledger or copy", "");
    if (o->restore == HJ_RESTORE_ARCHIVE && has_all_faults)
        o->faults &= ~(1u << HJ_F_CLOCK);
    if (o->restore == HJ_RESTORE_ARCHIVE && o->faults >> HJ_F_CLOCK & 1)
        return usage("--restore archive chooses a point by its time, and cannot be used with the fault clock", "");
    return -1;
}

/* Likewise. */
static int check_extension(struct hj_options *o, bool has_all_faults)
{
    if (o->uses_extension)
        return o->workloads & HJ_WITH_EXTENSION ? -1 : usage("--extension requires bank, sql, ledger or tenants", "");
    if (has_all_faults)
        o->faults &= ~(1u << HJ_F_CLIENT);
    return o->faults >> HJ_F_CLIENT & 1 ? usage("--faults client requires --extension", "") : -1;
}

static int check_options(struct hj_options *o)
{
    unsigned node_faults = o->faults & ~(1u << HJ_F_CLIENT);
    bool has_all_faults = node_faults == (1u << HJ_F_CLIENT) - 1;
    int code = o->restore ? check_restore(o, has_all_faults) : -1;

    if (code < 0)
        code = check_extension(o, has_all_faults);
    if (code >= 0)
        return code;
    if (o->shards)
        return check_shards(o);
    if (o->cluster && node_faults && !o->hook)
        return usage("faults in an existing cluster require --hook", "");
    if (o->cluster && node_faults >> HJ_F_MEMBER)
        return usage("faults of members, disks and network quality cannot be used with --cluster", "");
    if (o->cluster && o->workloads == (1u << HJ_W_COUNT) - 1)
        o->workloads &= ~(HJ_WITH_KAFKA | 1u << HJ_W_TENANTS | 1u << HJ_W_CALLS);
    if (o->cluster && o->workloads >> HJ_W_CALLS & 1)
        return usage("the workload calls replaces the code of `default`, and cannot be used with --cluster", "");
    if (o->cluster && o->workloads >> HJ_W_TENANTS & 1)
        return usage("the workload tenants drops tenants, and cannot be used with --cluster", "");
    if (o->cluster && o->workloads & HJ_WITH_KAFKA)
        return usage("the workloads broker and copy change settings, and cannot be used with --cluster", "");
    if (o->use_relay && (o->faults >> HJ_F_MEMBER & 1))
        return usage("--faults member cannot be used with --relay, which supports only the initial members", "");
    if (o->faults >> HJ_F_DAMAGE & 1 && !has_all_faults && (o->use_relay || o->nodes < 3))
        return usage("--faults damage requires at least three nodes, and cannot be used with --relay", "");
    return -1;
}

/* A cluster with tenants refuses the user default without a password. The nodes and the tool inherit the variables. */
static void choose_password(struct hj_options *o)
{
    if (o->password || !(o->workloads >> HJ_W_TENANTS & 1))
        return;
    o->password = "jepsen";
    setenv("HOLDFAST_REQUIREPASS", o->password, 1);
    setenv("HOLDFAST_PASSWORD", o->password, 1);
}

/* -1: go on; else the exit code. */
static int parse_options(int argc, char **argv, struct hj_options *o)
{
    static char *password; /* lives as long as the process */
    double number = 0;
    int option;

    while ((option = getopt_long(argc, argv, "h", long_options, NULL)) != -1) {
        bool ok = true;

        switch (option) {
        case 'w':
            ok = parse_bits(optarg, hj_workload_names, HJ_W_COUNT, &o->workloads) && o->workloads;
            break;
        case 'f':
            ok = parse_bits(optarg, hj_fault_names, HJ_F_COUNT, &o->faults);
            break;
        case 't':
            ok = parse_number(optarg, 0.1, 1e6, &o->seconds);
            break;
        case 'r':
            ok = parse_number(optarg, 1, 1e6, &o->rate);
            break;
        case 'n':
            ok = parse_number(optarg, 1, HJ_VOTERS_MAX, &number);
            o->nodes = (unsigned)number;
            break;
        case 'D':
            ok = parse_number(optarg, 2, HJ_NODES_MAX, &number);
            o->shards = (unsigned)number;
            break;
        case 'B':
            o->restore = strcmp(optarg, "archive") == 0 ? HJ_RESTORE_ARCHIVE : HJ_RESTORE_BACKUP;
            ok = o->restore == HJ_RESTORE_ARCHIVE || strcmp(optarg, "backup") == 0;
            break;
        case 'E':
            o->uses_extension = true;
            break;
        case 'L':
            o->library = optarg;
            break;
        case 'O':
            o->tool = optarg;
            break;
        case 'c':
            ok = parse_number(optarg, 1, 2000, &number);
            o->clients = (unsigned)number;
            break;
        case 's':
            ok = parse_number(optarg, 0, 1e15, &number);
            o->seed = (uint64_t)number;
            break;
        case 'l':
            ok = take_level(o, optarg);
            break;
        case 'T':
            ok = parse_number(optarg, 10, 1e6, &number);
            o->timeout_ms = (unsigned)number;
            break;
        case 'q':
            ok = parse_number(optarg, 0, 1e4, &o->quiet_s);
            break;
        case 'R':
            ok = parse_number(optarg, 0, 1e4, &o->recover_s);
            break;
        case 'o':
            o->dir = optarg;
            break;
        case 'k':
            o->keep = true;
            break;
        case 'j':
            o->json = true;
            break;
        case 'v':
            o->is_verbose = true;
            break;
        case 'S':
            o->server = optarg;
            break;
        case 'A':
            o->server_args = optarg;
            break;
        case 'C':
            o->shims = optarg;
            break;
        case 'N':
            o->omits_atomic = true;
            break;
        case 'y':
            o->use_relay = true;
            break;
        case 'X':
            o->cluster = optarg;
            break;
        case 'H':
            o->hook = optarg;
            break;
        case 'P':
            hf_free(password);
            o->password = password = hf_strdup(optarg);
            hf_conceal(optarg); /* for `ps` */
            break;
        case 'h':
            fputs(help, stdout);
            return HJ_EXIT_VALID;
        default:
            return usage("", "invalid option");
        }
        if (!ok)
            return usage("invalid argument: ", optarg);
    }
    if (optind < argc)
        return usage("invalid argument: ", argv[optind]);
    return check_options(o);
}

static bool is_command(const char *word)
{
    return strcmp(word, "check") == 0 || strcmp(word, "report") == 0 || strcmp(word, "edn") == 0;
}

/* Without them the loader would complain in the nodes' logs, and their clocks and disks would be fine. */
static bool has_shims(const struct hj_options *o)
{
    static const char *const names[] = {"clock", "disk", "undo"};
    bool all = o->shims != NULL;

    for (unsigned i = 0; i < 3 && all; i++) {
        char *path = hf_asprintf("%s/libholdfast_%s.so", o->shims, names[i]);

        all = access(path, R_OK) == 0;
        hf_free(path);
    }
    return all;
}

int main(int argc, char **argv)
{
    static const char *const shims[] = {"libholdfast_clock.so", HJ_SHIMS_FROM_BIN "/libholdfast_clock.so"};
    struct hj_options o = {.workloads = 1u << HJ_W_REGISTER,
                           .seconds = 60,
                           .rate = 1000,
                           .quiet_s = 3,
                           .nodes = 3,
                           .clients = 24,
                           .timeout_ms = 3000,
                           .seed = 1,
                           .recover_s = HJ_RECOVER_S};
    struct sigaction action = {.sa_handler = on_signal};
    char *server = NULL, *tool = NULL, *library = NULL, *shim = NULL, *dir = NULL, absolute[PATH_MAX];
    int code;

    if (argc == 2 && is_command(argv[1]))
        return usage("a history file is required for ", argv[1]);
    if (argc > 2 && strcmp(argv[1], "check") == 0)
        return hj_check_files(argc - 2, argv + 2);
    if (argc > 2 && strcmp(argv[1], "report") == 0)
        return hj_draw_files(argc - 2, argv + 2);
    if (argc > 2 && strcmp(argv[1], "edn") == 0)
        return hj_print_edn(argv[2], argc > 3 ? argv[3] : NULL);
    if (argc == 4 && strcmp(argv[1], HJ_APPLICATION_COMMAND) == 0)
        return hj_application_main(argv + 2);
    code = parse_options(argc, argv, &o);
    if (code >= 0)
        return code;
    choose_password(&o);
    if (o.cluster)
        snprintf(o.tag, sizeof o.tag, "-%" PRIx64, (uint64_t)time(NULL));
    o.server = server = locate(o.server, ".", "holdfastd");
    o.tool = tool = locate(o.tool, ".", "holdfast");
    o.library = library = locate(o.library, HJ_SHIMS_FROM_BIN "/..", "libholdfast-sqlite.so");
    if (!o.shims && !o.cluster && (shim = beside(shims, 2)) != NULL)
        o.shims = dirname(shim);
    if (!o.shims && access(HJ_SHIMS_INSTALLED, R_OK) == 0)
        o.shims = HJ_SHIMS_INSTALLED;
    if ((o.faults >> HJ_F_CLOCK & 1 || o.faults >> HJ_F_DISK & 1) && !o.cluster && !has_shims(&o)) {
        code = usage("the shims were not found", "; specify their directory with --shims");
        goto free_paths;
    }
    if (!o.dir)
        o.dir = dir = hf_asprintf("holdfast-jepsen-%" PRIu64, o.seed);
    if (mkdir(o.dir, 0755) != 0 && errno != EEXIST) {
        fprintf(stderr, "holdfast-jepsen: cannot create the directory %s\n", o.dir);
        code = HJ_EXIT_BROKEN;
        goto free_paths;
    }
    if (realpath(o.dir, absolute))
        o.dir = absolute;
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
    signal(SIGPIPE, SIG_IGN);
    code = hj_run_course(&o);
free_paths:
    hf_free(server);
    hf_free(tool);
    hf_free(library);
    hf_free(shim);
    hf_free(dir);
    return code;
}
