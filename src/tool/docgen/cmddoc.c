/* cmddoc.c: prints docs/reference/commands.md from the command table, or docs/reference/redis-commands.md if the
 * argument is "redis". A lint test compares the output with the committed pages. */
#include "command/command.h"
#include "docgen/redisdoc.h"
#include "local/local.h"

#include <stdio.h>
#include <string.h>

int main(int argc, char **argv)
{
    struct hf_buf text = {0};
    bool is_written;

    hf_commands_init();
    if (argc > 1 && strcmp(argv[1], "redis") == 0)
        redisdoc_markdown(&text);
    else
        hf_command_docs_markdown(&text);
    is_written = fwrite(text.data, 1, text.len, stdout) == text.len && fflush(stdout) == 0;
    hf_buf_free(&text);
    return is_written ? 0 : 1;
}
