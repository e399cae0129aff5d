/* rescue.c: a way back in when nobody can log in any more. A node that was started with a rescue password gives the
 * user `default` all rights and this password, by a write like any ACL SETUSER. Whoever can start a node with other
 * settings could read its data anyway. */
#include "operate/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"

#include <stdio.h>

#define TRY_AGAIN_MS 500u

/* Its block belongs to the lane once that is closed. */
struct rescue_request {
    struct hf_dispatch_req req; /* first */
    struct hf_operator *o;
    struct hf_slice words[9];
    char password[];
};

static void on_answer(struct hf_dispatch_req *req)
{
    struct hf_operator *o = ((struct rescue_request *)(void *)req)->o;
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));

    if (hf_read_u8(&in) == HF_REPLY_ERROR) {
        struct hf_slice error = hf_read_slice(&in);

        HF_LOG_WARN("operate", "the rescue password does not hold yet", "reason=\"%.*s\"", (int)error.len,
                    (const char *)error.ptr);
        o->env->timer_start(o->env, &o->rescue_timer, TRY_AGAIN_MS);
    } else {
        HF_LOG_WARN("operate",
                    "the user default has all rights again, and the rescue password: start without it from now on",
                    "user=default");
    }
    hf_reply_free(&req->reply);
    hf_free(req);
}

static void on_timer(struct hf_timer *timer)
{
    hf_operate_rescue(timer->data);
}

void hf_operate_rescue(struct hf_operator *o)
{
    static const char *const words[] = {"acl", "setuser", "default", "reset", "on", "allkeys", "allchannels", "+@all"};
    const char *password = o->config.rescue_password;
    struct rescue_request *r;
    struct hf_reply error = {0};
    size_t size;

    if (password == NULL || *password == '\0')
        return;
    o->rescue_timer = (struct hf_timer){.data = o, .cb = on_timer};
    size = strlen(password) + 2;
    r = hf_calloc(1, sizeof *r + size);
    snprintf(r->password, size, ">%s", password);
    r->o = o;
    for (int i = 0; i < 8; i++)
        r->words[i] = hf_slice_str(words[i]);
    r->words[8] = hf_slice_str(r->password);
    r->req.cb = on_answer;
    r->req.args = (struct hf_args){r->words, 9};
    r->req.command = hf_command_resolve(&r->req.args, &error);
    HF_ASSERT(r->req.command != NULL);
    hf_lane_submit(o->lane, &r->req);
}
