/* database.c: `holdfast database`, which lists, creates, copies, limits, links, drops and migrates SQL databases,
 * and shows their code. */
#include "database/migrate.h"

#include "base/mem.h"
#include "base/util.h"
#include "data/state_file.h"
#include "database/code.h"
#include "database/link_file.h"
#include "database/triggers.h"
#include "import/copy.h"
#include "store/pages.h"
#include "tool/json.h"
#include "tool/shards.h"
#include "tool/sql_database.h"
#include "tool/table.h"
#include "tool/tenants.h"

#include <inttypes.h>

/* The wait for a copy without --timeout. */
#define COPY_S 3600

struct call {
    struct hf_tool *tool;
    const char **operands; /* the command first; ends with NULL */
    const char *max_bytes;
    struct hf_import_copy copy;
    struct migrate_options migrate;
    const char *shown; /* a version of the code, or "current" */
    uint64_t deployed; /* 0 = none */
    bool is_confirmed, is_unchecked;
};

static void print_help(void)
{
    printf("usage: holdfast database [options] COMMAND\n\n"
           "Manages the SQL databases of the cluster. PATTERN is a glob, such as 'shop-*'.\n\n"
           "  list [PATTERN [FILE]]       list the databases with their sizes and limits in bytes, and options\n"
           "  create NAME [FILE]          create a database; takes --from and the options of alter\n"
           "  alter NAME                  change --max-bytes, --commands or --recursive-triggers\n"
           "  link NAME PATH              write a file that a program under holdfast exec opens as this database\n"
           "  drop NAME                   delete a database with all its tables\n"
           "  migrate PATTERN PATH...     apply the migrations in these files and directories to each matching\n"
           "                              database that lacks them\n"
           "  code NAME                   list the versions of a database's code; takes --show or --deploy\n"
           "  notices [PATTERN]           list the triggers that were lost when their table was rebuilt\n"
           "  dismiss PATTERN [TRIGGER]   delete these notices, or those of one trigger\n\n"
           "FILE is a backup or an archive. With --from, the new database is a copy of SOURCE as it is now, in FILE,\n"
           "or at a moment of the cluster's archive. It gets the code, but no timers.\n\n"
           "Each migration is one transaction, which also records it in the database's table holdfast_migrations.\n"
           "A failure is reported, and the other databases continue. The command can be run again at any time. With\n"
           "--code, all pending migrations and the code are one transaction, and PATH may be omitted.\n\n"
           "      --max-bytes SIZE        limit the size of the database, such as 100mb; 0 removes its own limit\n"
           "      --commands run|discard  what happens to the rows of hf_commands; without it, a copy refuses them\n"
           "      --recursive-triggers on|off\n"
           "                              the default of that pragma; if on, REPLACE fires delete triggers\n"
           "      --from SOURCE           copy this database\n"
           "      --tmp DIR               directory for unpacking a backup or replaying an archive\n"
           "      --yes                   drop without asking\n"
           "      --no-check              write a link without connecting to the cluster\n"
           "      --tenants               PATTERN selects tenants, in migrate, notices and dismiss\n"
           "      --code FILE             deploy the Lua functions in FILE, unless they are the current code\n"
           "      --label TEXT            the label of that version (the name of the file)\n"
           "      --show N|current        print the source of this version\n"
           "      --deploy N              deploy the source of this version again, as a new version\n"
           "      --dry-run               list the migrations and code that each database lacks, and change nothing\n"
           "      --record-only           record the migrations as applied, without running them\n"
           "      --jobs N                migrate this many databases concurrently (%d)\n"
           "      --quiet                 do not show progress\n"
           "%s\n"
           "Options for an archive:\n%s%s%s\n"
           "Exit status: 0 success; 1 the command or a migration failed; 2 invalid usage; 3 no server reached; 4 the\n"
           "command or a migration may have been executed.\n",
           MIGRATE_JOBS_DEFAULT, hf_tool_options_help, hf_moment_options_help, hf_source_options_help,
           HF_REPLAY_MEMORY_HELP);
}

