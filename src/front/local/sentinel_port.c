/* sentinel_port.c: the port of sentinel-listen. It has only the commands of a Redis Sentinel, and INFO and ROLE
 * describe a Sentinel: StackExchange.Redis accepts no other server as one. */
#include "command/local_ops.h"
#include "command/status.h"
#include "local/client.h"
#include "local/route.h"

#include <inttypes.h>

static bool wants_section(const struct hf_args *args, const char *name)
{
    for (uint32_t i = 1; i < args->n; i++)
        if (hf_slice_is(args->at[i], name) || hf_slice_is(args->at[i], "default") || hf_slice_is(args->at[i], "all") ||
            hf_slice_is(args->at[i], "everything"))
            return true;
    return args->n == 1;
}

/* No section `replication`: StackExchange.Redis would take a Sentinel with role:slave for a replica. */
static void reply_info(const struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_tenant_status of_tenant;
    const struct hf_node_status *status = hf_sentinel_status(cx, &of_tenant);
    uint64_t master = hf_sentinel_master(status);
    struct hf_buf text = {0};
    char run_id[HF_RUN_ID_BYTES];
    struct hf_host_port at;
    uint32_t n_sentinels = 1;

    hf_run_id(status->shard, status->node_id, run_id);
    (void)hf_host_port_split(hf_member_address(status, master != 0 ? master : status->node_id, false), &at);
    for (uint32_t i = 0; i < status->n_peers; i++)
        n_sentinels += status->peers[i].sentinel_address[0] != '\0';
    if (wants_section(args, "server"))
        hf_buf_printf(&text,
                      "# Server\r\nredis_version:%s\r\nholdfast_version:%s\r\nredis_mode:sentinel\r\nrun_id:%s\r\n"
                      "uptime_in_seconds:%" PRIu64 "\r\n",
                      HF_REDIS_VERSION, HF_VERSION, run_id, status->uptime_ms / 1000);
    if (wants_section(args, "sentinel"))
        hf_buf_printf(&text,
                      "%s# Sentinel\r\nsentinel_masters:1\r\nsentinel_tilt:0\r\n"
                      "master0:name=%s,status=%s,address=%.*s:%d,slaves=%" PRIu32 ",sentinels=%" PRIu32 "\r\n",
                      text.len != 0 ? "\r\n" : "", status->sentinel_name, hf_near_leader(status) != 0 ? "ok" : "odown",
                      (int)at.host.len, (const char *)at.host.ptr, at.port, hf_sentinel_n_replicas(cx, status),
                      n_sentinels);
    hf_reply_verbatim(out, hf_buf_slice(&text));
    hf_buf_free(&text);
}

static bool is_command_of_sentinels(struct hf_slice name)
{
    static const char *const names[] = {"auth",         "client", "command", "hello",    "ping",      "psubscribe",
                                        "punsubscribe", "quit",   "reset",   "sentinel", "subscribe", "unsubscribe"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (hf_slice_is(name, names[i]))
            return true;
    return false;
}

bool hf_sentinel_port_answers(const struct hf_local_ctx *cx, const struct hf_command *command,
                              const struct hf_args *args, struct hf_reply *out)
{
    if (is_command_of_sentinels(args->at[0]))
        return false;
    if (hf_slice_is(args->at[0], "info")) {
        reply_info(cx, args, out);
    } else if (hf_slice_is(args->at[0], "role")) {
        hf_reply_array(out, 2);
        hf_reply_bulk_str(out, "sentinel");
        hf_reply_array(out, 1);
        hf_reply_bulk_str(out, cx->ops->status(cx->ops->data)->sentinel_name);
    } else {
        hf_reply_errorf(out, "ERR unknown command '%s': this port is only a Sentinel (sentinel-listen)", command->name);
    }
    return true;
}
