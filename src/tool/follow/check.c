/* check.c: `holdfast import --check`, which reports before a move what will not work. See compare.h. */
#include "follow/compare.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/command.h"
#include "command/redis.h"
#include "follow/side.h"
#include "local/local.h"
#include "tool/info.h"
#include "tool/json.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#define DATABASES         16u
#define VALUE_BYTES_MAX   (512u << 20)
#define BACKLOG_BYTES_MIN (16u << 20)
#define BACKLOG_SECONDS   60u /* a break that the backlog should cover */

enum level { WARNING, ERROR };

/* The shards of a Redis Cluster share a finding if they have the same subject. */
struct finding {
    enum level level;
    char *subject, *text;
    const char *unit; /* of the count, in the singular; NULL = none */
    uint64_t count;
};

struct check {
    struct side side;
    redisReply *info;
    uint64_t version; /* of Redis, as 702 for 7.2 */
    struct finding *findings;
    size_t n;
    bool is_quiet;
};

static char *printable(const char *text)
{
    struct hf_buf out = {0};

    hf_tool_put_printable(&out, hf_slice_str(text));
    hf_buf_put_u8(&out, 0);
    return (char *)out.data;
}

/* The subject is `kind` followed by `name`. The result is valid until the next call. */
__attribute__((format(printf, 5, 6))) static struct finding *report(struct check *c, enum level level, const char *kind,
                                                                    const char *name, const char *format, ...)
{
    char text[HF_WHY_BYTES], *subject;
    va_list args;

    snprintf(text, sizeof text, "%s %s", kind, name);
    subject = printable(text);
    for (size_t i = 0; i < c->n; i++) {
        if (strcmp(c->findings[i].subject, subject) == 0) {
            hf_free(subject);
            return &c->findings[i];
        }
    }
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    c->findings = hf_realloc(c->findings, (c->n + 1) * sizeof *c->findings);
    c->findings[c->n] = (struct finding){.level = level, .subject = subject, .text = printable(text)};
    return &c->findings[c->n++];
}

static void count(struct finding *f, uint64_t n, const char *unit)
{
    f->count += n;
    f->unit = unit;
}

/* Returns NULL, with a warning, if the source refuses the command. */
static redisReply *query(struct check *c, int type, const char *command, const char *topic)
{
    redisReply *reply = side_call(&c->side, command);

    if (!reply || reply->type == type)
        return reply;
    report(c, WARNING, "unchecked", topic, "the source refused %s: %s", command,
           (const char *)hf_tool_bytes(reply).ptr);
    freeReplyObject(reply);
    return NULL;
}

/* ---- commands -------------------------------------------------------------------------------------------- */

static bool has_flag(const redisReply *info, const char *flag)
{
    const redisReply *row = info && info->elements == 1 ? info->element[0] : NULL;

    for (size_t i = 0; row && row->elements > 2 && i < row->element[2]->elements; i++)
        if (hf_slice_is(hf_tool_bytes(row->element[2]->element[i]), flag))
            return true;
    return false;
}

static void check_command(struct check *c, char *name, uint64_t calls)
{
    /* Redis servers send these to each other. */
    static const char *const internal[] = {"psync", "replconf", "sync", "restore-asking"};
    const struct hf_command *row = hf_command_find_full(hf_slice_str(name));
    const char *alternative = hf_redis_alternative(hf_slice_str(name));
    redisReply *info;

    for (size_t i = 0; i < sizeof internal / sizeof internal[0]; i++)
        if (strcmp(name, internal[i]) == 0)
            return;
    if (calls == 0 || (row && strcmp(name, "debug") != 0))
        return;
    if (row) /* Redis does not count the subcommands of DEBUG. */
        alternative = "only DEBUG SLEEP, SET-ACTIVE-EXPIRE and DIGEST exist";
    info = side_call(&c->side, "COMMAND INFO %s", name);
    for (char *at = name; *at; at++)
        *at = (char)(*at == '|' ? ' ' : *at >= 'a' && *at <= 'z' ? *at - 'a' + 'A' : *at);
    /* Operators run administrative commands, and applications normally do not. */
    count(report(c, has_flag(info, "admin") ? WARNING : ERROR, "command", name, "not supported%s%s",
                 alternative ? "; " : "", alternative ? alternative : ""),
          calls, "call");
    freeReplyObject(info);
}

