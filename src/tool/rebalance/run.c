/* run.c: see run.h. Before each command, it renews the lock and asks for a new listing, so it needs no memory of what
 * it has sent, and does not have to know whether a command without a reply was executed. */
#include "rebalance/run.h"

#include "base/mem.h"
#include "base/util.h"
#include "tool/client.h"
#include "tool/info.h"
#include "tool/json.h"

#include <inttypes.h>
#include <poll.h>
#include <unistd.h>

#define POLL_MS     100
#define REPEAT_MS   500u /* between two attempts of one command */
#define LOCK_MS     5000u
#define RENEW_MS    1000u
#define SETTLE_MS   10000u /* for an election, or for nodes that restart after an interrupted run */
#define LINE_MS     5000u  /* between two reports of progress without a terminal */
#define UNDO_S      10u    /* the patience after a failure; the cluster removes what is left */
#define SPLITS_MAX  3u     /* attempts of one split */
#define STALL_TIMES 10u    /* a step that shows no progress has this many times the patience */

struct run {
    struct hf_tool *tool;
    const struct rebalance_options *options;
    struct rebalance_goal goal;
    struct hf_listing *listing;
    struct rebalance_plan plan;
    char leader_zones[1100], owner[64];
    uint64_t renewed_ms; /* 0 = it does not hold the lock */
    uint32_t n_done;     /* steps of all plans */
    bool has_checked_first_split, has_sent, is_terminal, has_line;
    bool is_undoing;
    json_t *steps;
    int code;
};

/* How one step is going. */
struct watch {
    struct hf_buf state; /* its last description */
    char command[128];   /* the start of the last one that was sent */
    char cause[HF_WHY_BYTES];
    uint64_t changed_ms, blocked_ms, sent_ms, shown_ms;
    uint32_t n_splits, n_assigned;
    uint32_t joined; /* a bit for each node of the step that has been in its shard */
};

static void clear_line(struct run *r)
{
    if (r->has_line)
        fprintf(stderr, "\r\033[K");
    r->has_line = false;
}

#define FAIL(r, ...) (clear_line(r), hf_tool_fail_once(&(r)->code, HF_TOOL_FAILED, __VA_ARGS__))

static bool rest(struct run *r)
{
    (void)poll(NULL, 0, POLL_MS);
    return !hf_tool_is_stopped() || r->is_undoing || FAIL(r, "interrupted");
}

/* ---- the cluster --------------------------------------------------------------------------------------- */

static void learn_servers(struct hf_tool *tool, const struct hf_listing *l)
{
    for (const struct hf_listed_node *n = l->nodes; *tool->client.cluster && n < l->nodes + l->n_nodes; n++) {
        uint32_t i = 0, n_servers = tool->n_servers + tool->client.n_learned;

        while (i < n_servers && strcmp(tool->servers[i], n->address) != 0)
            i++;
        if (i == n_servers && i < HF_TOOL_SERVERS_MAX && n->role == HF_LISTED_VOTER && *n->address) {
            snprintf(tool->servers[i], HF_TOOL_SERVER_SIZE, "%s", n->address);
            tool->client.n_learned++;
        }
    }
}

struct hf_listing *rebalance_list(struct hf_tool *tool, int *code)
{
    struct hf_tool_request request = {0};
    struct hf_listing *l = NULL;

