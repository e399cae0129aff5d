/* dev.c: `holdfast dev`, which runs a cluster on the loopback interface for experiments and tests. Parses the command
 * line and calls the command. See dev.h. */
#include "dev/dev.h"

#include "base/util.h"
#include "tool/options.h"
#include "tool/tools.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define NAME          "holdfast dev"
#define DIR_DEFAULT   "./holdfast-cluster"
#define NODES_DEFAULT 3u
#define SHARD_VOTERS  3u /* the minimum of holdfast rebalance */

static void print_help(FILE *to, const char *called)
{
    fprintf(
        to,
        "usage: %s [--base-port P | --free-ports] [--dir DIR] [--json] COMMAND\n\n"
        "  up [1|3|5]   start all nodes (default 3) and wait for a leader; --tls creates certificates for a new\n"
        "               cluster in DIR/tls. --shards N (at most 16) gives each of these nodes N-1 further ones on its\n"
        "               machine, and splits the cluster, which may exist already, into N shards\n"
        "  down         stop all nodes cleanly\n"
        "  status       list the nodes (outdated: the server was rebuilt after the node started; removed: the\n"
        "               node is no longer a member)\n"
        "  add          start another node, which joins the cluster and becomes a voter; with --learner, it is a\n"
        "               read replica without a vote, and --delay MS makes writes reach it that much later. With\n"
        "               several shards, it starts a machine with idle nodes for holdfast rebalance\n"
        "  restore FILE start a new cluster from a backup or an archive, with three nodes for each shard; --key-file,\n"
        "               --history, --at, --index and --before are passed to holdfast restore\n"
        "  rolling-restart\n"
        "               restart the nodes one at a time, the leader last, while the cluster serves (for example after\n"
        "               an upgrade); stops at the first node that does not come back\n"
        "  kill N       kill node N immediately (SIGKILL)\n"
        "  pause N      suspend node N (SIGSTOP); resume N continues it\n"
        "  start N      start node N; restart N stops it cleanly first\n"
        "  logs N       print the last lines of node N's log; logs N -f follows it\n"
        "  wipe         stop all nodes and delete their data\n\n"
        "N can also be the word leader; with several shards, that is the leader of shard 0.\n\n",
        called);
    fprintf(
        to,
        "Node N serves clients on P+N-1, Redis Cluster clients on P+500+N-1, HTTP on P+1000+N-1, Kafka\n"
        "clients on P+2000+N-1 and libSQL clients on P+3000+N-1 (if those ports are free), and peers on\n"
        "P+10000+N-1, all on 127.0.0.1. With --tls, it also serves TLS on P+250+N-1 to clients that present the\n"
        "certificate in DIR/tls/client-local. If the peer ports would fall into the kernel's ephemeral range\n"
        "(usually 32768 to 60999), a new cluster uses others. A node with --delay also uses P+750+N-1.\n\n"
        "With --free-ports, up and restore choose unused ports instead, also if several run at once. The cluster\n"
        "keeps them until wipe. With --json, up, restore and status print the nodes and their addresses as JSON.\n\n"
        "By default, P is %u or the next free port, and DIR is " DIR_DEFAULT ". Clusters with different ports and\n"
        "directories can run side by side. The server is $HOLDFASTD, or holdfastd next to this program. To\n"
        "configure all nodes, set environment variables such as HOLDFAST_LOG_LEVEL=debug (see holdfastd\n"
        "--help), or put flags into HOLDFASTD_FLAGS.\n",
        HF_DEV_PORT_DEFAULT);
}

bool hf_dev_fail(const struct hf_dev *d, const char *fmt, ...)
{
    va_list args;

    fflush(stdout);
    fprintf(stderr, "%s: ", d->called);
    va_start(args, fmt);
    vfprintf(stderr, fmt, args);
    va_end(args);
    fputc('\n', stderr);
    return false;
}

void hf_dev_say(const struct hf_dev *d, const char *fmt, ...)
{
    va_list args;

    if (d->wants_json)
        return;
    va_start(args, fmt);
    vprintf(fmt, args);
    va_end(args);
    putchar('\n');
    fflush(stdout);
}

/* ---- the command line ---------------------------------------------------------------------------------------- */

enum command {
    UP,
    RESTORE, /* these two make a cluster */
    DOWN,
    WIPE, /* these two have nothing to do without one */
    STATUS,
    ADD,
    ROLLING_RESTART,
    KILL,
    PAUSE,
    RESUME,
    START,
    RESTART,
    LOGS,
    N_COMMANDS
};