static void check_commands(struct check *c)
{
    redisReply *stats = query(c, REDIS_REPLY_STRING, "INFO commandstats", "commands");

    for (char *at = stats ? stats->str : NULL, *end; at && (at = strstr(at, "\ncmdstat_")); at = end + 1) {
        if (!(end = strstr(at, ":calls=")))
            break;
        *end = '\0';
        check_command(c, at + strlen("\ncmdstat_"), strtoull(end + strlen(":calls="), NULL, 10));
    }
    freeReplyObject(stats);
}

/* ---- data ------------------------------------------------------------------------------------------------ */

/* Returns whether the source may have keys of a type that Holdfast lacks. */
static bool check_modules(struct check *c)
{
    redisReply *list = query(c, REDIS_REPLY_ARRAY, "MODULE LIST", "modules");
    bool has_other_types = !list || c->version >= 800;

    for (size_t i = 0; list && i < list->elements; i++) {
        const char *name = hf_tool_text(list->element[i], "name");

        /* These are built into Valkey and Redis. */
        if (strcmp(name, "lua") == 0 || strcmp(name, "vectorset") == 0)
            continue;
        report(c, WARNING, "module", name, "Holdfast has no modules; its commands and keys are listed if in use");
        has_other_types = true;
    }
    freeReplyObject(list);
    return has_other_types;
}

static void check_type(struct check *c, struct hf_slice key, const char *type)
{
    static const char *const known[] = {"", "string", "list", "set", "zset", "hash", "stream"};
    struct hf_buf quoted = {0};

    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (strcmp(type, known[i]) == 0)
            return;
    hf_tool_print_quoted(&quoted, (const char *)key.ptr, key.len);
    count(report(c, ERROR, "type", type, "not supported, so the move stops at a key such as %.*s", (int)quoted.len,
                 (const char *)quoted.data),
          1, "key");
    hf_buf_free(&quoted);
}

static void check_types(struct check *c, uint32_t database, struct hf_tool_progress *progress)
{
    struct hf_buf names = {0};
    uint64_t cursor = 0;

    while (side_select(&c->side, database) && side_scan(&c->side, &cursor, &names)) {
        size_t n;
        struct hf_slice *keys = side_split_names(&names, &n);
        struct summary *found = hf_calloc(n + 1, sizeof *found);

        if (side_summarize(&c->side, keys, n, false, found))
            for (size_t i = 0; i < n; i++)
                check_type(c, keys[i], found[i].type);
        side_advance(progress, n);
        hf_free(found);
        hf_free(keys);
        names.len = 0;
        if (cursor == 0)
            break;
    }
    hf_buf_free(&names);
}

static bool may_scan(struct check *c)
{
    static const char *const commands[] = {"SCAN 0 COUNT 1", "TYPE key", "PTTL key"};
    bool may = true;

    for (size_t i = 0; may && i < sizeof commands / sizeof commands[0]; i++) {
        redisReply *reply = side_call(&c->side, commands[i]);

        may = reply && !hf_tool_is_error(reply, "NOPERM") && !hf_tool_is_error(reply, "ERR unknown");
        if (reply && !may)
            report(c, WARNING, "unchecked", "types", "the source refused %s: %s", commands[i], reply->str);
        freeReplyObject(reply);
    }
    return may;
}

