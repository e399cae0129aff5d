/* member.c: `holdfast member` and `holdfast transfer`, which list the members of the cluster and change them one at a
 * time. The server makes all decisions; this file sends the request and prints the reply. */
#include "base/mem.h"
#include "tool/info.h"
#include "tool/json.h"
#include "tool/options.h"
#include "tool/shards.h"
#include "tool/table.h"
#include "tool/tools.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* A change waits for a leader and for the log, and a promotion for the new one to catch up. */
#define CHANGE_TIMEOUT_MS 90000u

static void print_help(void)
{
    printf(
        "usage: holdfast member [options] COMMAND\n\n"
        "  list                    list the members as the leader sees them. If it is unreachable, the\n"
        "                          connected node answers, and MATCH and LAG (in log entries) are unknown\n"
        "  add NAME HOST:PORT      reserve a member for a node that will join with this name and peer address.\n"
        "                          `holdfastd --join` does this automatically\n"
        "  promote NODE            make a learner a voter once it has caught up\n"
        "  demote NODE             make a voter or a spare a plain learner\n"
        "  spare NODE              make a member a spare: a learner that replaces a voter that has been silent\n"
        "                          for the time in the setting spare-after\n"
        "  spare MACHINE           let the idle nodes of a machine replace such voters in any shard; demote ends that\n"
        "  remove NODE             remove a member; the node then stops\n"
        "  replace OLD NEW         remove OLD and promote NEW, a learner that has caught up\n"
        "  accept-loss [NODE]      let writes resume after disks were reverted, without the entries that the leader\n"
        "                          lacks. Also resumes the former members of a recovered cluster, without the\n"
        "                          writes of the latter. NODE selects the shard, and --all selects every shard\n\n"
        "NODE is a name or an id. Any member accepts the request. The leader performs one change at a time, and\n"
        "rejects an unsafe one with a reason. Exit status: 0 success; 1 rejected (nothing changed, unless the\n"
        "error begins with UNKNOWN); 2 invalid usage; 3 no server reached; 4 no reply (the change may have been\n"
        "made: check the list).\n\n"
        "With several shards, a name refers to a node of any shard. The list and ids refer to the shard of the\n"
        "connected node.\n\n"
        "%s",
        hf_tool_options_help);
}

static void print_transfer_help(void)
{
    printf("usage: holdfast transfer [options] [NODE]\n\n"
           "Transfers leadership to NODE, the name or id of a voter, or to the most up-to-date voter. Clients\n"
           "notice a short pause. The exit status is the same as for `holdfast member`.\n\n"
           "%s",
           hf_tool_options_help);
}

/* ---- the list ----------------------------------------------------------------------------------------- */

/* A number, or "-" for what the node does not know. */
static const char *number_text(const redisReply *member, const char *name, char *out, size_t cap)
{
    const redisReply *r = hf_tool_field(member, name);

    if (r && r->type == REDIS_REPLY_INTEGER)
        snprintf(out, cap, "%lld", r->integer);
    else
        snprintf(out, cap, "-");
    return out;
}

/* The leader's view where it can be had: only there the others' progress is known. NULL: take the asked node's. */
static redisReply *list_of_leader(struct hf_tool *tool, const redisReply *list)
{
    for (size_t i = 0; i < list->elements; i++) {
        const redisReply *member = list->element[i];
        redisContext *link;
        redisReply *reply;
        char why[512];

        if (!hf_tool_uint(member, "leader") || hf_tool_uint(member, "self") || !*hf_tool_text(member, "client-address"))
            continue;
        link = hf_tool_connect(tool, hf_tool_text(member, "client-address"), 3000, why, sizeof why);
        if (!link)
            return NULL;
        reply = redisCommand(link, "HF.MEMBER LIST");
        redisFree(link);
        if (reply && reply->type == REDIS_REPLY_ARRAY)
            return reply;
        if (reply)
            freeReplyObject(reply);
        return NULL;
    }
    return NULL;
}

static void warn_of_zones(const redisReply *list)
{
    for (size_t i = 0; i < list->elements; i++) {
        if (hf_tool_uint(list->element[i], "zone-critical")) {
            printf("\n" HF_CRITICAL_ZONE_WARNING, hf_tool_text(list->element[i], "zone"));
            return;
        }
    }
}

/* The server's role "spare" is older than spares, and denotes a reservation (member add). */
static const char *role_of(const redisReply *member)
{
    const char *role = hf_tool_text(member, "role");

    return hf_tool_uint(member, "spare") ? "spare" : strcmp(role, "spare") == 0 ? "pending" : role;
}

