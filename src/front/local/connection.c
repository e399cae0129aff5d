/* connection.c: connection commands such as PING, HELLO, AUTH and RESET. They are LOCAL: they run on the loop thread
 * of the client's node and use only struct hf_client and hf_local_ops. */
#include "command/args.h"
#include "local/client.h"
#include "local/rows.h"

#include "base/mem.h"
#include "command/carrier.h"
#include "command/local_ops.h"
#include "command/status.h"

static void local_ping(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    bool is_listening = cx->client->protocol == 2 && hf_client_listens(cx->client);

    if (args->n <= 2 && is_listening) { /* in the form of what it listens to */
        hf_reply_array(out, 2);
        hf_reply_bulk_str(out, "pong");
        hf_reply_bulk(out, args->n == 2 ? args->at[1] : hf_slice(NULL, 0));
    } else if (args->n > 2)
        hf_reply_error(out, "ERR wrong number of arguments for 'ping' command");
    else if (args->n == 2)
        hf_reply_bulk(out, args->at[1]);
    else
        hf_reply_status(out, "PONG");
}

static void local_echo(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx;
    hf_reply_bulk(out, args->at[1]);
}

static void local_quit(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    cx->client->close_after_reply = true;
    hf_reply_ok(out);
}

static void local_select(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t db;

    if (!hf_arg_int64(args, 1, &db)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
    } else if (db < 0 || db >= HF_DATABASES_MAX) {
        hf_reply_error(out, HF_ERR_DATABASE);
    } else {
        cx->client->database = (uint8_t)db;
        hf_reply_ok(out);
    }
}

#define ERR_WRONGPASS "WRONGPASS invalid username-password pair or user is disabled."

static void local_auth(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_local_ops *ops = cx->ops;
    struct hf_slice user = args->n == 3 ? args->at[1] : hf_slice_str("default");

    if (args->n > 3) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    if (args->n == 2 && !ops->auth_required(ops->data)) {
        hf_reply_error(out, "ERR AUTH <password> called without any password configured for the default user. Are you "
                            "sure your configuration is correct?");
        return;
    }
    if (!ops->login(ops->data, cx->client, user, args->at[args->n - 1])) {
        hf_reply_error(out, ERR_WRONGPASS);
        return;
    }
    hf_reply_ok(out);
}

/* Redis' rule for names: printable ASCII without spaces. */
bool hf_client_name_is_valid(struct hf_slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] < '!' || name.ptr[i] > '~')
            return false;
    }
    return true;
}

void hf_client_set_text(char **field, struct hf_slice text)
{
    char *copy = NULL;

    if (text.len != 0) {
        copy = hf_malloc(text.len + 1);
        memcpy(copy, text.ptr, text.len);
        copy[text.len] = '\0';
    }
    hf_free(*field);
    *field = copy;
}

const char *hf_client_name_error(struct hf_slice name)
{
    if (!hf_client_name_is_valid(name))
        return "ERR Client names cannot contain spaces, newlines or special characters.";
    if (name.len > HF_CLIENT_NAME_MAX)
        return "ERR Client names cannot be longer than 256 bytes.";
    return NULL;
}
static_assert(HF_CLIENT_NAME_MAX == 256, "the text above names the limit");

static void local_hello(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    const struct hf_local_ops *ops = cx->ops;
    struct hf_client *client = cx->client;
    const struct hf_node_status *status;
    int64_t protocol = client->protocol;
    const struct hf_slice *user = NULL, *password = NULL, *name = NULL;

    if (args->n > 1) {
        if (!hf_arg_int64(args, 1, &protocol)) {
            hf_reply_error(out, "ERR Protocol version is not an integer or out of range");
            return;
        }
        if (protocol != 2 && protocol != 3) {
            hf_reply_error(out, "NOPROTO unsupported protocol version");
            return;
        }
    }
    for (uint32_t i = 2; i < args->n; i++) {
        if (hf_arg_is(args, i, "AUTH") && i + 2 < args->n) {
            user = &args->at[i + 1];
            password = &args->at[i + 2];
            i += 2;
        } else if (hf_arg_is(args, i, "SETNAME") && i + 1 < args->n) {
            const char *error = hf_client_name_error(args->at[i + 1]);

            if (error != NULL) {
                hf_reply_error(out, error);
                return;
            }
            name = &args->at[++i];
        } else {
            hf_reply_errorf(out, "ERR Syntax error in HELLO option '%.*s'",
                            (int)(args->at[i].len < 128 ? args->at[i].len : 128), (const char *)args->at[i].ptr);
            return;
        }
    }
    if (user != NULL && !ops->login(ops->data, client, *user, *password)) {
        hf_reply_error(out, ERR_WRONGPASS);
        return;
    }
    if (!client->authenticated) {
        hf_reply_error(out, "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
                            "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the "
                            "RESP protocol version at the same time");
        return;
    }
    if (name != NULL)
        hf_client_set_text(&client->name, *name);
    client->protocol = (int)protocol;

    status = ops->status(ops->data);
    hf_reply_map(out, client->is_sentinel ? 6 : 7);
    hf_reply_bulk_str(out, "server");
    hf_reply_bulk_str(out, "redis");
    hf_reply_bulk_str(out, "version");
    hf_reply_bulk_str(out, HF_REDIS_VERSION);
    hf_reply_bulk_str(out, "proto");
    hf_reply_int(out, protocol);
    hf_reply_bulk_str(out, "id");
    hf_reply_int(out, (int64_t)client->id);
    hf_reply_bulk_str(out, "mode");
    if (client->is_sentinel) {
        hf_reply_bulk_str(out, "sentinel");
    } else {
        hf_reply_bulk_str(out, client->is_cluster ? "cluster" : "standalone");
        hf_reply_bulk_str(out, "role");
        hf_reply_bulk_str(out, hf_node_is_leader(status) || client->realm != 0 ? "master" : "replica");
    }
    hf_reply_bulk_str(out, "modules");
    hf_reply_array(out, 0);
}

