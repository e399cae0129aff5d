/* compact.c: `holdfast compact`: compacts one member after the other (HF.COMPACT) and prints the results. */
#include "tool/tools.h"

#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define POLL_MS 100
#define BAR_MS  200u  /* between two updates of the progress on a terminal */
#define LINE_MS 5000u /* and elsewhere */

struct member {
    char name[128], address[HF_TOOL_SERVER_SIZE];
    const char *result; /* "ok", "failed" or "unreachable" */
    char detail[1024];
    uint64_t bytes_before, bytes;
};

static void print_help(void)
{
    printf("usage: holdfast compact [--node HOST:PORT] [--quiet] [options]\n\n"
           "Shrinks the database of each member to its live data, one member after the other, and erases all that was\n"
           "deleted before from its data directory. The members keep serving. Each needs free disk space for a copy\n"
           "of its live data. A member that is down will need a copy of the state when it returns, and has to be\n"
           "compacted then.\n\n"
           "      --node HOST:PORT        compact this node only\n"
           "      --quiet                 no progress\n%s"
           "\nExit status: 0 all members were compacted; 1 a member was not; 2 wrong usage; 3 no server reached.\n",
           hf_tool_options_help);
}

/* ---- one member ------------------------------------------------------------------------------------------- */

/* NULL: m->detail has the reason. */
static redisReply *ask(struct member *m, redisContext *link, const char *command, int type)
{
    redisReply *reply = redisCommand(link, command);

    if (reply && reply->type == type)
        return reply;
    if (!reply)
        snprintf(m->detail, sizeof m->detail, "no answer (%s); if the node has stopped, its log has the reason",
                 hf_tool_trouble(link));
    else if (reply->type != REDIS_REPLY_ERROR)
        snprintf(m->detail, sizeof m->detail, "unexpected reply to %s", command);
    else if (strstr(reply->str, "unknown command"))
        snprintf(m->detail, sizeof m->detail, "its release cannot compact; upgrade it");
    else
        snprintf(m->detail, sizeof m->detail, "%s", reply->str);
    if (reply)
        freeReplyObject(reply);
    return NULL;
}

static void show_progress(const struct member *m, const redisReply *status, struct hf_tool_progress *clock)
{
    const char *step = hf_tool_text(status, "step");
    char copied[32], live[32];

    if (clock->is_quiet || hf_tool_now_ms() - clock->shown_ms < (clock->is_terminal ? BAR_MS : LINE_MS))
        return;
    clock->shown_ms = hf_tool_now_ms();
    hf_tool_format_bytes(copied, sizeof copied, hf_tool_uint(status, "copied-bytes"));
    hf_tool_format_bytes(live, sizeof live, hf_tool_uint(status, "live-bytes"));
    fprintf(stderr, "%scompacting node %s: ", clock->is_terminal ? "\r" : "", m->name);
    if (strcmp(step, "copying") == 0)
        fprintf(stderr, "copying, %s of about %s", copied, live);
    else if (strcmp(step, "copies") == 0)
        fprintf(stderr, "waiting for a backup or a transfer of the old file");
    else
        fprintf(stderr, "%s", strcmp(step, "journal") == 0 ? "cutting the journal" : step);
    fprintf(stderr, "%s", clock->is_terminal ? "\033[K" : "\n");
}

static void wait_for_end(struct member *m, redisContext *link, uint64_t number, bool is_quiet)
{
    const struct timespec pause = {.tv_nsec = POLL_MS * 1000000L};
    struct hf_tool_progress clock;
    redisReply *status;

    hf_tool_progress_begin(&clock, "", 0, false, is_quiet);
    while ((status = ask(m, link, "HF.COMPACT STATUS", REDIS_REPLY_ARRAY)) && hf_tool_uint(status, "ended") < number) {
        show_progress(m, status, &clock);
        freeReplyObject(status);
        clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
    }
    if (!is_quiet && clock.is_terminal)
        fprintf(stderr, "\r\033[K");
    if (!status)
        return;
    m->bytes = hf_tool_uint(status, "file-bytes");
    if (strcmp(hf_tool_text(status, "result"), "ok") == 0)
        m->result = "ok";
    snprintf(m->detail, sizeof m->detail, "%s", hf_tool_text(status, "detail"));
    freeReplyObject(status);
}

static void compact(const struct hf_tool *tool, struct member *m, bool is_quiet)
{
    redisContext *link = NULL;
    redisReply *reply;

    snprintf(m->detail, sizeof m->detail, "its client address is not known");
    if (*m->address)
        link = hf_tool_connect(tool, m->address, tool->timeout_ms, m->detail, sizeof m->detail);
    m->result = link ? "failed" : "unreachable";
    if (!link)
        return;
    reply = ask(m, link, "HF.COMPACT STATUS", REDIS_REPLY_ARRAY);
    if (reply) {
        m->bytes_before = m->bytes = hf_tool_uint(reply, "file-bytes");
        freeReplyObject(reply);
        reply = ask(m, link, "HF.COMPACT START", REDIS_REPLY_INTEGER);
    }
    if (reply) {
        wait_for_end(m, link, (uint64_t)reply->integer, is_quiet);
        freeReplyObject(reply);
    }
    redisFree(link);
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

static void print_line(const struct member *m)
{
    char before[32], after[32];

    hf_tool_format_bytes(before, sizeof before, m->bytes_before);
    hf_tool_format_bytes(after, sizeof after, m->bytes);
    printf("node %s (%s): %s: ", m->name, *m->address ? m->address : "-", m->result);
    if (strcmp(m->result, "ok") == 0)
        printf("database %s, was %s\n", after, before);
    else
        printf("%s\n", m->detail);
    fflush(stdout);
}

static void put_json_text(struct hf_buf *out, const char *before, const char *text)
{
    hf_buf_printf(out, "%s", before);
    hf_tool_print_json_text(out, text, strlen(text));
}

static void print_json(const struct member *members, size_t n, bool is_ok)
{
    struct hf_buf out = {0};

    hf_buf_printf(&out, "{\"ok\":%s,\"nodes\":[", is_ok ? "true" : "false");
    for (const struct member *m = members; m < members + n; m++) {
        put_json_text(&out, m == members ? "{\"name\":" : ",{\"name\":", m->name);
        put_json_text(&out, ",\"address\":", m->address);
        put_json_text(&out, ",\"result\":", m->result);
        put_json_text(&out, ",\"detail\":", m->detail);
        hf_buf_printf(&out, ",\"bytes_before\":%" PRIu64 ",\"bytes\":%" PRIu64 "}", m->bytes_before, m->bytes);
    }
    hf_buf_printf(&out, "]}\n");
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

int hf_tool_compact(struct hf_tool *tool, int argc, char **argv)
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
            return hf_tool_unknown(argc, argv, i, "compact", print_help);
    }
    if (node)
        hf_tool_change_server(tool, node);
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    code = list_members(tool, node != NULL, &members, &n);
    if (code != HF_TOOL_OK)
        return code;
    for (size_t i = 0; i < n; i++) {
        compact(tool, &members[i], is_quiet);
        is_ok = is_ok && strcmp(members[i].result, "ok") == 0;
        if (tool->style != HF_TOOL_JSON)
            print_line(&members[i]);
    }
    if (tool->style == HF_TOOL_JSON)
        print_json(members, n, is_ok);
    hf_free(members);
    return is_ok ? HF_TOOL_OK : HF_TOOL_FAILED;
}
