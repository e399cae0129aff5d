/* drain.c: sends the clients away before this node is removed. Those of the cluster port receive MOVED (leader.c).
 * Others cannot be redirected, so their commands are held until the connection is closed: a command without a reply has
 * then had no effect, and a client may send it again. */
#include "redis/internal.h"

#include "base/util.h"
#include "pipeline/pipeline.h"
#include "sql/pages.h"
#include "sql/sql.h"

static bool is_sql_run(const struct hf_command *command)
{
    return (command->flags & HF_CMD_SQL) != 0 && strcmp(command->name, HF_COMMAND_SQL_RUN) == 0;
}

/* The SQLite extension may query the database and open its session while it has the lock. */
static bool continues_transaction(const struct hf_command *command)
{
    struct hf_slice name = hf_slice_str(command->name);

    return is_sql_run(command) || hf_has_prefix_str(name, "sql.pages|") || hf_slice_is(name, "sql.query") ||
           hf_has_prefix_str(name, "hf.session|");
}

/* Reports whether the client has the lock after this write of SQL.PAGES. */
static bool leaves_lock(const struct hf_dispatch_req *req)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));
    struct hf_sql_pages_request request;

    if (hf_read_u8(&in) == HF_REPLY_ERROR || hf_sql_pages_parse(&req->args, &request) != NULL)
        return false;
    if (request.kind != HF_SQL_PAGES_LOCK)
        return request.kind == HF_SQL_PAGES_WRITE;
    (void)hf_read_u32(&in);
    return request.keep_ms != 0 || (hf_read_u8(&in) == HF_REPLY_INT && hf_read_u64(&in) != 0);
}

void hf_net_drain_note_sql(struct hf_net_conn *c, const struct hf_dispatch_req *req)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));
    struct hf_sql_stream stream;

    if (is_sql_run(req->counts_as != NULL ? req->counts_as : req->command))
        c->has_sql_writer = hf_read_u8(&in) == HF_REPLY_BULK && hf_results_stream(hf_read_slice(&in), &stream) &&
                            stream.transaction == HF_SQL_OPEN_WRITE;
    else if ((req->command->flags & HF_CMD_WRITE) && hf_sql_is_pages(&req->args))
        c->has_sql_writer = leaves_lock(req);
}

static bool uses_data(const struct hf_net_conn *c, const struct hf_command *command)
{
    if (c->client.is_in_multi) /* a redirection has aborted the transaction */
        return command->special == HF_SPECIAL_EXEC && !c->is_redirected;
    /* Writes in flight may wait for the end of its transaction. */
    if (c->has_sql_writer && continues_transaction(command))
        return false;
    return (command->flags & (HF_CMD_READ | HF_CMD_WRITE)) != 0 || command->special == HF_SPECIAL_IMPORT;
}

bool hf_net_drain_holds(struct hf_net_conn *c, const struct hf_command *command, bool is_sent_away)
{
    struct hf_net *net = c->net;

    if (is_sent_away) {
        c->is_redirected = true;
        net->redirected_until_ms = net->env->boot_ms(net->env) + HF_DRAIN_QUIET_MS;
    } else if (command->special == HF_SPECIAL_MULTI) {
        c->is_redirected = false;
    }
    c->is_held = net->drain == HF_DRAIN_FINISH && !is_sent_away && uses_data(c, command);
    return c->is_held;
}

static bool has_ended_phase(const struct hf_net_conn *c)
{
    if (c->net->drain == HF_DRAIN_REDIRECT)
        return !c->client.is_cluster || c->route == NULL || c->is_redirected;
    /* Other commands may wait for the removal itself. */
    for (const struct hf_net_request *r = c->head; r != NULL; r = r->next)
        if (!r->is_done && (r->req.command->flags & (HF_CMD_READ | HF_CMD_WRITE)) != 0 &&
            (r->req.command->flags & HF_CMD_NOGATE) == 0)
            return false;
    return !c->has_sql_writer;
}

bool hf_net_drain(struct hf_net *net, enum hf_drain phase)
{
    bool has_ended = phase != HF_DRAIN_REDIRECT || net->env->boot_ms(net->env) >= net->redirected_until_ms;

    net->drain = phase;
    HF_LIST_EACH (struct hf_net_conn, c, &net->conns, in_conns) {
        if (phase == HF_DRAIN_NONE) {
            c->is_held = c->is_redirected = false;
            hf_net_conn_mark(c);
        } else if (c->route != NULL && (phase == HF_DRAIN_FINISH || c->client.is_cluster)) {
            (void)hf_route_unblock(c->route, HF_UNBLOCK_STARTED);
        }
        has_ended &= has_ended_phase(c);
    }
    return has_ended;
}