static void local_reset(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_client *client = cx->client;

    (void)args;
    client->protocol = 2;
    client->authenticated = !cx->ops->auth_required(cx->ops->data);
    client->no_evict = false;
    client->no_touch = false;
    client->is_monitor = false;
    client->reply_mode = HF_CLIENT_REPLY_ON;
    client->read_level = HF_READ_LINEARIZABLE;
    client->bound_ms = 0;
    client->wants_tokens = false;
    hf_client_set_text(&client->name, hf_slice(NULL, 0));
    hf_reply_status(out, "RESET");
}

static void local_monitor(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)args;
    cx->client->is_monitor = true;
    hf_reply_ok(out);
}

/* Every acknowledged write is already synced to the disks of the leader and of a majority. */
static void local_waitaof(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t n_local, n_replicas, timeout_ms;

    if (!hf_arg_int64(args, 1, &n_local)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
    } else if (n_local < 0 || n_local > 1) {
        hf_reply_error(out, "ERR value is out of range, value must between 0 and 1");
    } else if (!hf_arg_int64(args, 2, &n_replicas) || n_replicas < 0) {
        hf_reply_error(out, "ERR value is out of range, must be positive");
    } else if (!hf_arg_int64(args, 3, &timeout_ms)) {
        hf_reply_error(out, "ERR timeout is not an integer or out of range");
    } else if (timeout_ms < 0) {
        hf_reply_error(out, "ERR timeout is negative");
    } else {
        hf_reply_array(out, 2);
        hf_reply_int(out, 1);
        hf_reply_int(out, cx->ops->replicas_in_sync(cx->ops->data));
    }
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_connection[] = {
    {
        .name = "ping",
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_LOADING | HF_CMD_SUBSCRIBED | HF_CMD_TENANT,
        .local = local_ping,
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Returns PONG, or the message.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "[message:string]"},
    },
    {
        .name = "echo",
        .arity = 2,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_echo,
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Returns the message.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "message:string"},
    },
    {
        .name = "hello",
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_NO_AUTH | HF_CMD_LOADING | HF_CMD_FRAMING | HF_CMD_OWN_CONNECTION |
                 HF_CMD_TENANT,
        .local = local_hello,
        .secret = {.has_commands = true}, /* its option AUTH reads like that command */
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Selects the protocol version, and optionally authenticates and names the connection.",
                .since = "6.0.0",
                .complexity = "O(1)",
                .args = "[protover:integer [AUTH (username:string password:string)] [SETNAME clientname:string]]"},
    },
    {
        .name = "auth",
        .arity = -2,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_NO_AUTH | HF_CMD_LOADING | HF_CMD_OWN_CONNECTION | HF_CMD_TENANT,
        .local = local_auth,
        .secret = {.from = 1},
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Authenticates the connection.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "[username:string] password:string"},
    },
    {
        .name = "select",
        .arity = 2,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_LOADING | HF_CMD_TENANT,
        .local = local_select,
        .special = HF_SPECIAL_SELECT,
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Selects the database, 0 to 15, in which the commands of this connection run.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "index:integer"},
    },
    {
        .name = "quit",
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_NO_AUTH | HF_CMD_LOADING | HF_CMD_SUBSCRIBED |
                 HF_CMD_OWN_CONNECTION | HF_CMD_TENANT,
        .local = local_quit,
        .special = HF_SPECIAL_QUIT,
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Closes the connection.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "reset",
        .arity = 1,
        .flags = HF_CMD_LOCAL | HF_CMD_FAST | HF_CMD_NO_AUTH | HF_CMD_LOADING | HF_CMD_FRAMING | HF_CMD_SUBSCRIBED |
                 HF_CMD_OWN_CONNECTION | HF_CMD_TENANT,
        .local = local_reset,
        .special = HF_SPECIAL_RESET,
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Resets the connection to its initial state.",
                .since = "6.2.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "monitor",
        .arity = 1,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_ADMIN | HF_CMD_FRAMING | HF_CMD_OWN_CONNECTION,
        .local = local_monitor,
        .audit = {.kind = HF_AUDIT_SETTINGS},
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Streams the commands of this node's clients.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "waitaof",
        .arity = 4,
        .flags = HF_CMD_LOCAL | HF_CMD_FRAMING | HF_CMD_TENANT,
        .local = local_waitaof,
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Returns immediately 1 for the leader, and the number of followers that have every "
                           "acknowledged write on disk.",
                .since = "7.2.0",
                .complexity = "O(1)",
                .args = "numlocal:integer numreplicas:integer timeout:integer"},
    },
    {
        .name = "client",
        .arity = -2,
        .flags = 0,
        .subcommands = hf_subcommands_client,
        .doc = {.group = HF_GROUP_CONNECTION,
                .summary = "Inspects and manages client connections.",
                .since = "2.4.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};