static bool needs_stored_state(const struct call *c)
{
    const struct hf_moment_options *o = &c->copy.from;

    return hf_moment_is_given(o) || o->history || o->shard || o->key_file || o->endpoint || o->region || o->ca_file ||
           c->copy.replay.tmp || c->copy.replay.memory_mb != 0;
}

/* ---- list ------------------------------------------------------------------------------------------------ */

struct listing {
    const char *pattern;
    bool is_json;
    struct hf_buf rows;           /* of the table, or the elements of the JSON array */
    const struct hf_slots *slots; /* of the stored state */
};

static void add_row(void *data, const struct hf_tool_sql_database *d)
{
    struct listing *l = data;
    const char *commands = d->options & HF_PAGES_DISCARDS_COMMANDS ? "discard" : "refuse";
    bool has_commands = d->options & HF_PAGES_COMMANDS, is_recursive = d->options & HF_PAGES_RECURSIVE_TRIGGERS;
    struct hf_slice limit = d->max_bytes != 0 ? NUMBER(d->max_bytes) : W("-");

    if (l->is_json) {
        hf_buf_put(&l->rows, ",", l->rows.len != 0);
        hf_json_put(&l->rows, HF_JSON_OBJECT(JSON("name", d->name), JSON("bytes", d->bytes),
                                             JSON_OR_NULL(d->max_bytes != 0, "max-bytes", d->max_bytes),
                                             JSON_IF(has_commands, "commands", commands),
                                             JSON_IF(is_recursive, "recursive-triggers", "on")));
    } else {
        hf_buf_printf(&l->rows, "%s\t%" PRIu64 "\t%.*s%s%s%s\n", d->name, d->bytes, (int)limit.len, limit.ptr,
                      has_commands ? "\tcommands=" : "", has_commands ? commands : "",
                      is_recursive ? "\trecursive-triggers=on" : "");
    }
}

static bool add_stored(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    const struct listing *l = data;
    char text[HF_TOOL_SQL_DATABASE_SIZE];

    snprintf(text, sizeof text, "%.*s", (int)name.len, name.ptr);
    if (hf_pages_name_is_valid(name) && hf_slots_have(l->slots, hf_hash_slot(name)) &&
        hf_glob_match(W(l->pattern), name, false))
        add_row(data, &(struct hf_tool_sql_database){text, (uint64_t)info->state.n_pages * HF_PAGE_SIZE,
                                                     info->max_bytes, info->options, NULL});
    return true;
}

static bool list_part(void *data, const struct hf_state_part *part)
{
    struct listing *l = data;
    const char *why = "";

    l->slots = &part->slots;
    hf_store_pages_visit(hf_show_store(part->show), W(""), add_stored, l);
    return hf_store_error(hf_show_store(part->show), &why) == 0 || hf_tool_fail(false, "%s", why);
}

static int list_stored(const struct call *c, struct listing *l)
{
    struct hf_state_input in = {.from = c->copy.from, .replay = c->copy.replay, .needs_store = true};

    in.from.archive = c->operands[2];
    in.from.is_quiet = c->migrate.is_quiet;
    return hf_tool_visit_states(&in, false, list_part, l);
}

static int run_list(struct call *c)
{
    struct listing l = {.pattern = c->operands[1] ? c->operands[1] : "*", .is_json = c->tool->style == HF_TOOL_JSON};
    int code;

    if (c->operands[2] && hf_tool_refuses_tenant(c->tool, "the databases of a file"))
        return HF_TOOL_USAGE;
    if (!c->operands[2] && needs_stored_state(c))
        return hf_tool_fail(HF_TOOL_USAGE, "these options need a backup or an archive after the pattern");
    hf_buf_printf(&l.rows, "%s", l.is_json ? "" : "NAME\t>       BYTES\t>   MAX-BYTES\n");
    code = c->operands[2] ? list_stored(c, &l) : hf_tool_list_sql_databases(c->tool, l.pattern, add_row, &l);
    if (code == HF_TOOL_OK && l.is_json)
        printf("[%.*s]\n", (int)l.rows.len, (const char *)l.rows.data);
    else if (code == HF_TOOL_OK)
        hf_table_print(&l.rows);
    else if (*c->tool->client.why)
        hf_tool_error("%s", c->tool->client.why);
    hf_buf_free(&l.rows);
    return code;
}