static const struct {
    const char *name;
    bool takes_node, needs_server;
} commands[N_COMMANDS] = {
    [UP] = {"up", false, true},
    [RESTORE] = {"restore", false, true},
    [DOWN] = {"down", false, false},
    [WIPE] = {"wipe", false, false},
    [STATUS] = {"status", false, false},
    [ADD] = {"add", false, true},
    [ROLLING_RESTART] = {"rolling-restart", false, true},
    [KILL] = {"kill", true, false},
    [PAUSE] = {"pause", true, false},
    [RESUME] = {"resume", true, false},
    [START] = {"start", true, true},
    [RESTART] = {"restart", true, true},
    [LOGS] = {"logs", true, false},
};

/* What the user wrote. */
struct call {
    const char *dir, *delay, *shards_text, *words[3]; /* the command first */
    size_t n_words;
    enum command command;
    struct hf_dev_source source;
    uint32_t delay_ms, shards; /* 0 = not given */
    bool wants_learner;
    bool wants_tls, wants_help, is_following; /* -f */
    uint32_t number;                          /* that of a node, or how many; 0 = not given */
};

static int misuse(const struct hf_dev *d)
{
    fprintf(stderr, "Try %s --help\n", d->called);
    return HF_TOOL_USAGE;
}

static bool take_port(const struct hf_option *option, char *text)
{
    struct hf_dev *d = option->data;
    size_t n = strspn(text, "0123456789");

    if (n == 0 || n > 9 || text[n])
        return hf_dev_fail(d, "--base-port must be a number, not '%s'", text);
    for (; text[0] == '0' && text[1]; text++)
        ;
    return hf_parse_int64(hf_slice_str(text), &d->base_port);
}

static bool take_delay(const struct hf_dev *d, const char *text, uint32_t *out)
{
    int64_t ms;

    if (!hf_parse_int64(hf_slice_str(text), &ms) || ms < 0 || ms > HF_DEV_DELAY_MS_MAX)
        return hf_dev_fail(d, "--delay must be a number of milliseconds from 0 to %u, not '%s'", HF_DEV_DELAY_MS_MAX,
                           text);
    *out = (uint32_t)ms;
    return true;
}

/* Options may stand anywhere. False: said on stderr what is wrong. */
static bool read_words(struct hf_dev *d, struct call *c, int argc, char **argv)
{
    const struct hf_option options[] = {
        {"--dir", .text = &c->dir},
        {"--base-port", .needs = "a value", .take = take_port, .data = d},
        {"--free-ports", .flag = &d->has_free_ports},
        {"--json", .flag = &d->wants_json},
        {"--as", .text = &d->called}, /* the name in messages, for wrapper scripts */
        {"--key-file", .text = &c->source.key_file},
        {"--history", .text = &c->source.history},
        {"--at", .text = &c->source.at},
        {"--index", .text = &c->source.index},
        {"--before", .text = &c->source.before},
        {"--shards", .text = &c->shards_text},
        {"--tls", .flag = &c->wants_tls},
        {"--learner", .flag = &c->wants_learner},
        {"--delay", .text = &c->delay},
        {"-f", .flag = &c->is_following},
        {0},
    };

    for (int i = 1; (i = hf_options_read(NULL, options, argc, argv, i)) != argc; i++) {
        if (i < 0)
            return false;
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            c->wants_help = true;
        else if (argv[i][0] == '-')
            return hf_dev_fail(d, "unknown option '%s'", argv[i]);
        else if (c->n_words == sizeof c->words / sizeof c->words[0])
            return hf_dev_fail(d, "unexpected argument '%s'", argv[i]);
        else
            c->words[c->n_words++] = argv[i];
    }
    if (c->dir && !*c->dir)
        return hf_dev_fail(d, "--dir needs a directory");
    if (d->has_free_ports && d->base_port >= 0)
        return hf_dev_fail(d, "--free-ports and --base-port cannot be combined");
    return true;
}

static bool take_number(const char *text, uint32_t *out)
{
    int64_t n;

    while (text && text[0] == '0' && text[1])
        text++;
    if (!text || !hf_parse_int64(hf_slice_str(text), &n) || n < 1 || n > HF_DEV_NODES_MAX)
        return false;
    *out = (uint32_t)n;
    return true;
}

