/* holdfast.c: the entry point of the command-line tool, which finds and calls the subcommand. See tools.h. */
#include "base/mem.h"
#include "command/secret.h"
#include "config/conceal.h"
#include "store/store.h"
#include "tool/arguments.h"
#include "tool/exec.h"
#include "tool/json.h"
#include "tool/options.h"
#include "tool/secure.h"
#include "tool/tenants.h"
#include "tool/tools.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum scope {
    LOCAL,  /* asks no server and takes none of the common options */
    ROOT,   /* refuses --tenant */
    TENANT, /* each of its forms honors --tenant, or calls hf_tool_refuses_tenant */
};

enum group { EVERYDAY, DATA, CLUSTER, RECOVERY, SHARDS };
static const char *const group_titles[] = {"Everyday", "Data", "Cluster", "Recovery", "Shards"};

/* In the order of --help. */
static const struct {
    const char *name, *summary;
    int (*run)(struct hf_tool *tool, int argc, char **argv);
    enum scope scope;
    enum group group;
} subcommands[] = {
    {"dev", "run a local cluster for experiments: holdfast dev up", hf_tool_dev, LOCAL, EVERYDAY},
    {"cli", "start an interactive shell, or run one command: holdfast cli SET a b", hf_tool_cli, TENANT, EVERYDAY},
    {"sql", "start an SQL shell on the cluster, or query a backup, an archive or a stopped node", hf_tool_sql, TENANT,
     EVERYDAY},
    {"exec", "run a program whose SQLite uses the cluster: holdfast exec -- PROGRAM", hf_tool_exec, TENANT, EVERYDAY},
    {"status", "show each node's role, term, lag, journal, transfers and problems", hf_tool_status, ROOT, EVERYDAY},
    {"top", "show the busiest users, SQL databases, topics and keys", hf_tool_top, ROOT, EVERYDAY},
    {"bench", "measure throughput and latency", hf_tool_bench, ROOT, EVERYDAY},
    {"database", "list, create, copy, limit, link, drop or migrate SQL databases, or deploy their code",
     hf_tool_database, TENANT, DATA},
    {"timer", "list, show, cancel or resume timers", hf_tool_timer, TENANT, DATA},
    {"topic", "list, describe, create, alter, trim or delete topics", hf_tool_topic, TENANT, DATA},
    {"produce", "append the lines of standard input to a topic", hf_tool_produce, TENANT, DATA},
    {"consume", "print the records of a topic, or follow it", hf_tool_consume, TENANT, DATA},
    {"group", "show consumer groups and their lag, or reset their offsets", hf_tool_group, TENANT, DATA},
    {"tenant", "list, create, copy, limit, export, import, restore or drop tenants", hf_tool_tenant, ROOT, DATA},
    {"import", "when a running cluster needs data: load Redis, Kafka, a file, a backup or an archive", hf_tool_import,
     TENANT, DATA},
    {"export", "write the keys to an RDB file for Redis, or to a plain SQLite database", hf_tool_export, TENANT, DATA},
    {"setup", "prepare settings, certificates and scripts for a cluster on several machines", hf_tool_setup, LOCAL,
     CLUSTER},
    {"certificates", "create a certificate authority and certificates for nodes and clients", hf_tool_certificates,
     LOCAL, CLUSTER},
    {"member", "list, add, remove, promote, demote or replace members, or mark spares", hf_tool_member, ROOT, CLUSTER},
    {"transfer", "transfer leadership", hf_tool_transfer, ROOT, CLUSTER},
    {"upgrade", "check and finalize a held upgrade", hf_tool_upgrade, ROOT, CLUSTER},
    {"compact", "reclaim disk space and erase deleted data, one member at a time", hf_tool_compact, ROOT, CLUSTER},
    {"check", "verify all data on the disk of every member", hf_tool_check, ROOT, CLUSTER},
    {"backup", "write the cluster's state to a file; backup verify FILE checks one", hf_tool_backup, ROOT, RECOVERY},
    {"archive", "list, verify or monitor the continuous backup", hf_tool_archive, ROOT, RECOVERY},
    {"log", "print the writes in the archive as commands: holdfast log --key PATTERN", hf_tool_log, TENANT, RECOVERY},
    {"inspect", "show and verify the data directory of a stopped node", hf_tool_inspect, ROOT, RECOVERY},
    {"restore", "when the cluster is lost: create a new one from a backup or an archive", hf_tool_restore, LOCAL,
     RECOVERY},
    {"recover", "when a majority is lost for good: make a survivor serve again, or restore one shard", hf_tool_recover,
     ROOT, RECOVERY},
    {"repair", "when one node is damaged: wipe it, so that it fetches the state from its peers", hf_tool_repair, LOCAL,
     RECOVERY},
    {"rebalance", "split shards, move replicas and spread leaders over the machines", hf_tool_rebalance, ROOT, SHARDS},
    {"shard", "list the shards, find that of a key, or give a tenant its own", hf_tool_shard, ROOT, SHARDS},
};
#define N_SUBCOMMANDS (sizeof subcommands / sizeof subcommands[0])

