/* pause.c: CLIENT PAUSE and CLIENT UNPAUSE, which are writes of the setting that command/pause.h describes. */
#include "command/pause.h"
#include "command/args.h"
#include "types/types.h"

#include <inttypes.h>
#include <stdio.h>

/* Leaves room for any log time. */
#define TIMEOUT_MS_MAX (INT64_MAX / 2)

struct hf_pause hf_pause_in_effect(struct hf_store *store, int64_t now_ms)
{
    struct hf_pause pause = {0};
    struct hf_slice value;

    if (hf_store_setting_get(store, hf_slice_str(HF_SETTING_PAUSE), &value))
        pause = hf_pause_parse(value);
    return pause.until_ms > now_ms ? pause : (struct hf_pause){0};
}

static void store_pause(struct hf_apply_ctx *cx, const char *value, struct hf_reply *out)
{
    hf_store_setting_put(cx->store, hf_slice_str(HF_SETTING_PAUSE), hf_slice_str(value));
    cx->are_settings_changed = true;
    hf_reply_ok(out);
}

int hf_plan_pause(struct hf_plan *plan, const struct hf_args *args)
{
    int is_all = args->n == 4 ? hf_arg_switch(args, 3, "ALL", "WRITE") : 1;
    int64_t timeout_ms;

    if (args->n > 4)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (is_all < 0)
        return hf_plan_refuse(plan, "ERR CLIENT PAUSE mode must be WRITE or ALL");
    if (!hf_arg_int64(args, 2, &timeout_ms))
        return hf_plan_refuse(plan, "ERR timeout is not an integer or out of range");
    if (timeout_ms < 0)
        return hf_plan_refuse(plan, "ERR timeout is negative");
    if (timeout_ms > TIMEOUT_MS_MAX)
        return hf_plan_refuse(plan, "ERR timeout is out of range");
    hf_buf_put_u8(&plan->payload, (uint8_t)is_all);
    hf_buf_put_u64(&plan->payload, (uint64_t)timeout_ms);
    return 0;
}

/* As in Redis, a pause in effect keeps the later end and the stricter mode. */
void hf_apply_pause(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_pause pause = hf_pause_in_effect(cx->store, cx->now_ms);
    bool is_all = hf_read_u8(in) != 0;
    uint64_t timeout_ms = hf_read_u64(in);
    char value[24];

    if (timeout_ms > TIMEOUT_MS_MAX)
        in->failed = true;
    hf_apply_payload_end(in, "client|pause");
    if (pause.until_ms < cx->now_ms + (int64_t)timeout_ms)
        pause.until_ms = cx->now_ms + (int64_t)timeout_ms;
    snprintf(value, sizeof value, "%c%" PRId64, is_all || pause.is_all ? 'a' : 'w', pause.until_ms);
    store_pause(cx, value, out);
}

int hf_plan_unpause(struct hf_plan *plan, const struct hf_args *args)
{
    (void)plan;
    (void)args;
    return 0;
}

void hf_apply_unpause(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    hf_apply_payload_end(in, "client|unpause");
    store_pause(cx, "", out);
}
