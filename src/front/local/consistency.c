/* consistency.c: read levels, per connection and per request, and tokens. HF.CONSISTENCY, READONLY, READWRITE and
 * HF.TOKEN are LOCAL: they change struct hf_client, whose read level the Redis front passes on with each read. The
 * front unwraps HF.READ, and dispatch holds HF.WAIT until the node has reached the index. */
#include "command/args.h"
#include "command/local_ops.h"
#include "local/rows.h"

#include <inttypes.h>
#include <stdio.h>

static void local_consistency(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_client *client = cx->client;
    enum hf_read_level level = HF_READ_LINEARIZABLE;
    uint64_t bound_ms = 0;
    const char *error;
    uint32_t next;
    char text[48];

    if (args->n == 1) {
        const char *word = hf_read_level_word(client->read_level);

        if (client->read_level == HF_READ_BOUNDED)
            snprintf(text, sizeof(text), "%s %" PRIu64, word, client->bound_ms);
        else
            snprintf(text, sizeof(text), "%s", word);
        hf_reply_bulk_str(out, text);
        return;
    }
    error = hf_arg_read_level(args, 1, &level, &bound_ms, &next);
    if (error == NULL && next != args->n)
        error = HF_ERR_SYNTAX;
    if (error != NULL) {
        hf_reply_error(out, error);
        return;
    }
    client->read_level = level;
    client->bound_ms = bound_ms;
    hf_reply_ok(out);
}

static void local_readonly(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    cx->client->read_level = HF_READ_SESSION;
    cx->client->bound_ms = 0;
    hf_reply_ok(out);
}

static void local_readwrite(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    cx->client->read_level = HF_READ_LINEARIZABLE;
    cx->client->bound_ms = 0;
    hf_reply_ok(out);
}

static void local_token(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int is_on;

    if (args->n == 1) {
        hf_reply_int(out, (int64_t)cx->client->token);
        return;
    }
    is_on = args->n == 2 ? hf_arg_switch(args, 1, "ON", "OFF") : -1;
    if (is_on < 0) {
        hf_reply_error(out, HF_ERR_SYNTAX);
    } else if (is_on == 1 && cx->client->protocol != 3) {
        hf_reply_error(out, "ERR only RESP3 has attributes: send HELLO 3 first");
    } else {
        cx->client->wants_tokens = is_on == 1;
        hf_reply_ok(out);
    }
}

/* By now the node has applied the index that was waited for. */
static void read_wait(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    hf_reply_int(out, (int64_t)hf_store_meta(cx->store)->applied_index);
}

static void visit_read(const struct hf_args *args, const struct hf_inside *inside)
{
    enum hf_read_level level;
    uint64_t bound_ms;
    uint32_t skip;
    struct hf_args words;

    if (hf_arg_read_level(args, 1, &level, &bound_ms, &skip) != NULL || skip >= args->n || !inside->on_command)
        return;
    words = (struct hf_args){.at = args->at + skip, .n = args->n - skip};
    (void)inside->on_command(inside->data, &words);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_consistency[] = {
    {
        .name = "readonly",
        .arity = 1,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_readonly,
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Sets the read level of this connection to session.",
                .since = "3.0.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "readwrite",
        .arity = 1,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_readwrite,
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Sets the read level of this connection to linearizable, which is the default.",
                .since = "3.0.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "hf.consistency",
        .categories = HF_CATEGORY_CONNECTION,
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_consistency,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Sets the read level of this connection, or returns it.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "[linearizable | session | BOUNDED milliseconds:integer | eventual]"},
    },
    {
        .name = "hf.read",
        .arity = -3,
        .flags = HF_CMD_READ | HF_CMD_NO_MULTI | HF_CMD_TENANT,
        .special = HF_SPECIAL_READ,
        .visit = visit_read,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Runs one read command at the given read level.",
                .since = "0.1.0",
                .complexity = "Depends on the command",
                .args = "(linearizable | session | BOUNDED milliseconds:integer | eventual) command:string "
                        "[arg:string...]"},
    },
    {
        .name = "hf.token",
        .categories = HF_CATEGORY_CONNECTION,
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_LOADING | HF_CMD_FRAMING | HF_CMD_TENANT,
        .local = local_token,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns the log position that the replies on this connection reflect, for HF.WAIT on "
                           "another connection. ON adds it to every RESP3 reply as the attribute `index`.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "[ON | OFF]"},
    },
    {
        .name = "hf.wait",
        .categories = HF_CATEGORY_CONNECTION,
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_NOGATE | HF_CMD_NO_MULTI | HF_CMD_LOADING | HF_CMD_OWN_CONNECTION | HF_CMD_TENANT,
        .read = read_wait,
        .special = HF_SPECIAL_WAIT,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Waits until this node has reached a token, and returns its position. Later session reads "
                           "of this connection include everything up to the token.",
                .since = "0.1.0",
                .complexity = "O(1)",
                .args = "token:integer [milliseconds:integer]"},
    },
    {.name = NULL},
};
