/* status.c: prints the nodes of `holdfast dev` and their addresses, as a table or as JSON. */
#include "base/json.h"
#include "base/mem.h"
#include "dev/dev.h"
#include "tool/tools.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct node {
    pid_t pid; /* 0 = not running */
    const char *process;
    bool is_removed;
    struct hf_dev_info info;
};

static void examine(const struct hf_dev *d, uint32_t n, struct node *out)
{
    out->pid = hf_dev_pid(d, n);
    if (out->pid == 0) {
        out->is_removed = hf_dev_is_removed(d, n);
        out->process = out->is_removed ? "removed" : "stopped";
    } else if (hf_dev_is_paused(out->pid)) {
        out->process = "paused";
    } else {
        out->process = hf_dev_is_outdated(d, out->pid) ? "outdated" : "running";
        (void)hf_dev_ask(d, n, &out->info);
    }
}

/* ---- the table ------------------------------------------------------------------------------------------------ */

static const char *or_dash(const char *text)
{
    return *text ? text : "-";
}

static void print_table(const struct hf_dev *d, const struct node *nodes)
{
    printf("%-5s %-8s %-8s %-16s %-16s %-12s %6s %10s %10s%s\n", "NODE", "PID", "PROCESS", "CLIENTS", "HTTP", "ROLE",
           "TERM", "COMMIT", "APPLIED", d->shards != 0 ? " SHARD MACHINE" : "");
    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        const struct hf_dev_info *info = &nodes[n].info;
        char number[16] = "-", client[32], http[32];

        if (nodes[n].pid != 0)
            snprintf(number, sizeof number, "%d", (int)nodes[n].pid);
        snprintf(client, sizeof client, "127.0.0.1:%u", hf_dev_port(d, n, HF_DEV_CLIENT));
        snprintf(http, sizeof http, "127.0.0.1:%u", hf_dev_port(d, n, HF_DEV_HTTP));
        printf("%-5u %-8s %-8s %-16s %-16s %-12s %6s %10s %10s", n, number, nodes[n].process, client, http,
               or_dash(info->role), or_dash(info->term), or_dash(info->commit), or_dash(info->applied));
        if (d->shards != 0)
            printf(" %5s %s%u", or_dash(info->shard), hf_dev_name_prefix(d, hf_dev_machine(d, n)),
                   hf_dev_machine(d, n));
        printf("\n");
    }
}

/* ---- JSON ----------------------------------------------------------------------------------------------------- */

static const struct field {
    const char *name, *scheme;
    enum hf_dev_port kind;
} fields[] = {
    {"redis", "", HF_DEV_CLIENT}, {"cluster", "", HF_DEV_CLUSTER}, {"tls", "", HF_DEV_TLS},
    {"kafka", "", HF_DEV_KAFKA},  {"sql", "http://", HF_DEV_SQL},  {"http", "http://", HF_DEV_HTTP},
};

/* A stopped node has the ports that its next start will use. */
static bool has_port(const struct hf_dev *d, const struct node *node, uint32_t n, enum hf_dev_port kind)
{
    char tls[HF_DEV_PATH_BYTES];

    if (node->is_removed || (node->info.is_idle && kind != HF_DEV_HTTP))
        return false;
    if (kind == HF_DEV_KAFKA || kind == HF_DEV_SQL)
        return node->pid == 0 || hf_dev_serves(d, n, kind);
    snprintf(tls, sizeof tls, "%.4000s/tls", d->dir);
    return kind != HF_DEV_TLS || access(tls, F_OK) == 0;
}

/* Lists the addresses of the nodes `first` to `last`. Clients accept only one URL, so that is the first. */
static void print_addresses(const struct hf_dev *d, const struct node *nodes, uint32_t first, uint32_t last)
{
    for (const struct field *f = fields; f < fields + sizeof fields / sizeof fields[0]; f++) {
        bool has_any = false;

        printf(",\"%s\":", f->name);
        for (uint32_t n = first; n <= last && !(has_any && *f->scheme); n++) {
            if (!has_port(d, &nodes[n], n, f->kind))
                continue;
            printf("%s%s127.0.0.1:%u", has_any ? "," : "\"", f->scheme, hf_dev_port(d, n, f->kind));
            has_any = true;
        }
        printf("%s", has_any ? "\"" : "null");
    }
}

/* An empty text is null. */
static void print_text(const char *before, const char *text)
{
    struct hf_buf out = {0};

    if (*text)
        hf_json_string(&out, hf_slice_str(text), HF_JSON_TOOL);
    else
        hf_buf_printf(&out, "null");
    printf("%s%.*s", before, (int)out.len, (const char *)out.data);
    hf_buf_free(&out);
}

/* Zero is null. */
static void print_number(const char *before, uint32_t number)
{
    if (number != 0)
        printf("%s%u", before, number);
    else
        printf("%snull", before);
}

static const char *shard_of(const struct hf_dev *d, const struct node *node)
{
    return d->shards == 0 ? "0" : *node->info.shard ? node->info.shard : "null";
}

static void print_json(const struct hf_dev *d, const struct node *nodes)
{
    uint32_t leader = 0;

    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++)
        if (strcmp(nodes[n].info.role, "leader") == 0 && strcmp(shard_of(d, &nodes[n]), "0") == 0)
            leader = n;
    print_text("{\"dir\":", d->dir);
    print_number(",\"leader\":", leader);
    print_addresses(d, nodes, 1, hf_dev_nodes(d));
    printf(",\"nodes\":[");
    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        printf("%s{\"node\":%u", n > 1 ? "," : "", n);
        print_number(",\"pid\":", (uint32_t)nodes[n].pid);
        print_text(",\"process\":", nodes[n].process);
        print_text(",\"role\":", nodes[n].info.role);
        printf(",\"shard\":%s", shard_of(d, &nodes[n]));
        print_addresses(d, nodes, n, n);
        printf("}");
    }
    printf("]}\n");
}

int hf_dev_status(const struct hf_dev *d)
{
    struct node *nodes = hf_calloc((size_t)hf_dev_nodes(d) + 1, sizeof *nodes);

    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++)
        examine(d, n, &nodes[n]);
    (d->wants_json ? print_json : print_table)(d, nodes);
    hf_free(nodes);
    return HF_TOOL_OK;
}
