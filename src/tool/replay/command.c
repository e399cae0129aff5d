/* command.c: `holdfast archive`, which finds and calls its subcommand. */
#include "replay/subcommands.h"

#include "replay/moment.h"
#include "tool/archive_status.h"

static const struct {
    const char *name, *summary;
    int (*run)(struct hf_tool *tool, int argc, char **argv);
} subcommands[] = {
    {"delete", "delete the history of a cluster that no longer exists", hf_archive_delete_command},
    {"encrypt", "make an encrypted object of the tier from a restored segment", hf_archive_encrypt_command},
    {"list", "print the moments that can be restored", hf_archive_list_command},
    {"status", "ask a node for the newest restorable moment and any failure", hf_archive_status_command},
    {"verify", "restore the archive into a scratch folder, and compare the digests", hf_archive_verify},
};
#define N_SUBCOMMANDS (sizeof subcommands / sizeof subcommands[0])

static void print_usage(FILE *to)
{
    fprintf(to, "usage: holdfast archive SUBCOMMAND [options]\n\n"
                "The archive is the continuous backup that `CONFIG SET archive DIRECTORY|s3://BUCKET/PREFIX` enables.\n"
                "See also `holdfast archive SUBCOMMAND --help`, and holdfast log, restore and import.\n\n");
    for (size_t i = 0; i < N_SUBCOMMANDS; i++)
        fprintf(to, "  %-8s  %s\n", subcommands[i].name, subcommands[i].summary);
}

static void print_help(void)
{
    print_usage(stdout);
    printf("\n%s%s", hf_source_options_help, hf_tool_options_help);
}

int hf_tool_archive(struct hf_tool *tool, int argc, char **argv)
{
    static char name[32];
    int at = hf_options_read(tool, NULL, argc, argv, 1);

    if (at == argc)
        print_usage(stderr);
    if (at < 0 || at == argc)
        return HF_TOOL_USAGE;
    for (size_t i = 0; i < N_SUBCOMMANDS; i++) {
        if (strcmp(argv[at], subcommands[i].name) != 0)
            continue;
        snprintf(name, sizeof name, "archive %s", subcommands[i].name);
        argv[at] = name;
        return subcommands[i].run(tool, argc - at, argv + at);
    }
    return argv[at][0] == '-' ? hf_options_unknown(argc, argv, at, print_help)
                              : HF_OPTIONS_FAIL_SUBCOMMAND("archive", argv[at], subcommands);
}
