/* redisdoc.c: prints docs/reference/redis-commands.md, which lists every command of Redis 8 and whether Holdfast
 * supports it. The names come from command/redis.h, and the command table determines what is supported. This file
 * describes the differences and the reasons for omissions; a missing command without a reason is a fatal error. */
#include "docgen/redisdoc.h"
#include "base/util.h"
#include "command/command.h"
#include "command/redis.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NOT_YET "not yet"

/* The first one that names a command counts; "*" at the end stands for anything. */
static const struct {
    const char *names, *text;
} answers[] = {
    {"incrbyfloat hincrbyfloat", "uses exact decimal arithmetic"},
    {"client|no-evict client|no-touch", "accepted, without effect"},
    {"object|freq object|idletime",
     "always an error: the time and number of accesses are not recorded, since each read "
     "would have to go through the log"},
    {"object|refcount", "always 1"},
    {"memory|usage", "an estimate"},
    {"latency|history latency|latest latency|reset",
     "always empty; see `SLOWLOG` and the [metrics](../operate/monitoring.md)"},
    {"slowlog|get", "reports the time from request to reply"},
    {"wait", "returns at once: a majority has every acknowledged write"},
    {"unlink", "the same as `DEL`"},
    {"lastsave", "the last commit of the state database"},
    {"readonly readwrite", "set the [read level](../use/consistency.md) to `session` and back"},
    {"config|rewrite", "nothing to do: every change is saved"},
    {"debug", "only `SLEEP`, `SET-ACTIVE-EXPIRE` and `DIGEST`"},
    {"module|list", "always empty"},
    {"shutdown", "always stops cleanly; options have no effect"},
    {"xtrim", "`~` trims exactly, too"},
    {"script|debug", "no: it stops the server at each line"},
    {"eval* fcall* function* script*", NOT_YET},
    {"client|tracking",
     "on every node, across any failure: see [caches in clients](../use/messages.md#caches-in-clients)"},
    {"client|pause client|unpause", "no: a planned [leader change](../operate/operations.md) needs no pause"},
    {"asking", "accepted, without effect, on the port of [`cluster-listen`](../use/clients.md)"},
    {"cluster cluster|countkeysinslot cluster|help cluster|info cluster|keyslot cluster|myid cluster|nodes "
     "cluster|shards cluster|slots",
     "on the port of [`cluster-listen`](../use/clients.md): one range of slots, owned by the leader"},
    {"cluster|* trimslots restore-asking", "no: all nodes have all keys, so no slots move"},
    {"migrate", "no: `DUMP` and `RESTORE` move single keys, and `holdfast import` reads whole files"},
    {"monitor",
     "no: it shows the keys and values of all clients to one, and slows all of them down; see `SLOWLOG`, `INFO "
     "commandstats` and the [metrics](../operate/monitoring.md)"},
    {"hotkeys*", "no: see `INFO commandstats` and the [metrics](../operate/monitoring.md)"},
    {"latency|* memory|*", "no: see the [metrics](../operate/monitoring.md)"},
    {"bgrewriteaof bgsave save waitaof",
     "no: a majority has every acknowledged write on disk; use `holdfast backup` for copies"},
    {"failover replicaof slaveof psync replconf sync",
     "no: the nodes elect their leader; `holdfast transfer` changes it"},
    {"module*", "no: there are no modules"},
    {"xidmprecord", "no: Redis uses it only in its own files"},
    {"pfdebug pfselftest", "no: these test Redis itself"},
    {"ar*", "no: arrays are specific to Redis 8.8; lists and hashes can do the same"},
    {"v*", "no: there is no vector similarity search"},
};

static bool is_named(const char *names, const char *name)
{
    size_t len = strlen(name);

    while (*names) {
        size_t n = strcspn(names, " ");
        struct hf_slice pattern = hf_slice(names, n);

        if (hf_glob_match(pattern, hf_slice(name, len), false))
            return true;
        names += n + (names[n] == ' ');
    }
    return false;
}

static const char *answer_to(const char *name, bool is_there)
{
    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
        const char *text = answers[i].text;
        bool is_missing = strcmp(text, NOT_YET) == 0 || strncmp(text, "no:", 3) == 0;

        if (is_missing != is_there && is_named(answers[i].names, name))
            return text;
    }
    return is_there ? "yes" : NULL;
}

static bool is_there(const char *name)
{
    const char *bar = strchr(name, '|');
    const struct hf_command *c = hf_command_find(hf_slice(name, bar ? (size_t)(bar - name) : strlen(name)));

    for (c = c && bar ? c->subcommands : c; c && bar && c->name; c++)
        if (strcmp(c->name, name) == 0)
            return true;
    return c && !bar;
}

static void put_name(struct hf_buf *out, const char *name)
{
    hf_buf_printf(out, "`");
    for (; *name; name++)
        hf_buf_put_u8(out, *name == '|' ? ' ' : (uint8_t)toupper((unsigned char)*name));
    hf_buf_printf(out, "`");
}

/* Names with the same answer share a row, which stands where the first of them would. */
static void put_group(struct hf_buf *out, const char *title, const char *names)
{
    char *words = strdup(names), *name[200];
    const char *answer[200];
    size_t n = 0;

    if (!words)
        abort();
    for (char *save = NULL, *w = strtok_r(words, " ", &save); w && n < 200; w = strtok_r(NULL, " ", &save)) {
        name[n] = w;
        answer[n] = answer_to(w, is_there(w));
        if (!answer[n++]) {
            fprintf(stderr, "redisdoc.c has no answer to %s\n", w);
            exit(1);
        }
    }
    hf_buf_printf(out, "\n## %s\n\n| Commands | Holdfast |\n| --- | --- |\n", title);
    for (size_t i = 0; i < n; i++) {
        const char *text = answer[i];

        if (!text)
            continue;
        hf_buf_printf(out, "| ");
        for (size_t k = i; k < n; k++) {
            if (!answer[k] || strcmp(answer[k], text) != 0)
                continue;
            if (k != i)
                hf_buf_printf(out, ", ");
            put_name(out, name[k]);
            answer[k] = NULL;
        }
        hf_buf_printf(out, " | %s |\n", text);
    }
    free(words);
}

void redisdoc_markdown(struct hf_buf *out)
{
    hf_buf_printf(
        out,
        "# Commands of Redis 8\n\n"
        "This page is generated from the command table of the server (`src/programs/docgen/redisdoc.c`); do not edit "
        "it. \"Yes\" means that replies and errors are those of Redis. "
        "[redis-compatibility.md](../use/redis-compatibility.md) describes differences that concern many "
        "commands, and [commands.md](commands.md) lists Holdfast's own commands.\n");
    for (const struct hf_redis_group *group = hf_redis_groups; group->title != NULL; group++)
        put_group(out, group->title, group->names);
}
