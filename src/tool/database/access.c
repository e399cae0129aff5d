/* access.c: see access.h. */
#include "database/access.h"

#include "base/mem.h"
#include "tool/client.h"
#include "tool/secure.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#define TIMEOUT_VARIABLE "HOLDFAST_SQLITE_TIMEOUT"
#define CHECK_MS         "3000"
#define MEMBER_MS        1000u
#define FAILURES_MAX     2u /* after which the other members are not tried */

char *access_absolute(const char *path)
{
    char current[PATH_MAX];

    if (path[0] == '/' || !getcwd(current, sizeof current))
        return hf_strdup(path);
    return strcmp(path, ".") == 0 ? hf_strdup(current) : hf_asprintf("%s/%s", current, path);
}

static void export_text(const char *name, const char *value)
{
    if (value)
        setenv(name, value, 1);
}

/* The program may change its directory. */
static void export_path(const char *name, const char *path)
{
    char *absolute = path && *path ? access_absolute(path) : NULL;

    export_text(name, absolute ? absolute : path);
    hf_free(absolute);
}

static void export_servers(const struct hf_tool *tool)
{
    bool lacks_neighbour = *tool->neighbour != 0;
    struct hf_buf list = {0};

    for (uint32_t i = 0; i < tool->n_servers + tool->client.n_learned; i++) {
        hf_buf_printf(&list, "%s%s", i > 0 ? "," : "", tool->servers[i]);
        lacks_neighbour &= strcmp(tool->servers[i], tool->neighbour) != 0;
    }
    if (lacks_neighbour)
        hf_buf_printf(&list, ",%s", tool->neighbour);
    hf_buf_put_u8(&list, 0);
    export_text("HOLDFAST_SERVER", (const char *)list.data);
    hf_buf_free(&list);
}

void access_export(const struct hf_tool *tool)
{
    char timeout[24];

    /* A program that reads a file such as .env sets only the variables that are absent. */
    if (!tool->is_default || strcmp(tool->servers[0], HF_TOOL_SERVER_DEFAULT) != 0)
        export_servers(tool);
    export_text("HOLDFAST_USER", tool->user);
    export_text("HOLDFAST_PASSWORD", tool->password);
    export_text("HOLDFAST_TLS", tool->is_secure ? "yes" : NULL);
    export_path("HOLDFAST_CACERT", tool->ca_file);
    export_path("HOLDFAST_CERT", tool->cert_file);
    export_path("HOLDFAST_KEY", tool->key_file);
    export_text("HOLDFAST_SNI", tool->sni);
    export_text("HOLDFAST_SQLITE_INSECURE", tool->is_insecure ? "yes" : NULL);
    export_text("HOLDFAST_SQLITE_TENANT", tool->tenant);
    snprintf(timeout, sizeof timeout, "%" PRIu64, tool->timeout_ms);
    export_text(TIMEOUT_VARIABLE, tool->is_timeout_given ? timeout : NULL);
}

static bool leads_to_cluster(const struct hf_tool *tool, const char *address)
{
    struct hf_tool member;
    bool is_same;

    if (!hf_reach_may_try(tool->link_server, address))
        return false;
    is_same =
        hf_tool_open_member(&member, tool, address, 0) && strcmp(member.client.cluster, tool->client.cluster) == 0;
    hf_tool_disconnect(&member);
    return is_same;
}

/* A new process accepts whichever cluster answers at an address of HOLDFAST_SERVER (R716). */
static void verify_members(struct hf_tool *tool)
{
    char (*learned)[HF_REACH_SERVER_SIZE] = tool->servers + tool->n_servers;
    uint32_t n = 0;

    if (tool->timeout_ms > MEMBER_MS)
        tool->timeout_ms = MEMBER_MS;
    for (uint32_t i = 0; i < tool->client.n_learned && i - n < FAILURES_MAX; i++)
        if (leads_to_cluster(tool, learned[i]))
            memmove(learned[n++], learned[i], sizeof *learned);
    tool->client.n_learned = n;
}

/* A process that starts later must find the cluster, even if the given node has failed by then. */
void access_add_members(struct hf_tool *tool)
{
    const char *nodes = getenv("HOLDFAST_SQLITE_NODES");

    if (nodes && strcmp(nodes, "given") == 0)
        return;
    tool->timeout_ms = hf_tool_probe_ms(tool);
    if (hf_tool_open(tool)) {
        verify_members(tool);
        export_servers(tool);
    }
    hf_tool_disconnect(tool);
    hf_secure_finish();
}

static const char *get_parameter(void *data, const char *name)
{
    (void)data;
    return strcmp(name, "timeout") == 0 && !getenv(TIMEOUT_VARIABLE) ? CHECK_MS : NULL;
}

enum hf_wire_result access_check(const char *database, char why[HF_WIRE_WHY_BYTES])
{
    struct hf_wire *wire = NULL;
    struct hf_wire_snapshot snapshot;
    enum hf_wire_result result = hf_wire_open(database, get_parameter, NULL, &wire, why);

    if (result != HF_WIRE_OK)
        return result;
    result = hf_wire_begin(wire, NULL, &snapshot);
    snprintf(why, HF_WIRE_WHY_BYTES, "%s", hf_wire_why(wire));
    hf_wire_close(wire);
    return result;
}