static void print_list(const redisReply *list)
{
    struct hf_buf table = {0};
    bool has_zones = false, has_leader = false;

    for (size_t i = 0; i < list->elements; i++)
        has_zones = has_zones || *hf_tool_text(list->element[i], "zone");
    hf_buf_printf(&table,
                  ">  ID\tNAME\tROLE   \tLEADER\tADDRESS\tCLIENTS\tCONNECTED\t>      MATCH\t>    LAG\t>LEVEL%s\n",
                  has_zones ? "\tZONE" : "");
    for (size_t i = 0; i < list->elements; i++) {
        const redisReply *m = list->element[i];
        const char *clients = hf_tool_text(m, "client-address"), *zone = hf_tool_text(m, "zone");
        char match[24], lag[24], level[24];

        has_leader = has_leader || hf_tool_uint(m, "leader");
        hf_buf_printf(&table, "%" PRIu64 "\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s%s%s\n", hf_tool_uint(m, "id"),
                      hf_tool_text(m, "name"), role_of(m), hf_tool_uint(m, "leader") ? "yes" : "no",
                      hf_tool_text(m, "address"), *clients ? clients : "-", hf_tool_uint(m, "connected") ? "yes" : "no",
                      number_text(m, "match-index", match, sizeof match), number_text(m, "lag", lag, sizeof lag),
                      number_text(m, "level", level, sizeof level), has_zones ? "\t" : "",
                      has_zones && !*zone ? "-" : zone);
    }
    hf_table_print(&table);
    if (!has_leader)
        printf("\nThis node knows of no leader.\n");
    if (has_zones)
        warn_of_zones(list);
}

static json_t *number_json(const redisReply *m, const char *name)
{
    const redisReply *r = hf_tool_field(m, name);

    return r && r->type == REDIS_REPLY_INTEGER ? json_integer(r->integer) : json_null();
}

static void print_list_json(const redisReply *list)
{
    json_t *json = json_array();

    for (size_t i = 0; i < list->elements; i++) {
        const redisReply *m = list->element[i];

        json_array_append_new(
            json, HF_JSON_OBJECT(JSON("id", hf_tool_uint(m, "id")), JSON("name", hf_tool_text(m, "name")),
                                 JSON("role", hf_tool_text(m, "role")), JSON_FLAG("leader", hf_tool_uint(m, "leader")),
                                 JSON_FLAG("connected", hf_tool_uint(m, "connected")),
                                 JSON("address", hf_tool_text(m, "address")),
                                 JSON("client_address", hf_tool_text(m, "client-address")),
                                 JSON("match_index", number_json(m, "match-index")), JSON("lag", number_json(m, "lag")),
                                 JSON("level", number_json(m, "level")), JSON("lag_ms", number_json(m, "lag-ms")),
                                 JSON("zone", hf_tool_text(m, "zone")), JSON_FLAG("spare", hf_tool_uint(m, "spare"))));
    }
    hf_json_print(json);
}

static int run_list(struct hf_tool *tool)
{
    redisReply *leaders, *list;
    int code;

    list = hf_tool_list_members(tool, &code);
    if (!list)
        return code;
    hf_tool_note_shard(tool);
    leaders = list_of_leader(tool, list);
    if (tool->style == HF_TOOL_JSON)
        print_list_json(leaders ? leaders : list);
    else
        print_list(leaders ? leaders : list);
    if (leaders)
        freeReplyObject(leaders);
    freeReplyObject(list);
    return HF_TOOL_OK;
}

/* ---- the command line --------------------------------------------------------------------------------- */

/* Returns the number of operands, or -1 if the subcommand must exit with *code. */
static int take_words(struct hf_tool *tool, int argc, char **argv, void (*help)(void), const struct hf_option *options,
                      const char *words[4], int *code)
{
    int n = 0;

    *code = HF_TOOL_USAGE;
    if (!hf_options_parse(tool, options, argc, argv, help, words, 4, code) || !hf_tool_default_server(tool))
        return -1;
    if (!tool->is_timeout_given)
        tool->timeout_ms = CHANGE_TIMEOUT_MS;
    while (n < 4 && words[n])
        n++;
    return n;
}

/* Whether `spare` or `demote` concerns a machine: the name is that of an idle node, or of a machine but no member. */
static bool find_machine(struct hf_tool *tool, const char *name, char machine[HF_MAP_NAME_BYTES])
{
    struct hf_listing *l = name[strspn(name, "0123456789")] != 0 ? hf_listing_ask(tool->link) : NULL;
    const struct hf_listed_node *node = l ? hf_listing_find(l, name) : NULL;
    bool is_found = node ? node->role == HF_LISTED_IDLE : l && hf_names_have(l->spares, name);

    for (uint32_t i = 0; l && !node && i < l->n_nodes; i++)
        is_found = is_found || strcmp(l->nodes[i].machine, name) == 0;
    snprintf(machine, HF_MAP_NAME_BYTES, "%s", node ? node->machine : name);
    hf_free(l);
    return is_found;
}

