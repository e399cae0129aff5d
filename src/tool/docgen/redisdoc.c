/* redisdoc.c: prints docs/reference/redis-commands.md, which lists every command of Redis 8 and whether Holdfast
 * supports it. The names come from command/redis.h, and the command table determines what is supported. This file
 * describes the differences; a missing command without an alternative (hf_redis_alternative) is a fatal error. */
#include "docgen/redisdoc.h"
#include "base/util.h"
#include "command/command.h"
#include "command/redis.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The first one that names a command counts; "*" at the end stands for anything. */
static const struct {
    const char *names, *text;
} answers[] = {
    {"incrbyfloat hincrbyfloat", "uses exact decimal arithmetic"},
    {"client|no-evict", "accepted, without effect"},
    {"client|no-touch", "applies to reads outside transactions"},
    {"object|freq", "approximate; an error in scripts and transactions"},
    {"object|idletime", "approximate; 0 without an LRU policy, and in scripts and transactions"},
    {"object|refcount", "always 1"},
    {"memory|usage memory|stats", "sizes as [maxmemory](../use/caching.md) counts them"},
    {"latency|history latency|latest latency|reset",
     "always empty; see `SLOWLOG` and the [metrics](../operate/monitoring.md)"},
    {"slowlog|get", "reports the time from request to reply"},
    {"client|pause client|unpause", "for the [whole cluster](../use/redis-compatibility.md#pausing-clients)"},
    {"monitor", "the commands of [this node's clients](../use/redis-compatibility.md#monitor)"},
    {"wait waitaof", "returns immediately: a majority has every acknowledged write"},
    {"unlink", "the same as `DEL`"},
    {"lastsave", "the last commit of the state database"},
    {"readonly readwrite", "set the [read level](../use/consistency.md) to `session` and back"},
    {"config|rewrite", "nothing to do: every change is saved"},
    {"debug", "only `SLEEP`, `SET-ACTIVE-EXPIRE` and `DIGEST`"},
    {"module|list", "always empty"},
    {"shutdown", "always stops cleanly; options have no effect"},
    {"xtrim", "`~` trims exactly, too"},
    {"client|tracking",
     "on every node, across any failure: see [caches in clients](../use/messages.md#caches-in-clients)"},
    {"asking", "accepted, without effect, on the port of [`cluster-listen`](../use/clients.md)"},
    {"cluster cluster|*",
     "on the port of [`cluster-listen`](../use/clients.md): the slots of each shard, owned by its leader"},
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

static const char *note_on(const char *name)
{
    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++)
        if (is_named(answers[i].names, name))
            return answers[i].text;
    return "yes";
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
        answer[n] = hf_command_find_full(hf_slice_str(w)) ? note_on(w) : hf_redis_alternative(hf_slice_str(w));
        if (!answer[n++]) {
            fprintf(stderr, "redis_missing.c has no alternative to %s\n", w);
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
        hf_buf_printf(out, " | %s%s |\n", hf_command_find_full(hf_slice_str(name[i])) ? "" : "no: ", text);
    }
    free(words);
}

void redisdoc_markdown(struct hf_buf *out)
{
    hf_buf_printf(
        out, "# Commands of Redis 8\n\n"
             "This page is generated from the command table of the server (`src/tool/docgen/redisdoc.c`); do not edit "
             "it. \"Yes\" means that replies and errors are those of Redis. The error of a missing command includes "
             "the text after \"no\". "
             "[redis-compatibility.md](../use/redis-compatibility.md) describes differences that concern many "
             "commands, and [commands.md](commands.md) lists Holdfast's own commands.\n");
    for (const struct hf_redis_group *group = hf_redis_groups; group->title != NULL; group++)
        put_group(out, group->title, group->names);
    put_group(out, "Bundled modules", "json.* ft.* ts.* bf.* cf.* cms.* topk.* tdigest.*");
    put_group(out, "Only in Valkey", hf_valkey_names);
}
