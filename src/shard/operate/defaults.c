/* defaults.c: the cluster's settings for topics (defaults/defaults.h). Apply reads them, so a value from a node's file
 * or command line must pass through the log: each new leader records those that it was given. It removes none, or a
 * failover to a node without them would shorten the retention. */
#include "base/log.h"
#include "command/hidden.h"
#include "operate/internal.h"

#include <stdio.h>

static void on_recorded(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_operator *o = req->data;

    (void)reply;
    o->defaults.n_writing--;
    if (fate != HF_FATE_APPLIED)
        o->defaults.are_proposed = false;
}

static bool record(struct hf_operator *o, const struct hf_default *d, const char *value)
{
    struct hf_propose_req *req = &o->defaults.writes[d - hf_defaults];
    char name[HF_SETTING_NAME_MAX + 1];
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SETTING), {0}, hf_slice_str(value)};
    struct hf_slice earlier;

    snprintf(name, sizeof name, HF_DEFAULT_STARTUP "%s", d->name);
    earlier = hf_operate_known_value(o, name);
    if (earlier.len != 0 && !hf_slice_eq(earlier, words[2]))
        HF_LOG_WARN("operate", "this leader replaces a default for topics with which an earlier leader was started",
                    "name=%s from=%.*s to=%s", d->name, (int)earlier.len, (const char *)earlier.ptr, value);
    words[1] = hf_slice_str(name);
    *req = (struct hf_propose_req){.data = o, .cb = on_recorded};
    return hf_command_plan(hf_command_internal(words[0]), &o->plan, &(struct hf_args){words, 3}) == 0 &&
           hf_propose(o->proposer, req, &o->plan) == 0;
}

void hf_operate_defaults_record(struct hf_operator *o)
{
    /* The values directly follow the command that raises the level, so that no topic is created between them. */
    if (o->settings == NULL || o->settings->startup_value == NULL || o->defaults.are_proposed ||
        o->defaults.n_writing != 0 || hf_consensus_shard(o->consensus) != 0)
        return;
    o->defaults.are_proposed = true;
    for (const struct hf_default *d = hf_defaults; d < hf_defaults + HF_DEFAULTS; d++) {
        const char *value = o->settings->startup_value(o->settings->data, d);

        if (value == NULL)
            continue;
        if (record(o, d, value))
            o->defaults.n_writing++;
        else
            o->defaults.are_proposed = false;
    }
}

bool hf_operate_defaults_translate(struct hf_slice *name, struct hf_slice *value, struct hf_default_text *room,
                                   char *err, size_t err_size)
{
    int64_t unit;
    const struct hf_default *d = hf_default_find(*name, &unit);
    char why[200];

    if (d == NULL)
        return true;
    if (!hf_default_parse(d, unit, *value, room, why, sizeof why)) {
        snprintf(err, err_size, "CONFIG SET failed (possibly related to argument '%.*s') - the value %s",
                 (int)name->len, (const char *)name->ptr, why);
        return false;
    }
    *name = hf_slice_str(d->name);
    *value = hf_slice_str(room->text);
    return true;
}
