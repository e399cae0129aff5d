/* awaited.c: the one cluster setting that a node must know before it serves clients, namely whether they need a
 * password. The node's own state may be outdated, because the node was down or is new. So it reads the setting from the
 * leader with an ordinary linearizable read. That value holds until the node's state has caught up, since the values
 * applied on the way may be passwords that were replaced long ago. */
#include "base/log.h"
#include "command/hidden.h"
#include "operate/internal.h"

#include <stdio.h>

#define ASK_AGAIN_MS 50u
#define LOOK_MS      20u

static void set_awaited(struct hf_operator *o, struct hf_slice value)
{
    char err[256];

    if (!o->settings->set(o->settings->data, hf_slice_str(o->settings->awaited), value, err, sizeof err))
        HF_LOG_WARN("operate", "the cluster has a setting that this release does not understand",
                    "name=%s reason=\"%s\"", o->settings->awaited, err);
}

/* False: it is no answer. */
static bool take_answer(struct hf_operator *o, struct hf_reader *in)
{
    bool has_value;
    struct hf_slice value;
    uint64_t index;

    hf_read_u8(in);
    hf_read_u32(in); /* two values: */
    hf_read_u8(in);
    index = hf_read_u64(in);
    has_value = hf_read_u8(in) == HF_REPLY_BULK;
    value = has_value ? hf_read_slice(in) : hf_slice(NULL, 0);
    if (in->failed)
        return false;
    o->awaited_index = o->leader_index = index;
    set_awaited(o, value);
    return true;
}

static void on_answer(void *data, const struct hf_dispatch_req *req, struct hf_slice error)
{
    struct hf_operator *o = data;
    struct hf_reader in = hf_reader(hf_buf_slice(&req->reply.buf));

    if (error.len == 0 && take_answer(o, &in)) {
        o->is_awaited_known = true;
        o->awaited_ms = o->env->boot_ms(o->env);
        hf_operate_password_look(o);
        hf_operate_configured_look(o);
        hf_operate_users_ready(o);
    }
    o->env->timer_start(o->env, &o->awaited_timer, o->is_awaited_known ? 0 : ASK_AGAIN_MS);
}

static void ask(struct hf_operator *o)
{
    char name[HF_SETTING_NAME_MAX + 1];

    snprintf(name, sizeof name, HF_SETTING_CONFIG "%s", o->settings->awaited);
    hf_operate_submit(o, (struct hf_slice[]){hf_slice_str(HF_COMMAND_READ_SETTING), hf_slice_str(name)}, 2, on_answer,
                      o);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_operator *o = timer->data;

    if (!o->is_awaited_known) {
        ask(o);
    } else if (hf_state_reported_index(o->state) < o->awaited_index) {
        o->env->timer_start(o->env, timer, LOOK_MS);
    } else {
        o->awaited_index = 0;
        set_awaited(o, hf_operate_known_value(o, o->settings->awaited));
    }
}

bool hf_operate_is_overruled(const struct hf_operator *o, struct hf_slice name)
{
    return o->awaited_index > 0 && hf_slice_is(name, o->settings->awaited);
}

void hf_operate_awaited_open(struct hf_operator *o)
{
    o->awaited_timer = (struct hf_timer){.data = o, .cb = on_timer};
}

void hf_operate_awaited_ask(struct hf_operator *o)
{
    if (o->settings && o->settings->awaited)
        ask(o);
}

void hf_operate_awaited_close(struct hf_operator *o)
{
    o->env->timer_stop(o->env, &o->awaited_timer);
}
