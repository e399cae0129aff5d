/* rebalance.c: the command lines of `holdfast rebalance` and `holdfast shard`. */
#include "base/mem.h"
#include "base/util.h"
#include "rebalance/run.h"
#include "tool/client.h"
#include "tool/json.h"

#include <inttypes.h>

#define LIST_BYTES 8192

#define RUN_HELP                                                                                                       \
    "      --without MACHINE       move all replicas off this machine, which may be running or lost. Repeat it or\n"   \
    "                              use commas for several\n"                                                           \
    "      --dry-run               print the plan, and change nothing\n"                                               \
    "      --untagged CHOICE       at the first split: spread the keys without a hash tag over the shards (the\n"      \
    "                              default), or keep them together in one slot with the SQL database default.\n"       \
    "                              Use together unless these keys need several shards\n"                               \
    "      --force                 make the first split although commands or triggers would fail after it, or\n"       \
    "                              promote learners that cannot use the archive or the tier\n"                         \
    "      --patience SECONDS      fail if a node or a shard is unavailable for this long (60), or if a copy or a\n"   \
    "                              cleanup makes no progress for ten times as long\n"                                  \
    "      --quiet                 do not show progress\n"

#define RUN_OPTIONS(o, without)                                                                                        \
    {"--without", .needs = "the name of a machine", .take = take_machines, .data = (without)},                         \
        {"--untagged", .needs = "spread or together", .take = take_untagged, .data = &(o)},                            \
        {"--dry-run", .flag = &(o).is_dry_run}, {"--force", .flag = &(o).is_forced},                                   \
        {"--patience", .number = &(o).patience_s, .low = 1, .high = 86400},                                            \
    {                                                                                                                  \
        "--quiet", .flag = &(o).is_quiet                                                                               \
    }

#define EXIT_HELP                                                                                                      \
    "Exit status: 0 success; 1 the command was refused or could not be completed; 2 invalid usage; 3 no server\n"      \
    "reached; 4 no reply.\n"

static void print_rebalance_help(void)
{
    printf(
        "usage: holdfast rebalance [--shards N] [--without MACHINE] [--votes-to MACHINES] [--dry-run] [options]\n"
        "       holdfast rebalance --lost MACHINE,... [--dry-run] [options]\n\n"
        "Splits shards, moves replicas and spreads the leaders over the machines, while the cluster serves. It uses\n"
        "the idle nodes. Each shard gets as many voters as the largest has, at least three, on different machines\n"
        "and in different zones. The command can be run again after any interruption.\n\n"
        "The first split requires --shards. From then on, commands on several slots fail, and shards cannot be\n"
        "merged. By default, shards are halved until their number is a power of two and at least that of the\n"
        "machines, if the idle nodes suffice. With --without, the default is to add none.\n\n"
        "Machines with learners and no voter get an equal number of learners of each shard. These become voters if\n"
        "the other machines do not suffice.\n\n"
        "      --shards N              halve the largest or busiest shard until there are N, at most %u\n"
        "      --votes-to MACHINES     move all votes to these machines, and adjust leader-zones. The former voters\n"
        "                              become learners\n"
        "      --lost MACHINES         these machines, with a majority of the voters, are PERMANENTLY lost: choose\n"
        "                              the most advanced survivor of each shard, and print a command for each\n"
        "                              machine. The survivors must be running; give their addresses with "
        "--server\n" RUN_HELP "%s\n" EXIT_HELP,
        HF_SHARDS_MAX, hf_tool_options_help);
}

static void print_shard_help(void)
{
    printf(
        "usage: holdfast shard [options] COMMAND\n\n"
        "  list                    list the shards with their slots, sizes, rates and nodes\n"
        "  find NAME               print the slot and the shard of a key, a hash tag or an SQL database\n"
        "  split                   give the slot of --tag its own shard, and pin that to the machines of --to. The\n"
        "                          other shards leave these machines if the remaining ones suffice. If the slot has\n"
        "                          its own shard already, that is moved\n"
        "  unpin SHARD             let holdfast rebalance place the shard on any machine\n\n"
        "The following options apply to split, which works like holdfast rebalance.\n\n"
        "      --tag TAG               the hash tag of a tenant, with or without its braces\n"
        "      --to MACHINES           the machines, separated by commas: at least one for each voter\n" RUN_HELP
        "%s\n" EXIT_HELP,
        hf_tool_options_help);
}

