/* check.c: `holdfast check`: starts a check on every member (HF.CHECK), waits for all, and prints the results. */
#include "tool/tools.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define POLL_MS 100
#define BAR_MS  200u  /* between two updates of the progress on a terminal */
#define LINE_MS 5000u /* and elsewhere */

struct member {
    char name[128], address[HF_TOOL_SERVER_SIZE];
    redisContext *link; /* NULL when its check has ended */
    uint64_t number, percent;
    char step[16], result[24], detail[1024];
};

static void print_help(void)
{
    printf("usage: holdfast check [--node HOST:PORT] [--quiet] [options]\n\n"
           "Has every member read all data on its disk now: the journal, every page of the database, and all rows,\n"
           "from which it recomputes the digest. The members keep serving. A member that finds damage reports it\n"
           "and repairs itself if it can; holdfast status shows the repair.\n\n"
           "      --node HOST:PORT        check this node only\n"
           "      --quiet                 no progress\n%s"
           "\nExit status: 0 no damage on any member; 1 damage, or a member could not be checked; 2 wrong usage;\n"
           "3 no server reached.\n",
           hf_tool_options_help);
}

/* ---- one member ------------------------------------------------------------------------------------------- */

static void end_check(struct member *m, const char *result, const char *detail)
{
    snprintf(m->result, sizeof m->result, "%s", result);
    snprintf(m->detail, sizeof m->detail, "%s", detail);
    m->percent = 100;
    if (m->link)
        redisFree(m->link);
    m->link = NULL;
}

/* NULL: the member's check has ended as failed. */
static redisReply *ask(struct member *m, const char *command, int type)
{
    redisReply *reply = redisCommand(m->link, command);
    char text[400];

    if (reply && reply->type == type)
        return reply;
    if (!reply)
        snprintf(text, sizeof text, "no answer (%s); if the node has stopped, its log has the reason",
                 hf_tool_trouble(m->link));
    else if (reply->type != REDIS_REPLY_ERROR)
        snprintf(text, sizeof text, "unexpected reply to %s", command);
    else if (strstr(reply->str, "unknown command"))
        snprintf(text, sizeof text, "its release has no check; upgrade it, or stop it and run holdfast inspect");
    else
        snprintf(text, sizeof text, "%s", reply->str);
    if (reply)
        freeReplyObject(reply);
    end_check(m, "failed", text);
    return NULL;
}

static void start_check(const struct hf_tool *tool, struct member *m)
{
    char why[700] = "its client address is not known";
    redisReply *reply;

    m->link = *m->address ? hf_tool_connect(tool, m->address, tool->timeout_ms, why, sizeof why) : NULL;
    if (!m->link) {
        end_check(m, "unreachable", why);
        return;
    }
    reply = ask(m, "HF.CHECK START", REDIS_REPLY_INTEGER);
    if (reply) {
        m->number = (uint64_t)reply->integer;
        freeReplyObject(reply);
    }
}

static void poll_check(struct member *m)
{
    redisReply *status = ask(m, "HF.CHECK STATUS", REDIS_REPLY_ARRAY);
    const char *result, *condition;

    if (!status)
        return;
    result = hf_tool_text(status, "result");
    condition = hf_tool_text(status, "condition");
    m->percent = hf_tool_uint(status, "percent");
    snprintf(m->step, sizeof m->step, "%s", hf_tool_text(status, "step"));
    if (hf_tool_uint(status, "ended") >= m->number) {
        /* Data that is intact on the disk may still differ from that of the other members. */
        if (strcmp(result, "ok") == 0 && strcmp(condition, "ok") != 0)
            end_check(m, condition, hf_tool_text(status, "reason"));
        else
            end_check(m, result, hf_tool_text(status, "detail"));
    }
    freeReplyObject(status);
}

/* ---- all members ------------------------------------------------------------------------------------------ */

/* Returns the exit code. *members is hf_malloc'ed. */
static int list_members(struct hf_tool *tool, bool is_self_only, struct member **members, size_t *n)
{
    redisReply *list;

    if (!hf_tool_connect_any(tool))
        return HF_TOOL_NO_SERVER;
    list = redisCommand(tool->link, "HF.MEMBER LIST");
    if (!list || list->type != REDIS_REPLY_ARRAY) {
        fprintf(stderr, "holdfast: %s does not list the members: %s\n", tool->link_server,
                list && list->type == REDIS_REPLY_ERROR ? list->str : hf_tool_trouble(tool->link));
        if (list)
            freeReplyObject(list);
        return HF_TOOL_FAILED;
    }
    *members = hf_calloc(list->elements + 1, sizeof **members);
    for (size_t i = 0; i < list->elements; i++) {
        bool is_self = hf_tool_uint(list->element[i], "self") != 0;
        struct member *m = &(*members)[*n];

        if (is_self_only && !is_self)
            continue;
        snprintf(m->name, sizeof m->name, "%s", hf_tool_text(list->element[i], "name"));
        snprintf(m->address, sizeof m->address, "%s",
                 is_self ? tool->link_server : hf_tool_text(list->element[i], "client-address"));
        ++*n;
    }
    if (*n == 0) { /* a node that is not a member yet */
        snprintf((*members)->name, sizeof(*members)->name, "-");
        snprintf((*members)->address, sizeof(*members)->address, "%s", tool->link_server);
        *n = 1;
    }
    freeReplyObject(list);
    return HF_TOOL_OK;
}

