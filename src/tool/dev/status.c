/* status.c: prints the nodes of `holdfast dev` and their addresses, as a table or as JSON. */
#include "base/mem.h"
#include "base/util.h"
#include "dev/dev.h"
#include "tool/json.h"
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
static json_t *add_addresses(json_t *json, const struct hf_dev *d, const struct node *nodes, uint32_t first,
                             uint32_t last)
{
    for (const struct field *f = fields; f < fields + sizeof fields / sizeof fields[0]; f++) {
        struct hf_buf list = {0};

        for (uint32_t n = first; n <= last && !(list.len != 0 && *f->scheme); n++)
            if (has_port(d, &nodes[n], n, f->kind))
                hf_buf_printf(&list, "%s%s127.0.0.1:%u", list.len != 0 ? "," : "", f->scheme,
                              hf_dev_port(d, n, f->kind));
        HF_JSON_ADD(json, JSON_OR_NULL(list.len != 0, f->name, hf_buf_slice(&list)));
        hf_buf_free(&list);
    }
    return json;
}

/* Returns -1 if it is unknown. */
static int64_t shard_of(const struct hf_dev *d, const struct node *node)
{
    int64_t shard;

    return d->shards == 0 ? 0 : hf_parse_int64(hf_slice_str(node->info.shard), &shard) ? shard : -1;
}

static void print_json(const struct hf_dev *d, const struct node *nodes)
{
    json_t *list = json_array(), *json;
    uint32_t leader = 0;

    for (uint32_t n = 1; n <= hf_dev_nodes(d); n++) {
        const struct node *node = &nodes[n];
        int64_t shard = shard_of(d, node);

        if (strcmp(node->info.role, "leader") == 0 && shard == 0)
            leader = n;
        json = HF_JSON_OBJECT(JSON("node", n), JSON_OR_NULL(node->pid != 0, "pid", (int64_t)node->pid),
                              JSON("process", node->process), JSON_OR_NULL(*node->info.role, "role", node->info.role),
                              JSON_OR_NULL(shard >= 0, "shard", shard));
        json_array_append_new(list, add_addresses(json, d, nodes, n, n));
    }
    json = HF_JSON_OBJECT(JSON("dir", d->dir), JSON_OR_NULL(leader != 0, "leader", leader));
    hf_json_print(HF_JSON_ADD(add_addresses(json, d, nodes, 1, hf_dev_nodes(d)), JSON("nodes", list)));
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
