/* sync.c: answers SYNC for `redis-cli --rdb`. The node writes the file as a kind of backup (shard/operate), and this
 * file reads it with HF.BACKUP READ as fast as the client receives it. The client gets a line feed every second until
 * the file is ready, then "$LENGTH\r\n" and the bytes; then the connection is closed.
 *
 * A transfer has a lane of its own and outlives its connection, so that the file is released at once even if the client
 * leaves before its id is known. */
#include "redis/internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "local/client.h"
#include "value/read.h"

#include <inttypes.h>
#include <stdio.h>

#define NUMBERS_MAX 3
#define NUMBER_SIZE 24

struct hf_net_sync {
    struct hf_slice words[2];
    struct hf_args args; /* of SYNC, for the audit log */
    struct hf_net_sync *next;
    struct hf_net *net;
    struct hf_net_conn *conn; /* NULL = the client needs nothing more */
    struct hf_lane *lane;
    bool is_waiting; /* for a reply */
    uint64_t id;     /* of the backup; 0 = the file is not ready */
    uint64_t bytes, offset;
};

static void free_sync(struct hf_net_sync *s)
{
    struct hf_net_sync **at = &s->net->syncs;

    while (*at != s)
        at = &(*at)->next;
    *at = s->next;
    hf_lane_close(s->lane, NULL);
    hf_free(s);
}

/* The rights of the client were checked for SYNC, so the node itself is the user. */
static void submit(struct hf_net_sync *s, const struct hf_command *command, struct hf_args words, hf_call_cb *cb)
{
    s->is_waiting = true;
    hf_lane_call(s->lane, NULL, &(struct hf_call_spec){.command = command, .words = words, .cb = cb, .data = s});
}

static void submit_backup(struct hf_net_sync *s, const char *subcommand, const uint64_t *numbers, uint32_t n,
                          hf_call_cb *cb)
{
    struct hf_slice words[2 + NUMBERS_MAX] = {hf_slice_str("hf.backup"), hf_slice_str(subcommand)};
    struct hf_args args = {words, 2 + n};
    char texts[NUMBERS_MAX][NUMBER_SIZE];

    for (uint32_t i = 0; i < n; i++) {
        snprintf(texts[i], NUMBER_SIZE, "%" PRIu64, numbers[i]);
        words[2 + i] = hf_slice_str(texts[i]);
    }
    submit(s, hf_command_resolve(&args, &(struct hf_reply){.discard = true}), args, cb);
}

static void on_ended(void *data, struct hf_dispatch_req *req)
{
    (void)req;
    free_sync(data);
}

/* Detaches the connection, and ends the backup as soon as no request is in flight. */
static void finish(struct hf_net_sync *s)
{
    if (s->conn != NULL) {
        s->conn->sync = NULL;
        hf_net_conn_mark(s->conn);
    }
    s->conn = NULL;
    if (!s->is_waiting && s->id != 0)
        submit_backup(s, "end", &s->id, 1, on_ended);
    else if (!s->is_waiting)
        free_sync(s);
}

static void on_chunk(void *data, struct hf_dispatch_req *req)
{
    struct hf_net_sync *s = data;
    struct hf_net_conn *c = s->conn;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_slice bytes = hf_take_bulk(&in), error = hf_value_error(hf_dispatch_reply(req));

    s->is_waiting = false;
    if (c != NULL && !in.failed) {
        hf_net_conn_put_raw(c, bytes);
        s->offset += bytes.len;
        c->client.close_after_reply = s->offset == s->bytes;
    } else if (c != NULL) { /* an error reply would be taken for a part of the file */
        HF_LOG_WARN("net", "client closed: its RDB file cannot be sent", "client=%" PRIu64 " addr=%s error=\"%.*s\"",
                    c->client.id, c->client.addr, (int)error.len, (const char *)error.ptr);
        c->client.killed = true;
    }
    if (c == NULL || in.failed || s->offset == s->bytes)
        finish(s);
}

static void on_ready(void *data, struct hf_dispatch_req *req)
{
    struct hf_net_sync *s = data;
    struct hf_net_conn *c = s->conn;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));

    s->is_waiting = false;
    (void)hf_take_array(&in);
    s->id = (uint64_t)hf_take_int(&in);
    s->bytes = (uint64_t)hf_take_int(&in);
    if (c != NULL && hf_login_is_audited(req->command))
        hf_login_audit(&c->login, req->command, &req->args, hf_dispatch_reply(req), req->entry, req->term);
    if (c != NULL && s->id != 0) {
        char line[NUMBER_SIZE];

        snprintf(line, sizeof line, "$%" PRIu64 "\r\n", s->bytes);
        hf_net_conn_put_raw(c, hf_slice_str(line));
        return;
    }
    if (c != NULL)
        hf_net_request_answer(c, &req->reply, req->outcome, false);
    finish(s);
}

void hf_net_sync_start(struct hf_net_conn *c, struct hf_reply *error)
{
    struct hf_net_sync *s;

    /* A replica sends SYNC when PSYNC has failed, and would then wait for changes forever. */
    if (!c->client.is_rdb_only || c->session != NULL) {
        hf_reply_error(error, HF_ERR_NO_REPLICAS);
        return;
    }
    if (hf_client_listens(&c->client) || c->client.is_monitor || c->client.tracking.flags != 0) {
        hf_reply_error(error, "ERR SYNC needs a connection that receives no messages");
        return;
    }
    s = c->sync = hf_calloc(1, sizeof *s);
    s->net = c->net;
    s->conn = c;
    s->lane = hf_lane_open(c->net->dispatcher);
    s->next = c->net->syncs;
    c->net->syncs = s;
    s->words[0] = hf_slice_str("sync");
    s->words[1] = hf_slice_str("functions");
    s->args = (struct hf_args){s->words, c->client.wants_only_functions ? 2 : 1};
    submit(s, c->net->sync, s->args, on_ready);
}

void hf_net_sync_attend(struct hf_net_conn *c)
{
    struct hf_net_sync *s = c->sync;

    if (!s->is_waiting && hf_net_conn_unread(c) < HF_NET_PART_BYTES)
        submit_backup(s, "read", (uint64_t[]){s->id, s->offset, HF_NET_PART_BYTES}, 3, on_chunk);
}

void hf_net_sync_tick(struct hf_net_conn *c)
{
    if (c->sync->id == 0)
        hf_net_conn_put_raw(c, hf_slice_str("\n"));
}

void hf_net_sync_leave(struct hf_net_conn *c)
{
    struct hf_net_sync *s = c->sync;

    if (s->id == 0 && hf_login_is_audited(c->net->sync))
        hf_login_audit(&c->login, c->net->sync, &s->args, hf_slice(NULL, 0), 0, 0);
    finish(s);
}

void hf_net_syncs_close(struct hf_net *net)
{
    while (net->syncs != NULL)
        free_sync(net->syncs);
}