/* What can be said before the cluster is known. */
static bool check_words(const struct hf_dev *d, struct call *c)
{
    if (d->wants_json && c->command != UP && c->command != RESTORE && c->command != STATUS)
        return hf_dev_fail(d, "--json applies only to up, restore and status");
    if (c->wants_tls && c->command != UP)
        return hf_dev_fail(d, "--tls applies only to up");
    if (c->shards_text && c->command != UP)
        return hf_dev_fail(d, "--shards applies only to up");
    if (c->shards_text && (!take_number(c->shards_text, &c->shards) || c->shards > HF_DEV_SHARDS_MAX))
        return hf_dev_fail(d, "--shards must be a number from 1 to %u, not '%s'", HF_DEV_SHARDS_MAX, c->shards_text);
    if (c->wants_learner && c->command != ADD)
        return hf_dev_fail(d, "--learner applies only to add");
    if (c->delay && !c->wants_learner)
        return hf_dev_fail(d, "--delay applies only to add --learner");
    if (c->delay && !take_delay(d, c->delay, &c->delay_ms))
        return false;
    if (c->is_following && c->command != LOGS)
        return hf_dev_fail(d, "-f applies only to logs");
    if ((c->source.key_file || c->source.history || c->source.at || c->source.index || c->source.before) &&
        c->command != RESTORE)
        return hf_dev_fail(d, "--key-file, --history, --at, --index and --before apply only to restore");
    if (c->command == UP)
        return c->n_words == 1 || (c->n_words == 2 && take_number(c->words[1], &c->number)) ||
               hf_dev_fail(d, "up takes 1, 3 or 5, not '%s'", c->words[1]);
    if (c->command == RESTORE)
        return c->n_words == 2 || hf_dev_fail(d, "restore takes a backup or an archive");
    if (commands[c->command].takes_node)
        return c->n_words <= 2 || hf_dev_fail(d, "%s takes one node", c->words[0]);
    return c->n_words == 1 || hf_dev_fail(d, "%s takes no arguments", c->words[0]);
}

/* ---- with the cluster ------------------------------------------------------------------------------------------ */

/* Loads the cluster, and locks it when the command changes something. */
static bool open_cluster(struct hf_dev *d, const struct call *c)
{
    struct hf_dev as_given = *d;
    bool is_new = c->command == UP || c->command == RESTORE;

    if (!hf_dev_load(d))
        return false;
    if ((!is_new && d->formed == 0) || c->command == STATUS || c->command == LOGS)
        return true;
    if ((is_new && !hf_dev_make_dir(d, d->dir)) || !hf_dev_lock(d))
        return false;
    *d = as_given; /* another may have changed it until now */
    return hf_dev_load(d);
}

/* A new cluster, or that of before. */
static int up(struct hf_dev *d, const struct call *c)
{
    char tls[HF_DEV_PATH_BYTES];
    uint32_t n = c->number ? c->number : d->formed ? d->formed : NODES_DEFAULT;
    bool is_new = d->formed == 0;
    struct stat st;

    if (n != 1 && n != 3 && n != 5 && n != d->formed) {
        hf_dev_fail(d, "up takes 1, 3 or 5, not '%s'", c->words[1]);
        return misuse(d);
    }
    if (d->formed != 0 && n != d->formed) {
        hf_dev_fail(d, "the cluster in %s was created with %u node%s; wipe it first to get %u", d->dir, d->formed,
                    d->formed == 1 ? "" : "s", n);
        return HF_TOOL_FAILED;
    }
    snprintf(tls, sizeof tls, "%.4000s/tls", d->dir);
    if (c->wants_tls && d->formed != 0 && stat(tls, &st) != 0) {
        hf_dev_fail(d,
                    "the cluster in %s was created without certificates; docs/operate/tls.md describes how to "
                    "introduce them",
                    d->dir);
        return HF_TOOL_FAILED;
    }
    d->formed = n;
    if (c->shards > 1 && hf_dev_nodes(d) < SHARD_VOTERS) {
        hf_dev_fail(d, "--shards needs a cluster with at least %u nodes", SHARD_VOTERS);
        return misuse(d);
    }
    if (c->shards != 0 && !hf_dev_plan_shards(d, c->shards))
        return HF_TOOL_FAILED;
    if (!hf_dev_check_ports(d))
        return d->has_free_ports ? HF_TOOL_FAILED : misuse(d);
    return !c->wants_tls || hf_dev_make_dir(d, tls) ? hf_dev_up(d, is_new, c->shards > 1) : HF_TOOL_FAILED;
}

/* Replaces the word `leader` with the number of that node. */
static bool resolve_leader(const struct hf_dev *d, struct call *c)
{
    if (d->formed == 0 || !commands[c->command].takes_node || !c->words[1] || strcmp(c->words[1], "leader") != 0)
        return true;
    c->number = hf_dev_find_first_leader(d);
    return c->number != 0 || hf_dev_fail(d, "no running node is the leader; see %s status", d->called);
}

