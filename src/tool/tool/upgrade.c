/* upgrade.c: `holdfast upgrade`, which checks and ends the hold of an upgrade in all shards. It keeps no record: each
 * step follows from a new listing, so a repeated command continues where an interrupted one has ended. */
#include "acl/losses.h"
#include "base/crashpoint.h"
#include "base/mem.h"
#include "entry/entry.h"
#include "local/local.h"
#include "tool/client.h"
#include "tool/json.h"
#include "tool/options.h"
#include "tool/shards.h"
#include "tool/times.h"

#include <inttypes.h>
#include <stdlib.h>

#define FINALIZE "HF.UPGRADE FINALIZE"

struct upgrade {
    struct hf_tool *tool;
    struct hf_listing *listing;
    uint32_t level;       /* to which it raises the shards */
    bool has_begun;       /* a shard has that level */
    bool is_uncertain;    /* a request without a reply may have raised one */
    char restore_at[128]; /* the option of `holdfast restore` for the last moment before; "" = none */
};

static void print_help(void)
{
    printf(
        "usage: holdfast upgrade check [options]\n"
        "       holdfast upgrade finalize [--yes] [options]\n\n"
        "check lists what finalize would change: for users, stored scripts, topics and settings, and for the\n"
        "requests that each node has seen since it started. It exits with 1 if it finds any, or cannot ask a node.\n\n"
        "finalize ends the hold of an upgrade, and enables the new features. Until then, the cluster keeps its\n"
        "feature level, and each node can return to the previous release with all its data. Afterwards that\n"
        "release refuses the data directories, and all later backups, exports and moments of the archive.\n\n"
        "Every member of every shard must be running the new release. If there is an archive, finalize first\n"
        "completes it, and prints the last moment that the previous release can restore. After a failure or an\n"
        "interruption, run it again. It prints the list of check before it asks for confirmation.\n\n"
        "      --yes                   do not ask for confirmation\n\n"
        "%s",
        hf_tool_options_help);
}

static bool is_member(const struct hf_listed_node *n)
{
    return n->role != HF_LISTED_IDLE && n->role != HF_LISTED_ASSIGNED;
}

/* Returns the last shard that is still held, or HF_SHARD_NONE. Shard 0 is thus raised after all others (R207). */
static uint32_t next_shard(const struct upgrade *u)
{
    for (uint32_t k = u->listing->n_shards; k-- > 0;)
        if (u->listing->shards[k].level < u->level)
            return k;
    return HF_SHARD_NONE;
}

/* A cluster below the floor must reach it with the previous release, because later ones do not serve there. Otherwise
 * the goal is the highest level that is known here, since the cluster may be newer than this tool. */
static uint32_t choose_level(const struct hf_listing *l)
{
    uint32_t level = HF_LEVEL_MAX;
    bool is_below_floor = false;

    for (uint32_t k = 0; k < l->n_shards; k++)
        is_below_floor |= *l->shards[k].leader && l->shards[k].level < HF_LEVEL_FLOOR;
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (is_member(n) && is_below_floor && n->level != 0 && n->level <= HF_LEVEL_FLOOR)
            return HF_LEVEL_FLOOR;
        if (is_member(n) && n->level > level)
            level = n->level;
    }
    return level;
}

/* Replaces the listing. Returns the exit code, and has printed any error. */
static int list(struct upgrade *u)
{
    struct hf_tool_request r = {0};
    struct hf_listing *l;
    int code;

    hf_tool_add(&r, WORDS(W("HF.SHARD"), W("LIST")));
    (void)hf_tool_send(u->tool, &r, HF_TOOL_ALWAYS);
    l = hf_listing_parse(r.replies[0]);
    code = l ? HF_TOOL_OK : r.exit == HF_TOOL_NO_SERVER ? r.exit : HF_TOOL_FAILED;
    if (!l && r.replies[0])
        hf_tool_error("cannot list the members: %s", r.replies[0]->str ? r.replies[0]->str : "unexpected reply");
    else if (!l && *u->tool->client.why) /* otherwise the client has printed it */
        hf_tool_error("cannot list the members: %s", u->tool->client.why);
    hf_tool_request_free(&r);
    if (!l)
        return code;
    if (!u->listing)
        u->level = choose_level(l);
    hf_free(u->listing);
    u->listing = l;
    for (uint32_t k = 0; k < l->n_shards; k++)
        u->has_begun |= l->shards[k].level >= u->level;
    return code;
}