/* ---- changes --------------------------------------------------------------------------------------------- */

/* The cluster copies all pages of the source, and a user of the extension could read the deleted rows in them. */
static void erase_deleted_rows(struct call *c)
{
    struct hf_tool_request r = {0};
    bool is_answered;

    hf_tool_allow_long_replies(c->tool, COPY_S);
    hf_tool_add_sql(&r, c->operands[1], WORDS(W("SQL.EXEC"), W("VACUUM")));
    is_answered = hf_tool_send(c->tool, &r, HF_TOOL_ALWAYS) == HF_TOOL_ANSWERED;
    if (!is_answered || hf_tool_is_error(r.replies[0], NULL))
        hf_tool_error("warning: the copy has the deleted rows of its source until you run VACUUM in it: %s",
                      is_answered ? r.replies[0]->str : c->tool->client.why);
    hf_tool_request_free(&r);
}

static int run_change(struct call *c)
{
    struct hf_slice words[11] = {W("SQL.DATABASE"), W(c->operands[0]), W(c->operands[1])};
    struct hf_slice max_bytes = NUMBER(c->copy.max_bytes);
    size_t n = 3;
    int code;

    if (c->copy.source) {
        words[n++] = W("FROM");
        words[n++] = W(c->copy.source);
        hf_tool_allow_long_replies(c->tool, COPY_S);
    }
    if (c->max_bytes) {
        words[n++] = W("MAXBYTES");
        words[n++] = max_bytes;
    }
    n += hf_tool_sql_option_words(c->copy.switches.on, c->copy.switches.off, words + n);
    code = hf_tool_change_sql_database(c->tool, words, n);
    if (code == HF_TOOL_OK && c->copy.source)
        erase_deleted_rows(c);
    if (code == HF_TOOL_OK)
        printf(c->tool->style == HF_TOOL_JSON ? "\"OK\"\n" : "OK\n");
    return code;
}

static int create(struct call *c)
{
    bool is_stored = c->operands[2] || hf_moment_is_given(&c->copy.from), has_shards = false;

    if (hf_tool_refuses_tenant(c->tool, "database create"))
        return HF_TOOL_USAGE;
    if (is_stored && !c->copy.source)
        return hf_tool_fail(HF_TOOL_USAGE, "--from must name the database to copy");
    if (!is_stored && needs_stored_state(c))
        return hf_tool_fail(HF_TOOL_USAGE, "these options need a backup, an archive or a moment");
    if (!is_stored && c->copy.source) {
        if (!hf_tool_open(c->tool))
            return HF_TOOL_NO_SERVER;
        has_shards = hf_tool_has_shards(c->tool);
    }
    if (!is_stored && !has_shards)
        return run_change(c);
    c->tool->sql_database = c->operands[1];
    c->copy.from.archive = c->operands[2];
    c->copy.from.is_quiet = c->migrate.is_quiet;
    return is_stored ? hf_import_copy(c->tool, &c->copy) : hf_import_copy_current(c->tool, &c->copy);
}

static int run_create(struct call *c)
{
    bool has_chosen = (c->copy.switches.on | c->copy.switches.off) & HF_PAGES_DISCARDS_COMMANDS;
    int code = create(c);

    if (code == HF_TOOL_OK && c->copy.source && !has_chosen)
        hf_import_protect_source(c->tool, c->operands[1]);
    return code;
}

static int run_drop(struct call *c)
{
    if (hf_tool_refuses_tenant(c->tool, "database drop"))
        return HF_TOOL_USAGE;
    if (!c->is_confirmed &&
        !hf_tool_confirm("All tables of the database will be deleted. Type its name:", c->operands[1]))
        return HF_TOOL_USAGE;
    return run_change(c);
}