static void print_help(FILE *to)
{
    fprintf(to, "usage: holdfast [options] SUBCOMMAND [arguments]\n");
    for (size_t i = 0; i < N_SUBCOMMANDS; i++) {
        if (i == 0 || subcommands[i].group != subcommands[i - 1].group)
            fprintf(to, "\n%s\n", group_titles[subcommands[i].group]);
        fprintf(to, "  %-12s  %s\n", subcommands[i].name, subcommands[i].summary);
    }
    fprintf(to,
            "\nOptions, before or after the subcommand (see also `holdfast SUBCOMMAND --help`):\n"
            "%s      --version               print the version\n\n"
            "Exit status: 0 success; 1 the server returned an error, or a check failed; 2 invalid usage; 3 no\n"
            "server reached (nothing was executed); 4 the connection broke before the reply (the command may have\n"
            "been executed).\n",
            hf_tool_options_help);
}

/* A connection that got the number of a closed standard stream would receive what is printed there. */
static void open_standard_streams(void)
{
    int fd;

    do
        fd = open("/dev/null", O_RDWR);
    while (fd >= 0 && fd <= STDERR_FILENO);
    if (fd >= 0)
        close(fd);
}

int main(int argc, char **argv)
{
    static char help_option[] = "--help";
    struct hf_tool tool = {.timeout_ms = HF_TOOL_TIMEOUT_MS};
    const char *name = NULL;
    int i = 1, code = HF_TOOL_USAGE;
    sighandler_t inherited = signal(SIGPIPE, SIG_IGN);

    argv = hf_arguments_take(argc, argv);
    hf_command_set_secrecy(hf_config_secrecy);
    open_standard_streams();
    hf_store_setup();
    json_set_alloc_funcs(hf_malloc, hf_free);
    hf_tool_read_variables(&tool);
    for (; i < argc && !name; i++) {
        i = hf_options_read(&tool, NULL, argc, argv, i);
        if (i < 0)
            return HF_TOOL_USAGE;
        if (i == argc)
            break;
        if (hf_options_is_help(argc, argv, i) || (strcmp(argv[i], "help") == 0 && i + 1 == argc)) {
            print_help(stdout);
            return HF_TOOL_OK;
        }
        if (strcmp(argv[i], "--version") == 0) {
            printf("holdfast " HF_VERSION "\n");
            return HF_TOOL_OK;
        }
        hf_options_conceal_unknown(argv[i]);
        if (argv[i][0] == '-')
            return hf_tool_fail(HF_TOOL_USAGE, "unknown option '%s' (try --help)", argv[i]);
        if (strcmp(argv[i], "help") == 0 && i + 2 == argc) { /* "help status" is "status --help" */
            argv[i] = argv[i + 1];
            argv[i + 1] = help_option;
        }
        name = argv[i];
    }
    if (!name) {
        print_help(stderr);
        return HF_TOOL_USAGE;
    }
    for (size_t k = 0; k < N_SUBCOMMANDS; k++) {
        if (strcmp(name, subcommands[k].name) == 0) {
            if (subcommands[k].scope == LOCAL && i > 2)
                return hf_tool_fail(
                    HF_TOOL_USAGE, "%s does not connect to a server, so '%.*s' does not apply (try holdfast %s --help)",
                    name, (int)strcspn(argv[1], "="), argv[1], name);
            tool.root_only = subcommands[k].scope == TENANT ? NULL : name;
            if (tool.root_only && hf_tool_refuses_tenant(&tool, name))
                return HF_TOOL_USAGE;
            tool.client.takes_any_server = subcommands[k].run == hf_tool_cli || subcommands[k].run == hf_tool_bench;
            if (subcommands[k].run == hf_tool_exec)
                signal(SIGPIPE, inherited);
            code = subcommands[k].run(&tool, argc - i + 1, argv + i - 1);
            hf_tool_disconnect(&tool);
            hf_secure_finish();
            return code;
        }
    }
    return HF_OPTIONS_FAIL_SUBCOMMAND(NULL, name, subcommands);
}