/* A leader checks only its own shard. Without this check, one old node would leave the cluster half finalized. */
static bool are_all_upgraded(const struct upgrade *u)
{
    const struct hf_listing *l = u->listing;
    bool is_ok = true;

    for (uint32_t k = 0; k < l->n_shards; k++)
        if (!*l->shards[k].leader)
            is_ok = hf_tool_fail(false, "shard %" PRIu32 " has no leader", k);
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++) {
        if (!is_member(n) && n->level != 0 && n->level < u->level)
            hf_tool_error("warning: the idle node %s cannot join a shard until it is upgraded", n->name);
        if (!is_member(n) || !*l->shards[n->shard].leader)
            continue;
        if (!n->is_connected || n->level == 0)
            is_ok = hf_tool_fail(false, "node %s is down: start it, or remove it", n->name);
        else if (n->level < u->level)
            is_ok = hf_tool_fail(false, "node %s runs an earlier release: upgrade it", n->name);
    }
    return is_ok;
}

/* Returns the reply, or NULL. Either way, tool->client.why describes a failure. */
static redisReply *ask(struct upgrade *u, const struct hf_listed_node *node, const char *command, bool *is_sent)
{
    char *why = u->tool->client.why;
    size_t size = sizeof u->tool->client.why;
    redisContext *link = node ? hf_tool_connect_member(u->tool, node->address, why, size) : NULL;
    redisReply *reply = NULL;

    *is_sent = link != NULL;
    if (!node)
        snprintf(why, size, "a shard has no leader");
    if (!link)
        return NULL;
    redisSetTimeout(link, (struct timeval){.tv_sec = (time_t)(u->tool->timeout_ms / 1000 + 1)});
    reply = redisCommand(link, command);
    if (!reply || hf_tool_is_error(reply, NULL))
        snprintf(why, size, "node %s: %s", node->name, reply ? reply->str : hf_tool_trouble(link));
    redisFree(link);
    return reply;
}

/* ---- what finalizing would change ---------------------------------------------------------------- */

struct finding {
    struct hf_buf advice, subject;
    int64_t last_ms; /* 0 = it is in the stored state */
};

struct findings {
    struct finding *at;
    size_t n, cap;
    struct hf_slice user; /* whose patterns are being visited */
    bool is_partial;
};

static struct finding *add_finding(struct findings *all, struct hf_slice advice)
{
    struct finding *f;

    if (all->n == all->cap) {
        all->cap = 2 * all->cap + 8;
        all->at = hf_realloc(all->at, all->cap * sizeof *all->at);
    }
    f = &all->at[all->n++];
    *f = (struct finding){0};
    hf_buf_put(&f->advice, advice.ptr, advice.len);
    return f;
}

static void add_loss(void *data, struct hf_slice pattern, struct hf_slice prefixes)
{
    struct findings *all = data;
    struct finding *f = add_finding(all, W("These users will lose access. To keep it, first add a pattern that begins "
                                           "with the prefix, as in: ACL SETUSER NAME '~table:*'"));

    hf_buf_printf(&f->subject, "the key pattern ~%.*s of user %.*s will no longer reach %.*s", (int)pattern.len,
                  pattern.ptr, (int)all->user.len, all->user.ptr, (int)prefixes.len, prefixes.ptr);
}

/* A line of ACL LIST is "user NAME RULES". */
static void add_losses_of(struct findings *all, const redisReply *line)
{
    const size_t skipped = sizeof "user " - 1;
    const char *rules = line->len > skipped ? memchr(line->str + skipped, ' ', line->len - skipped) : NULL;
    struct hf_acl_user *user;

    if (rules == NULL)
        return;
    all->user = hf_slice(line->str + skipped, (size_t)(rules - line->str) - skipped);
    user = hf_acl_user_parse(hf_slice(rules + 1, line->len - skipped - all->user.len - 1));
    hf_acl_visit_losses(user, add_loss, all);
    hf_acl_user_free(user);
}

