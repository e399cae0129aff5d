/* tenants.c: the command line of `holdfast tenant`, and its command `export`. */
#include "tenants/internal.h"

#include "base/util.h"
#include "data/backup_tenant.h"
#include "store/store.h"
#include "tool/sql_database.h"

#define EXPORT_LEVEL 3 /* of compression */

static void print_help(void)
{
    printf(
        "usage: holdfast tenant [options] COMMAND\n\n"
        "Manages tenants. The users of a tenant see only its keys, scripts, SQL database, topics and groups.\n\n"
        "  create NAME                 create a tenant and its user, and print the login; takes limits. With\n"
        "                              --from, it is a copy of that tenant as it is now, or at --at\n"
        "  limit NAME                  change the given limits\n"
        "  list [PATTERN]              show the shard, load, size and limits of tenants, the busiest first\n"
        "  export NAME --out FILE      write its data at one instant to FILE, which is an ordinary backup\n"
        "  import NAME SOURCE          replace its data with an export, a backup, a moment of an archive, the\n"
        "                              files of Redis, a SQLite file or a SQL dump\n"
        "  restore NAME --at TIME      replace its data with what it had at a moment of the cluster's archive\n"
        "  drop NAME                   delete its data and its users\n\n"
        "import and restore create the tenant if it is absent. Otherwise its users and limits stay; its\n"
        "connections, locks, leases and sessions end, and what it has written meanwhile is lost. The new data\n"
        "appears at once or not at all, so an interrupted command can be run again.\n\n"
        "      --password TEXT         the password of a tenant that create, import or restore creates (default:\n"
        "                              a random one). Use -a for your own\n"
        "      --from TENANT           the tenant to copy, or the one to import from a backup or an archive\n"
        "      --from-root             import data that belongs to no tenant. This is the default if the source\n"
        "                              has no tenants, or if you select a part and NAME has no data there\n"
        "      --out FILE, --force     the export, which --key-file encrypts; replace FILE if it exists\n"
        "      --allow-loss            import without locks, keys on leases, named SQL databases, users whose names\n"
        "                              are taken, or the incomplete end of an append-only file\n"
        "      --yes                   drop, restore, or import over existing data without asking\n"
        "      --tmp DIR               directory for a copy, an export, an unpacked backup or a replay\n"
        "      --quiet                 do not show progress\n\n");
    printf("Limits; 0 removes a size, a rate or the limit on connections:\n"
           "      --max-bytes SIZE        keys, tables and topics together, such as 100mb\n"
           "      --eviction POLICY       a value of maxmemory-policy, for its own keys (noeviction)\n"
           "      --max-connections N     connections to each node\n"
           "      --request-rate N        requests per second to each node\n"
           "      --byte-rate SIZE        bytes per second on each node\n"
           "      --max-steps N           work for one request, in steps of about 10 ns; at least 5000000, or 0\n"
           "                              for the setting apply-steps\n"
           "      --max-partitions N, --max-groups N, --max-leases N, --max-sessions N\n"
           "                              (1000 each)\n\n"
           "Options that select a part of SOURCE; without them, import takes everything:\n"
           "      --keys, --database N    all keys, or those of one database\n"
           "      --match PATTERN         the keys that match; may be repeated\n"
           "      --functions             function libraries, and the scripts of SCRIPT LOAD\n"
           "      --topic PATTERN         topics, with their records and the offsets of groups; may be repeated\n"
           "      --timer PATTERN         timers, which are held until `holdfast timer resume`; may be repeated\n"
           "      --tables                the SQL database `default`\n"
           "      --sql-database NAME     this SQL database, which becomes that of the tenant\n"
           "      --table PATTERN         only these tables; may be repeated\n\n");
    printf("Options for an archive:\n%s%s%s\nOptions for the cluster:\n%s\n"
           "Exit status: 0 success; 1 the command failed and changed nothing; 2 invalid usage; 3 no server reached;\n"
           "4 the command may have been executed.\n",
           hf_moment_options_help, hf_source_options_help, HF_REPLAY_MEMORY_HELP, hf_tool_options_help);
}

static void print_export(const struct tenant_call *c, const struct hf_backup_info *info, uint64_t file_bytes)
{
    char size[32];

    hf_tool_format_bytes(size, sizeof size, file_bytes);
    if (c->tool->style == HF_TOOL_JSON)
        hf_json_print(HF_JSON_OBJECT(JSON("name", c->name), JSON("file", c->out), JSON("index", info->index),
                                     JSON("file_bytes", file_bytes)));
    else
        printf("%s: the tenant %s at index %" PRIu64 ", %s\n", c->out, c->name, info->index, size);
}