static int run_link(struct call *c)
{
    return database_link(c->tool, c->operands[1], c->operands[2], !c->is_unchecked);
}

static int fail_usage(const char *name, const char *usage)
{
    fprintf(stderr, "usage: holdfast database %s %s\n", name, usage);
    return HF_TOOL_USAGE;
}

#define MIGRATE_USAGE                                                                                                  \
    "[--tenants] PATTERN FILE|DIRECTORY... [--code FILE [--label TEXT]] [--dry-run] [--record-only] [--jobs N]"

static int run_migrate(struct call *c)
{
    if (!c->migrate.code && (!c->operands[2] || c->migrate.label))
        return fail_usage("migrate", MIGRATE_USAGE);
    if (c->migrate.jobs == 0)
        c->migrate.jobs = MIGRATE_JOBS_DEFAULT;
    return database_migrate(c->tool, &c->migrate, c->operands[1], c->operands + 2);
}

static int run_code(struct call *c)
{
    if (c->shown && c->deployed != 0)
        return hf_tool_fail(HF_TOOL_USAGE, "--show and --deploy cannot be combined");
    if (c->deployed != 0)
        return database_deploy_again(c->tool, c->operands[1], c->deployed);
    return c->shown ? database_show_code(c->tool, c->operands[1], c->shown)
                    : database_list_code(c->tool, c->operands[1]);
}

static int run_notices(struct call *c)
{
    return database_notices(c->tool, c->migrate.selects_tenants, c->operands[1] ? c->operands[1] : "*");
}

static int run_dismiss(struct call *c)
{
    return database_dismiss(c->tool, c->migrate.selects_tenants, c->operands[1], c->operands[2]);
}

/* ---- the command line ------------------------------------------------------------------------------------ */

#define PROPERTIES "[--max-bytes SIZE] [--commands run|discard] [--recursive-triggers on|off]"

/* Groups of options. */
enum { PROPERTY = 1, COPY = 2, STATE = 4, CONFIRMATION = 8, MIGRATION = 16, TENANTS = 32, CHECK = 64, VERSION = 128 };

static const struct command {
    const char *name, *usage;
    int n_min, n_max; /* operands */
    bool has_name;
    unsigned allowed, required;
    int (*run)(struct call *c);
} commands[] = {
    {"list", "[PATTERN [FILE|ARCHIVE]]", 0, 2, false, STATE, 0, run_list},
    {"create", "NAME " PROPERTIES " [--from SOURCE [FILE|ARCHIVE] [--at TIME | --index N | --before N]]", 1, 2, true,
     PROPERTY | COPY | STATE, 0, run_create},
    {"alter", "NAME " PROPERTIES, 1, 1, true, PROPERTY, PROPERTY, run_change},
    {"link", "NAME PATH [--no-check]", 2, 2, true, CHECK, 0, run_link},
    {"drop", "NAME [--yes]", 1, 1, true, CONFIRMATION, 0, run_drop},
    {"migrate", MIGRATE_USAGE, 1, INT32_MAX, false, MIGRATION | TENANTS, 0, run_migrate},
    {"code", "NAME [--show N|current | --deploy N]", 1, 1, true, VERSION, 0, run_code},
    {"notices", "[--tenants] [PATTERN]", 0, 1, false, TENANTS, 0, run_notices},
    {"dismiss", "[--tenants] PATTERN [TRIGGER]", 1, 2, false, TENANTS, 0, run_dismiss},
};