static void check_users(struct upgrade *u, struct findings *all)
{
    struct hf_tool_request r = {0};
    const redisReply *users;

    hf_commands_init();
    hf_tool_add(&r, WORDS(W("ACL"), W("LIST")));
    (void)hf_tool_send(u->tool, &r, HF_TOOL_ALWAYS);
    users = r.replies[0];
    if (!users || users->type != REDIS_REPLY_ARRAY) {
        hf_tool_error("warning: cannot check which users will lose access to tables or topics: ACL LIST failed: %s",
                      users && users->str ? users->str : u->tool->client.why);
        all->is_partial = true;
    }
    for (size_t i = 0; users && i < users->elements; i++)
        add_losses_of(all, users->element[i]);
    hf_tool_request_free(&r);
}

static void check_node(struct upgrade *u, const struct hf_listed_node *node, struct findings *all)
{
    long long cursor = 0;
    bool is_sent;

    do {
        char command[64];
        redisReply *reply;

        snprintf(command, sizeof command, "HF.UPGRADE CHECK %lld", cursor);
        reply = ask(u, node, command, &is_sent);
        if (hf_tool_count(reply) != 2) {
            hf_tool_printable_error("warning: cannot check node %s: %s", node->name,
                                    node->level == HF_LEVEL_FLOOR ? "it runs an earlier release" : u->tool->client.why);
            all->is_partial = true;
        }
        cursor = hf_tool_count(reply) == 2 ? hf_tool_at(reply, 0)->integer : 0;
        for (size_t i = 0; i < hf_tool_count(hf_tool_at(reply, 1)); i++) {
            const redisReply *row = hf_tool_at(hf_tool_at(reply, 1), i), *last_ms = hf_tool_at(row, 3);
            struct hf_slice tenant = hf_tool_bytes(hf_tool_at(row, 1)), subject = hf_tool_bytes(hf_tool_at(row, 2));
            struct finding *f = add_finding(all, hf_tool_bytes(hf_tool_at(row, 0)));

            if (tenant.len != 0)
                hf_buf_printf(&f->subject, "tenant %.*s: ", (int)tenant.len, tenant.ptr);
            hf_buf_put(&f->subject, subject.ptr, subject.len);
            f->last_ms = last_ms ? last_ms->integer : 0;
        }
        freeReplyObject(reply);
    } while (cursor != 0);
}

static int compare_texts(const struct finding *a, const struct finding *b)
{
    int order = hf_slice_cmp(hf_buf_slice(&a->advice), hf_buf_slice(&b->advice));

    return order != 0 ? order : hf_slice_cmp(hf_buf_slice(&a->subject), hf_buf_slice(&b->subject));
}

/* The latest of equal findings comes first. */
static int compare_findings(const void *left, const void *right)
{
    const struct finding *a = left, *b = right;
    int order = compare_texts(a, b);

    return order != 0 ? order : (a->last_ms < b->last_ms) - (a->last_ms > b->last_ms);
}

static void print_finding(const struct finding *f, bool is_first_of_kind, FILE *to)
{
    struct hf_buf text = {0};
    char when[HF_TIME_SIZE];

    if (is_first_of_kind) {
        hf_tool_put_printable(&text, hf_buf_slice(&f->advice));
        hf_buf_put_u8(&text, '\n');
    }
    hf_buf_printf(&text, "  ");
    hf_tool_put_printable(&text, hf_buf_slice(&f->subject));
    if (f->last_ms != 0) {
        hf_time_format(f->last_ms, when);
        hf_buf_printf(&text, " (last at %s)", when);
    }
    fprintf(to, "%.*s\n", (int)text.len, (const char *)text.data);
    hf_buf_free(&text);
}

/* Prints the findings of all held shards, or appends them to `array` if that is not NULL. Returns true if all nodes
 * have answered, and there are none. */
