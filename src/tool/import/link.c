/* link.c: passes the pending commands to the client or to the applier. See internal.h. */
#include "import/internal.h"

#include "resp/resp.h"
#include "tool/sql_database.h"

#include <poll.h>
#include <time.h>

#define RESTART_MS 200 /* before the caller of import_try starts over */

int64_t import_now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

void import_put_command(struct import *im, uint32_t n, const char *name)
{
    hf_tool_begin(&im->request, n);
    hf_tool_put_word(&im->request.bytes, W(name));
}

static bool apply_pending(struct import *im)
{
    static const struct hf_resp_limits limits = {HF_RESP_BULK_BYTES_LIMIT, UINT64_MAX, INT32_MAX,
                                                 HF_RESP_INLINE_BYTES_DEFAULT, false};
    struct hf_resp_parser parser;
    bool is_ok = true;

    hf_resp_parser_init(&parser, &limits);
    for (size_t at = 0, used = 0; is_ok && at < im->request.bytes.len; at += used) {
        if (hf_resp_parse(&parser, hf_slice(im->request.bytes.data + at, im->request.bytes.len - at), &used) ==
            HF_RESP_COMMAND)
            is_ok = follow_load(im->applier, (uint32_t)im->database, parser.args.at, parser.args.n);
        else
            is_ok = hf_tool_fail_once(&im->exit, HF_TOOL_FAILED, "an element of a value is longer than 512 MB");
    }
    hf_resp_parser_free(&parser);
    hf_tool_discard(&im->request);
    return is_ok;
}

static bool send_pending(struct import *im, unsigned repeat, import_reply_cb cb, void *data)
{
    struct hf_tool_request *r = &im->request;
    enum hf_tool_outcome outcome;

    if (im->applier)
        return apply_pending(im);
    if (hf_tool_is_stopped())
        hf_tool_fail_once(&im->exit, HF_TOOL_FAILED, IMPORT_STOPPED);
    if (im->exit != HF_TOOL_OK) {
        hf_tool_discard(r);
        return false;
    }
    im->tool->client.database = im->database;
    outcome = hf_tool_send(im->tool, r, repeat);
    for (size_t i = 0; i < r->n_replies; i++) {
        im->is_repeated = r->is_uncertain[i];
        if (hf_tool_is_error(r->replies[i], "NOSPACE") || hf_tool_is_error(r->replies[i], "NOAUTH"))
            hf_tool_fail_once(&im->exit, HF_TOOL_FAILED, "%s", r->replies[i]->str);
        else if (r->replies[i] && cb(data, i, r->replies[i]))
            r->replies[i] = NULL;
    }
    if (outcome == HF_TOOL_ANSWERED)
        return im->exit == HF_TOOL_OK;
    if (hf_tool_is_stopped())
        return hf_tool_fail_once(&im->exit, HF_TOOL_FAILED, IMPORT_STOPPED);
    if (repeat != HF_TOOL_NEVER)
        return hf_tool_fail_once(&im->exit, HF_TOOL_NO_ANSWER,
                                 "the cluster is unavailable (%s); run the command again to continue",
                                 im->tool->client.why);
    (void)poll(NULL, 0, RESTART_MS);
    return false;
}

bool import_run(struct import *im, import_reply_cb cb, void *data)
{
    return send_pending(im, HF_TOOL_ALWAYS, cb, data);
}

bool import_try(struct import *im, import_reply_cb cb, void *data)
{
    return send_pending(im, HF_TOOL_NEVER, cb, data);
}

static bool keep_reply(void *data, size_t i, redisReply *reply)
{
    (void)i;
    *(redisReply **)data = reply;
    return true;
}

redisReply *import_reply(struct import *im)
{
    redisReply *reply = NULL;

    (void)import_run(im, keep_reply, &reply);
    return reply;
}

redisReply *import_call(struct import *im, const struct hf_slice *words, size_t n)
{
    hf_tool_add(&im->request, words, n);
    return import_reply(im);
}

redisReply *import_call_sql(struct import *im, const struct hf_slice *words, size_t n)
{
    hf_tool_add_sql(&im->request, im->tool->sql_database, words, n);
    return import_reply(im);
}
