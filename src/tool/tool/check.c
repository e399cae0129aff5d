/* check.c: `holdfast check`: starts a check on every member (HF.CHECK), waits for all, and prints the results. */
#include "base/mem.h"
#include "tool/check_indexes.h"
#include "tool/json.h"
#include "tool/options.h"
#include "tool/targets.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define LOST_BYTES 1024

struct check {
    uint64_t number, percent;
    char step[16], lost[LOST_BYTES];
};

static void print_help(void)
{
    printf(
        "usage: holdfast check [--node HOST:PORT] [--quiet] [options]\n\n"
        "Makes every member verify all data on its disk now: the journal, every page of the database, and the\n"
        "digest of all rows. The members keep serving. A member that finds damage reports it and repairs itself\n"
        "if it can; holdfast status shows the repair. Records that the last base backup of the archive found lost in\n"
        "the tier count as damage too. If all members are intact, the indexes of all SQL databases are then\n"
        "compared with their tables.\n\n"
        "      --node HOST:PORT        check this node only, and no indexes\n"
        "      --quiet                 do not show progress\n"
        "%s\n"
        "Exit status: 0 no damage on any member; 1 damage, or a member could not be checked; 2 invalid usage;\n"
        "3 no server reached.\n",
        hf_tool_options_help);
}

static void start_check(const struct hf_tool *tool, struct hf_target *t, struct check *c)
{
    redisReply *reply = hf_target_connect(tool, t) ? hf_target_ask(t, "HF.CHECK START", REDIS_REPLY_INTEGER) : NULL;

    if (reply) {
        c->number = (uint64_t)reply->integer;
        freeReplyObject(reply);
    }
}

/* The nodes' disks lack these records, so only a base backup looks for them. */
static void ask_for_losses(struct hf_target *t, struct check *c)
{
    redisReply *reply = redisCommand(t->link, "HF.ARCHIVE STATUS");

    if (reply && reply->type == REDIS_REPLY_ARRAY)
        snprintf(c->lost, sizeof c->lost, "%s", hf_tool_text(reply, "lost-records"));
    freeReplyObject(reply);
}

static void poll_check(struct hf_target *t, struct check *c)
{
    redisReply *status = hf_target_ask(t, "HF.CHECK STATUS", REDIS_REPLY_ARRAY);
    const char *result, *condition;

    if (!status)
        return;
    result = hf_tool_text(status, "result");
    condition = hf_tool_text(status, "condition");
    c->percent = hf_tool_uint(status, "percent");
    snprintf(c->step, sizeof c->step, "%s", hf_tool_text(status, "step"));
    if (hf_tool_uint(status, "ended") >= c->number) {
        ask_for_losses(t, c);
        /* Data that is intact on the disk may still differ from that of the other members. */
        if (strcmp(result, "ok") == 0 && strcmp(condition, "ok") != 0)
            hf_target_finish(t, condition, hf_tool_text(status, "reason"));
        else
            hf_target_finish(t, result, hf_tool_text(status, "detail"));
    }
    freeReplyObject(status);
}

static void show_progress(const struct hf_targets *all, const struct check *checks, bool is_terminal)
{
    fprintf(stderr, "%schecking:", is_terminal ? "\r" : "");
    for (size_t i = 0; i < all->n; i++) {
        fprintf(stderr, "%s node %s ", i ? "," : "", all->at[i].name);
        if (all->at[i].link)
            fprintf(stderr, "%u%% (%s)", (unsigned)checks[i].percent, checks[i].step);
        else
            fprintf(stderr, "%s", all->at[i].result);
    }
    fprintf(stderr, "%s", is_terminal ? "\033[K" : "\n");
}

static void run_checks(const struct hf_tool *tool, struct hf_targets *all, char lost[LOST_BYTES])
{
    const struct timespec pause = {.tv_nsec = HF_TARGET_POLL_MS * 1000000L};
    struct check *checks = hf_calloc(all->n, sizeof *checks);
    struct hf_tool_progress clock;
    bool is_running = true;

    for (size_t i = 0; i < all->n; i++)
        start_check(tool, &all->at[i], &checks[i]);
    hf_tool_progress_begin(&clock, "", 0, false, all->is_quiet);
    while (is_running) {
        clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
        is_running = false;
        for (size_t i = 0; i < all->n; i++) {
            if (all->at[i].link)
                poll_check(&all->at[i], &checks[i]);
            is_running |= all->at[i].link != NULL;
        }
        if (is_running && hf_target_is_progress_due(&clock))
            show_progress(all, checks, clock.is_terminal);
    }
    if (!all->is_quiet && clock.is_terminal)
        fprintf(stderr, "\r\033[K");
    for (size_t i = 0; i < all->n && !*lost; i++)
        memcpy(lost, checks[i].lost, LOST_BYTES);
    hf_free(checks);
}

static void print_text(const struct hf_targets *all, const char *lost, const struct hf_buf *indexes)
{
    for (const struct hf_target *t = all->at; t < all->at + all->n; t++)
        printf("node %s (%s): %s%s%s\n", t->name, *t->address ? t->address : "-", t->result, *t->detail ? ": " : "",
               t->detail);
    if (*lost)
        printf("topics: %s\n", lost);
    if (indexes->len != 0)
        fwrite(indexes->data, 1, indexes->len, stdout);
}

static void print_json(const struct hf_targets *all, const char *lost, json_t *indexes, bool is_ok)
{
    json_t *nodes = json_array();

    for (size_t i = 0; i < all->n; i++)
        json_array_append_new(nodes, hf_target_json(&all->at[i]));
    hf_json_print(HF_JSON_OBJECT(JSON_FLAG("ok", is_ok), JSON("nodes", nodes), JSON_IF(*lost, "lost_records", lost),
                                 JSON_IF(json_array_size(indexes) != 0, "indexes", json_incref(indexes))));
    json_decref(indexes);
}

int hf_tool_check(struct hf_tool *tool, int argc, char **argv)
{
    struct hf_targets all;
    char lost[LOST_BYTES] = "";
    struct hf_buf indexes = {0};
    json_t *json;
    int code;

    if (!hf_targets_select(tool, argc, argv, print_help, NULL, &all, &code))
        return code;
    json = tool->style == HF_TOOL_JSON ? json_array() : NULL;
    run_checks(tool, &all, lost);
    if (!all.is_one_node && hf_targets_are_ok(&all))
        hf_tool_check_indexes(tool, all.is_quiet, &indexes, json);
    code = hf_targets_are_ok(&all) && !*lost && indexes.len == 0 ? HF_TOOL_OK : HF_TOOL_FAILED;
    if (json)
        print_json(&all, lost, json, code == HF_TOOL_OK);
    else
        print_text(&all, lost, &indexes);
    hf_buf_free(&indexes);
    hf_free(all.at);
    return code;
}