static bool report(struct upgrade *u, FILE *to, json_t *array)
{
    const struct hf_listing *l = u->listing;
    struct findings all = {0};

    if (l->shards[0].level < HF_LEVEL_PREFIXES)
        check_users(u, &all);
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (is_member(n) && l->shards[n->shard].level < u->level)
            check_node(u, n, &all);
    if (all.n != 0)
        qsort(all.at, all.n, sizeof *all.at, compare_findings);
    for (size_t i = 0; i < all.n; i++) {
        const struct finding *f = &all.at[i];

        if (i != 0 && compare_texts(f - 1, f) == 0)
            continue;
        if (array)
            json_array_append_new(array, HF_JSON_OBJECT(JSON("advice", hf_buf_slice(&f->advice)),
                                                        JSON("subject", hf_buf_slice(&f->subject)),
                                                        JSON_OR_NULL(f->last_ms != 0, "last_ms", f->last_ms)));
        else
            print_finding(f, i == 0 || !hf_slice_eq(hf_buf_slice(&f[-1].advice), hf_buf_slice(&f->advice)), to);
    }
    for (size_t i = 0; i < all.n; i++) {
        hf_buf_free(&all.at[i].advice);
        hf_buf_free(&all.at[i].subject);
    }
    hf_free(all.at);
    return all.n == 0 && !all.is_partial;
}

static int check(struct upgrade *u)
{
    int code = list(u);
    json_t *array;
    bool is_clear;

    if (code != HF_TOOL_OK)
        return code;
    array = u->tool->style == HF_TOOL_JSON ? json_array() : NULL;
    is_clear = report(u, stdout, array);
    if (array)
        hf_json_print(HF_JSON_OBJECT(JSON("findings", array)));
    else if (is_clear)
        puts(next_shard(u) == HF_SHARD_NONE ? "No upgrade is held." : "Nothing was found that finalize would change.");
    return is_clear ? HF_TOOL_OK : HF_TOOL_FAILED;
}

/* ---- finalizing ---------------------------------------------------------------------------------- */

static redisReply *ask_archive(struct upgrade *u, const char *command)
{
    bool is_sent;
    redisReply *reply = ask(u, hf_listing_contact(u->listing, 0, NULL), command, &is_sent);

    if (reply && !hf_tool_is_error(reply, NULL))
        return reply;
    hf_tool_error("%s failed: %s", command, u->tool->client.why);
    freeReplyObject(reply);
    return NULL;
}

/* The previous release cannot replay the log beyond the entry that raises the level. */
static bool complete_archive(struct upgrade *u)
{
    redisReply *status = ask_archive(u, "HF.ARCHIVE STATUS"), *index;
    bool has_none = status && !*hf_tool_text(status, "archive");
    char when[HF_TIME_SIZE];

    index = status && !has_none ? ask_archive(u, "HF.ARCHIVE SYNC") : NULL;
    freeReplyObject(status);
    status = index ? ask_archive(u, "HF.ARCHIVE STATUS") : NULL;
    if (status) {
        hf_time_format((int64_t)hf_tool_uint(status, "newest-ms"), when);
        if (hf_tool_uint(status, "newest-index") == 0)
            hf_tool_error("the archive can restore nothing yet; wait for its first base");
        else if (u->listing->n_shards > 1)
            snprintf(u->restore_at, sizeof u->restore_at, "--at %s", when);
        else /* entries can share a time */
            snprintf(u->restore_at, sizeof u->restore_at, "--index %" PRIu64, hf_tool_uint(status, "newest-index"));
    }
    if (*u->restore_at && u->tool->style != HF_TOOL_JSON) {
        printf("The previous release can restore the archive up to %s: holdfast restore %s\n", when, u->restore_at);
        fflush(stdout); /* a repeated command no longer knows it */
    }
    freeReplyObject(status);
    freeReplyObject(index);
    return has_none || *u->restore_at;
}