/* `node` is NULL if the command names no member. */
static int run_change(struct hf_tool *tool, const char *node, int n, const char **command)
{
    bool is_spare = n == 3 && strcmp(command[1], "spare") == 0, is_demote = n == 3 && strcmp(command[1], "demote") == 0;
    char machine[HF_MAP_NAME_BYTES];

    if (!hf_tool_connect_any(tool))
        return HF_TOOL_NO_SERVER;
    if (node && (is_spare || is_demote) && find_machine(tool, node, machine))
        return hf_tool_run(tool, is_spare ? 3 : 4, (const char *[]){"HF.SHARD", "SPARE", machine, "OFF"});
    return !node || hf_tool_move_to_shard_of(tool, node) ? hf_tool_run(tool, n, command) : HF_TOOL_FAILED;
}

/* Skips the shards that are not stopped, so that it can be repeated. */
static int accept_all_losses(struct hf_tool *tool)
{
    struct hf_listing *l = hf_tool_connect_any(tool) ? hf_listing_ask(tool->link) : NULL;
    int code = HF_TOOL_OK;

    if (!l)
        return tool->link ? hf_tool_fail(HF_TOOL_FAILED, "cannot list the shards") : HF_TOOL_NO_SERVER;
    for (uint32_t i = 0; i < l->n_shards; i++) {
        const struct hf_listed_node *node = hf_listing_contact(l, i, NULL);
        char why[HF_WHY_BYTES] = "it has no leader";
        redisContext *link = l->n_shards == 1 ? tool->link
                             : node           ? hf_tool_connect_member(tool, node->address, why, sizeof why)
                                              : NULL;
        redisReply *reply = link ? redisCommand(link, "HF.MEMBER ACCEPT-LOSS") : NULL;

        if (reply && reply->str && (!hf_tool_is_error(reply, NULL) || strstr(reply->str, "are not stopped")))
            printf("shard %" PRIu32 ": %s\n", i, hf_tool_is_error(reply, NULL) ? "not stopped" : reply->str);
        else
            code = hf_tool_fail(HF_TOOL_FAILED, "shard %" PRIu32 ": %s", i,
                                reply  ? reply->str
                                : link ? hf_tool_trouble(link)
                                       : why);
        freeReplyObject(reply);
        if (link != tool->link)
            redisFree(link);
    }
    hf_free(l);
    return code;
}

int hf_tool_member(struct hf_tool *tool, int argc, char **argv)
{
    static const struct {
        const char *name, *usage;
        int n_words;
    } commands[] = {
        {"list", "", 1},
        {"add", " NAME HOST:PORT", 3},
        {"remove", " NODE", 2},
        {"promote", " NODE", 2},
        {"demote", " NODE", 2},
        {"spare", " NODE", 2},
        {"replace", " OLD NEW", 3},
        {"accept-loss", " [NODE | --all]", 2},
    };
    const char *words[4] = {0}, *command[5] = {"HF.MEMBER"};
    bool is_for_all = false;
    const struct hf_option options[] = {{"--all", .flag = &is_for_all}, {0}};
    int code, n = take_words(tool, argc, argv, print_help, options, words, &code);

    if (n < 0)
        return code;
    if (is_for_all)
        return n == 1 && strcmp(words[0], "accept-loss") == 0
                   ? accept_all_losses(tool)
                   : hf_tool_fail(HF_TOOL_USAGE, "--all is only for accept-loss without NODE");
    if (n == 1 && strcmp(words[0], "list") == 0)
        return run_list(tool);
    if ((n == 1 || n == 2) && strcmp(words[0], "accept-loss") == 0)
        return run_change(tool, words[1], 2, (const char *[]){"HF.MEMBER", "ACCEPT-LOSS"});
    for (size_t i = 0; n > 0 && i < sizeof commands / sizeof commands[0]; i++) {
        if (strcmp(words[0], commands[i].name) != 0)
            continue;
        if (n != commands[i].n_words) {
            fprintf(stderr, "usage: holdfast member %s%s\n", commands[i].name, commands[i].usage);
            return HF_TOOL_USAGE;
        }
        memcpy(&command[1], words, (size_t)n * sizeof words[0]);
        return run_change(tool, strcmp(words[0], "add") != 0 ? words[1] : NULL, n + 1, command);
    }
    return HF_OPTIONS_FAIL_SUBCOMMAND("member", words[0], commands);
}

int hf_tool_transfer(struct hf_tool *tool, int argc, char **argv)
{
    const char *words[4] = {0}, *command[2] = {"HF.TRANSFER"};
    int code, n = take_words(tool, argc, argv, print_transfer_help, NULL, words, &code);

    if (n < 0)
        return code;
    if (n > 1) {
        fprintf(stderr, "usage: holdfast transfer [NODE]\n");
        return HF_TOOL_USAGE;
    }
    command[1] = words[0];
    return run_change(tool, words[0], n + 1, command);
}
