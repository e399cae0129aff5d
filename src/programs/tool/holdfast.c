/* holdfast.c: the entry point of the command-line tool, which finds and calls the subcommand. See tools.h. */
#include "tool/options.h"
#include "tool/secure.h"
#include "tool/tools.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const struct {
    const char *name, *summary;
    int (*run)(struct hf_tool *tool, int argc, char **argv);
    bool is_local; /* asks no server and takes none of the common options */
} subcommands[] = {
    {"dev", "a cluster on this machine, to try things out: holdfast dev up", hf_tool_dev, true},
    {"setup", "settings, certificates and commands for a cluster on several machines", hf_tool_setup, true},
    {"cli", "a shell for commands, or one command: holdfast cli SET a b", hf_tool_cli, false},
    {"status", "a table of the nodes: role, term, lag, journal; copies on their way, problems", hf_tool_status, false},
    {"bench", "measure how many requests a cluster answers, and how quickly", hf_tool_bench, false},
    {"member", "list the members, add, remove, promote, demote, replace one", hf_tool_member, false},
    {"transfer", "hand leadership over", hf_tool_transfer, false},
    {"backup", "write the cluster's state into a file; backup verify FILE checks one", hf_tool_backup, false},
    {"compact", "return unused disk space and erase deleted data, member by member", hf_tool_compact, false},
    {"check", "have every member verify all data on its disk now", hf_tool_check, false},
    {"restore", "make a new cluster from a backup", hf_tool_restore, true},
    {"import", "write the keys of a dump.rdb of Redis into the cluster", hf_tool_import, false},
    {"sql", "query the keys of a backup or of a stopped node with SQL", hf_tool_sql, false},
    {"export", "write them into a plain SQLite database", hf_tool_export, false},
    {"inspect", "show and verify what a data directory holds (the node must not run)", hf_tool_inspect, false},
    {"recover", "make a survivor of a lost majority serve again (the node must not run)", hf_tool_recover, true},
    {"repair", "wipe a damaged node and fetch its state from its peers (it must not run)", hf_tool_repair, true},
    {"certificates", "make certificates for nodes and clients, and the authority that signs them", hf_tool_certificates,
     true},
};
#define N_SUBCOMMANDS (sizeof subcommands / sizeof subcommands[0])

static void print_help(FILE *to)
{
    fprintf(to, "usage: holdfast [options] SUBCOMMAND [arguments]\n\n");
    for (size_t i = 0; i < N_SUBCOMMANDS; i++)
        fprintf(to, "  %-12s  %s\n", subcommands[i].name, subcommands[i].summary);
    fprintf(
        to,
        "\nOptions, before or after the subcommand (`holdfast SUBCOMMAND --help` tells of more):\n%s"
        "      --version               print the version\n"
        "\nExit status: 0 done, 1 the server answered with an error, or what was looked at is not as it should be,\n"
        "2 wrong usage, 3 no server reached (nothing happened), 4 the connection broke before the answer (it may\n"
        "have happened).\n",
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
    struct hf_tool tool = {.timeout_ms = HF_TOOL_TIMEOUT_MS, .password = getenv("HOLDFAST_PASSWORD")};
    const char *name = NULL;
    int i = 1, code = HF_TOOL_USAGE;

    open_standard_streams();
    signal(SIGPIPE, SIG_IGN);
    hf_tool_secure_defaults(&tool);
    if (!tool.password)
        tool.password = getenv("REDISCLI_AUTH");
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
        if (argv[i][0] == '-') {
            fprintf(stderr, "holdfast: unknown option '%s' (try --help)\n", argv[i]);
            return HF_TOOL_USAGE;
        }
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
            if (subcommands[k].is_local && i > 2) {
                fprintf(stderr, "holdfast: %s asks no server: '%s' has no place here (try holdfast %s --help)\n", name,
                        argv[1], name);
                return HF_TOOL_USAGE;
            }
            code = subcommands[k].run(&tool, argc - i + 1, argv + i - 1);
            hf_tool_disconnect(&tool);
            hf_secure_finish();
            return code;
        }
    }
    fprintf(stderr, "holdfast: no subcommand '%s' (try --help)\n", name);
    return HF_TOOL_USAGE;
}
