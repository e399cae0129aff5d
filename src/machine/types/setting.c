/* setting.c: the internal writes that change replicated settings and the cluster's feature level (R26). Their rows have
 * an op like any write, but no name that a client can use.
 *
 * The name of a setting is a short word of lower-case letters, digits, '.', '-' and '_'; its value is text. The feature
 * level is the setting "level", in decimal, and never decreases. */
#include "acl/passwords.h"
#include "base/util.h"
#include "command/args.h"
#include "command/budget.h"
#include "command/hidden.h"
#include "command/ops.h"
#include "command/rows.h"
#include "command/stored_map.h"
#include "entry/level.h"
#include "types/types.h"

#include <inttypes.h>
#include <stdio.h>

static const char level_name[] = "level";

/* ---- settings ------------------------------------------------------------------------------------ */

static bool is_setting_name(struct hf_slice name)
{
    if (name.len == 0 || name.len > HF_SETTING_NAME_MAX)
        return false;
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.ptr[i];

        if (!((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '.' || c == '-' || c == '_'))
            return false;
    }
    return !hf_slice_is(name, level_name);
}

static int plan_setting(struct hf_plan *plan, const struct hf_args *args)
{
    if (!is_setting_name(args->at[1]))
        return hf_plan_refuse(plan, "ERR this is not the name of a setting");
    if (args->at[2].len > HF_SETTING_VALUE_MAX)
        return hf_plan_refuse(plan, "ERR the value of a setting is longer than 4096 bytes");
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

/* With the log index that the answer reflects: a node that asks while its own state is far behind needs it. */
static void read_setting(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_slice value;

    hf_reply_array(out, 2);
    hf_reply_int(out, (int64_t)hf_store_meta(cx->store)->applied_index);
    if (hf_store_setting_get(cx->store, args->at[1], &value))
        hf_reply_bulk(out, value);
    else
        hf_reply_null(out);
}

static void count_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)name;
    (void)value;
    ++*(uint32_t *)data;
}

/* A payload that no plan makes stops the node, like one that does not fit: the limits are part of the format. */
static void apply_setting(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in), value = hf_read_slice(in), old;
    uint32_t n = 0;

    if (!is_setting_name(name) || value.len > HF_SETTING_VALUE_MAX)
        in->failed = true;
    hf_apply_payload_end(in, HF_COMMAND_SETTING);
    if (hf_slice_is(name, HF_PASSWORDS_CLUSTER) && hf_passwords_are_replicated(cx->store, out))
        return;
    if (value.len > 0 && !hf_store_setting_get(cx->store, name, &old)) {
        hf_store_setting_visit(cx->store, count_setting, &n);
        if (n >= HF_SETTINGS_MAX) {
            hf_reply_error(out, "ERR there are too many settings");
            return;
        }
    }
    hf_store_setting_put(cx->store, name, value);
    cx->are_settings_changed = true;
    hf_reply_ok(out);
}

/* ---- the feature level --------------------------------------------------------------------------- */

static int plan_level(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t level;

    if (!hf_arg_int64(args, 1, &level) || level < 1 || level > UINT32_MAX)
        return hf_plan_refuse(plan, "ERR this is not a feature level");
    hf_buf_put_u32(&plan->payload, (uint32_t)level);
    return 0;
}

static void apply_level(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t level = hf_read_u32(in);
    struct hf_slice value;
    int64_t present = 1;
    char text[16];

    hf_apply_payload_end(in, HF_COMMAND_LEVEL);
    if (hf_store_setting_get(cx->store, hf_slice_str(level_name), &value) && !hf_parse_int64(value, &present))
        present = 1;
    if (level >= HF_LEVEL_NO_WAIVERS)
        hf_budget_end_waivers(cx->store);
    else if (level >= HF_LEVEL_WORK && present > HF_LEVEL_FIRST && present < HF_LEVEL_WORK)
        hf_store_setting_put(cx->store, hf_slice_str(HF_SETTING_STEPS_WAIVED), hf_slice_str("yes"));
    if (level > present) {
        snprintf(text, sizeof text, "%" PRIu32, level);
        hf_store_setting_put(cx->store, hf_slice_str(level_name), hf_slice_str(text));
        cx->are_settings_changed = true;
        if (level >= HF_LEVEL_ONE_PASSWORD && present < HF_LEVEL_ONE_PASSWORD && hf_stored_shard(cx->store) == 0)
            hf_passwords_replicate(cx);
        present = level;
    }
    hf_reply_int(out, present);
}

const struct hf_command hf_commands_internal[] = {
    {
        .name = HF_COMMAND_SETTING,
        .op = HF_OP_SETTING,
        .level = HF_LEVEL_SETTINGS,
        .arity = 3,
        .flags = HF_CMD_WRITE,
        .plan = plan_setting,
        .apply = apply_setting,
    },
    {
        .name = HF_COMMAND_READ_SETTING,
        .arity = 2,
        .flags = HF_CMD_READ,
        .read = read_setting,
    },
    {
        .name = HF_COMMAND_LEVEL,
        .op = HF_OP_LEVEL,
        .arity = 2,
        .flags = HF_CMD_WRITE,
        .plan = plan_level,
        .apply = apply_level,
    },
    {.name = NULL},
};