static void show_progress(const struct member *members, size_t n, bool is_terminal)
{
    fprintf(stderr, "%schecking:", is_terminal ? "\r" : "");
    for (const struct member *m = members; m < members + n; m++) {
        fprintf(stderr, "%s node %s ", m == members ? "" : ",", m->name);
        if (m->link)
            fprintf(stderr, "%u%% (%s)", (unsigned)m->percent, m->step);
        else
            fprintf(stderr, "%s", m->result);
    }
    fprintf(stderr, "%s", is_terminal ? "\033[K" : "\n");
}

static void wait_for_checks(struct member *members, size_t n, bool is_quiet)
{
    const struct timespec pause = {.tv_nsec = POLL_MS * 1000000L};
    struct hf_tool_progress clock;
    bool is_running = true;

    hf_tool_progress_begin(&clock, "", 0, false, is_quiet);
    while (is_running) {
        clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
        is_running = false;
        for (size_t i = 0; i < n; i++) {
            if (members[i].link)
                poll_check(&members[i]);
            is_running |= members[i].link != NULL;
        }
        if (is_running && !is_quiet && hf_tool_now_ms() - clock.shown_ms >= (clock.is_terminal ? BAR_MS : LINE_MS)) {
            clock.shown_ms = hf_tool_now_ms();
            show_progress(members, n, clock.is_terminal);
        }
    }
    if (!is_quiet && clock.is_terminal)
        fprintf(stderr, "\r\033[K");
}

static void put_json_text(struct hf_buf *out, const char *before, const char *text)
{
    hf_buf_printf(out, "%s", before);
    hf_tool_print_json_text(out, text, strlen(text));
}

static void print_results(const struct member *members, size_t n, bool is_json, bool is_ok)
{
    struct hf_buf out = {0};

    if (is_json)
        hf_buf_printf(&out, "{\"ok\":%s,\"nodes\":[", is_ok ? "true" : "false");
    for (const struct member *m = members; m < members + n; m++) {
        if (is_json) {
            put_json_text(&out, m == members ? "{\"name\":" : ",{\"name\":", m->name);
            put_json_text(&out, ",\"address\":", m->address);
            put_json_text(&out, ",\"result\":", m->result);
            put_json_text(&out, ",\"detail\":", m->detail);
            hf_buf_put_u8(&out, '}');
        } else {
            hf_buf_printf(&out, "node %s (%s): %s%s%s\n", m->name, *m->address ? m->address : "-", m->result,
                          *m->detail ? ": " : "", m->detail);
        }
    }
    if (is_json)
        hf_buf_printf(&out, "]}\n");
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

int hf_tool_check(struct hf_tool *tool, int argc, char **argv)
{
    struct member *members = NULL;
    const char *node = NULL;
    bool is_quiet = false, is_ok = true;
    size_t n = 0;
    int code;

    for (int i = 1; i < argc; i++) {
        int taken = hf_tool_option(tool, argc, argv, &i);

        if (taken == 0)
            taken = hf_tool_value(argc, argv, &i, "--node", &node);
        if (taken < 0)
            return HF_TOOL_USAGE;
        if (taken == 0 && strcmp(argv[i], "--quiet") == 0)
            is_quiet = true;
        else if (taken == 0)
            return hf_tool_unknown(argc, argv, i, "check", print_help);
    }
    if (node)
        hf_tool_change_server(tool, node);
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    code = list_members(tool, node != NULL, &members, &n);
    if (code != HF_TOOL_OK)
        return code;
    for (size_t i = 0; i < n; i++)
        start_check(tool, &members[i]);
    wait_for_checks(members, n, is_quiet);
    for (size_t i = 0; i < n; i++)
        is_ok = is_ok && strcmp(members[i].result, "ok") == 0;
    print_results(members, n, tool->style == HF_TOOL_JSON, is_ok);
    hf_free(members);
    return is_ok ? HF_TOOL_OK : HF_TOOL_FAILED;
}