/* Appends to a list of LIST_BYTES, without duplicates. */
static bool take_machines(const struct hf_option *option, char *value)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    char *list = option->data, name[HF_MAP_NAME_BYTES];

    for (const char *at = value;; at++) {
        size_t n = strspn(at, letters), len = strlen(list);

        if (n == 0 || n >= sizeof name || (at[n] != ',' && at[n] != 0))
            return hf_tool_fail(false, "%s must be names of machines, separated by commas, not '%s'", option->name,
                                value);
        if (len + n + 2 > LIST_BYTES)
            return hf_tool_fail(false, "%s has too many machines", option->name);
        snprintf(name, sizeof name, "%.*s", (int)n, at);
        if (!hf_names_have(list, name))
            snprintf(list + len, LIST_BYTES - len, "%s%s", len != 0 ? "," : "", name);
        at += n;
        if (*at == 0)
            return true;
    }
}

static bool take_untagged(const struct hf_option *option, char *value)
{
    struct rebalance_options *o = option->data;

    o->has_untagged = true;
    return hf_untagged_parse(W(value), &o->goal.untagged) ||
           hf_tool_fail(false, "--untagged must be spread or together, not '%s'", value);
}

int hf_tool_rebalance(struct hf_tool *tool, int argc, char **argv)
{
    char without[LIST_BYTES] = "", votes_to[LIST_BYTES] = "", name[HF_MAP_NAME_BYTES];
    struct rebalance_options o = {.goal = {.without = without, .votes_to = votes_to, .tenant_machines = ""},
                                  .patience_s = REBALANCE_PATIENCE_S};
    char lost[LIST_BYTES] = "";
    uint64_t n_shards = 0;
    const struct hf_option options[] = {
        {"--shards", .number = &n_shards, .low = 1, .high = HF_SHARDS_MAX},
        {"--votes-to", .needs = "names of machines", .take = take_machines, .data = votes_to},
        {"--lost", .needs = "names of machines", .take = take_machines, .data = lost},
        RUN_OPTIONS(o, without),
        {0}};
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_rebalance_help, NULL, 0, &code))
        return code;
    for (const char *list = votes_to; hf_names_next(&list, name);)
        if (hf_names_have(without, name))
            return hf_tool_fail(HF_TOOL_USAGE, "%s is named by both --votes-to and --without", name);
    if (*votes_to && n_shards != 0)
        return hf_tool_fail(HF_TOOL_USAGE, "--votes-to and --shards cannot be combined: run them one after the other");
    if (*lost && (*without || *votes_to || n_shards != 0 || o.has_untagged || o.is_forced))
        return hf_tool_fail(HF_TOOL_USAGE, "--lost excludes the options for a layout");
    if (*lost && tool->style == HF_TOOL_JSON)
        return hf_tool_fail(HF_TOOL_USAGE, "--lost prints commands for a shell, and has no JSON form");
    if (*lost)
        return hf_tool_default_server(tool) ? rebalance_lost(tool, lost, o.is_dry_run, o.is_quiet) : HF_TOOL_USAGE;
    o.goal.n_shards = (uint32_t)n_shards;
    return hf_tool_default_server(tool) ? rebalance_run(tool, &o) : HF_TOOL_USAGE;
}

/* ---- holdfast shard ------------------------------------------------------------------------------------ */

static int run_list(struct hf_tool *tool)
{
    int code = HF_TOOL_OK;
    struct hf_listing *l = rebalance_list(tool, &code);
    struct hf_shard_view view;

    if (!l)
        return code;
    hf_shard_view_sample(&view, tool, tool->link_server, l);
    if (tool->style == HF_TOOL_JSON) {
        json_t *shards = json_array();

        for (uint32_t k = 0; k < view.now->n_shards; k++)
            json_array_append_new(shards, hf_shard_view_shard_json(&view, k));
        hf_json_print(HF_JSON_ADD(hf_shard_view_add_json(&view, json_object()), JSON("shards", shards)));
    } else {
        hf_shard_view_print(&view);
    }
    hf_shard_view_free(&view);
    return HF_TOOL_OK;
}