    hf_tool_add(&request, WORDS(W("HF.SHARD"), W("LIST")));
    if (hf_tool_send(tool, &request, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED) {
        if (*tool->client.why)
            hf_tool_fail_once(code, request.exit, "the shards cannot be listed: %s", tool->client.why);
        *code = request.exit;
    } else if ((l = hf_listing_parse(request.replies[0])) != NULL) {
        learn_servers(tool, l);
    } else {
        hf_tool_fail_once(code, HF_TOOL_FAILED, "%s does not list the shards: %s", tool->link_server,
                          hf_tool_is_error(request.replies[0], NULL) ? request.replies[0]->str : "unexpected reply");
    }
    hf_tool_request_free(&request);
    return l;
}

static bool look(struct run *r)
{
    hf_free(r->listing);
    r->listing = rebalance_list(r->tool, &r->code);
    if (!r->listing && r->has_sent)
        r->code = HF_TOOL_FAILED; /* the other codes claim that nothing has happened, or just one command */
    return r->listing != NULL;
}

/* Without the permission to read them, the defaults apply. */
static void read_settings(struct run *r)
{
    struct hf_tool_request request = {0};
    int64_t bytes;

    hf_tool_add(&request, WORDS(W("CONFIG"), W("GET"), W("leader-zones"), W("min-free-disk")));
    if (hf_tool_send(r->tool, &request, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED) {
        if (hf_tool_is_error(request.replies[0], NULL))
            hf_tool_error("warning: leader-zones and min-free-disk are ignored: %s", request.replies[0]->str);
        snprintf(r->leader_zones, sizeof r->leader_zones, "%s", hf_tool_text(request.replies[0], "leader-zones"));
        if (hf_parse_int64(W(hf_tool_text(request.replies[0], "min-free-disk")), &bytes) && bytes > 0)
            r->goal.min_free_bytes = (uint64_t)bytes;
    }
    hf_tool_request_free(&request);
}

/* ---- the lock ------------------------------------------------------------------------------------------ */

/* Sets *is_held unless it fails. */
static bool try_lock(struct run *r, bool *is_held)
{
    struct hf_tool_request request = {0};
    uint64_t now_ms = hf_tool_now_ms();

    hf_tool_add(&request, WORDS(W("HF.SHARD"), W("LOCK"), W(r->owner), NUMBER(LOCK_MS)));
    if (hf_tool_send(r->tool, &request, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED)
        FAIL(r, "shard 0 is unavailable: %s", hf_tool_is_stopped() ? "interrupted" : r->tool->client.why);
    else if (hf_tool_is_error(request.replies[0], NULL))
        FAIL(r, "%s", request.replies[0]->str);
    *is_held = r->code == HF_TOOL_OK && request.replies[0]->integer == 1;
    r->renewed_ms = *is_held ? now_ms : 0;
    hf_tool_request_free(&request);
    return r->code == HF_TOOL_OK;
}

/* The lock of a run that was killed expires. One that is still held after that time is being renewed. */
static bool lock(struct run *r)
{
    uint64_t since_ms = 0;
    bool is_held;

    while (try_lock(r, &is_held) && !is_held) {
        if (since_ms == 0)
            since_ms = hf_tool_now_ms();
        if (hf_tool_now_ms() - since_ms > LOCK_MS + 2 * RENEW_MS)
            return look(r) && FAIL(r, "another rebalance is running (%s); wait for its end", r->listing->operator_name);
        if (!rest(r))
            return false;
    }
    return r->code == HF_TOOL_OK;
}

static bool renew(struct run *r)
{
    bool is_held;

    if (r->renewed_ms == 0 || hf_tool_now_ms() - r->renewed_ms < RENEW_MS)
        return true;
    return try_lock(r, &is_held) &&
           (is_held || FAIL(r, "another rebalance has taken over, because this one was delayed"));
}

static void unlock(struct run *r)
{
    struct hf_tool_request request = {0};

    if (r->renewed_ms == 0)
        return;
    r->tool->client.patience_ms = RENEW_MS;
    hf_tool_add(&request, WORDS(W("HF.SHARD"), W("UNLOCK"), W(r->owner)));
    (void)hf_tool_send(r->tool, &request, HF_TOOL_ALWAYS); /* otherwise it expires */
    hf_tool_request_free(&request);
}

/* ---- output -------------------------------------------------------------------------------------------- */

static json_t *step_json(const struct rebalance_step *step)
{
    static const char *const kinds[] = {[REBALANCE_AWAIT] = "wait",  [REBALANCE_MOVE] = "move",
                                        [REBALANCE_SPLIT] = "split", [REBALANCE_PIN] = "pin",
                                        [REBALANCE_LEAD] = "lead",   [REBALANCE_END] = "end",
                                        [REBALANCE_LEARN] = "learn", [REBALANCE_ZONES] = "zones"};
    bool is_split = step->kind == REBALANCE_SPLIT, changes_votes = step->promotes || step->demotes;

    return HF_JSON_OBJECT(
        JSON("kind", kinds[step->kind]), JSON("shard", step->shard), JSON_IF(is_split, "child", step->child),
        JSON_IF(is_split, "slots", hf_slots_json(&step->slots)), JSON_IF(*step->from, "from", step->from),
        JSON_IF(changes_votes, "promotes", json_boolean(step->promotes)),
        JSON_IF(changes_votes, "demotes", json_boolean(step->demotes)), JSON("to", hf_names_json(step->names)),
        JSON("copy_bytes", step->bytes));
}

/* With --json, the lines are progress, and go to stderr. */
static void print_step(struct run *r, uint32_t i)
{
    const struct rebalance_step *step = &r->plan.steps[i];
    bool is_json = r->tool->style == HF_TOOL_JSON;
    struct hf_buf line = {0};
    char size[32];

    if (is_json && (r->options->is_quiet || r->options->is_dry_run))
        return;
    rebalance_describe(step, &line);
    hf_tool_format_bytes(size, sizeof size, step->bytes);
    if (step->bytes != 0)
        hf_buf_printf(&line, " (%s %s)", step->kind == REBALANCE_SPLIT ? "each copies" : "copies", size);
    fprintf(is_json ? stderr : stdout, "%" PRIu32 "/%" PRIu32 "  %.*s\n", r->n_done + 1,
            r->n_done + r->plan.n_steps - i, (int)line.len, (const char *)line.data);
    fflush(stdout);
    hf_buf_free(&line);
}

static void show_progress(struct run *r, struct watch *w, struct hf_slice state)
{
    if (r->options->is_quiet || (!r->is_terminal && hf_tool_now_ms() - w->shown_ms < LINE_MS))
        return;
    w->shown_ms = hf_tool_now_ms();
    /* The cursor returns to the start, so that a message of the client overwrites the line. */
    fprintf(stderr, r->is_terminal ? "\033[K  %.*s\r" : "  %.*s\n",
            (int)(r->is_terminal && state.len > 77 ? 77 : state.len), (const char *)state.ptr);
    r->has_line = r->is_terminal;
}

static void print_result(const struct run *r)
{
    const struct rebalance_options *o = r->options;
    uint32_t n_shards = r->plan.n_shards;

    if (r->code == HF_TOOL_OK && *r->plan.note)
        hf_tool_error("note: %s", r->plan.note);
    if (r->code == HF_TOOL_OK && *r->plan.lack)
        hf_tool_error("warning: %s", r->plan.lack);
    if (r->tool->style == HF_TOOL_JSON)
        hf_json_print(
            HF_JSON_OBJECT(JSON_FLAG("ok", r->code == HF_TOOL_OK), JSON_FLAG("dry_run", o->is_dry_run),
                           JSON("shards", r->code == HF_TOOL_OK || !r->listing ? n_shards : r->listing->n_shards),
                           JSON("steps", json_incref(r->steps))));
    if (r->code != HF_TOOL_OK && r->has_sent)
        hf_tool_error("the rebalance is incomplete; run the command again to continue it");
    if (r->code != HF_TOOL_OK || r->tool->style == HF_TOOL_JSON)
        return;
    if (o->is_dry_run && r->n_done != 0)
        printf("%sNothing was changed.\n",
               r->plan.steps[0].kind == REBALANCE_AWAIT ? "Further steps depend on its result. " : "");
    else
        printf("%s%s: %" PRIu32 " shard%s of %" PRIu32 " voters.%s\n", hf_tool_drill_prefix(),
               r->n_done != 0 ? "Done" : "Nothing to do", n_shards, n_shards == 1 ? "" : "s", r->plan.n_voters,
               n_shards == 1 && o->goal.n_shards == 0 && !*o->goal.without && !*o->goal.votes_to
                   ? " The first split requires --shards."
                   : "");
}

/* ---- steps --------------------------------------------------------------------------------------------- */

/* Returns the reply, or sets the cause. It also ends the text with a zero byte. */
static redisReply *send_command(struct run *r, struct watch *w, struct rebalance_action *a)
{
    redisContext *link = r->tool->link;
    const char *words[2 * HF_SHARD_NODES_MAX + 4];
    redisReply *reply;
    char *rest;
    int n = 0;

    hf_buf_put_u8(&a->text, 0);
    for (const char *word = strtok_r((char *)a->text.data, " ", &rest); word && n < (int)(sizeof words / sizeof *words);
         word = strtok_r(NULL, " ", &rest))
        words[n++] = word;
    if (a->verb == REBALANCE_SEND_TO_SHARD)
        link = hf_tool_connect_member(r->tool, a->contact->address, w->cause, sizeof w->cause);
    if (!link)
        return NULL;
    r->has_sent = true;
    reply = redisCommandArgv(link, n, words, NULL);
    if (!reply || hf_tool_is_error(reply, NULL))
        snprintf(w->cause, sizeof w->cause, "%s: %s", w->command, reply ? reply->str : hf_tool_trouble(link));
    else
        snprintf(w->cause, sizeof w->cause, "%s has had no effect", w->command);
    if (link != r->tool->link)
        redisFree(link);
    return reply;
}

/* HF.MEMBER uses ERR also for conditions that pass, and HF.SHARD if the cluster has changed since the listing. Errors
 * are therefore repeated until the step has been blocked for too long. */
static bool attempt(struct run *r, struct watch *w, struct rebalance_action *a)
{
    char command[sizeof w->command];
    bool is_split, ok = true;
    redisReply *reply;

    snprintf(command, sizeof command, "%.*s", (int)a->text.len, (const char *)a->text.data);
    if (strcmp(command, w->command) != 0)
        w->blocked_ms = hf_tool_now_ms();
    else if (hf_tool_now_ms() - w->sent_ms < REPEAT_MS)
        return rest(r);
    memcpy(w->command, command, sizeof command);
    is_split = strncmp(command, "HF.SHARD SPLIT ", strlen("HF.SHARD SPLIT ")) == 0;
    if (is_split && w->n_splits == SPLITS_MAX)
        return FAIL(r, "the split was canceled %u times; the logs of its new nodes have the cause", SPLITS_MAX);
    if (w->n_assigned > (SPLITS_MAX + 1) * r->plan.n_voters)
        return FAIL(r, "the new nodes were removed repeatedly; the log of the shard's leader has the cause");
    reply = send_command(r, w, a);
    w->n_assigned += strstr(command, "HF.SHARD ASSIGN ") == command && reply && reply->type == REDIS_REPLY_STATUS;
    w->sent_ms = hf_tool_now_ms();
    w->n_splits += is_split && reply && reply->type == REDIS_REPLY_INTEGER;
    /* The learners of a large shard may need minutes to commit their stores, so this has the limit of a copy. */
    if (is_split && hf_tool_is_error(reply, "TRYAGAIN") &&
        w->sent_ms - w->changed_ms < (STALL_TIMES - 1) * r->options->patience_s * 1000)
        w->blocked_ms = w->sent_ms;
    if (hf_tool_is_error(reply, "NOPERM") || hf_tool_is_error(reply, "NOAUTH") ||
        (a->verb == REBALANCE_SEND && hf_tool_is_error(reply, "ERR") && w->sent_ms - w->blocked_ms > 4 * REPEAT_MS))
        ok = FAIL(r, "%s", w->cause);
    freeReplyObject(reply);
    return ok;
}

/* Returns false if the step has made no progress for too long. */
static bool observe(struct run *r, struct watch *w, const struct rebalance_action *a)
{
    uint64_t now_ms = hf_tool_now_ms(), patience_ms = r->options->patience_s * 1000;
    struct hf_slice text = hf_buf_slice(&a->text);

    if (a->verb == REBALANCE_BLOCKED)
        snprintf(w->cause, sizeof w->cause, "%.*s", (int)text.len, (const char *)text.ptr);
    if (a->verb != REBALANCE_WAIT) {
        if (*w->cause && now_ms - w->blocked_ms >= LINE_MS / 5)
            show_progress(r, w, W(w->cause));
        return now_ms - w->blocked_ms <= patience_ms ||
               FAIL(r, "no progress for %" PRIu64 " s: %s", r->options->patience_s, w->cause);
    }
    if (!hf_slice_eq(text, hf_buf_slice(&w->state))) {
        w->state.len = 0;
        hf_buf_put(&w->state, text.ptr, text.len);
        w->changed_ms = now_ms;
    }
    w->blocked_ms = now_ms;
    show_progress(r, w, text);
    return now_ms - w->changed_ms <= STALL_TIMES * patience_ms ||
           FAIL(r, "no progress for %" PRIu64 " s: %.*s", STALL_TIMES * r->options->patience_s, (int)text.len,
                (const char *)text.ptr);
}

/* As a voter, a node with a low disk would stop the writes of its shard. The leader may have removed it already. */
static bool check_disks(struct run *r, struct watch *w, const struct rebalance_step *step)
{
    const struct hf_listing *l = r->listing;
    const char *list = step->names;
    char name[HF_MAP_NAME_BYTES];

    if (l->is_splitting || (step->kind != REBALANCE_MOVE && step->kind != REBALANCE_SPLIT))
        return true;
    for (uint32_t bit = 1; hf_names_next(&list, name); bit <<= 1) {
        const struct hf_listed_node *n = hf_listing_find(l, name);
        uint64_t needed = r->goal.min_free_bytes;

        if (!n || n->role == HF_LISTED_VOTER)
            continue;
        if (n->role == HF_LISTED_IDLE)
            needed += hf_space_for_copy(l->shards[step->shard].bytes);
        else
            w->joined |= bit;
        if ((w->joined & bit) && n->free_bytes >= 0 && (uint64_t)n->free_bytes < needed)
            return FAIL(
                r, "the disk of %s has too little space for a copy of shard %" PRIu32 " in addition to min-free-disk",
                name, step->shard);
    }
    return true;
}

static bool set_zones(struct run *r, const char *zones)
{
    struct hf_tool_request request = {0};

    hf_tool_add(&request, WORDS(W("CONFIG"), W("SET"), W("leader-zones"), W(zones)));
    if (hf_tool_send(r->tool, &request, HF_TOOL_ALWAYS) != HF_TOOL_ANSWERED)
        FAIL(r, "leader-zones may not have been set: %s", r->tool->client.why);
    else if (hf_tool_is_error(request.replies[0], NULL))
        FAIL(r, "leader-zones cannot be set: %s", request.replies[0]->str);
    snprintf(r->leader_zones, sizeof r->leader_zones, "%s", zones);
    hf_tool_request_free(&request);
    return r->code == HF_TOOL_OK;
}

/* Uploads stop if the votes move to nodes that cannot use the archive or tier. The learners of the plan are checked
 * before its first step, and a new one when it has its copy. A missing voter is replaced in any case. */
static bool check_stores(struct run *r, const struct rebalance_step *step)
{
    const struct hf_listed_node *n = hf_listing_find(r->listing, step->names),
                                *from = hf_listing_find(r->listing, step->from);
    char why[HF_WHY_BYTES];

    if (r->options->is_forced || !from || !from->is_connected || !(step->promotes || step->demotes) || !n ||
        n->role == HF_LISTED_VOTER || !n->is_ready || rebalance_can_use_stores(r->tool, r->listing, n, why, sizeof why))
        return true;
    return FAIL(r, "node %s must not vote yet: %s. Correct that, or use --force", n->name, why);
}

static bool check_plan(struct run *r)
{
    for (uint32_t i = 0; i < r->plan.n_steps; i++)
        if (!check_stores(r, &r->plan.steps[i]) || !renew(r))
            return false;
    return true;
}

/* Returns false if the run has failed, or needs a new plan. */
static bool carry_out(struct run *r, const struct rebalance_step *step)
{
    uint64_t now_ms = hf_tool_now_ms();
    struct watch w = {.changed_ms = now_ms, .blocked_ms = now_ms, .shown_ms = now_ms};
    struct rebalance_action a = {0};
    bool ok;

    if (step->kind == REBALANCE_ZONES)
        return set_zones(r, step->names);
    for (;;) {
        rebalance_next(r->listing, step, r->plan.n_voters, &a);
        ok = a.verb == REBALANCE_DONE;
        if (ok || a.verb == REBALANCE_REPLAN || (hf_tool_is_stopped() && !rest(r)) || !check_disks(r, &w, step) ||
            !observe(r, &w, &a) || (a.verb == REBALANCE_SEND_TO_SHARD && !step->promotes && !check_stores(r, step)))
            break;
        if (!(a.verb == REBALANCE_WAIT || a.verb == REBALANCE_BLOCKED ? rest(r) : attempt(r, &w, &a)) || !renew(r) ||
            !look(r))
            break;
    }
    clear_line(r);
    if (a.verb == REBALANCE_REPLAN)
        hf_tool_error("%.*s; planning again", (int)a.text.len, (const char *)a.text.data);
    hf_buf_free(&a.text);
    hf_buf_free(&w.state);
    return ok;
}

/* ---- plans --------------------------------------------------------------------------------------------- */

/* Nodes restart when they join or leave a shard. During a split, the plan is to wait for its end in any case. */
static bool is_settled(const struct hf_listing *l)
{
    if (l->is_splitting)
        return true;
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (!n->is_connected && n->role != HF_LISTED_VOTER && *l->shards[n->shard].leader &&
            hf_names_have(l->shards[n->shard].staged, n->name))
            return false;
    return !l->may_lack_idle;
}

/* Measuring takes time, so it is done only if the plan would split. */
static bool plan_once(struct run *r)
{
    bool ok = rebalance_plan(r->listing, &r->goal, &r->plan);

    if (r->plan.n_shards == r->listing->n_shards || (r->goal.use && r->goal.use->n_shards == r->listing->n_shards))
        return ok;
    hf_free(r->goal.use);
    r->goal.use = rebalance_measure(r->tool, r->listing, r->goal.untagged);
    rebalance_plan_free(&r->plan);
    return rebalance_plan(r->listing, &r->goal, &r->plan);
}

/* A recovery leaves a shard one voter. No listing has the other survivors until they have rejoined. */
static bool may_lack_survivors(struct run *r)
{
    uint32_t n_voters[HF_SHARDS_MAX] = {0};
    redisReply *info = NULL;
    bool may_lack;

    for (const struct hf_listed_node *n = r->listing->nodes; n < r->listing->nodes + r->listing->n_nodes; n++)
        if (n->role == HF_LISTED_VOTER)
            n_voters[n->shard]++;
    for (uint32_t k = 0; k < r->listing->n_shards && !info && r->tool->link; k++)
        if (n_voters[k] == 1 && *r->listing->shards[k].leader)
            info = redisCommand(r->tool->link, "INFO integrity");
    may_lack = info && info->type == REDIS_REPLY_STRING && hf_info_number(info, "integrity_recovered") != 0;
    freeReplyObject(info);
    return may_lack;
}

static bool make_plan(struct run *r)
{
    uint64_t began_ms = hf_tool_now_ms(), patience_s = r->options->patience_s;
    bool has_waited = false, was_partial = r->plan.is_partial; /* then the wait for an election is over */

    for (;;) {
        bool is_late = hf_tool_now_ms() - began_ms >= SETTLE_MS, ok;

        rebalance_plan_free(&r->plan);
        ok = plan_once(r);
        is_late = is_late || (was_partial && r->plan.is_partial && is_settled(r->listing));
        if (ok && (is_late || (is_settled(r->listing) && !r->plan.is_partial)))
            return true;
        if (!ok && !r->plan.is_partial && may_lack_survivors(r)) {
            if (hf_tool_now_ms() - began_ms >= patience_s * 1000)
                return FAIL(r,
                            "too few survivors have rejoined within %" PRIu64
                            " s: run their machines' commands, and start them. If there are no others, %s",
                            patience_s, r->plan.why);
            if (!has_waited)
                hf_tool_error("the cluster was recovered; waiting up to %" PRIu64 " s for other nodes to rejoin",
                              patience_s);
            has_waited = true;
        } else if (!ok && (is_late || !(r->plan.may_be_transient || r->listing->may_lack_idle ||
                                        hf_listing_has_staged(r->listing)))) {
            return FAIL(r, "%s", r->plan.why);
        }
        if (!rest(r) || !renew(r) || !look(r))
            return false;
    }
}

static bool check_first_split(struct run *r)
{
    if (r->has_checked_first_split || r->listing->n_shards > 1 || r->plan.n_shards == 1)
        return true;
    r->has_checked_first_split = true;
    if (!rebalance_may_split(r->tool, r->listing, r->goal.untagged, r->options->is_forced))
        r->code = HF_TOOL_FAILED;
    return r->code == HF_TOOL_OK;
}

static bool check_untagged(struct run *r)
{
    if (!r->options->has_untagged)
        r->goal.untagged = r->listing->untagged;
    if (r->goal.untagged == r->listing->untagged)
        return true;
    if (r->listing->n_shards > 1 || r->listing->is_splitting)
        return FAIL(r, "the cluster was split with --untagged %s, which cannot be changed",
                    hf_untagged_name(r->listing->untagged));
    return r->goal.n_shards > 1 || *r->goal.tenant_machines ||
           FAIL(r, "--untagged applies to the first split, which requires --shards");
}

static bool store_untagged(struct run *r)
{
    if (r->goal.untagged == r->listing->untagged)
        return true;
    if (!rebalance_choose_untagged(r->tool, r->goal.untagged))
        r->code = HF_TOOL_FAILED;
    return r->code == HF_TOOL_OK && look(r) && make_plan(r);
}

/* The lock is taken only for a plan that changes something, or to learn whether another run is still alive. */
static bool prepare(struct run *r)
{
    const struct rebalance_options *o = r->options;

    if (!look(r) || !check_untagged(r))
        return false;
    read_settings(r);
    if (*r->listing->operator_name && o->is_dry_run)
        hf_tool_error("note: a rebalance is running (%s)", r->listing->operator_name);
    if (!*r->listing->operator_name || o->is_dry_run) {
        if (!make_plan(r))
            return false;
        if (o->is_dry_run || (r->plan.n_steps == 0 && !hf_listing_has_staged(r->listing)))
            return true;
        if (!check_first_split(r))
            return false;
    }
    return lock(r) && look(r) && check_untagged(r) && make_plan(r);
}

static void run_plans(struct run *r)
{
    static const struct rebalance_step end = {.kind = REBALANCE_END};

    for (uint32_t round = 0; r->plan.n_steps != 0; round++) {
        if (round == REBALANCE_ROUNDS_MAX) {
            FAIL(r, "the cluster is still not balanced after %u plans, because it keeps changing",
                 REBALANCE_ROUNDS_MAX);
            return;
        }
        if (!check_first_split(r) || !store_untagged(r) || !check_plan(r))
            return;
        for (uint32_t i = 0; i < r->plan.n_steps; i++) {
            print_step(r, i);
            if (!carry_out(r, &r->plan.steps[i]))
                break;
            json_array_append_new(r->steps, step_json(&r->plan.steps[i]));
            r->n_done++;
        }
        r->goal.is_continued = true;
        if (r->code == HF_TOOL_OK && *r->plan.warning)
            hf_tool_error("warning: %s", r->plan.warning);
        if (r->code != HF_TOOL_OK || !make_plan(r))
            return;
    }
    carry_out(r, &end);
}

static uint32_t count_connected(const struct hf_listing *l)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < l->n_nodes; i++)
        n += l->nodes[i].is_connected;
    return n;
}

/* Also waits for the removed nodes to restart, so that the next run finds them. */
static bool remove_staged(struct run *r)
{
    static const struct rebalance_step step = {.kind = REBALANCE_UNDO};
    uint32_t n_before = count_connected(r->listing);
    uint64_t end_ms;

    if (!carry_out(r, &step))
        return false;
    end_ms = hf_tool_now_ms() + LOCK_MS;
    while (count_connected(r->listing) < n_before && hf_tool_now_ms() < end_ms && rest(r) && look(r))
        continue;
    return true;
}

/* Removes the learners of the step that has failed. The exit code remains that of the failure. */
static void undo(struct run *r)
{
    const struct rebalance_options *options = r->options;
    struct rebalance_options brief = *options;
    int code = r->code;

    brief.patience_s = UNDO_S;
    r->tool->client.patience_ms = brief.patience_s * 1000;
    r->options = &brief;
    r->code = HF_TOOL_OK;
    r->is_undoing = true;
    if (!renew(r) || !look(r) || !remove_staged(r))
        hf_tool_error("the last step could not be undone now; the cluster will remove its learners");
    r->options = options;
    r->code = code;
}

static void print_plan(struct run *r)
{
    for (uint32_t i = 0; i < r->plan.n_steps; i++, r->n_done++) {
        print_step(r, i);
        json_array_append_new(r->steps, step_json(&r->plan.steps[i]));
    }
    if (*r->plan.warning)
        hf_tool_error("warning: %s", r->plan.warning);
    if (check_first_split(r))
        check_plan(r);
}

int rebalance_run(struct hf_tool *tool, const struct rebalance_options *options)
{
    struct run r = {.tool = tool, .options = options, .goal = options->goal, .is_terminal = isatty(STDERR_FILENO) == 1};
    char host[32] = "";

    /* Processes in containers can have the same host name and number. */
    (void)gethostname(host, sizeof host - 1);
    snprintf(r.owner, sizeof r.owner, "%s:%ld:%04x", host, (long)getpid(), (unsigned)(hf_tool_now_ms() & 0xffff));
    r.goal.leader_zones = r.leader_zones;
    tool->client.patience_ms = options->patience_s * 1000;
    r.steps = json_array();
    hf_tool_catch_signals();
    if (prepare(&r)) {
        if (options->is_dry_run)
            print_plan(&r);
        else if (r.renewed_ms != 0)
            run_plans(&r);
    }
    if (r.code != HF_TOOL_OK && r.renewed_ms != 0)
        undo(&r);
    unlock(&r);
    if (r.code == HF_TOOL_OK && !options->is_dry_run && r.plan.n_shards > 1 &&
        !rebalance_await_bases(tool, r.plan.n_shards, r.has_sent, options->patience_s))
        r.code = HF_TOOL_FAILED;
    print_result(&r);
    rebalance_plan_free(&r.plan);
    hf_free(r.goal.use);
    hf_free(r.listing);
    json_decref(r.steps);
    return r.code;
}
