/* shell.c: the interactive shell of `holdfast cli`, with command history, and with completion and help from the command
 * table. */
#include "base/secret.h"
#include "command/command.h"
#include "tool/cli.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* The notation of the table without the types: "key:key [count:integer]" reads "key [count]". */
static void print_usage(const char *args)
{
    for (const char *p = args; *p;) {
        if (*p == ':')
            p += 1 + strspn(p + 1, "abcdefghijklmnopqrstuvwxyz-");
        else
            putchar(*p++);
    }
}

static void print_command_help(const struct hf_cli_words *w)
{
    const struct hf_command *cmd;

    if (w->n < 2) {
        printf("help COMMAND describes a command; connect HOST PORT changes the server; clear clears the screen; a\n"
               "number before a command repeats it; quit, exit or Ctrl-D exits; Tab completes.\n");
        return;
    }
    cmd = hf_command_find(hf_slice(w->at[1], w->len[1]));
    if (!cmd) {
        printf("unknown command '%s'\n", w->at[1]);
        return;
    }
    for (const struct hf_command *c = cmd->subcommands ? cmd->subcommands : cmd; c->name; c++) {
        for (const char *p = c->name; *p; p++)
            putchar(*p == '|' ? ' ' : toupper((unsigned char)*p));
        putchar(' ');
        print_usage(c->doc.args ? c->doc.args : "");
        printf("\n    %s\n", c->doc.summary);
        if (!cmd->subcommands)
            break;
    }
}

static void change_server(struct hf_cli *cli, const struct hf_cli_words *w)
{
    struct hf_tool *tool = cli->tool;
    char server[HF_TOOL_SERVER_SIZE], host[HF_TOOL_SERVER_SIZE];
    int port;

    if (w->n == 2)
        snprintf(server, sizeof server, "%.260s", w->at[1]);
    else
        snprintf(server, sizeof server, strchr(w->at[1], ':') ? "[%.250s]:%.6s" : "%.250s:%.6s", w->at[1], w->at[2]);
    if (w->n > 3 || (server[0] != '/' && !hf_reach_split_server(server, host, sizeof host, &port))) {
        hf_tool_error("connect takes HOST PORT");
        return;
    }
    hf_tool_disconnect(tool);
    hf_tool_change_server(tool, server);
    tool->client.checks_cluster = false;
    cli->is_in_transaction = false;
    hf_tool_connect_any(tool);
}

/* What the shell does itself. False: it is a command for the server. */
static bool run_own(struct hf_cli *cli, struct hf_cli_editor *editor, const struct hf_cli_words *w)
{
    if (hf_cli_word_is(w, 0, "help") || hf_cli_word_is(w, 0, "?"))
        print_command_help(w);
    else if (hf_cli_word_is(w, 0, "connect") && w->n > 1)
        change_server(cli, w);
    else if (hf_cli_word_is(w, 0, "clear") && w->n == 1)
        hf_cli_editor_clear(editor);
    else
        return false;
    return true;
}

int hf_cli_shell(struct hf_cli *cli)
{
    struct hf_tool *tool = cli->tool;
    struct hf_cli_editor *editor;
    struct hf_buf line = {0};
    bool is_done = false;

    editor = hf_cli_editor_open("HOLDFAST_HISTORY", ".holdfast_history");
    if (!editor)
        return hf_tool_fail(HF_TOOL_FAILED, "the terminal cannot be used");
    printf("holdfast " HF_VERSION "; help COMMAND describes a command, Tab completes, Ctrl-D exits\n");
    hf_tool_connect_any(tool);
    while (!is_done) {
        struct hf_cli_words w = {0};
        char prompt[HF_TOOL_SERVER_SIZE + 8];
        bool is_whole, is_own;

        snprintf(prompt, sizeof prompt, "%s%s> ", tool->link ? tool->link_server : "not connected",
                 cli->is_in_transaction ? "(TX)" : "");
        if (!hf_cli_editor_read(editor, prompt, &line)) {
            printf("\n");
            break;
        }
        is_whole = hf_cli_words_split(&w, hf_buf_slice(&line));
        is_done = is_whole && w.n == 1 && (hf_cli_word_is(&w, 0, "quit") || hf_cli_word_is(&w, 0, "exit"));
        is_own = is_done || (is_whole && run_own(cli, editor, &w));
        if (w.n > 0 &&
            !(is_own ? hf_url_has_secret(hf_slice_str(w.at[w.n > 1])) : hf_cli_line_has_secret(hf_buf_slice(&line))))
            hf_cli_editor_remember(editor);
        if (!is_own)
            (void)hf_cli_run_line(cli, hf_buf_slice(&line));
        hf_cli_words_free(&w);
    }
    hf_cli_editor_close(editor);
    hf_buf_free(&line);
    return HF_TOOL_OK;
}