static int run(struct call *c)
{
    unsigned given = (c->max_bytes || c->copy.switches.on || c->copy.switches.off ? PROPERTY : 0) |
                     (c->copy.source ? COPY : 0) | (needs_stored_state(c) ? STATE : 0) |
                     (c->is_confirmed ? CONFIRMATION : 0) | (c->migrate.selects_tenants ? TENANTS : 0) |
                     (c->is_unchecked ? CHECK : 0) | (c->shown || c->deployed != 0 ? VERSION : 0) |
                     (c->migrate.code || c->migrate.label ? MIGRATION : 0) |
                     (c->migrate.is_dry || c->migrate.only_records || c->migrate.jobs != 0 ? MIGRATION : 0);
    int n = 0;

    if (c->migrate.selects_tenants && c->tool->tenant)
        return hf_tool_fail(HF_TOOL_USAGE, "--tenant and --tenants cannot be combined");
    while (c->operands[0] && c->operands[n + 1])
        n++;
    for (const struct command *k = commands; c->operands[0] && k < commands + sizeof commands / sizeof *k; k++) {
        if (strcmp(c->operands[0], k->name) != 0)
            continue;
        if (n < k->n_min || n > k->n_max || (given & ~k->allowed) != 0 || (k->required & ~given) != 0)
            return fail_usage(k->name, k->usage);
        if ((k->has_name && !hf_tool_check_sql_database(c->operands[1])) || !hf_tool_default_server(c->tool))
            return HF_TOOL_USAGE;
        return k->run(c);
    }
    return HF_OPTIONS_FAIL_SUBCOMMAND("database", c->operands[0], commands);
}

static bool take_size(const struct hf_option *option, char *text)
{
    uint64_t *bytes = option->data;

    return (hf_parse_bytes(text, bytes) && *bytes <= INT64_MAX) ||
           hf_tool_fail(false, "%s must be a size such as 500000 or 100mb, not '%s'", option->name, text);
}

struct choice {
    struct hf_pages_switches *switches;
    uint8_t bit;
    const char *on, *off;
};

static bool take_choice(const struct hf_option *option, char *text) // NOLINT(readability-non-const-parameter)
{
    const struct choice *c = option->data;
    bool is_on = hf_slice_is(W(text), c->on);

    if (!is_on && !hf_slice_is(W(text), c->off))
        return hf_tool_fail(false, "%s must be %s, not '%s'", option->name, option->needs, text);
    *(is_on ? &c->switches->on : &c->switches->off) |= c->bit;
    *(is_on ? &c->switches->off : &c->switches->on) &= (uint8_t)~c->bit;
    return true;
}

int hf_tool_database(struct hf_tool *tool, int argc, char **argv)
{
    struct call c = {.tool = tool, .operands = hf_calloc((size_t)argc + 3, sizeof *c.operands)};
    const struct hf_option options[] = {
        {"--max-bytes", .needs = "a size", .text = &c.max_bytes, .take = take_size, .data = &c.copy.max_bytes},
        {"--from", .needs = "the name of a SQL database", .text = &c.copy.source, .take = hf_tool_take_sql_database},
        {"--commands", .needs = "run or discard", .take = take_choice,
         .data = &(struct choice){&c.copy.switches, HF_PAGES_DISCARDS_COMMANDS, "discard", "run"}},
        {"--recursive-triggers", .needs = "on or off", .take = take_choice,
         .data = &(struct choice){&c.copy.switches, HF_PAGES_RECURSIVE_TRIGGERS, "on", "off"}},
        {"--tmp", .text = &c.copy.replay.tmp},
        {"--yes", .flag = &c.is_confirmed},
        {"--no-check", .flag = &c.is_unchecked},
        {"--tenants", .flag = &c.migrate.selects_tenants},
        {"--code", .needs = "a file", .text = &c.migrate.code},
        {"--label", .text = &c.migrate.label},
        {"--show", .needs = "a version", .text = &c.shown},
        {"--deploy", .number = &c.deployed, .low = 1, .high = INT64_MAX},
        {"--dry-run", .flag = &c.migrate.is_dry},
        {"--record-only", .flag = &c.migrate.only_records},
        {"--jobs", .number = &c.migrate.jobs, .low = 1, .high = MIGRATE_JOBS_MAX},
        {"--quiet", .flag = &c.migrate.is_quiet},
        HF_MOMENT_OPTIONS(&c.copy.from),
        HF_REPLAY_MEMORY_OPTION(&c.copy.replay),
        {0},
    };
    int code = HF_TOOL_USAGE;

    if (hf_options_parse(tool, options, argc, argv, print_help, c.operands, argc, &code))
        code = run(&c);
    hf_free(c.operands);
    return code;
}