static int run(struct hf_dev *d, const struct call *c)
{
    char other[HF_DEV_PATH_BYTES];

    if (d->formed == 0 && (c->command == DOWN || c->command == WIPE)) {
        printf("there is no cluster in %s\n", d->dir);
        return HF_TOOL_OK;
    }
    if (d->formed == 0 && c->command != UP && c->command != RESTORE) {
        if (hf_dev_find_other(0, other, sizeof other))
            hf_dev_fail(
                d, "there is no cluster in %s (%s up creates one). A cluster is running in %s: select it with --dir",
                d->dir, d->called, other);
        else
            hf_dev_fail(d, "there is no cluster in %s (%s up creates one)", d->dir, d->called);
        return HF_TOOL_FAILED;
    }
    if (d->formed != 0 && c->command == RESTORE) {
        hf_dev_fail(d, "there is a cluster in %s: wipe it first, or specify another --dir", d->dir);
        return HF_TOOL_FAILED;
    }
    if (commands[c->command].takes_node && (c->number == 0 || c->number > hf_dev_nodes(d))) {
        hf_dev_fail(d, "%s takes the number of a node, 1 to %u", c->words[0], hf_dev_nodes(d));
        return misuse(d);
    }
    /* Scripts that know this program by another name also know the ports. */
    if (d->base_port < 0 && !d->has_free_ports && strcmp(d->called, NAME) == 0)
        hf_dev_choose_base_port(d, (c->number ? c->number : NODES_DEFAULT) * (c->shards ? c->shards : 1));
    else if (d->base_port < 0)
        d->base_port = HF_DEV_PORT_DEFAULT;
    switch (c->command) {
    case UP:
        return up(d, c);
    case RESTORE:
        return hf_dev_restore(d, c->words[1], c->shards, &c->source);
    case DOWN:
        return hf_dev_down(d);
    case WIPE:
        return hf_dev_wipe(d);
    case STATUS:
        return hf_dev_status(d);
    case ADD:
        return hf_dev_add(d, c->wants_learner, c->delay_ms);
    case ROLLING_RESTART:
        return hf_dev_rolling_restart(d);
    case KILL:
        return hf_dev_kill(d, c->number);
    case PAUSE:
        return hf_dev_pause(d, c->number);
    case RESUME:
        return hf_dev_resume(d, c->number);
    case START:
        return hf_dev_start(d, c->number);
    case RESTART:
        return hf_dev_restart(d, c->number);
    case LOGS:
        return hf_dev_logs(d, c->number, c->is_following);
    case N_COMMANDS:
        break;
    }
    return HF_TOOL_USAGE;
}

int hf_tool_dev(struct hf_tool *tool, int argc, char **argv)
{
    static struct hf_dev dev;
    struct call call = {.dir = DIR_DEFAULT};
    int code;

    (void)tool;
    dev = (struct hf_dev){.called = NAME, .base_port = -1, .peer_port = -1};
    if (!read_words(&dev, &call, argc, argv))
        return misuse(&dev);
    if (call.wants_help || call.n_words == 0) {
        print_help(call.wants_help ? stdout : stderr, dev.called);
        return call.wants_help ? HF_TOOL_OK : HF_TOOL_USAGE;
    }
    for (call.command = UP; strcmp(call.words[0], commands[call.command].name) != 0;)
        if (++call.command == N_COMMANDS)
            return HF_OPTIONS_FAIL_SUBCOMMAND("dev", call.words[0], commands);
    if (!check_words(&dev, &call))
        return misuse(&dev);
    if (commands[call.command].takes_node)
        (void)take_number(call.words[1], &call.number); /* what is wrong with it is said when the nodes are known */
    if (call.command == RESTORE && (call.shards = hf_dev_count_shards(&dev, call.words[1], &call.source)) == 0)
        return HF_TOOL_FAILED;
    hf_dev_find_server(&dev);
    if ((commands[call.command].needs_server && !hf_dev_need_server(&dev)) || !hf_dev_find_dir(&dev, call.dir) ||
        !open_cluster(&dev, &call))
        return HF_TOOL_FAILED;
    code = resolve_leader(&dev, &call) ? run(&dev, &call) : HF_TOOL_FAILED;
    if (call.command != UP && call.command != RESTORE)
        return code;
    hf_dev_leave(&dev);
    return code == HF_TOOL_OK && dev.wants_json ? hf_dev_status(&dev) : code;
}
