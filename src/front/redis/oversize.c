/* oversize.c: logs commands that are refused for their size, and names the setting that limits it. Applications
 * often ignore the error, and only the operator can raise the limit.
 *
 * Refusals come from the parser, from transactions, and from plans and reads on any node, so they are recognized by
 * the error text that the client receives. */
#include "redis/internal.h"

#include "base/log.h"

#include <inttypes.h>

/* One line for each kind in so long. */
#define LOG_MS 10000u

#define TEXT_BYTES_MAX 200u

/* A limit that no setting changes. */
#define FIXED "none"

static const struct kind {
    const char *prefix, *setting;
} kinds[] = {
    {"ERR Protocol error: invalid bulk length (", "proto-max-bulk-len"},
    {"ERR Protocol error: invalid multibulk length (", "max-args"},
    {"ERR Protocol error: too big request", "client-query-buffer-limit"},
    {"ERR Protocol error: too big inline request", FIXED},
    {"ERR Protocol error: unauthenticated", FIXED},
    {"ERR the transaction is too large", "max-args"},
    {"EXECABORT Transaction discarded because it is larger", "max-args,client-query-buffer-limit"},
    {"ERR the reply is longer than", "client-output-buffer-limit"},
    {HF_ERR_NO_ROOM, "maxmemory-clients"},
    {"UNKNOWN outcome: the reply is too large", "client-query-buffer-limit"},
    {"ERR string exceeds maximum allowed size", FIXED},
    {"ERR key is longer than", FIXED},
    {"ERR the command is too large", FIXED},
    {"ERR the commands together are longer than", FIXED},
    {"ERR nothing was done: ", FIXED},
    {"ERR a collection of more than", FIXED},
    {"ERR a value of more than", FIXED},
};
static_assert(sizeof kinds / sizeof kinds[0] == HF_NET_OVERSIZE_KINDS, "hf_net.oversize has one element for each");

/* A script can return an error with such a prefix and any bytes after it. */
static size_t printable_length(struct hf_slice text)
{
    size_t n = 0;

    while (n < text.len && n < TEXT_BYTES_MAX && text.ptr[n] >= ' ' && text.ptr[n] <= '~' && text.ptr[n] != '"' &&
           text.ptr[n] != '\\')
        n++;
    return n;
}

void hf_net_oversize_note(struct hf_net_conn *c, struct hf_slice text)
{
    for (size_t i = 0; i < HF_NET_OVERSIZE_KINDS; i++) {
        struct hf_net_oversize *o = &c->net->oversize[i];
        size_t n = strlen(kinds[i].prefix);
        uint64_t now_ms;

        if (text.len < n || memcmp(text.ptr, kinds[i].prefix, n) != 0)
            continue;
        now_ms = c->net->env->boot_ms(c->net->env);
        o->n_unlogged++;
        if (o->logged_ms != 0 && now_ms - o->logged_ms < LOG_MS)
            return;
        HF_LOG_WARN("net", "command refused for its size",
                    "client=%" PRIu64 " addr=%s setting=%s error=\"%.*s\" commands=%" PRIu64, c->client.id,
                    c->client.addr, kinds[i].setting, (int)printable_length(text), (const char *)text.ptr,
                    o->n_unlogged);
        *o = (struct hf_net_oversize){.logged_ms = now_ms};
        return;
    }
}
