/* arguments.c: overwrites secrets in the original arguments of the tool. See arguments.h. */
#include "tool/arguments.h"

#include "base/mem.h"
#include "command/secret.h"
#include "local/local.h"
#include "tool/cli.h"

#include <string.h>

static struct {
    int n;
    char **originals, **copies;
    char **given; /* the copies again, in an array that the caller may reorder */
} arguments;

/* Many messages quote an argument, such as a URL that was taken for the name of a file. */
static void conceal_urls(char *message)
{
    for (int i = 0; i < arguments.n; i++) {
        const char *url = arguments.copies[i];
        size_t len = strlen(url);

        for (char *p = message; strstr(url, "://") && (p = strstr(p, url)); p += len)
            memcpy(p, arguments.originals[i], len);
    }
}

char **hf_arguments_take(int argc, char **argv)
{
    arguments.n = argc;
    arguments.originals = argv;
    arguments.copies = hf_calloc((size_t)argc + 1, sizeof *argv);
    arguments.given = hf_calloc((size_t)argc + 1, sizeof *argv);
    for (int i = 0; i < argc; i++) {
        arguments.given[i] = arguments.copies[i] = hf_strdup(argv[i]);
        if (strstr(argv[i], "://"))
            hf_url_conceal(argv[i]);
    }
    hf_tool_filter_errors(conceal_urls);
    return arguments.given;
}

void hf_arguments_conceal(const char *text)
{
    for (int i = 0; i < arguments.n; i++) {
        uintptr_t offset = (uintptr_t)text - (uintptr_t)arguments.copies[i];

        if (offset < strlen(arguments.originals[i]))
            hf_conceal(arguments.originals[i] + offset);
    }
}

void hf_arguments_conceal_command(int n, char **words)
{
    struct hf_args args = {.at = hf_calloc((size_t)n + 1, sizeof *args.at), .n = (uint32_t)n};

    hf_commands_init();
    for (int i = 0; i < n; i++)
        args.at[i] = hf_slice_str(words[i]);
    for (uint32_t i = n == 1 && hf_cli_line_has_secret(args.at[0]) ? 0 : hf_command_first_secret(&args); i < args.n;
         i++)
        hf_arguments_conceal(words[i]);
    hf_free(args.at);
}