static int run_export(struct tenant_call *c)
{
    const struct hf_backup_target target = {.path = c->out,
                                            .tmp = c->import.replay.tmp,
                                            .level = EXPORT_LEVEL,
                                            .replace = c->replaces_file,
                                            .is_quiet = c->import.from.is_quiet};
    struct hf_backup_info info;
    struct tenant_state state;
    uint64_t file_bytes = 0;
    int code =
        hf_backup_use_key_file(c->import.from.key_file) ? tenant_look_up(c->tool, c->name, &state) : HF_TOOL_FAILED;

    if (code != HF_TOOL_OK)
        return code;
    if (state.realm == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "no such tenant '%s'", c->name);
    code = hf_backup_tenant(c->tool, c->name, &target, &info, &file_bytes);
    if (code == HF_TOOL_OK)
        print_export(c, &info, file_bytes);
    return code;
}

/* ---- the command line ------------------------------------------------------------------------------------ */

/* Groups of options. */
enum {
    LIMIT = 1,
    FROM = 2,
    MOMENT = 4,
    ARCHIVE = 8,
    KEY = 16,
    TMP = 32,
    PART = 64,
    OUT = 128,
    FORCE = 256,
    YES = 512,
    LOSS = 1024
};
#define STORED (MOMENT | ARCHIVE | KEY | TMP | LOSS)

static unsigned given_groups(const struct tenant_call *c)
{
    const struct hf_import_tenant *t = &c->import;
    const struct hf_moment_options *o = &t->from;
    bool has_archive = o->history || o->shard || o->endpoint || o->region || o->ca_file || t->replay.memory_mb != 0;

    return LIMIT * (tenant_count_limits(&c->limits) != 0) | FROM * (t->other != NULL) | MOMENT * hf_moment_is_given(o) |
           ARCHIVE * has_archive | KEY * (o->key_file != NULL) | TMP * (t->replay.tmp != NULL) |
           PART * (t->is_root || hf_import_is_selective(&t->selection)) | OUT * (c->out != NULL) |
           FORCE * c->replaces_file | YES * c->is_confirmed | LOSS * t->allows_loss;
}

static int run_create(struct tenant_call *c)
{
    unsigned given = given_groups(c);

    if ((given & STORED) && !(given & FROM))
        return hf_tool_fail(HF_TOOL_USAGE, "--from must name the tenant to copy");
    if ((given & (ARCHIVE | KEY)) && !(given & MOMENT))
        return hf_tool_fail(HF_TOOL_USAGE, "the options for an archive need a moment, such as --at TIME");
    return given & FROM ? tenant_copy(c) : tenant_create_empty(c);
}

static const struct command {
    const char *name, *usage;
    int n_min, n_max; /* operands */
    unsigned allowed, required;
    int (*run)(struct tenant_call *c);
} commands[] = {
    {"create", "NAME [--password TEXT] [--from TENANT [--at TIME]] [limits]", 1, 1, LIMIT | FROM | STORED, 0,
     run_create},
    {"limit", "NAME [--max-bytes SIZE] [--eviction POLICY] [--max-connections N] [--request-rate N] [--byte-rate SIZE]",
     1, 1, LIMIT, LIMIT, tenant_limit},
    {"list", "[PATTERN]", 0, 1, 0, 0, tenant_list},
    {"export", "NAME --out FILE [--force] [--key-file FILE] [--tmp DIR]", 1, 1, OUT | FORCE | KEY | TMP, OUT,
     run_export},
    {"import", "NAME SOURCE [--from TENANT | --from-root] [--yes] [selections]", 2, 2, FROM | STORED | PART | YES, 0,
     tenant_import},
    {"restore", "NAME [ARCHIVE] --at TIME | --index N | --before N [--yes]", 1, 2, STORED | YES, MOMENT,
     tenant_restore},
    {"drop", "NAME [--yes]", 1, 1, YES, 0, tenant_drop},
};

static void log_in_with_password(struct tenant_call *c)
{
    if (c->password)
        c->tool->password = c->password;
    c->password = NULL;
}

static int run_command(struct tenant_call *c, const struct command *k)
{
    int n = (c->name != NULL) + (c->import.from.archive != NULL);
    unsigned given = given_groups(c);
    bool may_create = k->run == tenant_import || k->run == tenant_restore;

    if (n < k->n_min || n > k->n_max || (given & ~k->allowed) != 0 || (k->required & ~given) != 0 ||
        (c->import.other && c->import.is_root)) {
        fprintf(stderr, "usage: holdfast tenant %s %s (see --help)\n", k->name, k->usage);
        return HF_TOOL_USAGE;
    }
    if (k->run != run_create && (!may_create || (c->tool->user && !c->tool->password && !c->tool->is_asking_password)))
        log_in_with_password(c);
    if (c->password && !*c->password)
        return hf_tool_fail(HF_TOOL_USAGE, "the password must not be empty");
    if ((k->n_min != 0 && !hf_tool_check_tenant(c->name)) ||
        (c->import.other && !hf_tool_check_tenant(c->import.other)) || hf_moment_check(&c->import.from) != HF_TOOL_OK ||
        !hf_tool_default_server(c->tool))
        return HF_TOOL_USAGE;
    /* Without another login, the password is the caller's, as in the other commands. */
    if (c->password && may_create && tenant_password_is_callers(c))
        log_in_with_password(c);
    return k->run(c);
}