static void check_data(struct check *c)
{
    bool scans = check_modules(c) && may_scan(c);
    struct hf_tool_progress progress;
    struct hf_buf databases = {0};
    uint64_t n_keys = 0;

    (void)side_list_databases(&c->side, &databases, &n_keys);
    hf_tool_progress_begin(&progress, "checking types", n_keys, false, c->is_quiet || !scans);
    progress.unit = "keys";
    for (size_t i = 0; i < databases.len; i += 4) {
        uint32_t database = hf_load_u32(databases.data + i);
        char name[16];

        snprintf(name, sizeof name, "%" PRIu32, database);
        if (database >= DATABASES)
            report(c, ERROR, "database", name,
                   "it has keys, and Holdfast has only databases 0 to %u; use MOVE or SWAPDB", DATABASES - 1);
        if (scans)
            check_types(c, database, &progress);
    }
    hf_tool_progress_end(&progress);
    hf_buf_free(&databases);
}

/* ---- settings -------------------------------------------------------------------------------------------- */

static void check_settings(struct check *c)
{
    /* Settings that applications depend on, with the value at which they have no effect. */
    static const char *const copied[][2] = {{"notify-keyspace-events", ""},
                                            {"timeout", "0"},
                                            {"unixsocket", ""},
                                            {"tls-port", "0"},
                                            {"maxclients", "10000"}};
    redisReply *all = query(c, REDIS_REPLY_ARRAY, "CONFIG GET *", "settings");
    uint64_t limit = hf_info_number(c->info, "maxmemory");
    char policy[32];

    hf_info_text(c->info, "maxmemory_policy", policy, sizeof policy);
    if (limit != 0)
        report(c, WARNING, "setting", "maxmemory",
               "%" PRIu64 " with the policy %s; a move copies neither, so set both after the cut-over. Holdfast counts "
               "only keys and values, so the same limit holds more keys",
               limit, policy);
    for (size_t i = 0; all && i < sizeof copied / sizeof copied[0]; i++) {
        const char *value = hf_tool_text(all, copied[i][0]);

        if (*value && strcmp(value, copied[i][1]) != 0)
            report(c, WARNING, "setting", copied[i][0], "\"%s\"; a move does not copy it, so set it in Holdfast",
                   value);
    }
    if (all && strtoull(hf_tool_text(all, "proto-max-bulk-len"), NULL, 10) > VALUE_BYTES_MAX)
        report(c, WARNING, "setting", "proto-max-bulk-len", "Holdfast accepts values of at most 512 MiB");
    freeReplyObject(all);
}

static void check_uncopied(struct check *c)
{
    redisReply *users = side_call(&c->side, "ACL USERS");

    if (users && users->elements > 1)
        report(c, WARNING, "ACL", "users", "a move does not copy them; create them in Holdfast with ACL SETUSER");
    if (hf_info_number(c->info, "number_of_cached_scripts") != 0)
        report(c, WARNING, "cached", "scripts",
               "a move does not copy them; clients must send a script again when EVALSHA returns NOSCRIPT");
    freeReplyObject(users);
}

/* ---- replication ----------------------------------------------------------------------------------------- */

/* The command has an invalid argument, so a server that permits it does nothing. */
static void check_right(struct check *c, enum level level, const char *name, const char *command, const char *step)
{
    redisReply *reply = side_call(&c->side, command);

    if (hf_tool_is_error(reply, "NOPERM"))
        report(c, level, "permission", name, "%s needs it, and the user lacks it", step);
    else if (reply && (hf_tool_is_error(reply, "ERR unknown") || hf_tool_is_error(reply, "NOMASTERLINK")))
        report(c, level, "permission", name, "%s needs it, and the source returns: %s", step, reply->str);
    freeReplyObject(reply);
}