/* Returns the exit code. A failover or a split meanwhile appears in the next listing. */
static int raise_shards(struct upgrade *u)
{
    struct hf_tool_outage outage = {0};
    int code = HF_TOOL_OK;

    for (uint32_t k; code == HF_TOOL_OK && (k = next_shard(u)) != HF_SHARD_NONE;) {
        bool is_sent;
        redisReply *reply = ask(u, hf_listing_contact(u->listing, k, NULL), FINALIZE, &is_sent);
        bool is_error = hf_tool_is_error(reply, NULL);

        u->is_uncertain |= (is_sent && !reply) || hf_tool_is_error(reply, "UNKNOWN");
        if (reply && !is_error && reply->integer >= u->level) {
            u->has_begun = true;
            outage = (struct hf_tool_outage){0};
            hf_crash_point("finalize-shard-raised");
        } else if ((reply && !(is_error && hf_reach_is_transient(reply->str))) || !hf_tool_pause(u->tool, &outage)) {
            code = hf_tool_fail(HF_TOOL_FAILED, "%s", is_error || !reply ? u->tool->client.why : "unexpected reply");
        }
        freeReplyObject(reply);
        if (code == HF_TOOL_OK)
            code = list(u);
    }
    return code;
}

/* A node refuses the new features until it has applied the entry itself. One that is down applies it before it serves
 * again. */
static void wait_for_members(struct upgrade *u)
{
    for (const struct hf_listed_node *n = u->listing->nodes; n < u->listing->nodes + u->listing->n_nodes; n++) {
        struct hf_tool_outage outage = {0};

        for (bool is_behind = is_member(n) && n->is_connected, is_sent; is_behind;) {
            redisReply *reply = ask(u, n, FINALIZE, &is_sent);

            is_behind = hf_tool_is_error(reply, "TRYAGAIN");
            freeReplyObject(reply);
            if (is_behind && !hf_tool_pause(u->tool, &outage))
                is_behind = hf_tool_fail(false, "warning: node %s has not applied the new level yet", n->name);
        }
    }
}

static int fail(const struct upgrade *u, int code)
{
    if (u->has_begun)
        hf_tool_error("the upgrade may be finalized in only some shards; run the command again");
    else if (u->is_uncertain)
        return hf_tool_fail(HF_TOOL_NO_ANSWER, "the upgrade may have been finalized; run the command again");
    else
        hf_tool_error("the upgrade was not finalized");
    return u->has_begun ? HF_TOOL_FAILED : code;
}

static void print_result(const struct upgrade *u, bool was_held)
{
    if (u->tool->style == HF_TOOL_JSON)
        hf_json_print(HF_JSON_OBJECT(JSON("level", u->level), JSON_FLAG("was_held", was_held),
                                     JSON("restore_options", u->restore_at)));
    else
        printf("%s; the cluster has feature level %" PRIu32 ".\n",
               was_held ? "The upgrade is finalized" : "No upgrade is held", u->level);
}

static int finalize(struct upgrade *u, bool is_sure)
{
    int code = list(u);
    bool is_held = code == HF_TOOL_OK && next_shard(u) != HF_SHARD_NONE;

    if (code != HF_TOOL_OK)
        return code;
    if (is_held) {
        if (!are_all_upgraded(u))
            return fail(u, HF_TOOL_FAILED);
        if (u->level > HF_LEVEL_FLOOR)
            (void)report(u, stderr, NULL);
        if ((!is_sure &&
             !hf_tool_confirm("Afterwards, no node can return to the previous release. Type yes:", "yes")) ||
            (!u->has_begun && !complete_archive(u)))
            return fail(u, HF_TOOL_FAILED);
        hf_crash_point("finalize-checked");
        code = raise_shards(u);
    }
    if (code != HF_TOOL_OK)
        return fail(u, code);
    wait_for_members(u);
    print_result(u, is_held);
    return HF_TOOL_OK;
}

int hf_tool_upgrade(struct hf_tool *tool, int argc, char **argv)
{
    struct upgrade u = {.tool = tool};
    bool is_sure = false;
    const struct hf_option options[] = {{"--yes", .flag = &is_sure}, {0}};
    const char *action = NULL;
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_help, &action, 1, &code))
        return code;
    if (!action || (strcmp(action, "check") != 0 && strcmp(action, "finalize") != 0))
        return HF_OPTIONS_FAIL_SUBCOMMAND("upgrade", action, ((const char *[]){"check", "finalize"}));
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    tool->client.is_quiet = true; /* shard 0 normally waits for the reports of the others, which is no outage */
    code = strcmp(action, "check") == 0 ? check(&u) : finalize(&u, is_sure);
    hf_free(u.listing);
    return code;
}