static int run_find(struct hf_tool *tool, const char *name)
{
    int code = HF_TOOL_OK;
    struct hf_listing *l = rebalance_list(tool, &code);
    uint32_t slot, k;
    const struct hf_listed_node *leader;

    if (!l)
        return code;
    slot = hf_key_slot(W(name), l->untagged);
    if (l->untagged == HF_UNTAGGED_TOGETHER && !hf_has_hash_tag(W(name)))
        hf_tool_error("note: this is the slot of a key without a tag; write a tag or an SQL database in braces");
    k = hf_listing_owner(l, slot);
    leader = hf_listing_find(l, l->shards[k].leader);
    if (tool->style == HF_TOOL_JSON) {
        hf_json_print(HF_JSON_OBJECT(JSON("slot", slot), JSON("shard", k), JSON("leader", leader ? leader->name : ""),
                                     JSON("address", leader ? leader->address : "")));
    } else if (leader) {
        printf("slot %" PRIu32 ", shard %" PRIu32 ", leader %s at %s\n", slot, k, leader->name, leader->address);
    } else {
        printf("slot %" PRIu32 ", shard %" PRIu32 ", no leader\n", slot, k);
    }
    hf_free(l);
    return HF_TOOL_OK;
}

static int run_split(struct hf_tool *tool, struct rebalance_options *o, const char *tag)
{
    size_t len = strlen(tag);
    bool has_braces = len >= 2 && tag[0] == '{' && tag[len - 1] == '}';
    struct hf_slice text = has_braces ? hf_slice(tag + 1, len - 2) : hf_slice(tag, len);
    char name[HF_MAP_NAME_BYTES];
    uint32_t n = 0;

    if (text.len == 0 || memchr(text.ptr, '}', text.len))
        return hf_tool_fail(HF_TOOL_USAGE, "--tag must be a hash tag such as acme or {acme}, not '%s'", tag);
    for (const char *list = o->goal.tenant_machines; hf_names_next(&list, name); n++)
        if (hf_names_have(o->goal.without, name))
            return hf_tool_fail(HF_TOOL_USAGE, "%s is named by both --to and --without", name);
    if (n < REBALANCE_VOTERS_MIN || n > HF_SHARD_NODES_MAX)
        return hf_tool_fail(HF_TOOL_USAGE, "--to must name %u to %u different machines", REBALANCE_VOTERS_MIN,
                            HF_SHARD_NODES_MAX);
    o->goal.tenant_slot = hf_hash_slot(text);
    return rebalance_run(tool, o);
}

int hf_tool_shard(struct hf_tool *tool, int argc, char **argv)
{
    char without[LIST_BYTES] = "", machines[LIST_BYTES] = "";
    struct rebalance_options o = {.goal = {.without = without, .votes_to = "", .tenant_machines = machines}};
    static const char *const commands[] = {"list", "find", "split", "unpin"};
    const char *words[2] = {0}, *tag = NULL, *command;
    const struct hf_option options[] = {{"--tag", .text = &tag},
                                        {"--to", .needs = "names of machines", .take = take_machines, .data = machines},
                                        RUN_OPTIONS(o, without),
                                        {0}};
    int code;

    if (!hf_options_parse(tool, options, argc, argv, print_shard_help, words, 2, &code))
        return code;
    if (!hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    command = words[0] ? words[0] : "";
    for (size_t i = 0; strcmp(command, commands[i]) != 0;)
        if (++i == sizeof commands / sizeof commands[0])
            return HF_OPTIONS_FAIL_SUBCOMMAND("shard", words[0], commands);
    if (strcmp(command, "split") == 0) {
        if (!tag || !*machines || words[1])
            return hf_tool_fail(HF_TOOL_USAGE, "usage: holdfast shard split --tag TAG --to MACHINES");
        o.patience_s = o.patience_s != 0 ? o.patience_s : REBALANCE_PATIENCE_S;
        return run_split(tool, &o, tag);
    }
    if (tag || *machines || *without || o.is_dry_run || o.is_forced || o.is_quiet || o.has_untagged ||
        o.patience_s != 0)
        return hf_tool_fail(HF_TOOL_USAGE, "these options apply only to shard split (try holdfast shard --help)");
    if (strcmp(command, "list") == 0 && !words[1])
        return run_list(tool);
    if (strcmp(command, "find") == 0 && words[1])
        return run_find(tool, words[1]);
    if (strcmp(command, "unpin") == 0 && words[1])
        return hf_tool_run(tool, 3, (const char *[]){"HF.SHARD", "PIN", words[1]});
    return hf_tool_fail(HF_TOOL_USAGE, "usage: holdfast shard list | find NAME | unpin SHARD");
}