static void check_replication(struct check *c)
{
    uint64_t backlog = hf_info_number(c->info, "repl_backlog_size"), wanted;
    char text[32];

    if (c->version < 602)
        report(c, ERROR, "source", "version", "--follow needs Redis 6.2 or later; import a dump.rdb instead");
    if (hf_slice_is(hf_info_field(c->info, "role"), "slave"))
        report(c, WARNING, "source", "role", "it is a replica; the cut-over needs the primary");
    /* Before Redis 7.0 an invalid offset starts a full synchronization, so only the name can be tested. */
    check_right(c, ERROR, "+psync", c->version >= 700 ? "PSYNC ? check" : "PSYNC", "--follow");
    check_right(c, ERROR, "+replconf", "REPLCONF check", "--follow");
    check_right(c, WARNING, "+client|pause", "CLIENT PAUSE check", "--cut-over");

    hf_info_text(c->info, "instantaneous_input_kbps", text, sizeof text);
    wanted = strtoull(text, NULL, 10) * 1024 * BACKLOG_SECONDS;
    if (wanted < BACKLOG_BYTES_MIN)
        wanted = BACKLOG_BYTES_MIN;
    if (backlog < wanted)
        report(c, WARNING, "setting", "repl-backlog-size",
               "an interruption that outlasts the backlog causes a new full load; raise it from %" PRIu64
               "mb to %" PRIu64 "mb",
               backlog >> 20, wanted >> 20);
}

/* ---- the report ------------------------------------------------------------------------------------------ */

static bool check_server(struct check *c, const struct hf_upstream *source, const char *server)
{
    char version[32], *rest;

    if (side_open_source(&c->side, source, server) && (c->info = side_expect(&c->side, REDIS_REPLY_STRING, "INFO"))) {
        hf_info_text(c->info, "redis_version", version, sizeof version);
        c->version = 100 * strtoull(version, &rest, 10);
        c->version += *rest ? strtoull(rest + 1, NULL, 10) : 0;
        check_commands(c);
        check_data(c);
        check_settings(c);
        check_uncopied(c);
        check_replication(c);
        freeReplyObject(c->info);
    }
    hf_tool_disconnect(&c->side.tool);
    return c->side.exit == HF_TOOL_OK;
}

static int compare_findings(const void *a, const void *b)
{
    const struct finding *x = a, *y = b;

    return x->level != y->level ? (int)y->level - (int)x->level : strcmp(x->subject, y->subject);
}

static const char *plural(uint64_t n)
{
    return n == 1 ? "" : "s";
}

static int print_report(struct check *c, bool is_json)
{
    json_t *findings = is_json ? json_array() : NULL;
    size_t errors = 0;

    if (c->n != 0)
        qsort(c->findings, c->n, sizeof *c->findings, compare_findings);
    for (size_t i = 0; i < c->n; i++) {
        const struct finding *f = &c->findings[i];
        const char *level = f->level == ERROR ? "error" : "warning";

        errors += f->level == ERROR;
        if (is_json) {
            json_array_append_new(findings, HF_JSON_OBJECT(JSON("level", level), JSON("subject", f->subject),
                                                           JSON("text", f->text), JSON("count", f->count)));
            continue;
        }
        printf("%s: %s", level, f->subject);
        if (f->unit)
            printf(" (%" PRIu64 " %s%s)", f->count, f->unit, plural(f->count));
        printf(": %s\n", f->text);
    }
    if (is_json)
        hf_json_print(
            HF_JSON_OBJECT(JSON("findings", findings), JSON("errors", errors), JSON("warnings", c->n - errors)));
    else
        printf("%zu error%s, %zu warning%s\n", errors, plural(errors), c->n - errors, plural(c->n - errors));
    return errors == 0 ? HF_TOOL_OK : HF_TOOL_FAILED;
}

int follow_check(const struct hf_tool *tool, const struct hf_upstream *source, bool is_quiet)
{
    struct hf_upstream_shards shards = {0};
    struct check c = {.is_quiet = is_quiet};
    char why[HF_WHY_BYTES];
    int code;

    hf_commands_init();
    if (!hf_upstream_find_shards(source, &shards, why, sizeof why))
        side_fail(&c.side, HF_TOOL_NO_SERVER, "%s", why);
    for (size_t i = 0; i < shards.n && check_server(&c, source, shards.shard[i].server); i++)
        continue;
    code = c.side.exit != HF_TOOL_OK ? c.side.exit : print_report(&c, tool->style == HF_TOOL_JSON);
    for (size_t i = 0; i < c.n; i++) {
        hf_free(c.findings[i].subject);
        hf_free(c.findings[i].text);
    }
    hf_free(c.findings);
    hf_upstream_free_shards(&shards);
    return code;
}