static int run(struct tenant_call *c, const char *const operands[3])
{
    c->name = operands[1];
    c->import.from.archive = operands[2];
    for (size_t i = 0; operands[0] && i < sizeof commands / sizeof commands[0]; i++)
        if (strcmp(operands[0], commands[i].name) == 0)
            return run_command(c, &commands[i]);
    return HF_OPTIONS_FAIL_SUBCOMMAND("tenant", operands[0], commands);
}

static bool take_size(const struct hf_option *option, char *text)
{
    uint64_t *bytes = option->data;

    return (hf_parse_bytes(text, bytes) && *bytes <= INT64_MAX) ||
           hf_tool_fail(false, "%s must be a size such as 500000 or 100mb, not '%s'", option->name, text);
}

#define SIZE_LIMIT(l, i)  .needs = "a size", .flag = &(l).is_given[i], .take = take_size, .data = &(l).values[i]
#define COUNT_LIMIT(l, i) .number = &(l).values[i], .high = INT64_MAX, .flag = &(l).is_given[i]

int hf_tool_tenant(struct hf_tool *tool, int argc, char **argv)
{
    struct tenant_call c = {.tool = tool};
    struct hf_import_selection *s = &c.import.selection;
    const char *operands[3] = {0};
    const struct hf_option options[] = {
        {"--password", .text = &c.password, .is_secret = true},
        {"--from", .needs = "the name of a tenant", .text = &c.import.other},
        {"--from-root", .flag = &c.import.is_root},
        {"--out", .needs = "a file", .text = &c.out},
        {"--force", .flag = &c.replaces_file},
        {"--allow-loss", .flag = &c.import.allows_loss},
        {"--yes", .flag = &c.is_confirmed},
        {"--tmp", .text = &c.import.replay.tmp},
        {"--quiet", .flag = &c.import.from.is_quiet},
        {"--max-bytes", SIZE_LIMIT(c.limits, LIMIT_BYTES)},
        {"--eviction", .needs = "a policy", .text = &c.limits.eviction},
        {"--max-connections", COUNT_LIMIT(c.limits, LIMIT_CONNECTIONS)},
        {"--request-rate", COUNT_LIMIT(c.limits, LIMIT_REQUEST_RATE)},
        {"--byte-rate", SIZE_LIMIT(c.limits, LIMIT_BYTE_RATE)},
        {"--max-steps", COUNT_LIMIT(c.limits, LIMIT_STEPS)},
        {"--max-partitions", COUNT_LIMIT(c.limits, LIMIT_PARTITIONS)},
        {"--max-groups", COUNT_LIMIT(c.limits, LIMIT_GROUPS)},
        {"--max-leases", COUNT_LIMIT(c.limits, LIMIT_LEASES)},
        {"--max-sessions", COUNT_LIMIT(c.limits, LIMIT_SESSIONS)},
        {"--keys", .flag = &s->has_keys},
        {"--database", .number = &s->database, .high = HF_DATABASES_MAX - 1, .flag = &s->has_database},
        {"--match", .needs = "a pattern", .take = hf_import_take_pattern, .data = &s->key_patterns},
        {"--timer", .needs = "a pattern", .take = hf_import_take_pattern, .data = &s->timer_patterns},
        {"--functions", .flag = &s->has_functions},
        {"--topic", .needs = "a pattern", .take = hf_import_take_pattern, .data = &s->topic_patterns},
        {"--tables", .flag = &s->has_tables},
        {"--table", .needs = "a pattern", .take = hf_import_take_pattern, .data = &s->table_patterns},
        HF_SQL_DATABASE_OPTION(s),
        HF_MOMENT_OPTIONS(&c.import.from),
        HF_REPLAY_MEMORY_OPTION(&c.import.replay),
        {0},
    };
    int code = HF_TOOL_USAGE;

    if (hf_options_parse(tool, options, argc, argv, print_help, operands, 3, &code))
        code = run(&c, operands);
    hf_buf_free(&s->key_patterns);
    hf_buf_free(&s->topic_patterns);
    hf_buf_free(&s->table_patterns);
    hf_buf_free(&s->timer_patterns);
    return code;
}
