/* monitor.c: MONITOR, which sends each command of this node's clients to a connection, in the format of Redis.
 *
 * A command is reported when it has passed the checks of the front, before it runs. As in Redis, commands of the
 * category @admin are omitted, and those of a transaction are reported at EXEC. */
#include "redis/internal.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/secret.h"

#include <inttypes.h>

/* A line is cut after about this many bytes, so that a large value neither blocks the loop nor exceeds the output
 * limit. */
#define LINE_BYTES_MAX (1u << 20)

static void put_word(struct hf_buf *line, struct hf_slice word)
{
    static const char special[] = "\\\"\n\r\t\a\b", letters[] = "\\\"nrtab", digits[] = "0123456789abcdef";
    size_t i;

    hf_buf_put(line, " \"", 2);
    for (i = 0; i < word.len && line->len < LINE_BYTES_MAX; i++) {
        uint8_t c = word.ptr[i];
        const char *at;

        if (c >= ' ' && c <= '~' && c != '\\' && c != '"')
            hf_buf_put_u8(line, c);
        else if ((at = memchr(special, c, sizeof special - 1)) != NULL)
            hf_buf_put(line, (char[]){'\\', letters[at - special]}, 2);
        else
            hf_buf_put(line, (char[]){'\\', 'x', digits[c >> 4], digits[c & 15]}, 4);
    }
    if (i < word.len)
        hf_buf_printf(line, "... (%zu more bytes)", word.len - i);
    hf_buf_put_u8(line, '"');
}

static void put_line(struct hf_buf *line, const struct hf_net_conn *c, unsigned database, const struct hf_args *args)
{
    uint64_t us = c->net->ops.wall_us(c->net->ops.data);
    uint32_t first_secret = hf_command_first_secret(args), i;

    hf_buf_printf(line, "%" PRIu64 ".%06" PRIu64 " [%u ", us / 1000000, us % 1000000, database);
    if (hf_client_is_unix(&c->client))
        hf_buf_printf(line, "unix:");
    hf_net_login_put_address(c, line);
    if (hf_client_is_unix(&c->client))
        line->len -= strlen(strrchr(c->client.addr, ':'));
    hf_buf_put_u8(line, ']');
    for (i = 0; i < args->n && line->len < LINE_BYTES_MAX; i++)
        put_word(line, i < first_secret ? args->at[i] : hf_slice_str(HF_REDACTED));
    if (i < args->n)
        hf_buf_printf(line, " \"... (%" PRIu32 " more arguments)\"", args->n - i);
    hf_buf_put_u8(line, 0);
}

bool hf_net_monitor_is_allowed(const struct hf_net_conn *c)
{
    struct hf_slice name = hf_slice_str("monitor");

    return c->login.user == NULL ||
           hf_rights_allow(c->login.user, hf_command_find(name), &(struct hf_args){&name, 1}, NULL);
}

void hf_net_monitor_report(struct hf_net_conn *c, unsigned database, const struct hf_command *command,
                           const struct hf_args *args)
{
    struct hf_buf line = {0};
    struct hf_reply reply = {0};
    struct hf_args statements = {0};

    if (command->categories & HF_CATEGORY_ADMIN)
        return;
    put_line(&line, c, database, hf_net_show_statements(args, &statements) ? &statements : args);
    hf_free(statements.at);
    hf_reply_status(&reply, (const char *)line.data);
    hf_notify_monitor(c->net->notify, hf_buf_slice(&reply.buf));
    hf_reply_free(&reply);
    hf_buf_free(&line);
}

void hf_net_monitor_update(struct hf_net_conn *c)
{
    if (c->client.is_monitor && !hf_net_monitor_is_allowed(c)) /* it has logged in as another user */
        c->client.close_after_reply = true;
    if (c->is_monitor == c->client.is_monitor)
        return;
    c->is_monitor = c->client.is_monitor;
    c->net->n_monitors += c->is_monitor ? 1 : UINT32_MAX;
    hf_notify_monitor_update(&c->notify);
}
